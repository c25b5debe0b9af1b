/* sim_oracle_jobs_leases.c: checks each change of an opened job: who may get a lease and when, what
 * its end costs, and which delay follows. The stored details allow exact checks. Without them, only
 * the stages, attempts and least times are checked. */
#include <inttypes.h>

#include "sim_oracle_jobs_impl.h"

enum {
    FIRST_DELAY_MS = 1000,
    MOST_DELAY_MS = 300000,
    DRAIN_MS = 30000,
    LONE_MS = 600000,
    FREE_INTERRUPTIONS = 20
};

#define FAIL(rule, ...) oracle_fail_job(o, rule, job->seq, __VA_ARGS__)

struct oracle_lease *oracle_find_lease(const struct oracle *o, uint64_t seq, uint64_t token) {
    struct oracle_lease *leases = o->jobs->leases;
    for (size_t i = o->jobs->n_leases; i-- > 0 && leases[i].token >= token;)
        if (leases[i].token == token && leases[i].seq == seq) return &leases[i];
    return NULL;
}

static struct oracle_lease *lease_of(const struct oracle *o, const struct oracle_job *job) {
    return job->token ? oracle_find_lease(o, job->seq, job->token) : NULL;
}

/* ---- Times */

/* Returns true if a timer from the record at `seq` may have ended. It runs on a monotonic clock,
 * and a leader that loads it at any later block sets it again from the timestamps. */
static bool may_be_due(const struct oracle *o, uint64_t seq, uint64_t due_us) {
    size_t hint = 0;
    if (o->time_us >= due_us) return true;
    for (uint64_t since_seq = seq;;) {
        const struct oracle_block *b = oracle_block_at(o, seq, &hint);
        if ((b ? b->time_us : o->time_us) + 1000 * (sim_age_ms(o->sim, since_seq) + 1) >= due_us)
            return true;
        if (!b) return false;
        since_seq = seq;
        seq = b->last_seq + 1;
    }
}

uint32_t oracle_lease_ms(const struct oracle_queue *q) {
    uint32_t limit_ms = q->policy.time_limit_ms;
    return limit_ms && limit_ms < q->sharing.lease_ms ? limit_ms : q->sharing.lease_ms;
}

bool oracle_may_be_overdue(const struct oracle *o, const struct oracle_lease *l,
                           uint64_t limit_ms) {
    return limit_ms && may_be_due(o, l->token, l->since_us + UINT64_C(1000) * limit_ms);
}

bool oracle_is_undisturbed(const struct oracle *o, const struct oracle_lease *l) {
    const struct oracle_log *log = oracle_find_log(o, l->queue->log);
    return log && !log->may_be_deleted && l->queue->ended_seq == UINT64_MAX &&
           l->queue->managed_seq < l->token &&
           oracle_block_at(o, l->token, NULL)->term == o->blocks[o->n_blocks - 1].term;
}

struct delay {
    uint64_t least_ms, most_ms;
};

static struct delay usual_delay(const struct oracle_queue *q, uint32_t n_failures) {
    uint64_t ms = min_u64(q->sharing.lease_ms, FIRST_DELAY_MS);
    if (n_failures && q->policy.n_backoff)
        ms = q->policy.backoff_ms[min_u64(n_failures, q->policy.n_backoff) - 1];
    else if (n_failures)
        ms = min_u64(ms << (n_failures - 1), MOST_DELAY_MS);
    return (struct delay){ms, ms + ms / 4};
}

static bool has_delay(const struct oracle *o, const struct oracle_job *next, struct delay d) {
    if (!next->has_details || next->stage == STAGE_PARKED || !d.most_ms) return !next->at_us;
    return next->at_us >= o->time_us + 1000 * d.least_ms &&
           next->at_us <= o->time_us + 1000 * d.most_ms;
}

static void check_jitter(struct oracle *o, const struct oracle_job *job, struct delay d) {
    enum { WIDE_MS = 20, MOST_IN_A_ROW = 8 };
    if (!job->at_us || d.most_ms - d.least_ms < WIDE_MS) return;
    o->jobs->n_exact = job->at_us == o->time_us + 1000 * d.least_ms ? o->jobs->n_exact + 1 : 0;
    if (o->jobs->n_exact > MOST_IN_A_ROW) FAIL("[job-delay]", "and those before it have no jitter");
}

