/* Takes and ends the leases of a worker, on the thread of the application. */
#include "client/lib/job_worker.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/error.h"
#include "client/lib/probe.h"
#include "replog/timers.h"
#include "wire/request.h"

enum {
    WAIT_MS = 20000,     /* of one call for a job; proxies end calls that are silent for longer */
    LAST_REPLY_MS = 200, /* a stop cancels no younger call: its reply may have a job */
    /* for the largest job on a slow link. Giving up its reply would use up an attempt */
    TRANSIT_MS = (REPLOG_MAX_KEY_BYTES + REPLOG_MAX_VALUE_BYTES + REPLOG_MAX_HEADERS_BYTES) /
                 WORK_MIN_BYTES_PER_MS
};

_Static_assert(REPLOG_MAX_BATCH_JOBS == WORK_MAX_TAKE, "a batch is the jobs of one reply");

uint32_t job_set_count_alive(const struct job_set *set) {
    uint32_t n = 0;
    for (uint32_t i = 0; i < set->n; i++) n += lease_is_alive(&set->leases[i]);
    return n;
}

/* ---- One call */

struct client_call *worker_call_locked(replog_worker *w, enum client_call_kind kind,
                                       struct work_ask *ask, const struct work_lease *leases,
                                       uint32_t timeout_ms) {
    replog_client *c = w->client;
    ask->cluster_id = w->cluster_id;
    struct buffer request = {0};
    int endpoint = client_endpoint_pick_locked(c);
    mutex_unlock(&c->mu);
    memcpy(ask->consumer, w->consumer, sizeof ask->consumer);
    work_encode_request(&request, ask, leases);
    request_encode_log(&request, slice_of_text(w->log));
    struct client_call *call =
        request.failed
            ? NULL
            : client_call_start(c, NULL, kind, endpoint, "Logs/Work", timeout_ms, &request);
    buffer_free(&request);
    if (call && ask->wait_ms) rpc_allow_silence(call->rpc, CLIENT_READ_SILENCE_MS);
    mutex_lock(&c->mu);
    return call;
}

uint32_t worker_failed_locked(const struct client_call *call, struct client_backoff *backoff,
                              unsigned *redirects) {
    replog_client *c = call->client;
    if (call->status == REPLOG_RESOURCE_EXHAUSTED)
        client_note_failure_locked(c, call->endpoint, call->status, call->cause.code, call->text);
    else if (client_endpoint_failed_locked(c, call) && ++*redirects <= CLIENT_MAX_REDIRECTS)
        return 0;
    return client_backoff_locked(c, backoff);
}

bool worker_decode(const struct client_call *call, struct work_answer *answer) {
    if (!call->reply) return false;
    struct work_reply reply = {.at = pb_read(call->reply->data, call->reply->size_bytes)};
    replog_job job;
    struct work_lease lost;
    answer->n_jobs = answer->n_lost = 0;
    for (enum work_part part; (part = work_decode_part(&reply, &job, &lost)) != WORK_PART_END;) {
        if (part == WORK_PART_JOB)
            answer->n_jobs++;
        else if (answer->n_lost < WORK_MAX_TAKE)
            answer->lost[answer->n_lost++] = lost;
        else
            return false;
    }
    answer->lease_ms = reply.lease_ms;
    answer->cluster_id = reply.cluster_id;
    return !reply.at.failed;
}

const struct work_lease *worker_find_lost(const struct work_answer *answer,
                                          const struct job_lease *lease) {
    for (const struct work_lease *l = answer->lost; l < answer->lost + answer->n_lost; l++)
        if (l->seq == lease->seq && l->token == lease->token) return l;
    return NULL;
}

/* Returns the next job of a reply in which worker_decode has counted it. */
static replog_job next_job(struct work_reply *reply) {
    replog_job job = {0};
    struct work_lease lost;
    while (work_decode_part(reply, &job, &lost) == WORK_PART_LOST) continue;
    return job;
}

/* ---- A request, with its retries */

