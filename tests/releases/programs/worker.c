/* Uses shared consumers, workers and causes as version 0.5 has them. The output is the same for
 * every cluster. usage: worker ENDPOINTS */
#include <replog/worker.h>
#include <stdio.h>
#include <stdlib.h>

static replog_error err;

static void must(replog_status status) {
    if (status == REPLOG_OK) return;
    (void)fprintf(stderr, "%s: %s\n", replog_status_name(status), err.text);
    abort();
}

static void print_failure(replog_status status) {
    printf("%s %s\n", replog_status_name(status), replog_cause_name(replog_error_cause(&err)));
}

static void take(replog_worker *worker) {
    replog_job job;
    must(replog_worker_next(worker, true, 0, &job, &err));
    printf("job %zu %u %d\n", job.entry.key_bytes, job.attempt, replog_worker_is_lost(worker));
}

/* Prints the consumers and the jobs, skips the first job, and retries the other ones. */
static void review(replog_client *log) {
    replog_consumer_v3 *consumers;
    replog_job_info *jobs;
    uint64_t retried;
    size_t n;
    must(replog_list_consumers_v3(log, 0, &consumers, &n, &err));
    for (size_t i = 0; i < n; i++)
        printf("%s %d %d\n", consumers[i].base.name, consumers[i].sharing.shared,
               (int)consumers[i].jobs.parked);
    free(consumers);
    must(replog_list_jobs(log, "w", 0, &jobs, &n, &err));
    for (size_t i = 0; i < n; i++) printf("listed %d %u\n", (int)jobs[i].state, jobs[i].attempts);
    must(replog_skip_job(log, "w", jobs[0].seq, 0, &err));
    free(jobs);
    must(replog_retry_jobs(log, "w", 0, 0, &retried, &err));
}

static void work(replog_client *client, replog_client *log) {
    replog_consumer_v3 shared = {.base.name = "w", .sharing = {.shared = true, .attempts = 1}};
    replog_batch *batch = replog_batch_new();
    replog_worker *worker;
    replog_job job;
    must(replog_create_consumer(log, &(replog_consumer){.name = "plain"}, 0, NULL, &err));
    must(replog_create_consumer_v3(log, &shared, 0, NULL, &err));
    for (size_t i = 1; i <= 3; i++) must(replog_batch_put(batch, "job", i, "value", 5, &err));
    must(replog_append(log, batch, NULL, NULL, &err));
    must(replog_worker_open(log, "w", &worker, &err));
    take(worker);
    must(replog_worker_done(worker, 0, &err));
    for (int i = 0; i < 2; i++) {
        take(worker);
        must(replog_worker_release(worker, 0, &err));
    }
    review(log);
    take(worker);
    must(replog_worker_append(worker, client, batch, NULL, NULL, &err));
    print_failure(replog_worker_next(worker, false, 0, &job, &err));
    replog_worker_stop(worker);
    print_failure(replog_worker_next(worker, true, 0, &job, &err));
    replog_worker_close(worker);
    replog_batch_free(batch);
}

int main(int argc, char **argv) {
    replog_client *client, *log;
    replog_log_info info;
    replog_log_info_v2 *logs;
    bool created;
    size_t n;
    if (argc != 2) return 2;
    must(replog_client_open(argv[1], &(replog_client_options){.timeout_ms = 60000}, &client, &err));
    must(replog_create_log(client, "jobs", &(replog_log_settings){0}, 0, &info, &created, &err));
    must(replog_client_log(client, "jobs", &log, &err));
    work(client, log);
    must(replog_list_logs_v2(client, NULL, 0, &logs, &n, &err));
    for (size_t i = 0; i < n; i++) printf("%s %d\n", logs[i].base.name, (int)logs[i].base.records);
    free(logs);
    must(replog_delete_log(client, "jobs", true, 0, &err));
    print_failure(replog_skip_job(log, "w", 1, 0, &err));
    replog_client_close(log);
    replog_client_close(client);
    return 0;
}