/* ---- The beginning of a lease */

/* Leaves out other queues, which the leader may not have loaded yet. */
static void check_company(const struct oracle *o, const struct oracle_queue *q,
                          const struct oracle_job *job) {
    if (!job->worker || (job->doubts < SUSPECT_DOUBTS && !q->n_lone)) return;
    for (size_t i = q->first_unfinished; i < q->n_opened; i++) {
        const struct oracle_job *other = &q->jobs[i];
        if (other->stage != STAGE_LEASED || other->worker != job->worker) continue;
        if ((other->doubts == LONE_DOUBTS &&
             !oracle_may_be_overdue(o, lease_of(o, other), LONE_MS)) ||
            (job->doubts == SUSPECT_DOUBTS && other->doubts == SUSPECT_DOUBTS) ||
            (job->doubts == LONE_DOUBTS && sim_age_ms(o->sim, q->id) < DRAIN_MS))
            FAIL("[job-company]", "with %u doubts joins job %" PRIu64 " with %u at worker %s",
                 job->doubts, other->seq, other->doubts, job->worker);
    }
    sim_counters(o->sim)->lone_jobs += job->doubts == LONE_DOUBTS;
}

static void begin_lease(struct oracle *o, const struct oracle_queue *q,
                        const struct oracle_job *job, const struct oracle_job *next) {
    struct oracle_jobs *k = o->jobs;
    if (next->token != o->end_seq + 1 || next->attempts != job->attempts + 1)
        FAIL("[attempts]", "gets token %" PRIu64 " and attempt %" PRIu32 " after attempt %" PRIu32,
             next->token, next->attempts, job->attempts);
    if (q->policy.is_paused) FAIL("[job-pause]", "is leased, but its consumer is paused");
    if (q->n_leased >= k->max_open) FAIL("[job-window]", "joins %" PRIu32 " leases", q->n_leased);
    if (oracle_blocker_of(q, job))
        FAIL("[job-order]", "overtakes job %" PRIu64 " of its key", oracle_blocker_of(q, job)->seq);
    if (!may_be_due(o, job->timed_seq, job->due_us))
        FAIL("[job-delay]", "returns %" PRIu64 " us before the end of its delay",
             job->due_us - o->time_us);
    if (next->has_details ? next->at_us != o->time_us || next->lease_ms != oracle_lease_ms(q) ||
                                next->doubts != job->doubts || next->reason != job->reason
                          : q->policy.changed)
        FAIL("[job-record]", "is leased with wrong details");
    check_company(o, q, next);
    if (job->token) lease_of(o, job)->ended_seq = next->token;
    k->leases = oracle_grow(k->leases, k->n_leases, &k->leases_capacity, sizeof *k->leases);
    k->leases[k->n_leases++] =
        (struct oracle_lease){.queue = q,
                              .seq = job->seq,
                              .token = next->token,
                              .attempt = next->attempts,
                              .max_attempts = q->sharing.attempts,
                              .lease_ms = oracle_lease_ms(q),
                              .since_us = o->time_us,
                              .worker = next->worker,
                              .is_worker_known = next->has_details,
                              .has_letter = job->returned_seq > 0,
                              .follows_doubt = job->token && job->doubts,
                              .begun = sim_moment_written(o->sim, next->token)};
    sim_counters(o->sim)->leases++;
}

/* Without details, a new leader does not know that the lease was excused. */
static void revive(struct oracle *o, const struct oracle_job *job, const struct oracle_job *next) {
    struct oracle_lease *l = lease_of(o, job);
    if (job->is_overdue && l->is_received && !l->n_asked[LEASE_UNUSED])
        FAIL("[time-limit]", "continues after its time limit");
    if (oracle_blocker_of(l->queue, job)) FAIL("[job-order]", "continues beside a job of its key");
    bool is_forgotten = !job->has_details && job->attempts && next->attempts == job->attempts;
    if ((next->attempts != job->attempts + job->is_excused && !is_forgotten) ||
        (job->has_details && next->doubts + job->is_excused != job->doubts))
        FAIL("[attempts]", "continues its lease with attempt %" PRIu32 " and %u doubts",
             next->attempts, next->doubts);
    l->end = END_NONE;
    l->is_revived = true;
    oracle_check_end(o, l);
    sim_counters(o->sim)->late_uses++;
}

