#include "client/cli/copy/copy_jobs.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/error.h"
#include "client/lib/jobs/jobs.h"
#include "replog/jobs.h"
#include "wire/work.h"

enum {
    WAIT_MS = 100,
    PATIENCE_MS = 60000,          /* outlasts a lease whose reply was lost */
    SHORT_MS = 10000,             /* a shorter lease might end before the copy returns it */
    REST_MS = REPLOG_MAX_LEASE_MS /* the longest delay that a worker can give */
};

/* ---- Reading */

static replog_status find_waiting(struct copy *c, replog_client *client, const char *consumer,
                                  struct waiting_jobs *waiting) {
    struct jobs_ask ask = {0};
    struct buffer request = {0};
    struct client_reply reply;
    (void)snprintf(ask.consumer, sizeof ask.consumer, "%s", consumer);
    jobs_encode_request(&request, &ask);
    if (client_unary_of_jobs(client, "Logs/ListJobs", &request, 0, &reply, &c->err))
        return c->err.status;
    bool is_valid =
        list_jobs_decode_waiting(reply.message->data, reply.message->size_bytes, waiting);
    return client_finish_reply(&reply, "ListJobs", is_valid, &c->err);
}

static replog_status add_job(struct copy *c, struct jobs_plan *plan, struct job_plan job,
                             const char *reason) {
    if (!ARRAY_GROW(plan->items, plan->n, plan->capacity) ||
        (*reason && !(job.reason = strdup(reason))))
        return error_no_memory(&c->err, "the jobs");
    plan->items[plan->n++] = job;
    return REPLOG_OK;
}

