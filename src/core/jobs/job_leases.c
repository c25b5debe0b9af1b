/* Begins, renews and ends leases, and decides whether a job is retried or parked. */
#include "core/jobs/job_leases.h"

#include "base/check.h"
#include "base/hash.h"

enum {
    FIRST_DELAY_MS = 1000, /* or the lease, if that is shorter; doubles with each attempt */
    MAX_DELAY_MS = 300000,
    LONE_MS = 600000, /* a lone job gets company after this time: it may wait for another job */
    JITTER_PART = 4   /* jitter adds up to this part of a delay */
};

static bool may_repeat(const struct job_window *w) {
    return w->consumer.attempts > 1;
}

/* ---- Timers */

/* Returns the delay after a failed attempt; for attempt 0, the delay after an excused lease. */
static uint64_t usual_delay_ms(const struct job_window *w, const struct job *job,
                               uint32_t attempt) {
    const struct job_policy *p = &w->consumer.policy;
    uint64_t ms = min_u64(w->consumer.lease_ms, FIRST_DELAY_MS);
    for (uint32_t i = 1; i < attempt && ms < MAX_DELAY_MS; i++) ms = min_u64(2 * ms, MAX_DELAY_MS);
    if (attempt && p->n_backoff) ms = p->backoff_ms[min_u64(attempt, p->n_backoff) - 1];
    /* The jobs of a share group's reply return together, and stay one run. */
    const uint64_t seed[] = {w->is_share ? 0 : job->state.seq, job->state.token, attempt};
    return ms + hash64(seed, sizeof seed) % (ms / JITTER_PART + 1);
}

/* Returns the time limit of a batch; 0: none. */
static uint64_t limit_ms(const struct job_window *w, unsigned n_jobs) {
    return (uint64_t)w->consumer.policy.time_limit_ms * n_jobs;
}

/* A lease is not longer than the time limit. So at that limit, a worker that has died has always
 * missed a renewal, and can be distinguished from a slow worker. */
static uint32_t duration_ms(const struct job_window *w, unsigned n_jobs) {
    uint64_t ms = limit_ms(w, n_jobs);
    return ms && ms < w->consumer.lease_ms ? (uint32_t)ms : w->consumer.lease_ms;
}

uint32_t job_leases_duration_ms(const struct job_window *w) {
    return duration_ms(w, 1);
}

/* Returns the time at which the last lease of a job reaches the time limit. */
static uint64_t overdue_ms(const struct job_window *w, const struct job *job) {
    if (!w->consumer.policy.time_limit_ms) return UINT64_MAX;
    int64_t end_ms = job->begun_ms + (int64_t)limit_ms(w, job->n_batch);
    return end_ms > 0 ? (uint64_t)end_ms : 1;
}

static void keep_alone(const struct job *job) {
    if (job->worker && job_tier_of(job) == TIER_LONE && job->begun_ms > -LONE_MS)
        job->worker->lone_ms = (uint64_t)(job->begun_ms + LONE_MS);
}

static void renew(struct job_window *w, struct job *job, uint64_t now_ms) {
    job->renewed_ms = now_ms;
    if (job->state.stage == JOB_LEASED) keep_alone(job);
    job->state.lease_ms = (uint32_t)max_u64(job->state.lease_ms, duration_ms(w, job->n_batch));
    job_table_set_timer(&w->table, job, min_u64(now_ms + job->state.lease_ms, overdue_ms(w, job)));
}

void job_lease_begin(struct job_window *w, struct job *job, uint64_t begun_ms, uint16_t n_batch) {
    job->n_batch = n_batch;
    job->begun_ms = (int64_t)begun_ms;
    renew(w, job, begun_ms);
}

struct batch_member {
    uint64_t token;
    uintptr_t worker;
    struct job *job;
};

static int compare_batches(const void *left, const void *right) {
    const struct batch_member *a = left, *b = right;
    if (a->token != b->token) return a->token < b->token ? -1 : 1;
    return (a->worker > b->worker) - (a->worker < b->worker);
}

/* Batches are not stored. The remaining jobs with the same token and worker count as one. */
static void find_batches(struct job_table *t) {
    struct batch_member *all = malloc((t->n_used + 1) * sizeof *all);
    size_t n = 0;
    CHECK_MEMORY(all);
    for (size_t i = 0; i < t->n_used; i++) {
        struct job *job = &t->jobs[i];
        if (job->state.token)
            all[n++] = (struct batch_member){job->state.token, (uintptr_t)job->worker, job};
    }
    qsort(all, n, sizeof *all, compare_batches);
    for (size_t first = 0, end = 0; first < n; first = end) {
        while (end < n && compare_batches(&all[first], &all[end]) == 0) end++;
        for (size_t i = first; i < end; i++)
            all[i].job->n_batch = (uint16_t)min_u64(end - first, WORK_MAX_TAKE);
    }
    free(all);
}

/* The time so far may belong to jobs of the batch that have ended, so it only counts beyond the
 * limits of the largest batch. The worker always gets a whole lease to report work that it has
 * finished during the outage. */
