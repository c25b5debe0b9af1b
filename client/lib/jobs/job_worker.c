/* Opens and closes a worker, and takes its jobs, on the thread of the application. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/error.h"
#include "client/lib/calls/call.h"
#include "client/lib/calls/handle.h"
#include "client/lib/calls/inherited.h"
#include "client/lib/jobs/job_ending.h"
#include "client/lib/jobs/jobs.h"
#include "client/lib/jobs/process_name.h"
#include "client/lib/jobs/renewal.h"
#include "client/lib/jobs/work_call.h"
#include "client/lib/jobs/work_request.h"

_Static_assert(REPLOG_MAX_BATCH_JOBS == WORK_MAX_TAKE, "a batch is the jobs of one reply");

/* ---- Taking jobs */

static bool grow_set(struct job_set *set, uint32_t capacity) {
    struct job_lease *leases = realloc(set->leases, capacity * sizeof *leases);
    if (leases) set->leases = leases;
    return leases != NULL;
}

static bool grow_locked(replog_worker *w, uint32_t capacity) {
    replog_extras *extras = realloc(w->extras, capacity * sizeof *extras);
    if (extras) w->extras = extras;
    return extras && grow_set(&w->present, capacity) && grow_set(&w->ahead, capacity);
}

static replog_status take_locked(replog_worker *w, uint32_t take, bool waits, uint64_t deadline_ms,
                                 replog_error *err) {
    struct work_answer answer = {0};
    struct worker_request r = {.take = take,
                               .waits = waits,
                               .deadline_ms = deadline_ms,
                               .is_patient = !w->client->has_timeout,
                               .answer = &answer};
    if (take > w->capacity && !grow_locked(w, take)) return error_no_memory(err, "jobs");
    w->capacity = MAX(w->capacity, take);
    w->take = take;
    while (!job_set_count_alive(&w->ahead)) {
        replog_status status = worker_request_locked(w, &r, err);
        if (status || job_set_count_alive(&w->ahead) || w->is_stopped) return status;
        if (!waits && answer.is_throttled) {
            r.deadline_ms = client_deadline_ms(w->client, 0);
            continue;
        }
        if (!waits) return error_set(err, REPLOG_NOT_FOUND, "no job is available");
        if (clock_mono_ms() >= r.deadline_ms)
            return error_set(err, REPLOG_DEADLINE_EXCEEDED, "no job arrived in time");
    }
    return REPLOG_OK;
}

/* Makes the jobs that were leased ahead the present ones, except for those that are lost. */
static void hand_over_locked(replog_worker *w, replog_job *jobs) {
    struct work_reply reply = {.at = pb_read(w->ahead.reply->data, w->ahead.reply->size_bytes)};
    w->present.n = 0;
    for (uint32_t i = 0; i < w->ahead.n; i++) {
        const replog_job job = worker_next_job(&reply);
        if (!lease_is_alive(&w->ahead.leases[i])) continue;
        jobs[w->present.n] = job;
        w->extras[w->present.n] = (replog_extras){.received = reply.details};
        w->present.leases[w->present.n++] = w->ahead.leases[i];
    }
    w->present.reply = w->ahead.reply;
    w->ahead.reply = NULL;
    w->ahead.n = 0;
    renewal_claim_locked(w);
}

/* n_jobs is NULL for a single job. */
static replog_status next_jobs(replog_worker *w, bool waits, uint32_t timeout_ms, replog_job *jobs,
                               uint32_t max_jobs, size_t *n_jobs, replog_error *err) {
    replog_status status =
        worker_enter(w, n_jobs ? "replog_worker_next_batch" : "replog_worker_next", err);
    if (status) return status;
    uint64_t deadline_ms = client_deadline_ms(w->client, timeout_ms);
    status = worker_leave_jobs_locked(w, max_jobs, deadline_ms, err);
    blob_unref(w->present.reply);
    w->present.reply = NULL;
    if (!status) status = take_locked(w, max_jobs, waits, deadline_ms, err);
    if (!status && w->is_stopped) status = worker_stopped_error(err);
    if (!status) hand_over_locked(w, jobs);
    w->is_batch = !status && n_jobs;
    if (w->is_batch) *n_jobs = w->present.n;
    mutex_unlock(&w->client->mu);
    return status;
}

replog_status replog_worker_next(replog_worker *w, bool wait, uint32_t timeout_ms, replog_job *job,
                                 replog_error *err) {
    return next_jobs(worker_of(w), wait, timeout_ms, job, 1, NULL, err);
}

