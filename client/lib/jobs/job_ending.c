#include "client/lib/jobs/job_ending.h"

#include <inttypes.h>
#include <sys/param.h>

#include "base/error.h"
#include "client/lib/appends/append.h"
#include "client/lib/calls/call.h"
#include "client/lib/calls/handle.h"
#include "client/lib/calls/probe.h"
#include "client/lib/jobs/work_call.h"
#include "client/lib/jobs/work_request.h"
#include "replog/timers.h"

/* The ways to end a lease, without its seq and token */
static const struct work_lease as_done = {.use = LEASE_DONE};
static const struct work_lease as_released = {.use = LEASE_RELEASE};
static const struct work_lease as_interrupted = {.use = LEASE_RELEASE, .is_interrupted = true};
static const struct work_lease as_unused = {.use = LEASE_UNUSED};

static struct work_lease as_failed(const char *reason, bool retry) {
    return (struct work_lease){
        .use = LEASE_RELEASE, .reason = slice_of_text(reason ? reason : ""), .no_retry = !retry};
}

/* ---- Sets of leases */

replog_status job_set_check_lost(const struct job_set *set, replog_error *err) {
    for (uint32_t i = 0; i < set->n; i++) {
        if (!set->leases[i].is_lost) continue;
        (void)error_caused(err, REPLOG_ABORTED, REPLOG_CAUSE_LEASE_LOST,
                           "the lease of job %" PRIu64 " has ended, and another worker may have it",
                           set->leases[i].seq);
        if (err) err->outcome = REPLOG_OUTCOME_NOT_APPLIED;
        return REPLOG_ABORTED;
    }
    return REPLOG_OK;
}

/* Selects the present job with that index, or ALL_JOBS. Fails if they cannot be ended. */
static replog_status select_locked(const replog_worker *w, size_t index, struct job_set *set,
                                   replog_error *err) {
    bool is_one = index != ALL_JOBS;
    *set = w->present;
    if (is_one && index >= set->n)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the batch has %u jobs, and none with the index of this handle", set->n);
    if (is_one) *set = (struct job_set){.leases = &w->present.leases[index], .n = 1};
    if ((w->is_batch && !is_one) || (set->n && set->leases->is_held)) return REPLOG_OK;
    if (job_set_check_lost(set, err)) return REPLOG_ABORTED;
    if (is_one)
        return error_set(err, REPLOG_FAILED_PRECONDITION, "job %" PRIu64 " has ended already",
                         set->leases->seq);
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "the worker has no job: call replog_worker_next");
}

/* Applies the result of a request to one of its leases. After an error, the worker only keeps a
 * finished job, and one whose demand was refused. */
static void settle(struct job_lease *l, const struct work_lease *sent,
                   const struct worker_request *r, replog_status status) {
    bool is_done = sent->use == LEASE_DONE;
    bool is_refused = status == REPLOG_INVALID_ARGUMENT || status == REPLOG_FAILED_PRECONDITION;
    l->is_ending = false;
    l->owes_done = is_done && status == REPLOG_UNAVAILABLE;
    if (lease_has_demand(sent) && is_refused) return;
    l->is_held &= is_done && status;
    l->is_in_doubt |= r->is_in_doubt;
    if (status) return;
    const struct work_lease *lost = worker_find_lost(r->answer, l);
    bool is_repetition = lost && l->is_in_doubt && (!is_done || lost->has_ended);
    l->is_lost = lost && !is_repetition;
}

/* Ends the held leases of a set in one request. Those with owes_done are finished in any case. */
static replog_status end_leases_locked(replog_worker *w, const struct job_set *set,
                                       struct work_lease how, struct worker_request r,
                                       replog_error *err) {
    struct work_lease leases[WORK_MAX_TAKE];
    struct work_answer answer;
    bool are_lost = true;
    for (uint32_t i = 0; i < set->n; i++) {
        struct job_lease *l = &set->leases[i];
        struct work_lease sent = how.use == LEASE_DONE && l->is_given_up ? as_released : how;
        if (l->run == RUN_WAITING) sent = as_unused;
        if (l->owes_done || l->run >= RUN_FINISHED) sent = as_done;
        bool is_done = sent.use == LEASE_DONE;
        l->is_in_doubt &= is_done;
        l->is_ending = l->is_held && (!l->is_lost || is_done || l->run == RUN_WAITING);
        l->is_held = l->is_ending && (is_done || lease_has_demand(&sent));
        if (!l->is_ending) continue;
        sent.seq = l->seq;
        sent.token = l->token;
        leases[r.n_leases++] = sent;
        are_lost &= l->is_lost && !l->is_in_doubt;
        if (l->is_in_doubt) r.take = 0; /* as for the repetitions within a request */
    }
    if (!r.n_leases) return job_set_check_lost(set, err);
    r.leases = leases;
    r.answer = &answer;
    replog_status status = worker_request_locked(w, &r, err);
    for (uint32_t i = 0, n = 0; i < set->n; i++)
        if (set->leases[i].is_ending) settle(&set->leases[i], &leases[n++], &r, status);
    /* The same refusal of a renewal has caused the loss. */
    bool stays_lost =
        are_lost && (status == REPLOG_FAILED_PRECONDITION || status == REPLOG_PERMISSION_DENIED);
    return status && !stays_lost ? status : job_set_check_lost(set, err);
}