/* ---- Its end */

void oracle_check_end(const struct oracle *o, const struct oracle_lease *l) {
    const struct oracle_job *job = oracle_find_job(l->queue, l->seq);
    uint64_t ms = sim_ms_between(l->begun, l->stopped);
    bool is_released = l->fits_release && l->n_asked[LEASE_RELEASE];
    bool is_unused = l->fits_unused && (l->n_asked[LEASE_UNUSED] || !l->is_received);
    if (l->end == END_DONE && !l->n_asked[LEASE_DONE] && !l->may_be_skipped)
        FAIL("[job-done]", "has ended, but nobody has finished it with token %" PRIu64, l->token);
    if (l->end == END_PASSED && !l->overdue_seq && ms < l->lease_ms)
        FAIL("[lease-time]",
             "has lost its lease %" PRIu64 " within %" PRIu64 " ms, instead of %" PRIu32, l->token,
             ms, l->lease_ms);
    if (l->end == END_RETURNED && !is_released && !is_unused)
        FAIL("[job-release]",
             "has left its lease %" PRIu64 ", but no request explains its stage, attempts, delay "
             "and reason",
             l->token);
    if (l->is_revived && l->is_received &&
        !(l->n_asked[LEASE_RENEW] + l->n_asked[LEASE_RELEASE] + l->n_asked[LEASE_UNUSED]))
        FAIL("[one-lease]", "continues its lease %" PRIu64 " without a request", l->token);
    if (l->was_excused && l->is_worker_known && !l->worker)
        FAIL("[doubts]", "is excused, but its worker has no name");
}

void oracle_end_lease(struct oracle *o, const struct oracle_job *job, enum oracle_end end) {
    struct oracle_lease *l = lease_of(o, job);
    if (!l) return;
    if (!l->end) l->stopped_seq = o->end_seq + 1;
    if (!l->end) l->stopped = sim_moment_now(o->sim);
    if (end != END_PASSED) l->ended_seq = o->end_seq + 1;
    l->may_be_skipped = end == END_DONE && oracle_was_asked(o, l->queue, job, true);
    sim_counters(o->sim)->late_uses += l->end && end != END_REVOKED && !l->may_be_skipped;
    l->end = end;
    oracle_check_end(o, l);
}

static bool is_free(const struct oracle_job *job, const struct oracle_job *next) {
    return next->stage == STAGE_PENDING && next->attempts + 1 == job->attempts;
}

static bool is_failure(const struct oracle_queue *q, const struct oracle_job *job,
                       const struct oracle_job *next, bool no_retry) {
    return next->attempts == job->attempts &&
           (next->stage == STAGE_PARKED) == (no_retry || job->attempts >= q->sharing.attempts);
}

static bool is_given_back(const struct oracle *o, const struct oracle_job *job,
                          const struct oracle_job *next, uint32_t delay_ms) {
    return is_free(job, next) && next->reason == job->reason &&
           has_delay(o, next, (struct delay){delay_ms, delay_ms});
}

static bool fits(struct oracle *o, const struct oracle_lease *l, const struct oracle_release *r,
                 const struct oracle_job *job, const struct oracle_job *next) {
    const struct oracle_queue *q = l->queue;
    const struct delay chosen = {r->delay_ms, r->delay_ms};
    bool may_run_again = q->sharing.attempts > 1;
    if (next->doubts || (r->delay_ms && !next->has_details)) return false;
    if (r->is_interrupted && may_run_again &&
        (r->delay_ms || job->interruptions < FREE_INTERRUPTIONS))
        return is_given_back(o, job, next, r->delay_ms) &&
               next->interruptions == job->interruptions + (next->has_details && !r->delay_ms);
    if (next->has_details && !r->is_interrupted && next->reason != r->reason) return false;
    if (is_free(job, next)) /* full disks may have refused its results */
        return l->has_results && may_run_again && !r->no_retry &&
               has_delay(o, next, r->delay_ms ? chosen : usual_delay(q, next->attempts));
    return is_failure(q, job, next, r->no_retry) &&
           has_delay(o, next, r->delay_ms ? chosen : usual_delay(q, next->attempts));
}

