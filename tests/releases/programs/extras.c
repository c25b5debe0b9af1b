/* Uses extras, producers, timers, the settings of consumers and batches of jobs.
 * The output is the same for every cluster. usage: extras ENDPOINTS */
#include <replog/get_many.h>
#include <replog/jobs.h>
#include <replog/logs.h>
#include <replog/records.h>
#include <replog/timers.h>
#include <stdio.h>
#include <stdlib.h>

enum { HOUR_MS = 3600000, FIRST_OFFSET = 100, BATCH_JOBS = 6 };

static replog_error err;

static void must(replog_status status) {
    if (status == REPLOG_OK) return;
    (void)fprintf(stderr, "%s: %s\n", replog_status_name(status), err.text);
    abort();
}

static void print_failure(replog_status status) {
    printf("%s %s\n", replog_status_name(status), replog_cause_name(replog_error_cause(&err)));
}

static void print_record(uint64_t offset, const replog_extras *x) {
    replog_header h;
    int64_t time_ms;
    printf("%d: %d %d %d %d", (int)offset, (int)replog_extras_ttl(x), replog_extras_empty_key(x),
           replog_extras_null_value(x), replog_extras_find_header(x, "trace", 5, &h));
    if (replog_extras_event_time(x, &time_ms)) printf(" at %d", (int)time_ms);
    for (size_t cursor = 0; replog_extras_next_header(x, &cursor, &h);)
        printf(" %.*s=%zu", (int)h.name_bytes, h.name, h.value_bytes);
    printf("\n");
}

static void produce(replog_client *log) {
    replog_extras *x = replog_extras_new(), *copy = replog_extras_new();
    replog_producer *producer;
    must(replog_producer_open(log, NULL, &producer, &err));
    must(replog_extras_add_header(x, "trace", 5, "id", 2, &err));
    must(replog_extras_set_ttl(x, HOUR_MS, &err));
    replog_extras_set_event_time(x, 1234);
    must(replog_producer_send_with(producer, "brief", 5, "v", 1, x, NULL, NULL, &err));
    must(replog_extras_copy(copy, x, &err));
    replog_extras_clear_ttl(copy);
    must(replog_producer_delete_with(producer, "gone", 4, copy, NULL, NULL, &err));
    replog_extras_set_empty_key(copy, true);
    replog_extras_set_null_value(copy, true);
    must(replog_producer_send_with(producer, NULL, 0, NULL, 0, copy, NULL, NULL, &err));
    must(replog_producer_delete(producer, "gone", 4, NULL, NULL, &err));
    for (size_t i = 1; i <= 5; i++)
        must(replog_producer_send(producer, "key", 3, "value", i, NULL, NULL, &err));
    must(replog_producer_flush(producer, &err));
    printf("produced %zu %d\n", replog_extras_bytes(x), (int)replog_producer_failures(producer));
    must(replog_producer_close(producer, &err));
    replog_extras_free(copy);
    replog_extras_free(x);
}

static void read_back(replog_client *log) {
    replog_reader *reader;
    replog_entry entry;
    replog_value *values;
    uint64_t offset;
    must(replog_reader_open(
        log, &(replog_read_options){.has_from_offset = true, .from_offset = FIRST_OFFSET + 1},
        &reader, &err));
    for (int i = 0; i < 3; i++) {
        must(replog_reader_next(reader, 0, &entry, &err));
        if (replog_reader_offset(reader, &offset))
            print_record(offset, replog_reader_extras(reader));
    }
    replog_reader_close(reader);
    must(replog_get_many(log, (replog_key[]){{"key", 3}, {"gone", 4}}, 2, false, 0, &values, NULL,
                         &err));
    printf("values %zu %d\n", values[0].value_bytes, values[1].value != NULL);
    free(values);
}

static void use_timers(replog_client *client, replog_client *log) {
    replog_extras *x = replog_extras_new();
    replog_batch *batch = replog_batch_new();
    replog_append_result result;
    replog_timers *timers;
    replog_timer timer;
    uint64_t n;
    must(replog_extras_set_delay(x, 2 * (uint64_t)HOUR_MS, &err));
    must(replog_batch_put_with(batch, "later", 5, "v", 1, x, &err));
    print_failure(replog_extras_set_due(x, 1, &err));
    replog_extras_clear(x);
    must(replog_extras_set_log(x, "letters", &err));
    must(replog_batch_delete_with(batch, "key", 3, x, &err));
    must(replog_append(log, batch, NULL, &result, &err));
    must(replog_batch_add_condition(batch, "extras",
                                    &(replog_condition){.key = "key", .key_bytes = 3}, &err));
    print_failure(replog_append(log, batch, NULL, NULL, &err));
    must(replog_timers_open(log, &timers, &err));
    while (replog_timers_next(timers, 0, &timer, &err) == REPLOG_OK)
        printf("timer %d %u %zu\n", (int)timer.kind, timer.records, timer.key_bytes);
    replog_timers_close(timers);
    must(replog_cancel_timer(log, result.first_seq, 0, &err));
    print_failure(replog_cancel_timer(log, result.first_seq, 0, &err));
    must(replog_count_timers(client, "extras", 0, &n, NULL, NULL, &err));
    printf("timers %d\n", (int)n);
    replog_batch_free(batch);
    replog_extras_free(x);
}

