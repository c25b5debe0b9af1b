/* Uses compression, expiries, the runner and the retries of jobs. The
 * output is the same for every cluster. usage: runner ENDPOINTS */
#include <replog/get_many.h>
#include <replog/jobs.h>
#include <replog/logs.h>
#include <replog/records.h>
#include <stdio.h>
#include <stdlib.h>

enum { HOUR_MS = 3600000 };

static replog_error err;

static void must(replog_status status) {
    if (status == REPLOG_OK) return;
    (void)fprintf(stderr, "%s: %s\n", replog_status_name(status), err.text);
    abort();
}

static void create_logs(replog_client *client) {
    const replog_log_settings settings = {.compression = REPLOG_COMPRESSION_LZ4};
    replog_compression compression;
    replog_log_info info;
    bool created;
    must(replog_create_log(client, "runner", &settings, 0, &info, &created, &err));
    must(replog_create_log(client, "failed", NULL, 0, &info, &created, &err));
    must(replog_set_log_compression(client, "runner", REPLOG_COMPRESSION_ZSTD, 0, NULL, &err));
    must(replog_get_log_compression(client, "runner", 0, &compression, &err));
    printf("compression %d\n", (int)compression);
}

static void use_expiries(replog_client *log) {
    replog_extras *x = replog_extras_new();
    replog_batch *batch = replog_batch_new();
    replog_value *values;
    replog_scan *scan;
    replog_pair pair;
    void *value;
    size_t value_bytes;
    must(replog_extras_set_ttl(x, HOUR_MS, &err));
    must(replog_batch_put_with(batch, "brief", 5, "v", 1, x, &err));
    must(replog_append(log, batch, NULL, NULL, &err));
    must(replog_get(log, "brief", 5, false, 0, &value, &value_bytes, NULL, &err));
    must(replog_get_many(log, (replog_key[]){{"brief", 5}}, 1, false, 0, &values, NULL, &err));
    must(replog_scan_open(log, &(replog_scan_options){0}, &scan, &err));
    must(replog_scan_next(scan, &pair, &err));
    uint64_t expires_us = replog_values_expiries(values, 1)[0];
    printf("expiry %d %d %d\n", expires_us > 0, values[0].value_bytes == value_bytes,
           replog_scan_expiry(scan) == expires_us);
    replog_scan_close(scan);
    free(values);
    free(value);
    replog_batch_free(batch);
    replog_extras_free(x);
}

/* Fails the job with the reason in `user`, or else finishes it. */
static const char *handle(void *user, replog_worker *worker, size_t index, const replog_job *job) {
    printf("job %zu %.*s\n", index, (int)job->entry.key_bytes, (const char *)job->entry.key);
    replog_worker_stop(worker);
    return user;
}

static void run_one_job(replog_client *log, char *reason) {
    replog_worker *worker;
    must(replog_worker_open(log, "w", &worker, &err));
    must(replog_worker_run(worker, 1, false, handle, reason, &err));
    replog_worker_close(worker);
}

static void work(replog_client *log, replog_settings *s) {
    uint64_t n_delayed, n_dead = 0;
    run_one_job(log, "no server");
    must(replog_retry_delayed_jobs(log, "w", 0, 0, &n_delayed, &err));
    run_one_job(log, "no server");
    while (replog_settings_dead_letter_count(s) == 0)
        must(replog_get_consumer(log, "w", 0, NULL, s, &err));
    must(replog_retry_dead_letters(log, "w", 0, 0, 0, &n_dead, &err));
    run_one_job(log, NULL);
    printf("retried %d %d\n", (int)n_delayed, (int)n_dead);
}

int main(int argc, char **argv) {
    replog_consumer queue = {.name = "w", .sharing.shared = true};
    replog_client *client, *log;
    replog_settings *s;
    if (argc != 2) return 2;
    must(replog_client_open(argv[1], &(replog_client_options){.timeout_ms = 60000}, &client, &err));
    create_logs(client);
    must(replog_client_log(client, "runner", &log, &err));
    must(replog_settings_new(&s, &err));
    must(replog_settings_set_attempts(s, 2, &err));
    must(replog_settings_set_backoff(s, (uint64_t[]){HOUR_MS}, 1, &err));
    must(replog_settings_set_dead_letter(s, "failed", &err));
    queue.settings = s;
    must(replog_create_consumer(log, &queue, 0, NULL, &err));
    use_expiries(log);
    work(log, s);
    replog_settings_free(s);
    must(replog_delete_log(client, "runner", true, 0, &err));
    must(replog_delete_log(client, "failed", true, 0, &err));
    replog_client_close(log);
    replog_client_close(client);
    return 0;
}
