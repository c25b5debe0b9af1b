/* worker_threads.c: a thread for each worker.
 *
 * A worker that sleeps waits on a semaphore; `state` shows whether one must be posted. A condition
 * variable would need one more system call, because the woken thread has to wait for the mutex. */
#include <errno.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "base/check.h"
#include "base/deadline.h"
#include "base/error.h"
#include "base/thread.h"
#include "replica/workers/io.h"

enum state { STATE_RUNS, STATE_WOKEN, STATE_SLEEPS };

struct worker {
    worker_step *step;
    void *user;
    sem_t bell;
    atomic_int state;
    struct thread thread;
};

static void wait_for_bell(struct worker *worker, uint64_t timeout_ms) {
    int rc;
    if (timeout_ms == WORKER_SLEEPS) {
        do rc = sem_wait(&worker->bell);
        while (rc != 0 && errno == EINTR);
        return;
    }
    struct timespec until = deadline_after(timeout_ms);
    do rc = sem_clockwait(&worker->bell, CLOCK_MONOTONIC, &until);
    while (rc != 0 && errno == EINTR);
}

/* A wake that arrives just after a timeout leaves the semaphore posted. The next sleep then ends at
 * once, which only costs one additional step. The last operation must be an exchange, not a store,
 * so that this thread sees all earlier writes of the thread that woke it. */
static void sleep_for(struct worker *worker, uint64_t timeout_ms) {
    int runs = STATE_RUNS;
    if (atomic_compare_exchange_strong(&worker->state, &runs, STATE_SLEEPS))
        wait_for_bell(worker, timeout_ms);
    (void)atomic_exchange(&worker->state, STATE_RUNS);
}

static void *worker_main(void *arg) {
    struct worker *worker = arg;
    for (;;) {
        uint64_t wait_ms = worker->step(worker->user);
        if (wait_ms == WORKER_ENDS) return NULL;
        if (wait_ms > 0) sleep_for(worker, wait_ms);
    }
}

static replog_status start(void *ctx, enum worker_kind kind, const char *name, worker_step *step,
                           void *user, struct worker **out, replog_error *err) {
    (void)ctx, (void)kind;
    struct worker *worker = calloc(1, sizeof *worker);
    if (!worker) return error_no_memory(err, "a worker");
    worker->step = step;
    worker->user = user;
    CHECK(sem_init(&worker->bell, 0, 0) == 0);
    *out = worker; /* set before the first step, because that may wake the worker */
    replog_status status = thread_start(&worker->thread, name, worker_main, worker, err);
    if (status != REPLOG_OK) {
        *out = NULL;
        (void)sem_destroy(&worker->bell);
        free(worker);
    }
    return status;
}

static void wake(void *ctx, struct worker *worker) {
    (void)ctx;
    if (atomic_exchange(&worker->state, STATE_WOKEN) == STATE_SLEEPS) (void)sem_post(&worker->bell);
}

static bool join(void *ctx, struct worker *worker, uint64_t timeout_ms) {
    wake(ctx, worker);
    return thread_join_within(worker->thread, timeout_ms);
}

static uint64_t worked_ns(void *ctx, struct worker *worker) {
    (void)ctx;
    return thread_worked_ns(worker->thread);
}

static void release(void *ctx, struct worker *worker) {
    (void)ctx;
    (void)sem_destroy(&worker->bell);
    free(worker);
}

void replica_io_use_threads(struct replica_io *io) {
    io->start = start;
    io->wake = wake;
    io->join = join;
    io->worked_ns = worked_ns;
    io->release = release;
}
