/* sim_oracle_jobs_read.c: checks the answers about jobs against the models of the shared
 * consumers. */
#include <inttypes.h>
#include <string.h>

#include "sim_oracle_jobs_impl.h"

enum { JOB_OVERHEAD_BYTES = 256 }; /* the most that a leader adds to the size of a job */

/* Returns the queue if it was the same during the whole call, or NULL. */
static const struct oracle_queue *same_queue(struct sim *sim, const struct sim_queue *before) {
    const struct oracle_queue *q = oracle_of(sim)->jobs->present[before->log];
    sim_counters(sim)->client_checks++;
    return q && q->id == before->id ? q : NULL;
}

/* ---- Requests */

static void add_release(struct oracle *o, struct oracle_lease *lease, const struct work_lease *l) {
    const char *reason = oracle_text(o, l->reason);
    struct oracle_release *r = lease->releases;
    for (; r < lease->releases + lease->n_releases; r++)
        if (r->reason == reason && r->delay_ms == l->delay_ms &&
            r->is_interrupted == l->is_interrupted && r->no_retry == l->no_retry)
            return;
    CHECK(++lease->n_releases <= MOST_RELEASES);
    *r = (struct oracle_release){reason, l->delay_ms, l->is_interrupted, l->no_retry};
}

void sim_oracle_work_asked(struct sim *sim, const struct sim_work *work) {
    for (const struct work_lease *l = work->leases; l < work->leases + work->n_leases; l++) {
        struct oracle_lease *lease = oracle_find_lease(oracle_of(sim), l->seq, l->token);
        if (lease) lease->n_asked[l->use]++;
        if (lease && l->use == LEASE_RELEASE) add_release(oracle_of(sim), lease, l);
    }
}

/* Notes that a part of a request has had no effect. */
static void withdraw(const struct oracle *o, const struct work_lease *l) {
    struct oracle_lease *lease = oracle_find_lease(o, l->seq, l->token);
    if (!lease || sim_has_lost(o->sim)) return;
    lease->n_asked[l->use]--;
    oracle_check_end(o, lease);
}

void sim_oracle_work_refused(struct sim *sim, const struct sim_work *work) {
    for (uint32_t i = 0; i < work->n_leases; i++) withdraw(oracle_of(sim), &work->leases[i]);
}

void sim_oracle_results_sent(struct sim *sim, struct sim_job job) {
    struct oracle_lease *lease = oracle_find_lease(oracle_of(sim), job.seq, job.token);
    if (lease) lease->has_results = true;
}

void sim_oracle_change_asked(struct sim *sim, unsigned log, uint64_t seq, bool is_skip) {
    struct oracle_jobs *k = oracle_of(sim)->jobs;
    k->changes = oracle_grow(k->changes, k->n_changes, &k->changes_capacity, sizeof *k->changes);
    k->changes[k->n_changes++] = (struct oracle_change){log, seq, is_skip};
}

void sim_oracle_node_worked(struct sim *sim, uint64_t id) {
    struct oracle_jobs *k = oracle_of(sim)->jobs;
    struct replica_view view;
    if (!k) return;
    sim_node_snapshot(sim, id, &view);
    if (view.commit_seq > k->worked_seq) k->worked_seq = view.commit_seq;
}

uint64_t sim_oracle_worked_seq(struct sim *sim) {
    return oracle_of(sim)->jobs->worked_seq;
}

/* ---- Work */

/* Returns true if `finished` was right at some time during the call. A seek skips the records
 * before its position. */
static bool may_report(const struct oracle *o, const struct sim_queue *before, uint64_t seq,
                       bool is_finished) {
    for (const struct oracle_queue *q = o->jobs->newest; q; q = q->earlier) {
        if (q->log != before->log || q->ended_seq <= before->floor) continue;
        const struct oracle_job *job = oracle_find_job(q, seq);
        if (!job || job->returned_seq > before->floor) return true;
        if (is_finished ? oracle_is_finished(job)
                        : !oracle_is_finished(job) || job->changed_seq > before->floor)
            return true;
    }
    return false;
}

