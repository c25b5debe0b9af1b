/* Calls a handler for each job of a worker, and ends the job according to its result. */
#include <stdatomic.h>

#include "base/error.h"
#include "client/lib/calls/inherited.h"
#include "client/lib/jobs/stop_signals.h"
#include "client/lib/jobs/work_request.h"

enum { LOOK_MS = 50 }; /* between two checks for a signal */

struct runner {
    replog_worker *worker;
    replog_job_fn handler;
    void *user;
    bool handles_signals;
    atomic_bool has_ended;
};

static bool has_signal(const struct runner *r) {
    return r->handles_signals && stop_signals_arrived();
}

/* Ends the waits of the worker, which a signal handler cannot do. */
static void *watch_signals(void *arg) {
    const struct runner *r = arg;
    while (!r->has_ended && !has_signal(r)) thread_sleep_ms(LOOK_MS);
    if (has_signal(r)) replog_worker_stop(r->worker);
    return NULL;
}

static bool is_stopped(replog_worker *w) {
    mutex_lock(&w->client->mu);
    bool result = w->is_stopped;
    mutex_unlock(&w->client->mu);
    return result;
}

static void run_job(const struct runner *r, const replog_job *job, size_t index) {
    replog_worker *w = r->worker;
    if (has_signal(r)) replog_worker_stop(w);
    if (worker_enter(w, "", NULL)) return;
    struct job_lease *l = &w->present.leases[index];
    bool begins = !w->is_stopped && lease_is_alive(l);
    if (begins) l->run = RUN_NONE;
    mutex_unlock(&w->client->mu);
    if (!begins) return;
    const char *failure = r->handler(r->user, w, index, job);
    if (worker_enter(w, "", NULL)) return;
    bool is_open = l->is_held && !l->owes_done;
    if (is_open && !failure && !l->is_given_up) l->run = RUN_FINISHED;
    mutex_unlock(&w->client->mu);
    if (!is_open || !failure) return;
    /* After an error, the job returns with the end of its lease. */
    if (has_signal(r))
        (void)replog_worker_give_back(replog_worker_job(w, index), 0, 0, NULL);
    else
        (void)replog_worker_fail(replog_worker_job(w, index), failure, 0, true, 0, NULL);
}

static replog_status run_batch(const struct runner *r, const replog_job *jobs, size_t n,
                               replog_error *err) {
    replog_worker *w = r->worker;
    mutex_lock(&w->client->mu);
    for (size_t i = 0; i < n; i++) w->present.leases[i].run = RUN_WAITING;
    mutex_unlock(&w->client->mu);
    for (size_t i = 0; i < n; i++) run_job(r, &jobs[i], i);
    if (has_signal(r)) replog_worker_stop(w);
    replog_status status = replog_worker_done(w, 0, err);
    while (status == REPLOG_UNAVAILABLE && !is_stopped(w)) status = replog_worker_done(w, 0, err);
    return status == REPLOG_ABORTED ? REPLOG_OK : status;
}

static replog_status run_batches(const struct runner *r, size_t max_jobs, replog_error *err) {
    replog_job jobs[REPLOG_MAX_BATCH_JOBS];
    for (;;) {
        size_t n;
        replog_status status =
            replog_worker_next_batch(r->worker, true, 0, jobs, max_jobs, &n, err);
        if (status == REPLOG_DEADLINE_EXCEEDED || status == REPLOG_UNAVAILABLE) continue;
        if (status == REPLOG_CANCELLED && is_stopped(r->worker)) return REPLOG_OK;
        if (!status) status = run_batch(r, jobs, n, err);
        if (status) return status;
    }
}

replog_status replog_worker_run(replog_worker *worker, size_t max_jobs, bool handle_signals,
                                replog_job_fn handler, void *user, replog_error *err) {
    worker = worker_of(worker);
    struct runner r = {worker, handler, user, handle_signals, false};
    if (!handler)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "handler is NULL: pass a function");
    if (!handle_signals || client_is_inherited(worker->client))
        return run_batches(&r, max_jobs, err);
    struct thread watcher;
    stop_signals_begin();
    replog_status status = thread_start(&watcher, "replog signals", watch_signals, &r, err);
    if (!status) {
        status = run_batches(&r, max_jobs, err);
        r.has_ended = true;
        if (!client_is_inherited(worker->client)) thread_join(watcher);
    }
    stop_signals_end();
    return status;
}