static void release(struct oracle *o, const struct oracle_job *job, const struct oracle_job *next) {
    struct oracle_lease *l = lease_of(o, job);
    for (const struct oracle_release *r = l->releases; r < l->releases + l->n_releases; r++) {
        if (!fits(o, l, r, job, next)) continue;
        l->fits_release = true;
        sim_counters(o->sim)->delayed_jobs += r->delay_ms > 0;
    }
    l->fits_unused = is_given_back(o, job, next, 0) && next->doubts == job->doubts &&
                     next->interruptions == job->interruptions;
    oracle_end_lease(o, job, END_RETURNED);
}

/* Returns true if its worker has another job of the queue, or loses one with the same record. */
static bool has_company(const struct oracle *o, const struct oracle_queue *q,
                        const struct oracle_job *job) {
    for (size_t i = q->first_unfinished; i < q->n_opened; i++) {
        const struct oracle_job *other = &q->jobs[i];
        if (other != job && other->worker == job->worker &&
            (other->stage == STAGE_LEASED || (other->is_excused && other->timed_seq > o->end_seq)))
            return true;
    }
    return false;
}

/* Returns true if its program surely had this job, and no other one. */
static bool was_alone(const struct oracle *o, const struct oracle_lease *l) {
    if (!(l->follows_doubt || l->is_renewed) || !oracle_is_undisturbed(o, l)) return false;
    for (size_t i = o->jobs->n_leases; i-- > 0;) {
        const struct oracle_lease *other = &o->jobs->leases[i];
        if (other != l && (other->worker == l->worker || !other->is_worker_known) &&
            (other->end ? other->stopped_seq : other->queue->ended_seq) >= l->token)
            return false;
    }
    return true;
}

static void check_doubt(const struct oracle *o, const struct oracle_queue *q,
                        const struct oracle_job *job, const struct oracle_job *next) {
    bool is_possible = q->sharing.attempts > 1 && job->doubts < LONE_DOUBTS;
    if (is_free(job, next) && (!is_possible || was_alone(o, lease_of(o, job))))
        FAIL("[doubts]", "is excused, but it was alone, or must not run again");
    if (!next->has_details) return;
    if (next->is_excused != is_free(job, next) || next->doubts != job->doubts + next->is_excused)
        FAIL("[doubts]", "has %u doubts after %u", next->doubts, job->doubts);
    if (!next->is_excused && is_possible && !next->is_overdue && job->worker &&
        has_company(o, q, job))
        FAIL("[doubts]", "loses an attempt, but another job may have killed its worker");
}

static void pass(struct oracle *o, const struct oracle_queue *q, const struct oracle_job *job,
                 struct oracle_job *next) {
    struct oracle_lease *l = lease_of(o, job);
    if (!is_free(job, next) && !is_failure(q, job, next, false))
        FAIL("[attempts]", "is%s parked after attempt %" PRIu32 " of %" PRIu32,
             next->stage == STAGE_PARKED ? "" : " not", job->attempts, q->sharing.attempts);
    check_doubt(o, q, job, next);
    l->was_excused |= next->is_excused = is_free(job, next);
    sim_counters(o->sim)->doubts += next->is_excused;
    uint64_t n_limits = l->is_received && oracle_is_undisturbed(o, l) ? l->n_batch : 1;
    if (next->is_overdue && !oracle_may_be_overdue(o, l, n_limits * q->policy.time_limit_ms))
        FAIL("[time-limit]", "is overdue before the time limit of %" PRIu64 " jobs", n_limits);
    if (next->is_overdue) l->overdue_seq = o->end_seq + 1;
    if (next->has_details && !next->reason) FAIL("[job-record]", "fails without a reason");
    const struct delay d = usual_delay(q, next->is_excused ? 0 : job->attempts);
    if (!has_delay(o, next, d))
        FAIL("[job-delay]", "is delayed by %" PRId64 " us, not by %" PRIu64 " to %" PRIu64 " ms",
             (int64_t)(next->at_us - o->time_us), d.least_ms, d.most_ms);
    check_jitter(o, next, d);
    oracle_end_lease(o, job, END_PASSED);
}