/* Returns true if all clocks had passed the time limit of a lease when a request was sent. */
static bool is_late(const struct oracle *o, const struct oracle_lease *l, struct sim_moment sent) {
    uint64_t limit_ms = (uint64_t)l->n_batch * l->queue->policy.time_limit_ms;
    for (unsigned id = 1; id <= sim_n_nodes(o->sim); id++)
        if (sent.mono_ms[id] <= l->received.mono_ms[id] + l->transit_ms + limit_ms) return false;
    return limit_ms && oracle_is_undisturbed(o, l);
}

/* Returns true if this use of a lease may be refused. */
static bool may_be_lost(const struct oracle *o, const struct sim_work *work,
                        const struct oracle_lease *l, enum lease_use use) {
    const struct oracle_queue *q = l->queue;
    if (l->ended_seq || q->ended_seq != UINT64_MAX) return true;
    if (use == LEASE_RENEW && !work->worker[0]) return false; /* that refusal ends the lease */
    if (use != LEASE_DONE && l->stopped_seq && q->sharing.ordered && q->returned_seq > l->token)
        return true;
    if (use == LEASE_DONE || use == LEASE_UNUSED || !l->stopped_seq) return false;
    return l->overdue_seq ||
           q->managed_seq > (work->is_of_library ? l->token : work->before.floor) ||
           oracle_may_be_overdue(o, l, q->policy.time_limit_ms);
}

/* Returns NULL if the reply about a lease of the request is right, otherwise why not. */
static const char *judge_lease(struct oracle *o, const struct sim_work *work,
                               const struct work_lease *l) {
    struct oracle_lease *lease = oracle_find_lease(o, l->seq, l->token);
    if (l->is_lost) {
        withdraw(o, l);
        if (lease && !may_be_lost(o, work, lease, l->use))
            return "it is reported as lost, and has not ended";
        return may_report(o, &work->before, l->seq, l->has_ended) ? NULL : "`finished` is wrong";
    }
    if (!lease ||
        (lease->ended_seq ? lease->ended_seq : lease->queue->ended_seq) <= work->before.floor)
        return "it had ended before, and is accepted";
    if (l->use == LEASE_DONE) return lease->end == END_DONE ? NULL : "that is not committed";
    if (l->use == LEASE_UNUSED) return lease->fits_unused ? NULL : "that is not committed";
    if (is_late(o, lease, work->sent) ||
        (lease->overdue_seq && lease->overdue_seq <= work->before.floor))
        return "it is accepted after its time limit";
    if (l->use == LEASE_RELEASE) return lease->fits_release ? NULL : "that is not committed";
    lease->begun = work->sent;
    lease->is_renewed = true;
    oracle_check_end(o, lease);
    return NULL;
}

/* Does the same for the result of a function of the library. */
static const char *judge_result(const struct oracle *o, const struct sim_work *work,
                                const struct work_lease *l) {
    const struct oracle_lease *lease = oracle_find_lease(o, l->seq, l->token);
    bool is_same_queue = lease->queue->ended_seq == UINT64_MAX;
    if (!may_be_lost(o, work, lease, l->use)) return "the library reports its end, but it holds";
    if (l->is_lost && is_same_queue) withdraw(o, l);
    if (l->is_lost || l->use != LEASE_DONE) return NULL;
    return lease->end == END_DONE || may_report(o, &work->before, l->seq, true)
               ? NULL
               : "the library reports it as finished, but it is not";
}

static bool has_record(struct oracle *o, const replog_entry *e) {
    const struct oracle_block *b = oracle_job_block(o, e->seq);
    if (b->append == ORACLE_PROBE)
        return oracle_append_number(o, e->value, e->value_bytes) == ORACLE_PROBE;
    return oracle_matches(o, b->append, (uint32_t)(e->seq - b->first_seq), e->op,
                          (struct slice){e->key, e->key_bytes},
                          (struct slice){e->value, e->value_bytes});
}