static void resume_lease(struct job_window *w, struct job *job, struct job_time now) {
    uint64_t own_ms = limit_ms(w, job->n_batch);
    if (!job->state.at_us) job->state.at_us = now.us;
    uint64_t used_ms = (now.us - min_u64(job->state.at_us, now.us)) / 1000;
    used_ms -= min_u64(used_ms, limit_ms(w, WORK_MAX_TAKE) - own_ms);
    if (own_ms) used_ms = min_u64(used_ms, own_ms - duration_ms(w, job->n_batch));
    job->begun_ms -= (int64_t)used_ms;
    job->is_unconfirmed = true; /* the reply may be lost, and the worker's other jobs are unknown */
    renew(w, job, now.ms);
}

void job_leases_resume(struct job_window *w, struct job_time now) {
    find_batches(&w->table);
    for (size_t i = 0; i < w->table.n_used; i++) {
        struct job *job = &w->table.jobs[i];
        const struct job_state *s = &job->state;
        bool has_details = s->lease_ms > 0;
        job->begun_ms = (int64_t)now.ms;
        if (s->stage == JOB_LEASED)
            resume_lease(w, job, now);
        else if (s->stage == JOB_PENDING && s->at_us > now.us)
            job_table_set_timer(&w->table, job, now.ms + (s->at_us - now.us + 999) / 1000);
        else if (s->stage == JOB_PENDING && s->attempts && !has_details)
            job_table_set_timer(&w->table, job, now.ms + usual_delay_ms(w, job, s->attempts));
        job_window_place(w, job);
    }
}

void job_leases_adapt(struct job_window *w) {
    for (struct job *job = job_table_first(&w->table, SET_LEASED); job;
         job = job_table_after(&w->table, SET_LEASED, job->state.seq))
        renew(w, job, job->renewed_ms);
}

/* ---- The beginning of a lease */

static void set_leased(struct job_window *w, struct job *job, struct job_worker *worker,
                       uint64_t since_us) {
    job->state.stage = JOB_LEASED;
    job->state.at_us = since_us;
    job->state.is_excused = job->state.is_overdue = job->lacks_space = false;
    job_worker_assign(&job->worker, worker);
    job_count_lease(job, 1);
    keep_alone(job);
    job_window_save(w, job);
}

struct job_record *job_lease_give(struct job_window *w, struct job *job,
                                  const struct job_taker *taker, struct job_time now) {
    struct job_record *record = job_window_take_record(w, job);
    /* A job counts as unconfirmed only if its last lease did not pass: a job that kills its worker
     * at once is never confirmed either. */
    job->is_unconfirmed = taker->is_unconfirmed && !job->state.token;
    job->state.lease_ms = 0;
    job->state.token = taker->token;
    job->state.attempts++;
    if (record) record->token = taker->token;
    if (record) record->attempt = job->state.attempts;
    job_lease_begin(w, job, taker->answer_ms, 1);
    set_leased(w, job, taker->worker, now.us);
    return record;
}

/* Continues a lease that has passed, as if it had not. */
static void revive(struct job_window *w, struct job *job, struct job_worker *worker,
                   struct job_time now) {
    free(job_window_take_record(w, job));
    if (job->state.is_excused) job->state.doubts--;
    if (job->state.is_excused || job->state.attempts == 0) job->state.attempts++;
    renew(w, job, now.ms);
    set_leased(w, job, worker, now.us - (uint64_t)((int64_t)now.ms - job->begun_ms) * 1000);
}

/* ---- Its end */

static void set_stage(struct job_window *w, struct job *job, enum job_stage stage,
                      uint64_t delay_ms, struct job_time now) {
    bool has_delay = stage == JOB_PENDING && delay_ms > 0;
    job->state.stage = stage;
    job->state.at_us = has_delay ? now.us + delay_ms * 1000 : 0;
    job_table_set_timer(&w->table, job, has_delay ? now.ms + delay_ms : 0);
    job_window_save(w, job);
}

static enum job_stage stage_after_failure(const struct job_window *w, const struct job *job) {
    return job->state.attempts >= w->consumer.attempts ? JOB_PARKED : JOB_PENDING;
}

static void return_free(struct job_window *w, struct job *job, uint64_t delay_ms,
                        struct job_time now) {
    job->state.attempts--;
    job->state.token = 0;
    set_stage(w, job, JOB_PENDING, delay_ms, now);
}

void job_lease_give_back(struct job_window *w, struct job *job) {
    job_count_lease(job, -1);
    return_free(w, job, 0, (struct job_time){0});
}