struct request {
    const struct work_lease *leases; /* that it ends */
    uint32_t n_leases;               /* 0: it only asks for jobs */
    uint32_t take;
    uint32_t delay_ms; /* of a release; 0: the usual one */
    bool waits;        /* for a job, until the deadline */
    uint64_t deadline_ms;
    bool is_for_next; /* the deadline does not limit a reply, as in replog_worker_next */
    bool is_patient;  /* the application has set no timeout for the reply */
    bool is_in_doubt; /* an attempt may have ended the leases */
    struct work_answer *answer;
};

static bool is_abandoned(const replog_worker *w, const struct request *r) {
    return w->client->stopping || (w->is_stopped && !r->n_leases);
}

/* Makes one attempt, and returns its call after its end; NULL if out of memory. */
static struct client_call *attempt_locked(replog_worker *w, const struct request *r) {
    replog_client *c = w->client;
    uint32_t left_ms = client_left_ms(r->deadline_ms);
    struct work_ask ask = {.wait_ms = r->waits ? (uint32_t)MIN(left_ms, WAIT_MS) : 0,
                           .n_leases = r->n_leases};
    uint64_t timeout_ms =
        r->n_leases && !r->is_for_next ? left_ms : (uint64_t)ask.wait_ms + c->timeout_ms;
    /* If the reply with the next job was too slow, another job would delay this one, too. */
    if (!r->n_leases || (!w->is_stopped && !r->is_in_doubt)) ask.take = r->take;
    if (ask.take && r->is_patient) timeout_ms += TRANSIT_MS;
    struct client_call *call =
        worker_call_locked(w, CALL_WORK, &ask, r->leases, (uint32_t)MIN(timeout_ms, UINT32_MAX));
    if (!call) return NULL;
    uint64_t cancel_ms = clock_mono_ms() + LAST_REPLY_MS;
    call->waiter = &w->waiter;
    while (!call->closed && !is_abandoned(w, r)) cond_wait(&w->waiter.cond, &c->mu);
    while (!call->closed && cond_wait_until(&w->waiter.cond, &c->mu, cancel_ms)) continue;
    if (!call->closed) rpc_cancel(call->rpc);
    while (!call->closed) cond_wait(&w->waiter.cond, &c->mu);
    call->waiter = NULL;
    if (call->status == REPLOG_CANCELLED && call->reply) call->status = REPLOG_OK;
    return call;
}

/* Decodes the reply to a request, and keeps its jobs. */
static replog_status accept_locked(replog_worker *w, struct request *r, struct client_call *call,
                                   replog_error *err) {
    if (call->no_memory) return error_no_memory(err, "a job");
    if (!worker_decode(call, r->answer) || r->answer->n_jobs > r->take)
        return error_set(err, REPLOG_INTERNAL, "%s sent a malformed reply to Work",
                         w->client->endpoints[call->endpoint].address);
    client_leader_found_locked(w->client, call->endpoint);
    if (!r->answer->n_jobs) return REPLOG_OK;
    struct work_reply reply = {.at = pb_read(call->reply->data, call->reply->size_bytes)};
    for (w->ahead.n = 0; w->ahead.n < r->answer->n_jobs; w->ahead.n++) {
        const replog_job job = next_job(&reply);
        w->ahead.leases[w->ahead.n] =
            (struct job_lease){.seq = job.entry.seq, .token = job.token, .is_held = true};
    }
    blob_unref(w->ahead.reply);
    w->ahead.reply = call->reply;
    call->reply = NULL;
    w->lease_ms = r->answer->lease_ms;
    w->cluster_id = r->answer->cluster_id;
    renewal_begin_locked(w);
    return REPLOG_OK;
}

static replog_status explain(const replog_worker *w, const struct request *r,
                             const struct client_call *call, replog_error *err) {
    if (r->delay_ms && call->cause.code == REPLOG_CAUSE_UNKNOWN_FIELD)
        return error_caused(err, call->status, call->cause.code,
                            "the delay of a job needs version 0.6: upgrade all members, or release "
                            "the job without one (%.200s)",
                            call->text);
    replog_status status =
        client_explain_jobs(err, w->log, call->status, call->cause.code, call->text);
    if (status != REPLOG_NOT_FOUND) return status;
    /* For the caller, NOT_FOUND means that no job is available. */
    if (err) err->status = REPLOG_FAILED_PRECONDITION;
    return REPLOG_FAILED_PRECONDITION;
}