static void create_queue(replog_client *log) {
    replog_consumer queue = {.name = "w", .sharing.shared = true};
    replog_settings *s;
    uint64_t delay_ms;
    must(replog_settings_new(&s, &err));
    must(replog_settings_set_lease(s, HOUR_MS, &err));
    must(replog_settings_set_attempts(s, 3, &err));
    must(replog_settings_set_time_limit(s, HOUR_MS, &err));
    must(replog_settings_set_backoff(s, (uint64_t[]){HOUR_MS}, 1, &err));
    must(replog_settings_set_dead_letter(s, "letters", &err));
    queue.settings = s;
    must(replog_create_consumer(log, &queue, 0, NULL, &err));
    must(replog_pause_consumer(log, "w", true, 0, &err));
    must(replog_get_consumer(log, "w", 0, NULL, s, &err));
    printf("settings %d %s %d\n", (int)replog_settings_time_limit(s),
           replog_settings_dead_letter(s), replog_settings_paused(s));
    for (size_t i = 0; replog_settings_backoff(s, i, &delay_ms); i++)
        printf("backoff %d\n", (int)delay_ms);
    must(replog_settings_set_dead_letter(s, NULL, &err));
    must(replog_set_consumer(log, "w", s, 0, &err));
    must(replog_pause_consumer(log, "w", false, 0, &err));
    replog_settings_free(s);
}

/* Ends a job in each way. A batch may have fewer jobs than were asked for. */
static void work_on_batches(replog_client *client, replog_worker *w) {
    replog_batch *batch = replog_batch_new();
    replog_job jobs[BATCH_JOBS];
    uint64_t offset;
    must(replog_batch_put(batch, NULL, 0, "result", 6, &err));
    for (size_t step = 0, n; step < BATCH_JOBS;) {
        must(replog_worker_next_batch(w, true, 0, jobs, BATCH_JOBS - step, &n, &err));
        for (size_t i = 0; i < n; i++, step++) {
            if (replog_worker_offset(w, i, &offset) &&
                !replog_worker_is_lost(replog_worker_job(w, i)))
                print_record(offset, replog_worker_extras(w, i));
            if (step == 0) must(replog_worker_done(replog_worker_job(w, i), 0, &err));
            if (step == 1)
                must(
                    replog_worker_append(replog_worker_job(w, i), client, batch, NULL, NULL, &err));
            if (step == 2) must(replog_worker_release(replog_worker_job(w, i), 0, &err));
            if (step == 3)
                must(replog_worker_release_later(replog_worker_job(w, i), HOUR_MS, 0, &err));
            if (step == 4) must(replog_worker_give_back(replog_worker_job(w, i), HOUR_MS, 0, &err));
            if (step == 5)
                must(replog_worker_fail(replog_worker_job(w, i), "hopeless", 0, false, 0, &err));
        }
    }
    replog_batch_free(batch);
}

static void work(replog_client *client, replog_client *log) {
    replog_worker *w;
    replog_job job;
    replog_jobs *jobs;
    replog_job_info info;
    uint64_t n_skipped;
    char id[REPLOG_JOB_ID_BYTES];
    must(replog_worker_open(log, "w", &w, &err));
    work_on_batches(client, w);
    must(replog_worker_next(w, true, 0, &job, &err));
    printf("id %d\n", strtoull(replog_job_id(&job, id), NULL, 10) == job.entry.seq);
    must(replog_worker_fail(w, "no server", 0, true, 0, &err));
    must(replog_worker_next(w, true, 0, &job, &err));
    must(replog_worker_give_back(w, HOUR_MS, 0, &err));
    must(replog_worker_next(w, true, 0, &job, &err));
    must(replog_worker_release_later(w, HOUR_MS, 0, &err));
    replog_worker_close(w);
    must(replog_jobs_open(log, "w", 0, &jobs, &err));
    while (replog_jobs_next(jobs, 0, &info, &err) == REPLOG_OK)
        printf("job %d %u '%s' %d %d %d\n", (int)info.state, info.attempts,
               replog_jobs_reason(jobs), *replog_jobs_worker(jobs) != '\0',
               replog_jobs_due(jobs) > 0, replog_jobs_leased(jobs) > 0);
    replog_jobs_close(jobs);
    must(replog_skip_parked_jobs(log, "w", 0, &n_skipped, &err));
    printf("skipped %d\n", (int)n_skipped);
}

int main(int argc, char **argv) {
    static const char *const names[] = {"extras", "letters"};
    replog_client *client, *log;
    replog_log_info info;
    bool created;
    if (argc != 2) return 2;
    must(replog_client_open(argv[1], &(replog_client_options){.timeout_ms = 60000}, &client, &err));
    for (int i = 0; i < 2; i++)
        must(replog_create_log(client, names[i],
                               &(replog_log_settings){.first_offset = FIRST_OFFSET}, 0, &info,
                               &created, &err));
    must(replog_client_log(client, "extras", &log, &err));
    create_queue(log);
    produce(log);
    read_back(log);
    use_timers(client, log);
    work(client, log);
    for (int i = 0; i < 2; i++) must(replog_delete_log(client, names[i], true, 0, &err));
    replog_client_close(log);
    replog_client_close(client);
    return 0;
}