replog_status worker_leave_jobs_locked(replog_worker *w, uint32_t n_wanted, uint64_t deadline_ms,
                                       replog_error *err) {
    const struct worker_request r = {.deadline_ms = deadline_ms, .is_for_next = n_wanted > 0};
    replog_error why;
    (void)end_leases_locked(w, &w->present, w->is_stopped ? as_interrupted : as_released, r, &why);
    for (uint32_t i = 0; i < w->present.n; i++) {
        struct job_lease *l = &w->present.leases[i];
        if (l->is_held && l->owes_done && !w->is_stopped) return error_copy(err, &why);
        l->is_held = false;
    }
    bool is_late = clock_mono_ms() >= w->claim_by_ms;
    if (w->claim_by_ms) w->is_slow = is_late;
    w->claim_by_ms = 0;
    if (job_set_count_alive(&w->ahead) > (is_late ? 0 : n_wanted))
        (void)end_leases_locked(w, &w->ahead, as_unused, r, NULL);
    return REPLOG_OK;
}

/* ---- Ending the present jobs */

static bool has_no_timeout(const replog_worker *w, uint32_t timeout_ms) {
    return !timeout_ms && !w->client->has_timeout;
}

/* Notes how the application wants a set to end. A job that it gave up can only finish singly. */
static void note_intent_locked(const struct job_set *set, bool is_done, bool is_single) {
    for (uint32_t i = 0; i < set->n; i++) {
        struct job_lease *l = &set->leases[i];
        l->is_given_up = !is_done || (l->is_given_up && !is_single && !l->owes_done);
        l->owes_done = false;
    }
}

static replog_status end_present(replog_worker *handle, const char *function, struct work_lease how,
                                 uint32_t timeout_ms, replog_error *err) {
    replog_worker *w = worker_of(handle);
    size_t index = worker_index_of(handle);
    replog_status status = worker_enter(w, function, err);
    if (status) return status;
    bool is_done = how.use == LEASE_DONE, is_patient = has_no_timeout(w, timeout_ms);
    const struct worker_request r = {.take = is_done && index == ALL_JOBS ? w->take : 0,
                                     .deadline_ms = client_deadline_ms(w->client, timeout_ms),
                                     .outlasts = is_done && is_patient && !w->reports_outages,
                                     .is_patient = is_patient};
    struct job_set set;
    status = select_locked(w, index, &set, err);
    if (!status) note_intent_locked(&set, is_done, index != ALL_JOBS || !w->is_batch);
    if (!status) status = end_leases_locked(w, &set, how, r, err);
    mutex_unlock(&w->client->mu);
    return status;
}

static replog_status check_delay(const replog_worker *w, struct work_lease how, uint64_t delay_ms,
                                 replog_error *err) {
    if (delay_ms && how.no_retry)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a job without a retry does not return: omit the delay");
    if (delay_ms && !w->log[0])
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a delay needs a named log: release a job of the default log without one");
    if (delay_ms > REPLOG_MAX_JOB_DELAY_MS)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the delay of a job is %" PRIu64 " ms, limit %u (12 hours): finish the "
                         "job with a record for later instead",
                         delay_ms, REPLOG_MAX_JOB_DELAY_MS);
    return REPLOG_OK;
}