static replog_status stopped(replog_error *err) {
    return error_set(err, REPLOG_CANCELLED, "the worker was stopped");
}

/* Repeats a request until it has a reply. */
static replog_status repeat_locked(replog_worker *w, struct request *r, replog_error *err) {
    replog_client *c = w->client;
    struct client_backoff backoff = {0};
    unsigned redirects = 0;
    while (!is_abandoned(w, r)) {
        struct client_call *call = attempt_locked(w, r);
        if (!call) return error_no_memory(err, "a call");
        /* A proxy may report a lost connection as UNKNOWN. */
        if (!client_may_repeat(call->status) && call->status != REPLOG_UNKNOWN) {
            replog_status status =
                call->status ? explain(w, r, call, err) : accept_locked(w, r, call, err);
            r->is_in_doubt |= status && !call->is_not_applied;
            client_call_release_locked(call);
            return status;
        }
        uint32_t pause_ms =
            is_abandoned(w, r) ? 0 : worker_failed_locked(call, &backoff, &redirects);
        uint64_t at_ms = MIN(clock_mono_ms() + pause_ms, r->deadline_ms);
        r->is_in_doubt |= !call->is_not_applied;
        client_call_release_locked(call);
        while (pause_ms && !is_abandoned(w, r) && cond_wait_until(&w->waiter.cond, &c->mu, at_ms))
            continue;
        if (!is_abandoned(w, r) && clock_mono_ms() >= r->deadline_ms)
            return error_set(err, REPLOG_UNAVAILABLE, "no answer to Work in time; last failure: %s",
                             c->last_failure);
    }
    return stopped(err);
}

static replog_status request_locked(replog_worker *w, struct request *r, replog_error *err) {
    w->client->callers++;
    replog_status status = repeat_locked(w, r, err);
    client_leave_locked(w->client);
    return status;
}

/* ---- Ending leases */

/* Returns ABORTED if a lease of the set was lost. */
static replog_status check_lost(const struct job_set *set, replog_error *err) {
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

/* Selects the present job with that index, or all for NULL. Fails if they cannot be ended. */
static replog_status select_locked(const replog_worker *w, const size_t *index, struct job_set *set,
                                   replog_error *err) {
    *set = w->present;
    if (index && *index >= set->n)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "index is %zu, but the batch has %u jobs",
                         *index, set->n);
    if (index) *set = (struct job_set){.leases = &w->present.leases[*index], .n = 1};
    if ((w->is_batch && !index) || (set->n && set->leases->is_held)) return REPLOG_OK;
    if (check_lost(set, err)) return REPLOG_ABORTED;
    if (index)
        return error_set(err, REPLOG_FAILED_PRECONDITION, "job %" PRIu64 " has ended already",
                         set->leases->seq);
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "the worker has no job: call replog_worker_next");
}

/* Ends the held leases of a set in one request. Only LEASE_DONE keeps them after an error, and a
 * release whose delay was refused. */
static replog_status end_leases_locked(replog_worker *w, const struct job_set *set,
                                       enum lease_use use, struct request r, replog_error *err) {
    struct work_lease leases[WORK_MAX_TAKE];
    struct work_answer answer = {0};
    for (uint32_t i = 0; i < set->n; i++) {
        struct job_lease *l = &set->leases[i];
        l->is_in_doubt &= use == LEASE_DONE;
        l->is_ending = l->is_held && (!l->is_lost || l->is_in_doubt);
        l->is_held = l->is_ending && (use == LEASE_DONE || r.delay_ms);
        if (!l->is_ending) continue;
        leases[r.n_leases++] = (struct work_lease){
            .seq = l->seq, .token = l->token, .use = use, .delay_ms = r.delay_ms};
        if (l->is_in_doubt) r.take = 0; /* as in attempt_locked */
    }
    if (!r.n_leases) return check_lost(set, err);
    r.leases = leases;
    r.answer = &answer;
    replog_status status = request_locked(w, &r, err);
    bool is_refused = status == REPLOG_INVALID_ARGUMENT || status == REPLOG_FAILED_PRECONDITION;
    for (struct job_lease *l = set->leases; l < set->leases + set->n; l++) {
        if (!l->is_ending) continue;
        l->is_ending = false;
        if (r.delay_ms && is_refused) continue;
        l->is_held &= use == LEASE_DONE;
        l->is_in_doubt |= r.is_in_doubt;
        if (status) continue;
        const struct work_lease *lost = worker_find_lost(&answer, l);
        bool is_repetition = lost && l->is_in_doubt && (use != LEASE_DONE || lost->has_ended);
        l->is_lost = lost && !is_repetition;
        l->is_held = false;
    }
    return status ? status : check_lost(set, err);
}