replog_status replog_worker_next_batch(replog_worker *w, bool wait, uint32_t timeout_ms,
                                       replog_job *jobs, size_t max_jobs, size_t *n_jobs,
                                       replog_error *err) {
    *n_jobs = 0;
    if (max_jobs == 0 || max_jobs > REPLOG_MAX_BATCH_JOBS)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "max_jobs is %zu, allowed are 1 to %u",
                         max_jobs, REPLOG_MAX_BATCH_JOBS);
    return next_jobs(worker_of(w), wait, timeout_ms, jobs, (uint32_t)max_jobs, n_jobs, err);
}

/* Needs no lock, because only the application's thread changes these fields. */
static bool has_job(const replog_worker *w, size_t index) {
    return w->present.reply && index < w->present.n;
}

bool replog_worker_offset(const replog_worker *w, size_t index, uint64_t *offset) {
    w = worker_of(w);
    if (!has_job(w, index) || !w->extras[index].received.has_offset) return false;
    *offset = w->extras[index].received.offset;
    return true;
}

const replog_extras *replog_worker_extras(const replog_worker *w, size_t index) {
    w = worker_of(w);
    return has_job(w, index) && w->extras[index].received.flags ? &w->extras[index] : NULL;
}

/* ---- The life of a worker */

replog_status replog_worker_open(replog_client *client, const char *consumer,
                                 replog_worker **worker, replog_error *err) {
    replog_client *c = client_of(client);
    replog_status status = client_check_open(c, err);
    if (!status) status = client_check_consumer_name(consumer, err);
    if (status) return status;
    replog_worker *w = calloc(1, sizeof *w);
    if (!w) return error_no_memory(err, "a worker");
    for (size_t i = 0; i <= REPLOG_MAX_BATCH_JOBS; i++) w->handles[i].owner = w;
    w->client = c;
    w->outage_until_ms = UINT64_MAX;
    process_name(w->process);
    snprintf(w->log, sizeof w->log, "%s", client_log_of(client));
    snprintf(w->consumer, sizeof w->consumer, "%s", consumer);
    mutex_lock(&c->mu);
    bool has_room = c->n_job_workers < REPLOG_MAX_WORKERS;
    if (has_room) {
        client_waiter_add_locked(c, &w->waiter);
        c->refs++;
        w->next = c->job_workers;
        *worker = c->job_workers = w;
        c->n_job_workers++;
    }
    mutex_unlock(&c->mu);
    if (has_room) return REPLOG_OK;
    free(w);
    return error_set(err, REPLOG_RESOURCE_EXHAUSTED,
                     "the client has %u workers, which is the limit: open another client",
                     REPLOG_MAX_WORKERS);
}

replog_worker *replog_worker_job(replog_worker *w, size_t index) {
    return (replog_worker *)(void *)&worker_of(w)->handles[MIN(index, REPLOG_MAX_BATCH_JOBS)];
}

bool replog_worker_is_lost(replog_worker *handle) {
    replog_worker *w = worker_of(handle);
    size_t index = worker_index_of(handle);
    if (client_is_inherited(w->client)) return true;
    mutex_lock(&w->client->mu);
    bool is_lost = false;
    for (uint32_t i = 0; i < w->present.n; i++) {
        struct job_lease *l = &w->present.leases[i];
        if (l->is_lost && (index == ALL_JOBS || index == i)) is_lost = l->is_given_up = true;
    }
    mutex_unlock(&w->client->mu);
    return is_lost;
}

void replog_worker_stop(replog_worker *w) {
    w = worker_of(w);
    if (client_is_inherited(w->client)) return;
    mutex_lock(&w->client->mu);
    if (!w->is_stopped) w->outage_until_ms = client_deadline_ms(w->client, 0);
    w->is_stopped = true;
    cond_signal(&w->waiter.cond);
    mutex_unlock(&w->client->mu);
}

void replog_worker_close(replog_worker *w) {
    if (!w || w != worker_of(w) || client_keep_inherited(w->client, w)) return;
    replog_client *c = w->client;
    mutex_lock(&c->mu);
    if (client_may_wait_locked(c, "", NULL) == REPLOG_OK)
        (void)worker_leave_jobs_locked(w, 0, client_deadline_ms(c, 0), NULL);
    renewal_end_locked(w);
    client_waiter_remove_locked(&w->waiter);
    mutex_unlock(&c->mu);
    client_unref(c);
    blob_unref(w->ahead.reply);
    blob_unref(w->present.reply);
    free(w->extras);
    free(w->ahead.leases);
    free(w->present.leases);
    free(w);
}