static void release(struct job_window *w, struct job *job, const struct work_lease *lease,
                    struct job_time now) {
    job_count_lease(job, -1);
    job->state.doubts = 0; /* the worker has survived this job */
    /* A job whose own failure makes its program stop would otherwise come first for ever. */
    bool is_endless = !lease->delay_ms && job->state.interruptions == JOB_MAX_INTERRUPTIONS;
    if (lease->is_interrupted && may_repeat(w) && !is_endless) {
        if (!lease->delay_ms) job->state.interruptions++;
        return_free(w, job, lease->delay_ms, now);
        return;
    }
    job_set_reason(job, lease->is_interrupted ? slice_of_text("interrupted") : lease->reason);
    /* A full disk is no fault of the job, and would park all jobs. */
    bool is_free = job->lacks_space && may_repeat(w) && !lease->no_retry;
    uint64_t delay_ms =
        lease->delay_ms ? lease->delay_ms : usual_delay_ms(w, job, job->state.attempts - is_free);
    if (is_free) {
        return_free(w, job, delay_ms, now);
        return;
    }
    job->state.token = 0;
    set_stage(w, job, lease->no_retry ? JOB_PARKED : stage_after_failure(w, job), delay_ms, now);
}

/* Returns true if the silence of its worker may have another cause than this job. */
static bool is_in_doubt(const struct job_window *w, const struct job *job) {
    const struct job_worker *worker = job->worker;
    if (!worker || !may_repeat(w) || job->state.doubts == JOB_MAX_DOUBTS) return false;
    return job->is_unconfirmed || worker->n_leased > 1 || worker->passed_ms > job->renewed_ms;
}

static void pass(struct job_window *w, struct job *job, struct job_time now) {
    struct job_state *s = &job->state;
    bool is_silent = now.ms > job->renewed_ms + s->lease_ms / 2; /* it has missed a renewal */
    s->is_overdue = now.ms >= overdue_ms(w, job);
    s->is_excused = is_silent && is_in_doubt(w, job);
    job_count_lease(job, -1);
    if (is_silent && job->worker) job->worker->passed_ms = now.ms;
    job_set_reason(job, slice_of_text(s->is_overdue && !(is_silent && job->worker)
                                          ? "the time limit has passed"
                                          : "the lease has passed without a renewal"));
    if (s->is_excused) {
        s->attempts--;
        s->doubts++;
        set_stage(w, job, JOB_PENDING, usual_delay_ms(w, job, 0), now);
    } else {
        set_stage(w, job, stage_after_failure(w, job), usual_delay_ms(w, job, s->attempts), now);
    }
}

void job_expire(struct job_window *w, struct job *job, struct job_time now) {
    if (job->state.stage == JOB_LEASED) {
        pass(w, job, now);
        return;
    }
    job_table_set_timer(&w->table, job, 0);
    job_window_place(w, job);
}

void job_retry(struct job_window *w, struct job *job) {
    const struct job_state old = job->state;
    job->state =
        (struct job_state){.seq = old.seq, .time_us = old.time_us, .key_hash = old.key_hash};
    job_worker_assign(&job->worker, NULL);
    job_set_reason(job, (struct slice){0});
    set_stage(w, job, JOB_PENDING, 0, (struct job_time){0});
}

/* ---- Requests of workers */

struct job *job_lease_find(const struct job_window *w, uint64_t seq, uint64_t token) {
    struct job *job = job_window_find(w, seq);
    return job && token && job->state.token == token ? job : NULL;
}

static void confirm(struct job_window *w, struct job *job, struct job_worker *worker,
                    uint64_t now_ms) {
    job_count_lease(job, -1);
    job_worker_assign(&job->worker, worker);
    job_count_lease(job, 1);
    job->is_unconfirmed = false;
    renew(w, job, now_ms);
}

/* A worker that has abandoned a job as lost must not finish it later. */
static void revoke_lease(struct job_window *w, struct job *job) {
    if (job->state.stage == JOB_LEASED) return;
    job->state.token = 0;
    job->state.is_excused = job->state.is_overdue = false;
    job_window_save(w, job);
}

void job_lease_use(struct job_window *w, struct work_lease *lease, struct job_worker *worker,
                   struct job_time now) {
    struct job *job = job_lease_find(w, lease->seq, lease->token);
    bool needs_time = lease->use == LEASE_RENEW || lease->use == LEASE_RELEASE;
    /* A passed lease must not go on next to a job of its key that has returned since then. */
    bool is_barred =
        job && job->state.stage != JOB_LEASED && lease->use != LEASE_DONE && job_is_blocked(job);
    if (!job || is_barred ||
        (needs_time && (job->state.is_overdue || now.ms >= overdue_ms(w, job)))) {
        lease->is_lost = true;
        lease->has_ended = job_window_has_ended(w, lease->seq);
        if (job && !worker && lease->use == LEASE_RENEW) revoke_lease(w, job);
        return;
    }
    if (job->state.stage != JOB_LEASED && lease->use != LEASE_DONE) revive(w, job, worker, now);
    switch (lease->use) {
    case LEASE_DONE:
        job_window_end(w, job, false);
        break;
    case LEASE_RELEASE:
        release(w, job, lease, now);
        break;
    case LEASE_RENEW:
        confirm(w, job, worker, now.ms);
        break;
    case LEASE_UNUSED:
        job_lease_give_back(w, job);
    }
}