/* Takes the lock for a function that waits for the cluster, unless it returns an error. */
static replog_status enter(replog_worker *w, const char *function, replog_error *err) {
    replog_client *c = w->client;
    if (client_is_inherited(c)) return client_inherited_error(c, err);
    mutex_lock(&c->mu);
    replog_status status = client_may_wait_locked(c, function, err);
    if (c->stopping) status = error_set(err, REPLOG_CANCELLED, "the client was closed");
    if (status) mutex_unlock(&c->mu);
    return status;
}

static replog_status end_present(replog_worker *w, const char *function, const size_t *index,
                                 enum lease_use use, uint32_t delay_ms, uint32_t timeout_ms,
                                 replog_error *err) {
    replog_status status = enter(w, function, err);
    if (status) return status;
    const struct request r = {.take = use == LEASE_DONE && !index ? w->take : 0,
                              .delay_ms = delay_ms,
                              .deadline_ms = client_deadline_ms(w->client, timeout_ms),
                              .is_patient = !timeout_ms && !w->client->has_timeout};
    struct job_set set;
    status = select_locked(w, index, &set, err);
    if (!status) status = end_leases_locked(w, &set, use, r, err);
    mutex_unlock(&w->client->mu);
    return status;
}

replog_status replog_worker_done(replog_worker *w, uint32_t timeout_ms, replog_error *err) {
    return end_present(w, __func__, NULL, LEASE_DONE, 0, timeout_ms, err);
}

replog_status replog_worker_done_at(replog_worker *w, size_t index, uint32_t timeout_ms,
                                    replog_error *err) {
    return end_present(w, __func__, &index, LEASE_DONE, 0, timeout_ms, err);
}

replog_status replog_worker_release(replog_worker *w, uint32_t timeout_ms, replog_error *err) {
    return end_present(w, __func__, NULL, LEASE_RELEASE, 0, timeout_ms, err);
}

replog_status replog_worker_release_at(replog_worker *w, size_t index, uint32_t timeout_ms,
                                       replog_error *err) {
    return end_present(w, __func__, &index, LEASE_RELEASE, 0, timeout_ms, err);
}

static replog_status release_later(replog_worker *w, const char *function, const size_t *index,
                                   uint64_t delay_ms, uint32_t timeout_ms, replog_error *err) {
    if (!w->log[0])
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a delay needs a named log: release a job of the default log without one");
    if (delay_ms > REPLOG_MAX_JOB_DELAY_MS)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the delay of a job is %" PRIu64 " ms, limit %u (12 hours): finish the "
                         "job with a record for later instead",
                         delay_ms, REPLOG_MAX_JOB_DELAY_MS);
    return end_present(w, function, index, LEASE_RELEASE, (uint32_t)MAX(delay_ms, 1), timeout_ms,
                       err);
}

replog_status replog_worker_release_later(replog_worker *w, uint64_t delay_ms, uint32_t timeout_ms,
                                          replog_error *err) {
    return release_later(w, __func__, NULL, delay_ms, timeout_ms, err);
}

replog_status replog_worker_release_later_at(replog_worker *w, size_t index, uint64_t delay_ms,
                                             uint32_t timeout_ms, replog_error *err) {
    return release_later(w, __func__, &index, delay_ms, timeout_ms, err);
}