/* Adds the open and parked jobs before the waiting_place. */
static replog_status list_jobs(struct copy *c, replog_client *client, const char *consumer,
                               struct jobs_plan *plan) {
    replog_jobs *list = NULL;
    replog_job_info job;
    replog_status status = replog_jobs_open(client, consumer, 0, &list, &c->err);
    if (status) return status;
    while (!status && !(status = replog_jobs_next(list, 0, &job, &c->err)) &&
           job.seq < plan->waiting_place) {
        bool is_leased = job.state == REPLOG_JOB_LEASED;
        const struct job_plan item = {.place = job.seq,
                                      .due_us = replog_jobs_due(list),
                                      .failures = job.attempts - is_leased,
                                      .is_parked = job.state == REPLOG_JOB_PARKED};
        status = add_job(c, plan, item, replog_jobs_reason(list));
    }
    replog_jobs_close(list);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status fill_plan(struct copy *c, replog_client *client,
                               const replog_consumer *consumer, const struct waiting_jobs *w,
                               struct jobs_plan *plan) {
    plan->waiting_place = max_u64(w->seq, consumer->next_seq);
    plan->retried_seq = w->retried_seq;
    plan->changed_settings = (unsigned)w->changed_settings;
    replog_status status = list_jobs(c, client, consumer->name, plan);
    for (uint32_t i = 0; !status && i < w->n_skipped; i++)
        status =
            add_job(c, plan, (struct job_plan){.place = w->skipped[i], .is_skipped = true}, "");
    return status;
}

replog_status copy_jobs_fetch(struct copy *c, const replog_consumer *consumer,
                              struct jobs_plan *plan) {
    struct waiting_jobs w = {0};
    replog_status status = find_waiting(c, c->source, consumer->name, &w);
    if (status) return copy_explain(c, c->source, status);
    bool has_only_waiting = !consumer->jobs.open && !consumer->jobs.parked &&
                            (!c->from_log || consumer->jobs.waiting == consumer->lag);
    if (!w.seq && !has_only_waiting)
        return error_set(
            &c->err, REPLOG_FAILED_PRECONDITION,
            "source: its version does not report which jobs of consumer %s have ended: upgrade it, or add --no-consumers",
            consumer->name);
    return copy_explain(c, c->source, fill_plan(c, c->source, consumer, &w, plan));
}

void copy_jobs_free(struct jobs_plan *plan) {
    for (size_t i = 0; i < plan->n; i++) free(plan->items[i].reason);
    free(plan->items);
    *plan = (struct jobs_plan){0};
}

/* ---- Working. Errors are those of the target. */

static const struct job_plan *find_job(const struct jobs_plan *plan, uint64_t seq) {
    size_t i = ARRAY_COUNT_BELOW(plan->items, plan->n, seq);
    return i < plan->n && plan->items[i].place == seq ? &plan->items[i] : NULL;
}

/* Returns the end of a lease that brings its job nearer to the plan. An open job that has had all
 * its failures gets a delay in any case, so that it is not leased again. */
static struct work_lease end_lease(const struct jobs_plan *plan, const replog_job *job,
                                   uint64_t now_us) {
    struct work_lease lease = {.seq = job->entry.seq, .token = job->token, .use = LEASE_UNUSED};
    if (lease.seq >= plan->waiting_place) return lease;
    const struct job_plan *wanted = find_job(plan, lease.seq);
    lease.use = wanted ? LEASE_RELEASE : LEASE_DONE;
    if (!wanted) return lease;
    lease.reason = slice_of_text(wanted->reason ? wanted->reason : "");
    if (job->attempt < wanted->failures) {
        lease.delay_ms = 1;
    } else if (wanted->is_parked) {
        lease.no_retry = true;
    } else {
        uint64_t left_ms = wanted->due_us > now_us ? (wanted->due_us - now_us) / 1000 + 1 : REST_MS;
        lease.delay_ms = (uint32_t)min_u64(left_ms, REST_MS);
        lease.is_interrupted = job->attempt > wanted->failures;
    }
    return lease;
}

/* Works until a call returns no job that has to change. Counts the leases of such jobs. */
static replog_status work(struct copy *c, const char *consumer, const struct jobs_plan *plan,
                          uint64_t *n_changes) {
    struct work_lease leases[WORK_MAX_TAKE], lost;
    struct work_ask ask = {.take = WORK_MAX_TAKE, .wait_ms = WAIT_MS};
    (void)snprintf(ask.consumer, sizeof ask.consumer, "%s", consumer);
    do {
        struct buffer request = {0};
        struct client_reply reply;
        replog_job job;
        work_encode_request(&request, &ask, leases);
        if (client_unary_of_jobs(c->target, "Logs/Work", &request, 0, &reply, &c->err))
            return c->err.status;
        struct work_reply parts = {.at = pb_read(reply.message->data, reply.message->size_bytes)};
        uint64_t before = *n_changes;
        ask.n_leases = 0;
        for (enum work_part part; (part = work_decode_part(&parts, &job, &lost));) {
            if (part != WORK_PART_JOB || ask.n_leases == WORK_MAX_TAKE) continue;
            leases[ask.n_leases] = end_lease(plan, &job, copy_now_us(c));
            *n_changes += leases[ask.n_leases++].use != LEASE_UNUSED;
        }
        if (client_finish_reply(&reply, "Work", !parts.at.failed, &c->err)) return c->err.status;
        if (*n_changes == before) ask.take = 0;
        copy_show(c, "copying jobs", *n_changes, 0);
    } while (ask.n_leases);
    return REPLOG_OK;
}

/* Returns true if end_lease would use up the attempts of a job too early. A consumer with a single
 * attempt also counts an interruption. */
static bool lacks_attempts(const struct job_plan *job, uint32_t attempts) {
    if (job->is_skipped) return false;
    return job->is_parked ? job->failures > attempts : max_u64(job->failures, 1) >= attempts;
}

/* Keeps the settings from parking, moving or withholding a job. Changes only those that would,
 * because CreateConsumer no longer compares a changed one. */
static replog_status relax(struct copy *c, const char *consumer, const struct jobs_plan *plan) {
    replog_settings *s = NULL;
    replog_consumer now;
    if (replog_settings_new(&s, &c->err) ||
        replog_get_consumer(c->target, consumer, 0, &now, s, &c->err)) {
        replog_settings_free(s);
        return c->err.status;
    }
    bool parks = false, moves = false, is_paused = replog_settings_paused(s);
    for (size_t i = 0; i < plan->n; i++) {
        parks |= lacks_attempts(&plan->items[i], now.sharing.attempts);
        moves |= plan->items[i].is_parked && *replog_settings_dead_letter(s);
    }
    uint64_t limit_ms = replog_settings_time_limit(s);
    bool expires = now.sharing.lease_ms < SHORT_MS, times_out = limit_ms && limit_ms < SHORT_MS;
    bool fails = (parks && replog_settings_set_attempts(s, REPLOG_MAX_ATTEMPTS, &c->err)) ||
                 (expires && replog_settings_set_lease(s, 0, &c->err)) ||
                 (times_out && replog_settings_set_time_limit(s, 0, &c->err)) ||
                 (moves && replog_settings_set_dead_letter(s, NULL, &c->err)) ||
                 ((parks || expires || times_out || moves) &&
                  replog_set_consumer(c->target, consumer, s, 0, &c->err)) ||
                 (is_paused && replog_pause_consumer(c->target, consumer, false, 0, &c->err));
    replog_settings_free(s);
    return fails ? c->err.status : REPLOG_OK;
}

/* ---- Comparing */

static replog_status unless_ended(replog_status status) {
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status skip(struct copy *c, const char *consumer, uint64_t seq) {
    return unless_ended(replog_skip_job(c->target, consumer, seq, 0, &c->err));
}

static replog_status wake(struct copy *c, const char *consumer, uint64_t seq) {
    return unless_ended(replog_retry_delayed_jobs(c->target, consumer, seq, 0, NULL, &c->err));
}

/* Returns how far a job has come: the number of its failures, or more if it is parked or over. */
static uint64_t progress_of(const struct jobs_plan *plan, uint64_t seq) {
    const struct job_plan *job = find_job(plan, seq);
    if (job ? job->is_skipped : seq < plan->waiting_place) return UINT64_MAX;
    return !job ? 0 : job->is_parked ? UINT64_MAX - 1 : job->failures;
}

static bool has_lead(const struct jobs_plan *found, const struct jobs_plan *plan, uint64_t seq) {
    return progress_of(found, seq) > progress_of(plan, seq);
}

/* Checks the records that wait according to the plan, but no longer in the target. */
static replog_status find_early_end(struct copy *c, const struct jobs_plan *found,
                                    const struct jobs_plan *plan, bool *is_ahead) {
    replog_reader *reader = NULL;
    replog_entry e;
    replog_status status = replog_reader_open(
        c->target, &(replog_read_options){.from_seq = plan->waiting_place, .omits_kept = true},
        &reader, &c->err);
    while (!status && !*is_ahead && !(status = replog_reader_next(reader, 0, &e, &c->err)) &&
           e.seq < found->waiting_place)
        *is_ahead = has_lead(found, plan, e.seq);
    replog_reader_close(reader);
    return unless_ended(status);
}

replog_status copy_jobs_find_lead(struct copy *c, const replog_consumer *consumer,
                                  const struct jobs_plan *plan, bool *is_ahead) {
    struct waiting_jobs w = {0};
    struct jobs_plan found = {.waiting_place = consumer->next_seq};
    replog_status status = REPLOG_OK;
    if (consumer->sharing.shared && !(status = find_waiting(c, c->target, consumer->name, &w)))
        status = fill_plan(c, c->target, consumer, &w, &found);
    *is_ahead = false;
    for (size_t i = 0; i < plan->n; i++) *is_ahead |= has_lead(&found, plan, plan->items[i].place);
    for (size_t i = 0; i < found.n; i++) *is_ahead |= has_lead(&found, plan, found.items[i].place);
    if (!status && found.waiting_place > plan->waiting_place)
        status = find_early_end(c, &found, plan, is_ahead);
    copy_jobs_free(&found);
    return copy_explain(c, c->target, status);
}

/* Sets *has_opened if no record before the waiting_place waits in the target. */
static replog_status check_opened(struct copy *c, const char *consumer,
                                  const struct jobs_plan *plan, bool *has_opened) {
    struct waiting_jobs w = {0};
    replog_reader *reader = NULL;
    if (find_waiting(c, c->target, consumer, &w)) return c->err.status;
    if (!w.seq)
        return error_set(
            &c->err, REPLOG_FAILED_PRECONDITION,
            "its version does not report which jobs have ended: upgrade it, or add --no-consumers");
    *has_opened = true;
    if (w.seq >= plan->waiting_place) return REPLOG_OK;
    replog_entry e;
    replog_status status = replog_reader_open(
        c->target, &(replog_read_options){.from_seq = w.seq, .omits_kept = true}, &reader, &c->err);
    if (!status) status = replog_reader_next(reader, 0, &e, &c->err);
    replog_reader_close(reader);
    *has_opened = status || e.seq >= plan->waiting_place;
    return unless_ended(status);
}

/* Sets *is_equal if the target needs no further lease, and lists its jobs in `found`. Ends the jobs
 * that the source has ended, and the delays of those that have to fail again. */
static replog_status compare(struct copy *c, const char *consumer, const struct jobs_plan *plan,
                             struct jobs_plan *found, bool *is_equal) {
    copy_jobs_free(found);
    found->waiting_place = plan->waiting_place;
    replog_status status = check_opened(c, consumer, plan, is_equal);
    if (!status) status = list_jobs(c, c->target, consumer, found);
    for (size_t i = 0; !status && i < found->n; i++) {
        const struct job_plan *job = &found->items[i], *wanted = find_job(plan, job->place);
        if (!wanted) {
            status = skip(c, consumer, job->place);
        } else if (!job->is_parked && (wanted->is_parked || job->failures < wanted->failures)) {
            *is_equal = false;
            if (job->due_us > copy_now_us(c)) status = wake(c, consumer, job->place);
        }
    }
    return status;
}

static replog_status converge(struct copy *c, const char *consumer, const struct jobs_plan *plan,
                              struct jobs_plan *found) {
    uint64_t n_changes = 0, until_ms = 0;
    for (bool is_equal = false;;) {
        if (compare(c, consumer, plan, found, &is_equal)) return c->err.status;
        if (is_equal) return REPLOG_OK;
        uint64_t before = n_changes;
        if ((!until_ms && relax(c, consumer, plan)) || work(c, consumer, plan, &n_changes))
            return c->err.status;
        if (!until_ms || n_changes > before) until_ms = clock_mono_ms() + PATIENCE_MS;
        if (clock_mono_ms() > until_ms)
            return error_set(&c->err, REPLOG_DEADLINE_EXCEEDED,
                             "the jobs of consumer %s cannot be leased: stop its workers",
                             consumer);
    }
}

replog_status copy_jobs_commit(struct copy *c, const char *consumer, const struct jobs_plan *plan) {
    struct jobs_plan found = {0};
    replog_status status = converge(c, consumer, plan, &found);
    for (size_t i = 0; !status && i < found.n; i++) {
        const struct job_plan *wanted = find_job(plan, found.items[i].place);
        uint64_t now_us = copy_now_us(c);
        if (wanted && wanted->due_us <= now_us && found.items[i].due_us > now_us)
            status = wake(c, consumer, wanted->place);
    }
    copy_jobs_free(&found);
    for (size_t i = 0; !status && i < plan->n; i++)
        if (plan->items[i].is_skipped) status = skip(c, consumer, plan->items[i].place);
    return copy_explain(c, c->target, status);
}
