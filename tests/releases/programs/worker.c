/* Uses shared consumers, workers and causes. The output is the same for
 * every cluster. usage: worker ENDPOINTS */
#include <replog/jobs.h>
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
    replog_consumer *consumers;
    replog_jobs *jobs;
    replog_job_info job;
    uint64_t first_seq = 0;
    uint64_t retried;
    size_t n;
    must(replog_list_consumers(log, 0, &consumers, &n, &err));
    for (size_t i = 0; i < n; i++)
        printf("%s %d %d\n", consumers[i].name, consumers[i].sharing.shared,
               (int)consumers[i].jobs.parked);
    free(consumers);
    must(replog_jobs_open(log, "w", 0, &jobs, &err));
    while (replog_jobs_next(jobs, 0, &job, &err) == REPLOG_OK) {
        printf("listed %d %u\n", (int)job.state, job.attempts);
        if (!first_seq) first_seq = job.seq;
    }
    replog_jobs_close(jobs);
    must(replog_skip_job(log, "w", first_seq, 0, &err));
    must(replog_retry_jobs(log, "w", 0, 0, &retried, &err));
}

static void work(replog_client *client, replog_client *log) {
    replog_consumer shared = {.name = "w", .sharing = {.shared = true, .attempts = 1}};
    replog_batch *batch = replog_batch_new();
    replog_worker *worker;
    replog_job job;
    must(replog_create_consumer(log, &(replog_consumer){.name = "plain"}, 0, NULL, &err));
    must(replog_create_consumer(log, &shared, 0, NULL, &err));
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
    replog_log_info *logs;
    bool created;
    size_t n;
    if (argc != 2) return 2;
    must(replog_client_open(argv[1], &(replog_client_options){.timeout_ms = 60000}, &client, &err));
    must(replog_create_log(client, "jobs", &(replog_log_settings){0}, 0, &info, &created, &err));
    must(replog_client_log(client, "jobs", &log, &err));
    work(client, log);
    must(replog_list_logs(client, NULL, 0, &logs, &n, &err));
    for (size_t i = 0; i < n; i++) printf("%s %d\n", logs[i].name, (int)logs[i].records);
    free(logs);
    must(replog_delete_log(client, "jobs", true, 0, &err));
    print_failure(replog_skip_job(log, "w", 1, 0, &err));
    replog_client_close(log);
    replog_client_close(client);
    return 0;
}