replog_status client_worker_give_back(replog_worker *w, replog_error *err) {
    return end_present(w, __func__, NULL, LEASE_UNUSED, 0, 0, err);
}

/* ---- Finishing with results */

/* Returns the lease that the append ends, or NULL after an error. */
static struct job_lease *begin_append(replog_worker *w, const size_t *index, replog_client *log,
                                      const replog_append_options *options, replog_error *err) {
    struct job_set set;
    struct job_lease *lease = NULL;
    if (enter(w, "replog_worker_append", err)) return NULL;
    if (!log || client_of(log) != w->client)
        (void)error_set(err, REPLOG_INVALID_ARGUMENT,
                        "the log of the results must be the worker's client, or its handle");
    else if (options && options->ack == REPLOG_ACK_LEADER)
        (void)error_set(err, REPLOG_INVALID_ARGUMENT,
                        "the results of a job need REPLOG_ACK_QUORUM or REPLOG_ACK_ALL");
    else if (w->is_batch && !index)
        (void)error_set(err, REPLOG_INVALID_ARGUMENT,
                        "results belong to one job of a batch: call replog_worker_append_at");
    else if (!select_locked(w, index, &set, err))
        lease = set.leases;
    if (lease) lease->is_ending = true;
    mutex_unlock(&w->client->mu);
    return lease;
}

static replog_status append_results(replog_worker *w, const size_t *index, replog_client *log,
                                    const replog_batch *batch, const replog_append_options *options,
                                    replog_append_result *result, replog_error *err) {
    replog_error why = {0};
    struct job_lease *lease = begin_append(w, index, log, options, &why);
    if (!lease) {
        why.outcome = REPLOG_OUTCOME_NOT_APPLIED;
        return error_copy(err, &why);
    }
    const struct block_job job = {lease->seq, lease->token, slice_of_text(w->consumer),
                                  slice_of_text(w->log)};
    replog_status status = client_append(log, batch, options, &job, result, &why);
    bool is_applied = !status || why.outcome == REPLOG_OUTCOME_APPLIED;
    bool is_lost = replog_error_cause(&why) == REPLOG_CAUSE_LEASE_LOST;
    mutex_lock(&w->client->mu);
    lease->is_ending = false;
    lease->is_in_doubt |= status && why.outcome == REPLOG_OUTCOME_UNKNOWN;
    if (is_applied || is_lost) {
        lease->is_held = false;
        lease->is_lost = is_lost;
    }
    mutex_unlock(&w->client->mu);
    if (status && err) *err = why;
    return status;
}

replog_status replog_worker_append(replog_worker *w, replog_client *log, const replog_batch *batch,
                                   const replog_append_options *options,
                                   replog_append_result *result, replog_error *err) {
    return append_results(w, NULL, log, batch, options, result, err);
}

replog_status replog_worker_append_at(replog_worker *w, size_t index, replog_client *log,
                                      const replog_batch *batch,
                                      const replog_append_options *options,
                                      replog_append_result *result, replog_error *err) {
    return append_results(w, &index, log, batch, options, result, err);
}

/* ---- Taking jobs */

/* Releases the jobs that the application has left. Returns those that were leased ahead, if they
 * are more than n_wanted. If that fails, the jobs return after their leases. */
static void leave_jobs_locked(replog_worker *w, uint32_t n_wanted, uint64_t deadline_ms) {
    const struct request r = {.deadline_ms = deadline_ms, .is_for_next = n_wanted > 0};
    (void)end_leases_locked(w, &w->present, LEASE_RELEASE, r, NULL);
    if (job_set_count_alive(&w->ahead) > n_wanted)
        (void)end_leases_locked(w, &w->ahead, LEASE_UNUSED, r, NULL);
}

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
    struct request r = {.take = take,
                        .waits = waits,
                        .deadline_ms = deadline_ms,
                        .is_patient = !w->client->has_timeout,
                        .answer = &answer};
    if (take > w->capacity && !grow_locked(w, take)) return error_no_memory(err, "jobs");
    w->capacity = MAX(w->capacity, take);
    w->take = take;
    while (!job_set_count_alive(&w->ahead)) {
        replog_status status = request_locked(w, &r, err);
        if (status || job_set_count_alive(&w->ahead) || w->is_stopped) return status;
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
        const replog_job job = next_job(&reply);
        if (!lease_is_alive(&w->ahead.leases[i])) continue;
        jobs[w->present.n] = job;
        w->extras[w->present.n] = (replog_extras){.received = reply.details};
        w->present.leases[w->present.n++] = w->ahead.leases[i];
    }
    w->present.reply = w->ahead.reply;
    w->ahead.reply = NULL;
    w->ahead.n = 0;
}

