/* bench-workers ENDPOINTS ... LOG JOB_MS [JOBS]: each of `inflight` threads is a worker of the
 * consumer "w", and sleeps for JOB_MS during each job. With JOBS, it takes batches of that size. An
 * empty LOG is the default log. With JOB_MS "idle", the workers wait for a job until the end, and
 * must not get one. peers/bench.h has the other arguments. */
#include "peers/threads.h"
#include "replog/worker.h"

enum { MAX_CLIENTS = 64 };

static long job_ms;
static bool is_idle, has_batches;

static void check(replog_status status, const replog_error *err) {
    if (status != REPLOG_OK) bench_die("%s: %s", replog_status_name(status), err->text);
}

/* Finishes the b->batch jobs that the caller counts. A surplus counts for the next call. */
static void work(void *worker, const struct bench *b, uint64_t number) {
    uint32_t timeout_ms = is_idle ? (uint32_t)(b->seconds * 1000) + 1 : BENCH_PATIENCE_S * 1000;
    replog_job jobs[REPLOG_MAX_BATCH_JOBS];
    replog_error err;
    (void)number;
    static _Thread_local size_t n_uncounted;
    for (size_t n = 1; n_uncounted < b->batch; n_uncounted += n) {
        replog_status status =
            has_batches
                ? replog_worker_next_batch(worker, true, timeout_ms, jobs, b->batch, &n, &err)
                : replog_worker_next(worker, true, timeout_ms, jobs, &err);
        if (is_idle && status == REPLOG_DEADLINE_EXCEEDED) return;
        check(status, &err);
        if (is_idle) bench_die("an idle worker has got a job");
        if (job_ms) bench_sleep_ms(job_ms * (long)n);
        check(replog_worker_done(worker, 0, &err), &err);
    }
    n_uncounted -= b->batch;
}

static uint64_t unfinished(replog_client *log) {
    replog_consumer *consumers;
    replog_error err;
    size_t n;
    check(replog_list_consumers(log, 0, &consumers, &n, &err), &err);
    if (n != 1) bench_die("the log has %zu consumers", n);
    replog_job_counts jobs = consumers->jobs;
    free(consumers);
    return jobs.waiting + jobs.open + jobs.parked;
}

int main(int argc, char **argv) {
    static struct bench b;
    replog_client *logs[MAX_CLIENTS] = {0};
    replog_error err;
    has_batches = argc == 10;
    argc -= has_batches;
    bench_options(&b, argc - 2, argv);
    if (has_batches) b.batch = (unsigned)strtoul(argv[argc], NULL, 10);
    if (!b.batch) bench_die("JOBS must be at least 1");
    is_idle = strcmp(argv[argc - 1], "idle") == 0;
    job_ms = strtol(argv[argc - 1], NULL, 10);
    void **workers = calloc(b.inflight, sizeof *workers);
    if (!workers) bench_die("out of memory");
    for (unsigned i = 0; i < b.inflight; i++) {
        replog_client **log = &logs[i % MAX_CLIENTS];
        replog_worker *worker;
        if (!*log) check(replog_client_open(b.target, NULL, log, &err), &err);
        if (i < MAX_CLIENTS && argv[argc - 2][0])
            check(replog_client_log(*log, argv[argc - 2], log, &err), &err);
        check(replog_worker_open(*log, "w", &worker, &err), &err);
        workers[i] = worker;
    }
    uint64_t before = unfinished(logs[0]);
    bench_threads(&b, workers, work);
    for (unsigned i = 0; i < b.inflight; i++) replog_worker_close(workers[i]);
    free(workers);
    bench_report(&b, before - unfinished(logs[0]));
    return 0;
}