static replog_status release(replog_worker *handle, const char *function, struct work_lease how,
                             uint64_t delay_ms, uint32_t timeout_ms, replog_error *err) {
    replog_worker *w = worker_of(handle);
    struct job_set set;
    replog_status status = check_delay(w, how, delay_ms, err);
    how.delay_ms = (uint32_t)delay_ms;
    if (!status) return end_present(handle, function, how, timeout_ms, err);
    if (worker_enter(w, function, NULL)) return status;
    if (!select_locked(w, worker_index_of(handle), &set, NULL))
        note_intent_locked(&set, false, false);
    mutex_unlock(&w->client->mu);
    return status;
}

replog_status replog_worker_done(replog_worker *w, uint32_t timeout_ms, replog_error *err) {
    return end_present(w, __func__, as_done, timeout_ms, err);
}

replog_status replog_worker_release(replog_worker *w, uint32_t timeout_ms, replog_error *err) {
    return end_present(w, __func__, as_released, timeout_ms, err);
}

replog_status replog_worker_release_later(replog_worker *w, uint64_t delay_ms, uint32_t timeout_ms,
                                          replog_error *err) {
    return release(w, __func__, as_released, MAX(delay_ms, 1), timeout_ms, err);
}

replog_status replog_worker_fail(replog_worker *w, const char *reason, uint64_t delay_ms,
                                 bool retry, uint32_t timeout_ms, replog_error *err) {
    return release(w, __func__, as_failed(reason, retry), delay_ms, timeout_ms, err);
}

replog_status replog_worker_give_back(replog_worker *w, uint64_t delay_ms, uint32_t timeout_ms,
                                      replog_error *err) {
    return release(w, __func__, as_interrupted, delay_ms, timeout_ms, err);
}

replog_status client_worker_return_unused(replog_worker *w, replog_error *err) {
    return end_present(w, __func__, as_unused, 0, err);
}

void client_worker_report_outages(replog_worker *w) {
    w->reports_outages = true;
}

/* ---- Finishing with results */

/* Returns the lease that the append ends, or NULL after an error. */
static struct job_lease *begin_append(replog_worker *w, size_t index, replog_client *log,
                                      const replog_append_options *options, replog_error *err) {
    struct job_set set;
    struct job_lease *lease = NULL;
    if (worker_enter(w, "replog_worker_append", err)) return NULL;
    if (!log || client_of(log) != w->client)
        (void)error_set(err, REPLOG_INVALID_ARGUMENT,
                        "the log of the results must be the worker's client, or its handle");
    else if (options && options->ack == REPLOG_ACK_LEADER)
        (void)error_set(err, REPLOG_INVALID_ARGUMENT,
                        "the results of a job need REPLOG_ACK_QUORUM or REPLOG_ACK_ALL");
    else if (w->is_batch && index == ALL_JOBS)
        (void)error_set(err, REPLOG_INVALID_ARGUMENT,
                        "results belong to one job of a batch: call replog_worker_job");
    else if (!select_locked(w, index, &set, err))
        lease = set.leases;
    if (lease) lease->is_ending = true;
    mutex_unlock(&w->client->mu);
    return lease;
}

replog_status replog_worker_append(replog_worker *handle, replog_client *log,
                                   const replog_batch *batch, const replog_append_options *options,
                                   replog_append_result *result, replog_error *err) {
    replog_worker *w = worker_of(handle);
    replog_error why = {0};
    struct job_lease *lease = begin_append(w, worker_index_of(handle), log, options, &why);
    if (!lease) {
        why.outcome = REPLOG_OUTCOME_NOT_APPLIED;
        return error_copy(err, &why);
    }
    const struct block_job job = {lease->seq, lease->token, slice_of_text(w->consumer),
                                  slice_of_text(w->log)};
    /* The append keeps its number in the session, so its outcome is known after the outage. */
    bool outlasts = has_no_timeout(w, options ? options->timeout_ms : 0) &&
                    (!options || options->ack == REPLOG_ACK_QUORUM);
    replog_status status = client_append(log, batch, options, &job,
                                         outlasts ? &w->outage_until_ms : NULL, result, &why);
    bool is_applied = !status || why.outcome == REPLOG_OUTCOME_APPLIED;
    bool is_lost = replog_error_cause(&why) == REPLOG_CAUSE_LEASE_LOST;
    mutex_lock(&w->client->mu);
    lease->is_ending = lease->owes_done = false;
    lease->is_in_doubt |= status && why.outcome == REPLOG_OUTCOME_UNKNOWN;
    if (is_applied || is_lost) {
        lease->is_held = false;
        lease->is_lost = is_lost;
    }
    mutex_unlock(&w->client->mu);
    if (status && err) *err = why;
    return status;
}