/* n_jobs is NULL for a single job. */
static replog_status next_jobs(replog_worker *w, bool waits, uint32_t timeout_ms, replog_job *jobs,
                               uint32_t max_jobs, size_t *n_jobs, replog_error *err) {
    replog_status status =
        enter(w, n_jobs ? "replog_worker_next_batch" : "replog_worker_next", err);
    if (status) return status;
    uint64_t deadline_ms = client_deadline_ms(w->client, timeout_ms);
    leave_jobs_locked(w, max_jobs, deadline_ms);
    blob_unref(w->present.reply);
    w->present.reply = NULL;
    status = take_locked(w, max_jobs, waits, deadline_ms, err);
    if (!status && w->is_stopped) status = stopped(err);
    if (!status) hand_over_locked(w, jobs);
    w->is_batch = !status && n_jobs;
    if (w->is_batch) *n_jobs = w->present.n;
    mutex_unlock(&w->client->mu);
    return status;
}

replog_status replog_worker_next(replog_worker *w, bool wait, uint32_t timeout_ms, replog_job *job,
                                 replog_error *err) {
    return next_jobs(w, wait, timeout_ms, job, 1, NULL, err);
}

replog_status replog_worker_next_batch(replog_worker *w, bool wait, uint32_t timeout_ms,
                                       replog_job *jobs, size_t max_jobs, size_t *n_jobs,
                                       replog_error *err) {
    *n_jobs = 0;
    if (max_jobs == 0 || max_jobs > REPLOG_MAX_BATCH_JOBS)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "max_jobs is %zu, allowed are 1 to %u",
                         max_jobs, REPLOG_MAX_BATCH_JOBS);
    return next_jobs(w, wait, timeout_ms, jobs, (uint32_t)max_jobs, n_jobs, err);
}

/* Needs no lock, because only the application's thread changes these fields. */
static bool has_job(const replog_worker *w, size_t index) {
    return w->present.reply && index < w->present.n;
}

bool replog_worker_offset(const replog_worker *w, size_t index, uint64_t *offset) {
    if (!has_job(w, index) || !w->extras[index].received.has_offset) return false;
    *offset = w->extras[index].received.offset;
    return true;
}

const replog_extras *replog_worker_extras(const replog_worker *w, size_t index) {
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
    w->client = c;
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

bool replog_worker_is_lost(replog_worker *w) {
    if (client_is_inherited(w->client)) return true;
    mutex_lock(&w->client->mu);
    bool is_lost = check_lost(&w->present, NULL) != REPLOG_OK;
    mutex_unlock(&w->client->mu);
    return is_lost;
}

bool replog_worker_is_lost_at(replog_worker *w, size_t index) {
    if (client_is_inherited(w->client)) return true;
    mutex_lock(&w->client->mu);
    bool is_lost = index < w->present.n && w->present.leases[index].is_lost;
    mutex_unlock(&w->client->mu);
    return is_lost;
}

void replog_worker_stop(replog_worker *w) {
    if (client_is_inherited(w->client)) return;
    mutex_lock(&w->client->mu);
    w->is_stopped = true;
    cond_signal(&w->waiter.cond);
    mutex_unlock(&w->client->mu);
}

void replog_worker_close(replog_worker *w) {
    if (!w || client_keep_inherited(w->client, w)) return;
    replog_client *c = w->client;
    mutex_lock(&c->mu);
    if (client_may_wait_locked(c, "", NULL) == REPLOG_OK)
        leave_jobs_locked(w, 0, client_deadline_ms(c, 0));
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