/* Does the same for a job of the reply. */
static const char *judge_job(struct oracle *o, const struct sim_work *work, const replog_job *job) {
    struct oracle_lease *lease = oracle_find_lease(o, job->entry.seq, job->token);
    if (!lease || job->token <= work->before.floor || lease->queue->log != work->before.log)
        return "it was not committed for this call";
    if (lease->is_received) return "another worker has it";
    if (lease->attempt != job->attempt) return "its attempt is wrong";
    if (!has_record(o, &job->entry)) return "its record has another content";
    const struct sim_details *details = &work->details[job - work->jobs];
    if (!lease->has_letter)
        oracle_check_details(o, job->entry.seq, details);
    else if (!oracle_has_letter(o, job->entry.seq, details))
        return "it has returned without its letter";
    const char *worker = oracle_text(o, slice_of_text(work->worker));
    if (lease->is_worker_known && lease->worker != worker)
        return "it is stored with another worker";
    if (worker && work->n_jobs > 1 && job->attempt > 1 && job->attempt >= lease->max_attempts)
        return "its last attempt is part of a batch";
    if (worker && work->n_leases && lease->max_attempts == 1)
        return "its only attempt is leased ahead";
    lease->worker = worker;
    lease->n_batch = work->n_jobs;
    lease->is_received = lease->is_worker_known = true;
    lease->received = sim_moment_now(o->sim);
    lease->transit_ms =
        (work->reply_bytes + work->n_jobs * (size_t)JOB_OVERHEAD_BYTES) / WORK_MIN_BYTES_PER_MS;
    oracle_check_end(o, lease);
    return work->n_jobs <= work->take ? NULL : "it has too many jobs";
}

void sim_oracle_work_answered(struct sim *sim, const struct sim_work *work) {
    struct oracle *o = oracle_of(sim);
    const char *why;
    sim_counters(sim)->client_checks++;
    for (const struct work_lease *l = work->leases; l < work->leases + work->n_leases; l++)
        if ((why = work->is_of_library ? judge_result(o, work, l) : judge_lease(o, work, l)))
            sim_fail(sim, "[job-reply] a request has job %" PRIu64 " with token %" PRIu64 ": %s",
                     l->seq, l->token, why);
    for (const replog_job *job = work->jobs; job < work->jobs + work->n_jobs; job++)
        if ((why = judge_job(o, work, job)))
            sim_fail(sim, "[job-reply] a reply has job %" PRIu64 " with token %" PRIu64 ": %s",
                     job->entry.seq, job->token, why);
}

void sim_oracle_change_answered(struct sim *sim, const struct sim_queue *before, uint64_t seq,
                                bool is_skip, replog_status status) {
    const struct oracle_queue *q = same_queue(sim, before);
    if (!q) return;
    const struct oracle_job *job = oracle_find_job(q, seq);
    if (job && job->returned_seq > before->floor) return;
    if (status == REPLOG_NOT_FOUND && is_skip && q->log && job && seq <= before->floor &&
        seq < before->stable_seq && !oracle_is_finished(job))
        sim_fail(sim, "[job-skip] job %" PRIu64 " is not finished, but is not found", seq);
    if (status != REPLOG_OK) return;
    for (size_t i = q->first_unfinished; !seq && i < q->n_opened; i++)
        if (q->jobs[i].stage == STAGE_PARKED && q->jobs[i].changed_seq <= before->floor)
            sim_fail(sim, "[job-reply] a request for all parked jobs leaves job %" PRIu64,
                     q->jobs[i].seq);
    if (seq && (!job || job->changed_seq <= before->floor || (is_skip && !oracle_is_finished(job))))
        sim_fail(sim, "[job-reply] job %" PRIu64 " is reported as %s, but that is not committed",
                 seq, is_skip ? "skipped" : "retried");
}

void sim_oracle_work_failed(struct sim *sim, const struct sim_queue *before, replog_status status,
                            const char *text) {
    if (!same_queue(sim, before)) return;
    if ((status == REPLOG_NOT_FOUND && strstr(text, "there is no")) ||
        (status == REPLOG_FAILED_PRECONDITION && strstr(text, "is not shared")))
        sim_fail(sim, "[job-reply] log '%s' has a shared consumer, but a call fails: %s",
                 sim_log_name(before->log), text);
    if (strstr(text, "was dropped"))
        sim_fail(sim, "[hold] a shared consumer of log '%s' has lost a job: %s",
                 sim_log_name(before->log), text);
}

/* ---- Lists */

/* Returns the queue of a list, or NULL if the oracle may not know what the list depends on. */
static const struct oracle_queue *listed_queue(struct sim *sim, const struct sim_queue *before) {
    return sim_has_lost(sim) || sim_is_ahead(sim) ? NULL : same_queue(sim, before);
}