static void leave_lease(struct oracle *o, const struct oracle_queue *q,
                        const struct oracle_job *job, struct oracle_job *next) {
    if (next->stage == STAGE_LEASED || (next->token && next->token != job->token))
        FAIL("[one-lease]", "is leased again, but its lease %" PRIu64 " holds", job->token);
    if (next->token)
        pass(o, q, job, next);
    else
        release(o, job, next);
    next->timed_seq = o->end_seq + 1;
    next->due_us = next->has_details || is_free(job, next)
                       ? next->at_us
                       : o->time_us + 1000 * usual_delay(q, job->attempts).least_ms;
    sim_counters(o->sim)->parked += next->stage == STAGE_PARKED;
}

/* ---- Any change */

/* Returns true if a record only adds details, or a longer lease. */
static bool is_restated(const struct oracle_job *job, const struct oracle_job *next) {
    return next->stage == job->stage && next->token == job->token &&
           next->attempts == job->attempts && next->lease_ms > job->lease_ms;
}

/* Returns true if a worker without a name loses its token by a renewal after the time limit. */
static bool is_revoked(const struct oracle *o, const struct oracle_job *job,
                       const struct oracle_job *next) {
    if (!job->token || next->token || next->stage != job->stage ||
        next->attempts != job->attempts || next->at_us != job->at_us)
        return false;
    const struct oracle_lease *l = lease_of(o, job);
    return l->end && !l->worker && l->n_asked[LEASE_RENEW] &&
           (job->is_overdue || oracle_blocker_of(l->queue, job) ||
            oracle_may_be_overdue(o, l, l->queue->policy.time_limit_ms));
}

/* Returns true if a record only ends a delay, as requested. */
static bool is_woken(const struct oracle *o, const struct oracle_queue *q,
                     const struct oracle_job *job, const struct oracle_job *next) {
    return (o->jobs->asked[q->log] & RETRY_DELAYED) && job->stage == STAGE_PENDING &&
           next->stage == STAGE_PENDING && next->attempts == job->attempts &&
           next->token == job->token && next->at_us <= o->time_us;
}

void oracle_check_change(struct oracle *o, const struct oracle_queue *q,
                         const struct oracle_job *job, struct oracle_job *next) {
    if (next->stage == STAGE_ENDED) {
        if (!job->token && !oracle_was_asked(o, q, job, true))
            FAIL("[job-done]", "ends without a lease, and nobody has skipped it");
        oracle_end_lease(o, job, END_DONE);
    } else if (is_restated(job, next) || is_revoked(o, job, next)) {
        if (!next->token) oracle_end_lease(o, job, END_REVOKED);
        next->timed_seq = job->timed_seq;
        next->due_us = is_woken(o, q, job, next) ? 0 : job->due_us;
    } else if (job->stage == STAGE_LEASED) {
        leave_lease(o, q, job, next);
    } else if (next->stage == STAGE_LEASED && job->token && next->token == job->token) {
        revive(o, job, next);
    } else if (next->stage == STAGE_LEASED && job->stage == STAGE_PENDING) {
        begin_lease(o, q, job, next);
    } else if (job->stage == STAGE_PARKED && next->stage == STAGE_PENDING && !next->attempts &&
               !next->token && !next->doubts && oracle_was_asked(o, q, job, false)) {
        oracle_end_lease(o, job, END_REVOKED);
    } else if (is_woken(o, q, job, next)) {
        next->timed_seq = job->timed_seq;
        next->is_excused = job->is_excused;
    } else {
        FAIL("[attempts]", "changes from stage %d to %d without a reason", job->stage, next->stage);
    }
    if (next->stage != STAGE_LEASED || !next->has_details) return;
    struct oracle_lease *l = lease_of(o, next);
    l->since_us = min_u64(l->since_us, next->at_us); /* the timestamps may have stood still */
}
