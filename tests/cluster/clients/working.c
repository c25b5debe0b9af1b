/* A program that uses the workers of the client library, for test_worker_library.py. The rules for
 * all languages are in test_conformance_jobs*.py.
 *
 * usage: working ENDPOINTS SCENARIO...
 * Each scenario has a log of its name, with the shared consumer "w". Exits with status 1 if a check
 * fails. */
#include <pthread.h>
#include <replog/jobs.h>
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
static const char *endpoints;
static replog_client *client, *queue; /* `queue` is the log of the scenario */

static replog_client *create_log(const char *name) {
    replog_client *log;
    REQUIRE(!replog_create_log(client, name, NULL, 0, NULL, NULL, &err));
    REQUIRE(!replog_client_log(client, name, &log, &err));
    return log;
}

/* Creates the consumer, and jobs with the keys "0", "1" and so on. */
static void prepare(int n_jobs, uint32_t lease_ms, uint32_t attempts) {
    replog_consumer made, wanted = {.name = "w", .sharing = {true, false, lease_ms, attempts}};
    REQUIRE(!replog_create_consumer(queue, &wanted, 0, &made, &err));
    REQUIRE(made.hold && made.sharing.shared && made.sharing.lease_ms);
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
    replog_consumer *all;
    size_t n;
    REQUIRE(!replog_list_consumers(queue, 0, &all, &n, &err) && n == 1);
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

/* Opens a worker with a new client, which has no timeout. */
static replog_worker *open_apart(const char *name, replog_client **own) {
    replog_client *log;
    replog_worker *w;
    REQUIRE(!replog_client_open(endpoints, NULL, own, &err));
    REQUIRE(!replog_client_log(*own, name, &log, &err) && !replog_worker_open(log, "w", &w, &err));
    replog_client_close(log);
    return w;
}

/* ---- Scenarios */

static void results(void) {
    replog_client *out = create_log("results/out");
    prepare(3, 0, 0);
    replog_worker *w = open_worker();
    replog_job job = next(w, '0', 1);
    FAILS(finish(w, &job, NULL, NULL), INVALID_ARGUMENT, "handle");
    FAILS(finish(w, &job, out, &(replog_append_options){.ack = REPLOG_ACK_LEADER}),
          INVALID_ARGUMENT, "QUORUM");
    REQUIRE(!finish(w, &job, out, NULL));
    job = next(w, '1', 1);
    REQUIRE(!finish(w, &job, client, NULL));
    job = next(w, '2', 1);
    REQUIRE(!replog_skip_job(queue, "w", job.entry.seq, 0, &err));
    FAILS(finish(w, &job, out, &(replog_append_options){.ack = REPLOG_ACK_ALL}), ABORTED, "lease");
    REQUIRE(replog_worker_is_lost(w) && err.outcome == REPLOG_OUTCOME_NOT_APPLIED);
    FAILS(replog_worker_next(w, false, 0, &job, &err), NOT_FOUND, "no job");
    replog_worker_close(w);
    replog_client_close(out);
}

static void arguments(void) {
    replog_job jobs[2];
    replog_jobs *listing;
    replog_job_info list[4];
    size_t n;
    prepare(4, 0, 0);
    replog_worker *w = open_worker();
    FAILS(replog_worker_done(replog_worker_job(w, 0), 0, &err), INVALID_ARGUMENT, "0 jobs");
    REQUIRE(!replog_worker_next_batch(w, true, 0, jobs, 2, &n, &err) && n == 2);
    FAILS(replog_worker_release(replog_worker_job(w, SIZE_MAX), 0, &err), INVALID_ARGUMENT,
          "2 jobs");
    FAILS(finish(w, jobs, client, NULL), INVALID_ARGUMENT, "replog_worker_job");
    FAILS(replog_worker_fail(replog_worker_job(w, 0), "", 1, false, 0, &err), INVALID_ARGUMENT,
          "omit the delay");
    FAILS(replog_worker_give_back(replog_worker_job(w, 0), UINT64_C(1) << 32, 0, &err),
          INVALID_ARGUMENT, "12 hours");
    REQUIRE(!replog_worker_is_lost(replog_worker_job(w, 2)) &&
            !replog_worker_fail(replog_worker_job(w, 0), NULL, 0, false, 0, NULL));
    replog_worker_close(replog_worker_job(w, 1)); /* has no effect */
    REQUIRE(!replog_worker_done(w, 0, &err) && has_counts(2, 1));
    next(w, '2', 1); /* fewer than were leased ahead */
    FAILS(replog_jobs_open(queue, "a b", 0, &listing, &err), INVALID_ARGUMENT, "name");
    REQUIRE(!replog_jobs_open(queue, "w", 0, &listing, &err));
    for (n = 0; n < 4 && !replog_jobs_next(listing, 0, &list[n], &err);) n++;
    REQUIRE(n == 3);
    REQUIRE(list[0].state == REPLOG_JOB_PARKED && list[0].attempts == 1 && list[0].time_us);
    REQUIRE(list[2].state == REPLOG_JOB_PENDING && list[2].attempts == 0);
    replog_jobs_close(listing);
    replog_worker_close(w);
}

static void park_apart(char key) {
    replog_client *own;
    replog_worker *w = open_apart("names", &own);
    next(w, key, 1);
    REQUIRE(!replog_worker_fail(w, "reason", 0, false, 0, &err));
    replog_worker_close(w);
    replog_client_close(own);
}

/* All clients of a process have one name, and its child has another. */
static void names(void) {
    char found[3][REPLOG_MAX_WORKER_BYTES + 1];
    replog_jobs *jobs;
    int status;
    prepare(3, 0, 0);
    park_apart('0');
    park_apart('1');
    if (fork() == 0) {
        alarm(40);
        park_apart('2');
        _exit(0);
    }
    REQUIRE(wait(&status) > 0 && status == 0 && !replog_jobs_open(queue, "w", 0, &jobs, &err));
    for (int i = 0; i < 3; i++) {
        REQUIRE(!replog_jobs_next(jobs, 0, &(replog_job_info){0}, &err));
        REQUIRE(snprintf(found[i], sizeof found[i], "%s", replog_jobs_worker(jobs)) > 0);
    }
    REQUIRE(!strcmp(found[0], found[1]) && strcmp(found[0], found[2]) != 0);
    replog_jobs_close(jobs);
}

struct finisher {
    pthread_t thread;
    replog_client *own;
    replog_worker *w;
    replog_job job;
    bool has_result;
    replog_status status;
};

static void *finish_apart(void *arg) {
    struct finisher *f = arg;
    f->status =
        f->has_result ? finish(f->w, &f->job, f->own, NULL) : replog_worker_done(f->w, 0, &err);
    return NULL;
}

/* The test kills the member for good. Only a stop or a close ends a wait without a timeout. */
static void outage(void) {
    static const replog_status wanted[] = {REPLOG_UNAVAILABLE, REPLOG_DEADLINE_EXCEEDED,
                                           REPLOG_CANCELLED, REPLOG_CANCELLED};
    struct finisher all[4];
    prepare(4, 0, 0);
    for (int i = 0; i < 4; i++) {
        all[i].w = open_apart("outage", &all[i].own);
        all[i].job = next(all[i].w, (char)('0' + i), 1);
        all[i].has_result = i % 2;
    }
    REQUIRE(write(STDOUT_FILENO, "kill\n", 5) == 5 && getchar() == EOF);
    for (int i = 0; i < 4; i++)
        REQUIRE(!pthread_create(&all[i].thread, NULL, finish_apart, &all[i]));
    sleep(1); /* so the last two wait longer than the default timeout */
    for (int i = 0; i < 2; i++) replog_worker_stop(all[i].w);
    for (int i = 0; i < 2; i++) REQUIRE(!pthread_join(all[i].thread, NULL));
    for (int i = 0; i < 4; i++) {
        replog_client_close(all[i].own);
        REQUIRE((i < 2 || !pthread_join(all[i].thread, NULL)) && all[i].status == wanted[i]);
        replog_worker_close(all[i].w);
    }
}

static void *wait_until_stopped(void *w) {
    FAILS(replog_worker_next(w, true, UINT32_MAX, &(replog_job){0}, &err), CANCELLED, "stopped");
    return NULL;
}

static void stop(void) {
    static replog_worker *all[REPLOG_MAX_WORKERS];
    pthread_t thread;
    replog_worker *w;
    prepare(0, 0, 1);
    for (unsigned i = 0; i < REPLOG_MAX_WORKERS; i++) all[i] = open_worker();
    FAILS(replog_worker_open(queue, "w", &w, &err), RESOURCE_EXHAUSTED, "another client");
    REQUIRE(!pthread_create(&thread, NULL, wait_until_stopped, all[0]));
    FAILS(replog_worker_next(all[1], true, 50, &(replog_job){0}, &err), DEADLINE_EXCEEDED, "job");
    replog_worker_stop(all[0]);
    REQUIRE(!pthread_join(thread, NULL));
    wait_until_stopped(all[0]);
    for (unsigned i = 0; i < REPLOG_MAX_WORKERS; i++) replog_worker_close(all[i]);
}

static void forked(void) {
    int status;
    prepare(1, 0, 1);
    replog_worker *w = open_worker();
    replog_job job = next(w, '0', 1);
    if (fork() == 0) {
        replog_jobs *jobs;
        size_t n;
        alarm(40);
#define REFUSED(call) FAILS(call, FAILED_PRECONDITION, "open a new client")
        REFUSED(replog_worker_done(w, 0, &err));
        REFUSED(replog_worker_release(w, 0, &err));
        REFUSED(replog_worker_fail(w, "", 0, true, 0, &err));
        REFUSED(replog_worker_fail(replog_worker_job(w, 0), "", 0, true, 0, &err));
        REFUSED(replog_worker_give_back(w, 0, 0, &err));
        REFUSED(replog_worker_give_back(replog_worker_job(w, 0), 0, 0, &err));
        REFUSED(finish(w, &job, queue, NULL));
        REFUSED(replog_worker_next(w, true, 0, &job, &err));
        REFUSED(replog_worker_next_batch(w, true, 0, &job, 1, &n, &err));
        REFUSED(replog_worker_done(replog_worker_job(w, 0), 0, &err));
        REFUSED(replog_worker_release(replog_worker_job(w, 0), 0, &err));
        REFUSED(replog_worker_append(replog_worker_job(w, 0), queue, replog_batch_new(), NULL, NULL,
                                     &err));
        REQUIRE(replog_worker_is_lost(replog_worker_job(w, 0)));
        REFUSED(replog_worker_open(queue, "w", &w, &err));
        REFUSED(replog_jobs_open(queue, "w", 0, &jobs, &err));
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
    } scenarios[] = {{"results", results},   {"arguments", arguments}, {"names", names},
                     {"outage", outage},     {"stop", stop},           {"forked", forked},
                     {"failover", failover}, {"crowd", crowd}};
    endpoints = argv[1];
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