static bool has_settings(const struct oracle_queue *q, replog_sharing s,
                         const struct job_policy *p) {
    return s.lease_ms == q->sharing.lease_ms && s.attempts == q->sharing.attempts &&
           p->time_limit_ms == q->policy.time_limit_ms && p->is_paused == q->policy.is_paused &&
           strcmp(p->dead_letter, q->policy.dead_letter) == 0 &&
           p->n_backoff == q->policy.n_backoff &&
           memcmp(p->backoff_ms, q->policy.backoff_ms, p->n_backoff * sizeof *p->backoff_ms) == 0;
}

void sim_oracle_jobs_counted(struct sim *sim, const struct sim_queue *before,
                             const replog_consumer *c, const struct job_policy *policy) {
    const struct oracle_queue *q = listed_queue(sim, before);
    if (!q) return;
    if (!c || !c->sharing.shared || c->sharing.ordered != q->sharing.ordered ||
        (q->managed_seq <= before->floor && !has_settings(q, c->sharing, policy)) || c->lost)
        sim_fail(sim, "[job-counts] the list of log '%s' lacks its shared consumer, or a setting",
                 sim_log_name(q->log));
    bool is_same = q->changed_seq == before->changed_seq;
    /* From a place in the archive on, the records of a named log are estimated. */
    const struct oracle_log *log = q->log ? oracle_find_log(oracle_of(sim), q->log) : NULL;
    bool is_exact =
        !log || before->n_opened == q->n || q->jobs[before->n_opened].seq > log->moved_seq;
    /* Aborted records count, too. So do all of a damaged run in which the place lies. */
    bool may_be_high = log && (log->first_txn_seq || sim_counters(sim)->rotten_runs);
    if ((is_exact && c->jobs.waiting + q->n_opened + q->n_skipped < before->n_jobs) ||
        (is_exact && before->is_counted && !may_be_high &&
         c->jobs.waiting > q->n - before->n_opened - before->n_skipped) ||
        (is_same && (c->jobs.open != q->tally.n_open || c->jobs.parked != q->tally.n_parked)))
        sim_fail(sim,
                 "[job-counts] log '%s' lists %" PRIu64 " waiting, %" PRIu64 " open and %" PRIu64
                 " parked jobs, but has %zu, %" PRIu32 " and %" PRIu32,
                 sim_log_name(q->log), c->jobs.waiting, c->jobs.open, c->jobs.parked,
                 q->n - q->n_opened, q->n_open, q->n_parked);
}

static bool has_details(const struct oracle_job *job, const struct job_details *d) {
    return strcmp(d->worker, job->worker ? job->worker : "") == 0 &&
           strcmp(d->reason, job->reason ? job->reason : "") == 0 &&
           d->due_us == (job->stage == STAGE_PENDING ? job->at_us : 0) &&
           d->leased_us == (job->stage == STAGE_LEASED ? job->at_us : 0);
}

/* Compares the jobs that have not changed during the call. */
void sim_oracle_jobs_listed(struct sim *sim, const struct sim_queue *before,
                            const replog_job_info *jobs, const struct job_details *details,
                            size_t n) {
    const struct oracle_queue *q = listed_queue(sim, before);
    size_t at = 0;
    if (!q) return;
    for (size_t i = q->returned_seq ? 0 : before->first_unfinished;
         i < q->n_opened && at < LIST_JOBS_MAX; i++) {
        const struct oracle_job *job = &q->jobs[i];
        const replog_job_info *got = at < n && jobs[at].seq == job->seq ? &jobs[at++] : NULL;
        if (job->changed_seq > before->floor) continue;
        if (got ? (int)got->state != (int)job->stage || got->attempts != job->attempts ||
                      got->time_us != job->time_us || !has_details(job, &details[at - 1])
                : job->stage != STAGE_ENDED)
            sim_fail(sim, "[job-counts] ListJobs lacks job %" PRIu64 ", or has another state",
                     job->seq);
    }
    if (at < n)
        sim_fail(sim, "[job-counts] ListJobs has seq %" PRIu64 ", which is no job", jobs[at].seq);
}
