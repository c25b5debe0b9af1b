/* A program that uses the workers of the client library, for test_worker_library.py.
 *
 * usage: working ENDPOINTS SCENARIO...
 * Each scenario has a log of its name, with the shared consumer "w". Exits with status 1 if a check
 * fails. */
#include <pthread.h>
#include <replog/worker.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define REQUIRE(condition)                                                                         \
    do {                                                                                           \
        if (condition) break;                                                                      \
        fprintf(stderr, "line %d: %s (%s)\n", __LINE__, #condition, err.text);                     \
        _exit(1);                                                                                  \
    } while (0)
#define FAILS(call, status, words) REQUIRE((call) == REPLOG_##status && strstr(err.text, words))
#define WAIT_FOR(condition)                                                                        \
    for (int tries = 0; !(condition); tries++, usleep(20000)) REQUIRE(tries < 2000)

enum { SHORT_LEASE_MS = 2000, N_THREADS = 4, N_JOBS = 60, N_CROWD = 160 };

static _Thread_local replog_error err;
static replog_client *client, *queue; /* `queue` is the log of the scenario */

static replog_client *create_log(const char *name) {
    replog_client *log;
    REQUIRE(!replog_create_log(client, name, NULL, 0, NULL, NULL, &err));
    REQUIRE(!replog_client_log(client, name, &log, &err));
    return log;
}

/* Creates the consumer, and jobs with the keys "0", "1" and so on. */
static void prepare(int n_jobs, uint32_t lease_ms, uint32_t attempts) {
    replog_consumer_v3 made,
        wanted = {.base.name = "w", .sharing = {true, false, lease_ms, attempts}};
    REQUIRE(!replog_create_consumer_v3(queue, &wanted, 0, &made, &err));
    REQUIRE(made.base.hold && made.sharing.shared && made.sharing.lease_ms);
    replog_batch *b = replog_batch_new();
    for (int i = 0; i < n_jobs; i++) {
        char key[16];
        REQUIRE(!replog_batch_put(b, key, (size_t)sprintf(key, "%d", i), "value", 5, &err));
    }
    REQUIRE(!n_jobs || !replog_append(queue, b, NULL, NULL, &err));
    replog_batch_free(b);
}

static replog_worker *open_worker(void) {
    replog_worker *w;
    REQUIRE(!replog_worker_open(queue, "w", &w, &err));
    return w;
}

static replog_job next(replog_worker *w, char key, uint32_t attempt) {
    replog_job job;
    REQUIRE(!replog_worker_next(w, true, 0, &job, &err));
    REQUIRE(job.entry.key_bytes == 1 && *(const char *)job.entry.key == key);
    REQUIRE(job.attempt == attempt && !replog_worker_is_lost(w));
    return job;
}

static bool has_counts(uint64_t unfinished, uint64_t parked) {
    replog_consumer_v3 *all;
    size_t n;
    REQUIRE(!replog_list_consumers_v3(queue, 0, &all, &n, &err) && n == 1);
    replog_job_counts counts = all->jobs;
    free(all);
    return counts.waiting + counts.open == unfinished && counts.parked == parked;
}

/* Appends a record with the key of the job. */
static replog_status finish(replog_worker *w, const replog_job *job, replog_client *log,
                            const replog_append_options *options) {
    replog_batch *b = replog_batch_new();
    REQUIRE(!replog_batch_put(b, job->entry.key, job->entry.key_bytes, "result", 6, &err));
    replog_status status = replog_worker_append(w, log, b, options, NULL, &err);
    replog_batch_free(b);
    return status;
}

static int count_records(replog_client *log) {
    replog_reader *reader;
    replog_entry entry;
    int n = 0;
    REQUIRE(!replog_reader_open(log, NULL, &reader, &err));
    while (!replog_reader_next(reader, 0, &entry, &err)) n++;
    REQUIRE(err.status == REPLOG_NOT_FOUND);
    replog_reader_close(reader);
    return n;
}

/* ---- Scenarios */

/* Both a present job and one that was taken ahead outlast their lease. */
static void renewal(void) {
    prepare(3, SHORT_LEASE_MS, 1);
    replog_worker *a = open_worker(), *b = open_worker();
    next(a, '0', 1);
    next(b, '1', 1);
    REQUIRE(!replog_worker_done(b, 0, &err));
    usleep(SHORT_LEASE_MS * 1200);
    REQUIRE(!replog_worker_done(a, 0, &err));
    next(b, '2', 1);
    REQUIRE(!replog_worker_done(b, 0, &err) && has_counts(0, 0));
    replog_worker_close(a);
    replog_worker_close(b);
}

static void lost(void) {
    prepare(4, 30000, 0);
    replog_worker *w = open_worker();
    REQUIRE(!replog_skip_job(queue, "w", next(w, '0', 1).entry.seq, 0, &err));
    FAILS(replog_worker_done(w, 0, &err), ABORTED, "lease");
    REQUIRE(replog_worker_is_lost(w) && err.outcome == REPLOG_OUTCOME_NOT_APPLIED);
    for (int i = 0; i < 2; i++) {
        replog_job job = next(w, (char)('1' + i), 1);
        REQUIRE(!replog_skip_job(queue, "w", job.entry.seq, 0, &err));
        replog_append_options options = {.ack = i ? REPLOG_ACK_ALL : REPLOG_ACK_QUORUM};
        FAILS(finish(w, &job, queue, &options), ABORTED, "lease");
        REQUIRE(replog_worker_is_lost(w) && err.outcome == REPLOG_OUTCOME_NOT_APPLIED);
    }
    next(w, '3', 1);
    REQUIRE(!replog_worker_done(w, 0, &err) && count_records(queue) == 4);
    REQUIRE(!replog_delete_consumer(queue, "w", 0, &err));
    FAILS(replog_worker_next(w, true, 0, &(replog_job){0}, &err), FAILED_PRECONDITION, "consumer");
    replog_worker_close(w);
}

static void results(void) {
    replog_client *out = create_log("results/out"), *missing;
    REQUIRE(!replog_client_log(client, "missing", &missing, &err));
    prepare(2, 0, 0);
    replog_worker *w = open_worker();
    replog_job job = next(w, '0', 1);
    int n_before = count_records(client);
    replog_append_options wrong = {.conditions = &(replog_condition){"k", 1, 7}, .n_conditions = 1};
    FAILS(finish(w, &job, out, &wrong), ABORTED, "condition");
    FAILS(finish(w, &job, client, &wrong), ABORTED, "condition");
    FAILS(finish(w, &job, missing, NULL), NOT_FOUND, "there is no log missing");
    FAILS(finish(w, &job, NULL, NULL), INVALID_ARGUMENT, "handle");
    wrong = (replog_append_options){.ack = REPLOG_ACK_LEADER};
    FAILS(finish(w, &job, out, &wrong), INVALID_ARGUMENT, "QUORUM");
    REQUIRE(!replog_worker_is_lost(w) && !finish(w, &job, out, NULL));
    FAILS(finish(w, &job, out, NULL), FAILED_PRECONDITION, "no job");
    job = next(w, '1', 1);
    REQUIRE(!finish(w, &job, client, NULL) && has_counts(0, 0));
    REQUIRE(count_records(out) == 1 && count_records(client) == n_before + 1);
    FAILS(replog_worker_next(w, false, 0, &job, &err), NOT_FOUND, "no job");
    replog_worker_close(w);
    replog_client_close(out);
    replog_client_close(missing);
}

/* A job that the application leaves alone is released. */
static void parked(void) {
    replog_job_info *jobs;
    size_t n;
    uint64_t n_retried;
    prepare(3, 0, 1);
    replog_worker *w = open_worker();
    next(w, '0', 1);
    REQUIRE(!replog_worker_release(w, 0, &err));
    next(w, '1', 1);
    next(w, '2', 1);
    replog_worker_close(w);
    REQUIRE(!replog_list_jobs(queue, "w", 0, &jobs, &n, &err) && n == 3 && has_counts(0, 3));
    REQUIRE(jobs->state == REPLOG_JOB_PARKED && jobs->attempts == 1 && jobs->time_us);
    REQUIRE(!replog_retry_jobs(queue, "w", jobs->seq, 0, &n_retried, &err) && n_retried == 1);
    FAILS(replog_retry_jobs(queue, "w", jobs->seq, 0, NULL, &err), FAILED_PRECONDITION, "parked");
    REQUIRE(!replog_retry_jobs(queue, "w", 0, 0, &n_retried, &err) && n_retried == 2);
    FAILS(replog_skip_job(queue, "w", 1, 0, &err), NOT_FOUND, "no open or parked job");
    FAILS(replog_list_jobs(queue, "a b", 0, &jobs, &n, &err), INVALID_ARGUMENT, "name");
    free(jobs);
}

/* With one attempt, only the jobs that were released or left are parked. */
static void batches(void) {
    replog_job jobs[5];
    size_t n;
    replog_batch *b = replog_batch_new();
    REQUIRE(!replog_batch_put(b, "k", 1, "v", 1, &err));
    prepare(9, 0, 1);
    replog_worker *w = open_worker();
    FAILS(replog_worker_done_at(w, 0, 0, &err), INVALID_ARGUMENT, "0 jobs");
    REQUIRE(!replog_worker_next_batch(w, true, 0, jobs, 5, &n, &err) && n == 5);
    FAILS(replog_worker_release_at(w, SIZE_MAX, 0, &err), INVALID_ARGUMENT, "5 jobs");
    FAILS(finish(w, jobs, client, NULL), INVALID_ARGUMENT, "replog_worker_append_at");
    REQUIRE(!replog_worker_append_at(w, 3, client, b, NULL, NULL, &err));
    REQUIRE(!replog_worker_done_at(w, 0, 0, &err) && !replog_worker_release_at(w, 1, 0, &err));
    FAILS(replog_worker_done_at(w, 3, 0, &err), FAILED_PRECONDITION, "ended already");
    REQUIRE(has_counts(6, 1) && !replog_skip_job(queue, "w", jobs[4].entry.seq, 0, &err));
    FAILS(replog_worker_done(w, 0, &err), ABORTED, "lease");
    for (size_t i = 0; i <= n; i++) REQUIRE(replog_worker_is_lost_at(w, i) == (i == 4));
    REQUIRE(has_counts(4, 1) && !memcmp(jobs[2].entry.key, "2", 1));
    next(w, '5', 1);
    REQUIRE(!replog_worker_next_batch(w, true, 0, jobs, 1, &n, &err));
    REQUIRE(!replog_worker_done_at(w, 0, 0, &err) && !replog_worker_done(w, 0, &err));
    REQUIRE(!replog_worker_next_batch(w, true, 0, jobs, 5, &n, &err) && n == 2);
    replog_worker_close(w);
    REQUIRE(has_counts(0, 4));
    replog_batch_free(b);
}

/* The jobs of one key take all open places, which are more than one reply lists. */
static void pages(void) {
    replog_consumer_v3 wanted = {.base.name = "w", .sharing = {.shared = true, .ordered = true}};
    replog_job_info *jobs;
    size_t n;
    REQUIRE(!replog_create_consumer_v3(queue, &wanted, 0, NULL, &err));
    replog_batch *b = replog_batch_new();
    for (unsigned i = 0; i < REPLOG_MAX_OPEN_JOBS; i++) replog_batch_put(b, "k", 1, "", 0, NULL);
    REQUIRE(!replog_append(queue, b, NULL, NULL, &err));
    replog_batch_free(b);
    replog_worker *first = open_worker(), *second = open_worker();
    next(first, 'k', 1);
    WAIT_FOR(replog_worker_next(second, false, 0, &(replog_job){0}, &err) == REPLOG_NOT_FOUND &&
             !replog_list_jobs(queue, "w", 0, &jobs, &n, &err) && n == REPLOG_MAX_OPEN_JOBS);
    for (size_t i = 0; i < n; i++) REQUIRE(jobs[i].seq == jobs->seq + i);
    free(jobs);
    replog_worker_close(first);
    replog_worker_close(second);
}

static void *wait_until_stopped(void *w) {
    FAILS(replog_worker_next(w, true, UINT32_MAX, &(replog_job){0}, &err), CANCELLED, "stopped");
    return NULL;
}

/* With one attempt, a lease that a stop loses or releases would park its job. */
static void stop(void) {
    static replog_worker *all[REPLOG_MAX_WORKERS];
    pthread_t thread;
    prepare(3, 0, 1);
    replog_worker *w = open_worker();
    next(w, '0', 1);
    REQUIRE(!replog_worker_done(w, 0, &err));
    replog_worker_stop(w);
    wait_until_stopped(w);
    replog_worker_close(w);
    for (int i = 1; i <= 2; i++) {
        next(w = open_worker(), (char)('0' + i), 1);
        replog_worker_stop(w);
        REQUIRE(!replog_worker_done(w, 0, &err));
        replog_worker_close(w);
    }
    for (unsigned i = 0; i < REPLOG_MAX_WORKERS; i++) all[i] = open_worker();
    FAILS(replog_worker_open(queue, "w", &w, &err), RESOURCE_EXHAUSTED, "another client");
    REQUIRE(!pthread_create(&thread, NULL, wait_until_stopped, all[0]));
    FAILS(replog_worker_next(all[1], true, 50, &(replog_job){0}, &err), DEADLINE_EXCEEDED, "job");
    replog_worker_stop(all[0]);
    REQUIRE(!pthread_join(thread, NULL) && has_counts(0, 0));
    for (unsigned i = 0; i < REPLOG_MAX_WORKERS; i++) replog_worker_close(all[i]);
}

static void forked(void) {
    int status;
    prepare(1, 0, 1);
    replog_worker *w = open_worker();
    replog_job job = next(w, '0', 1);
    if (fork() == 0) {
        replog_job_info *jobs;
        size_t n;
        alarm(40);
#define REFUSED(call) FAILS(call, FAILED_PRECONDITION, "open a new client")
        REFUSED(replog_worker_done(w, 0, &err));
        REFUSED(replog_worker_release(w, 0, &err));
        REFUSED(finish(w, &job, queue, NULL));
        REFUSED(replog_worker_next(w, true, 0, &job, &err));
        REFUSED(replog_worker_next_batch(w, true, 0, &job, 1, &n, &err));
        REFUSED(replog_worker_done_at(w, 0, 0, &err));
        REFUSED(replog_worker_release_at(w, 0, 0, &err));
        REFUSED(replog_worker_append_at(w, 0, queue, replog_batch_new(), NULL, NULL, &err));
        REQUIRE(replog_worker_is_lost_at(w, 0));
        REFUSED(replog_worker_open(queue, "w", &w, &err));
        REFUSED(replog_list_jobs(queue, "w", 0, &jobs, &n, &err));
        REFUSED(replog_retry_jobs(queue, "w", 0, 0, NULL, &err));
        REFUSED(replog_skip_job(queue, "w", job.entry.seq, 0, &err));
        REQUIRE(replog_worker_is_lost(w));
        replog_worker_stop(w);
        replog_worker_close(w);
        exit(0);
    }
    REQUIRE(wait(&status) > 0 && status == 0);
    REQUIRE(!replog_worker_done(w, 0, &err) && has_counts(0, 0));
    replog_worker_close(w);
}

static atomic_int n_results;

static void *make_results(void *w) {
    replog_job job;
    replog_status status;
    while ((status = replog_worker_next(w, true, 0, &job, &err)) != REPLOG_CANCELLED) {
        REQUIRE(!status || status == REPLOG_DEADLINE_EXCEEDED);
        if (status) continue;
        status = finish(w, &job, client, NULL);
        REQUIRE(!status || status == REPLOG_ABORTED);
        if (!status && ++n_results == N_JOBS / 3) REQUIRE(write(STDOUT_FILENO, "kill\n", 5) == 5);
        usleep(10000);
    }
    return NULL;
}

/* The test kills the leader when it reads a line, and then closes the input. */
static void failover(void) {
    pthread_t threads[N_THREADS];
    replog_worker *workers[N_THREADS];
    prepare(1 + N_JOBS, SHORT_LEASE_MS, 100);
    replog_worker *slow = open_worker();
    next(slow, '0', 1);
    for (int i = 0; i < N_THREADS; i++)
        REQUIRE(!pthread_create(&threads[i], NULL, make_results, workers[i] = open_worker()));
    REQUIRE(getchar() == EOF);
    WAIT_FOR(n_results >= N_JOBS);
    REQUIRE(!replog_worker_done(slow, 0, &err) && has_counts(0, 0));
    for (int i = 0; i < N_THREADS; i++) replog_worker_stop(workers[i]);
    for (int i = 0; i < N_THREADS; i++) {
        REQUIRE(!pthread_join(threads[i], NULL));
        replog_worker_close(workers[i]);
    }
    replog_worker_close(slow);
}

static char large[REPLOG_MAX_VALUE_BYTES];

static replog_batch *large_batch(int n_records) {
    replog_batch *b = replog_batch_new();
    while (n_records-- > 0) REQUIRE(!replog_batch_put(b, "0", 1, large, sizeof large, &err));
    return b;
}

/* On a slow link, the results take longer than the lease. */
static void upload(void) {
    prepare(1, SHORT_LEASE_MS, 1);
    replog_worker *w = open_worker();
    replog_batch *b = large_batch(1);
    next(w, '0', 1);
    REQUIRE(!replog_worker_append(w, client, b, NULL, NULL, &err) && has_counts(0, 0));
    replog_batch_free(b);
    replog_worker_close(w);
}

static void *take_one(void *w) {
    next(w, '0', 1);
    return NULL;
}

/* On a slow link, the replies to all workers are incomplete at the same time. */
static void crowd(void) {
    pthread_t threads[N_CROWD];
    replog_worker *workers[N_CROWD];
    replog_batch *b = large_batch(2);
    prepare(0, 0, 1);
    for (int i = 0; i < N_CROWD / 2; i++) REQUIRE(!replog_append(queue, b, NULL, NULL, &err));
    replog_batch_free(b);
    for (int i = 0; i < N_CROWD; i++)
        REQUIRE(!pthread_create(&threads[i], NULL, take_one, workers[i] = open_worker()));
    for (int i = 0; i < N_CROWD; i++) REQUIRE(!pthread_join(threads[i], NULL));
    for (int i = 0; i < N_CROWD; i++) replog_worker_close(workers[i]);
}

int main(int argc, char **argv) {
    static const struct {
        const char *name;
        void (*run)(void);
    } scenarios[] = {{"renewal", renewal}, {"lost", lost},         {"results", results},
                     {"stop", stop},       {"parked", parked},     {"pages", pages},
                     {"forked", forked},   {"failover", failover}, {"upload", upload},
                     {"crowd", crowd},     {"batches", batches}};
    REQUIRE(
        !replog_client_open(argv[1], &(replog_client_options){.timeout_ms = 30000}, &client, &err));
    for (int i = 2; i < argc; i++) {
        size_t at = 0;
        while (strcmp(scenarios[at].name, argv[i]) != 0)
            REQUIRE(++at < sizeof scenarios / sizeof *scenarios);
        queue = create_log(argv[i]);
        scenarios[at].run();
        replog_client_close(queue);
    }
    replog_client_close(client);
    return 0;
}
