#include "core/jobs/job_shares.h"

#include "base/array.h"
#include "base/check.h"
#include "kafka/share_run.h"

enum {
    FEW_JOBS = 64,     /* a queue opens these also when the cluster has too many jobs */
    MOST_BLOCKED = 512 /* waiting jobs of an ordered queue. Each needs a run of its own */
};
#define REJECTED "rejected"

static struct job *job_at(const struct share_queue *q, uint64_t offset) {
    return job_table_find(&q->window.table, offset + 1);
}

static uint64_t offset_of(const struct job *job) {
    return job->state.seq - 1;
}

static size_t count_jobs(const struct share_queue *q) {
    return job_window_count(&q->window, SET_OPEN) + job_window_count(&q->window, SET_PARKED);
}

static bool is_rejected(const struct job *job) {
    return job->reason && strcmp(job->reason, REJECTED) == 0;
}

static void end(struct share_queue *q, struct job *job) {
    job_window_end(&q->window, job, true);
    q->has_changed = true;
}

/* ---- The stored state */

void share_queue_load(struct share_queue *q, const struct kafka_stored_share *stored,
                      struct job_time now) {
    q->next_offset = (uint64_t)stored->next_offset;
    for (size_t i = 0; i < stored->runs.n; i++) {
        const struct kafka_stored_run *run = &stored->runs.items[i];
        struct job_state state = {.key_hash = (uint32_t)run->key_hash,
                                  .attempts = (uint32_t)run->attempts,
                                  .stage = run->fate >= SHARE_EXHAUSTED ? JOB_PARKED : JOB_PENDING,
                                  .at_us = (uint64_t)run->due_ms * 1000};
        const uint64_t delay_ms = (state.at_us - min_u64(state.at_us, now.us)) / 1000;
        for (int64_t k = 0; k < run->count; k++) {
            state.seq = (uint64_t)(run->offset + k) + 1;
            struct job *job = job_window_add(&q->window, &state);
            if (run->fate == SHARE_REJECTED) job_set_reason(job, slice_of_text(REJECTED));
            if (delay_ms) job_table_set_timer(&q->window.table, job, now.ms + delay_ms);
            job_window_place(&q->window, job);
        }
    }
}

/* A delivery that has not ended does not count, because its session ends with the leader. */
static struct kafka_stored_run run_of(const struct job *job) {
    const struct job_state *s = &job->state;
    const bool is_leased = s->stage == JOB_LEASED;
    return (struct kafka_stored_run){
        .offset = (int64_t)offset_of(job),
        .count = 1,
        .attempts = s->attempts - is_leased,
        .fate = s->stage != JOB_PARKED ? (is_leased ? SHARE_LEASED : SHARE_WAITS)
                                       : (is_rejected(job) ? SHARE_REJECTED : SHARE_EXHAUSTED),
        .due_ms = !is_leased && job->due_ms ? (int64_t)(s->at_us / 1000) : 0,
        .key_hash = (int32_t)s->key_hash};
}

static bool continues(const struct kafka_stored_run *a, const struct kafka_stored_run *b) {
    return a->offset + a->count == b->offset && a->count < INT16_MAX &&
           a->attempts == b->attempts && a->fate == b->fate && a->due_ms == b->due_ms &&
           a->key_hash == b->key_hash;
}

int share_queue_describe(struct share_queue *q, struct buffer *room,
                         struct kafka_stored_share *stored) {
    struct job_table *t = &q->window.table;
    struct kafka_stored_run *last = NULL;
    int version = 0;
    for (size_t i = t->n_used ? ARRAY_COUNT_BELOW(t->jobs, t->n_used, share_queue_start(q)) : 0;
         i < t->n_used; i++) {
        if (t->jobs[i].state.stage == JOB_ENDED) continue;
        const struct kafka_stored_run run = run_of(&t->jobs[i]);
        if (last && continues(last, &run)) {
            last->count++;
            continue;
        }
        CHECK_MEMORY((last = (void *)buffer_extend(room, sizeof run)));
        *last = run;
        version = run.key_hash ? 2 : run.due_ms && !version ? 1 : version;
    }
    stored->next_offset = (int64_t)q->next_offset;
    stored->runs.items = (void *)room->data;
    stored->runs.n = room->size_bytes / sizeof *last;
    return version;
}

void share_queue_free(struct share_queue *q) {
    job_window_clear(&q->window);
}

/* ---- Deliveries */

/* Notes that the log has no record in a span, which begins at or before next_offset. */
static void pass(struct share_queue *q, struct share_span span) {
    if (span.first_offset >= span.end_offset) return;
    for (struct job *job = job_table_after(&q->window.table, SET_OPEN, span.first_offset);
         job && offset_of(job) < span.end_offset;
         job = job_table_after(&q->window.table, SET_OPEN, job->state.seq))
        if (job->state.stage == JOB_PENDING) end(q, job);
    q->has_changed |= span.end_offset > q->next_offset;
    q->next_offset = max_u64(q->next_offset, span.end_offset);
}

void share_queue_drop_before(struct share_queue *q, uint64_t offset) {
    pass(q, (struct share_span){0, offset});
}

/* Returns the number of jobs that may be opened. The rest of a batch may exceed max_open. */
static size_t room_of(const struct share_queue *q, bool is_in_batch) {
    const struct job_window *w = &q->window;
    size_t limit = *w->all_jobs >= REPLOG_MAX_CLUSTER_JOBS ? FEW_JOBS : w->max_open << is_in_batch;
    if (w->consumer.is_ordered)
        limit = min_u64(limit, job_window_count(w, SET_LEASED) + MOST_BLOCKED);
    return limit - min_u64(count_jobs(q), limit);
}

/* Returns the first job from an offset on that is ready. */
static struct job *ready_from(const struct share_queue *q, uint64_t offset) {
    struct job *first = job_table_after(&q->window.table, SET_LACKING + TIER_FIRST, offset);
    struct job *retry = job_table_after(&q->window.table, SET_LACKING + TIER_RETRY, offset);
    return !first || (retry && retry < first) ? retry : first;
}

bool share_queue_has_ready(const struct share_queue *q) {
    return job_window_count(&q->window, SET_LACKING + TIER_FIRST) ||
           job_window_count(&q->window, SET_LACKING + TIER_RETRY);
}

/* A last attempt is alone in its reply, so that one bad record does not end those around it. */
static bool is_single(const struct share_queue *q, const struct job *job) {
    return job->state.attempts >= 2 && job->state.attempts + 1 >= q->window.consumer.attempts;
}

bool share_queue_plan(struct share_queue *q, const struct share_taker *taker,
                      struct share_span *span) {
    const struct job *job = ready_from(q, 0);
    const uint64_t first = job ? offset_of(job) : q->next_offset;
    const uint64_t limit = first + taker->n_left;
    *span = (struct share_span){first, first + 1};
    if (job && is_single(q, job)) return taker->n_taken == 0;
    if (limit > q->next_offset) {
        span->end_offset = min_u64(limit, q->next_offset + room_of(q, false));
        return span->end_offset > first;
    }
    for (; job && offset_of(job) < limit; job = ready_from(q, job->state.seq))
        span->end_offset = offset_of(job) + 1;
    return true;
}

static void lease(struct share_queue *q, struct job *job, struct share_taker *taker,
                  struct job_time now, struct buffer *acquired) {
    struct kafka_acquired_records *last =
        acquired->size_bytes ? (void *)(acquired->data + acquired->size_bytes - sizeof *last)
                             : NULL;
    const int64_t offset = (int64_t)offset_of(job);
    taker->is_exact |= is_single(q, job);
    taker->n_left = is_single(q, job) || !taker->n_left ? 0 : taker->n_left - 1;
    taker->n_taken++;
    (void)job_lease_give(&q->window, job,
                         &(struct job_taker){.token = taker->token, .answer_ms = now.ms}, now);
    q->has_leased = true;
    if (last && last->last_offset + 1 == offset && last->delivery_count == job->state.attempts) {
        last->last_offset++;
        return;
    }
    CHECK_MEMORY((last = (void *)buffer_extend(acquired, sizeof *last)));
    *last = (struct kafka_acquired_records){offset, offset, job->state.attempts};
}

/* Returns NULL if the window is full. */
static struct job *open_next(struct share_queue *q, const struct share_records *r) {
    if (!room_of(q, q->next_offset > r->offset)) return NULL;
    struct job *job = job_window_add(&q->window, &(struct job_state){.seq = ++q->next_offset,
                                                                     .key_hash = r->key_hash,
                                                                     .stage = JOB_PENDING});
    if (job_is_blocked(job)) job_window_place(&q->window, job);
    return job;
}

void share_queue_take(struct share_queue *q, struct share_span span,
                      const struct share_records *records, size_t n, struct share_taker *taker,
                      struct job_time now, struct buffer *acquired) {
    uint64_t at = span.first_offset;
    for (const struct share_records *r = records; r < records + n; r++) {
        pass(q, (struct share_span){at, r->offset});
        for (at = r->offset; at < r->offset + r->n; at++) {
            const bool is_new = at == q->next_offset;
            if (!taker->n_left && (taker->is_exact || at == r->offset)) return;
            struct job *job = is_new ? open_next(q, r) : job_at(q, at);
            if (is_new && !job) return;
            if (job && job->state.stage == JOB_PENDING && !job->due_ms && !job_is_blocked(job) &&
                !(taker->n_taken && is_single(q, job)))
                lease(q, job, taker, now, acquired);
        }
    }
    pass(q, (struct share_span){at, span.end_offset});
}

/* ---- The end of leases */

uint64_t share_queue_start(struct share_queue *q) {
    const struct job *open = job_table_first(&q->window.table, SET_OPEN);
    const struct job *parked = job_table_first(&q->window.table, SET_PARKED);
    return min_u64(open ? offset_of(open) : q->next_offset,
                   parked ? offset_of(parked) : q->next_offset);
}

/* Unlike a worker, a consumer cannot finish a job whose lease has passed. */
static bool is_leased_to(const struct job *job, uint64_t token) {
    return job && job->state.stage == JOB_LEASED && job->state.token == token;
}

bool share_queue_is_held(const struct share_queue *q, struct share_span span, uint64_t token) {
    for (uint64_t at = span.first_offset; at < span.end_offset; at++)
        if (!is_leased_to(job_at(q, at), token)) return false;
    return true;
}

void share_queue_use(struct share_queue *q, uint64_t offset, uint64_t token, enum share_use use,
                     struct job_time now) {
    static const enum lease_use uses[] = {
        [SHARE_GAP] = LEASE_DONE,        [SHARE_ACCEPT] = LEASE_DONE,
        [SHARE_RELEASE] = LEASE_RELEASE, [SHARE_REJECT] = LEASE_RELEASE,
        [SHARE_RENEW] = LEASE_RENEW,     [SHARE_UNSENT] = LEASE_UNUSED,
        [SHARE_RETURN] = LEASE_RELEASE};
    struct work_lease lease = {offset + 1, token, uses[use], .no_retry = use == SHARE_REJECT};
    if (!is_leased_to(job_at(q, offset), token)) return;
    if (lease.no_retry) lease.reason = slice_of_text(REJECTED);
    job_lease_use(&q->window, &lease, NULL, now);
    struct job *job = use == SHARE_RETURN ? job_at(q, offset) : NULL;
    if (job && job->due_ms) job_expire(&q->window, job, now);
    q->has_changed |= use != SHARE_RENEW;
}

void share_queue_release_all(struct share_queue *q, uint64_t token, enum share_use use,
                             struct job_time now) {
    for (const struct job *job = job_table_first(&q->window.table, SET_LEASED); job;
         job = job_table_after(&q->window.table, SET_LEASED, job->state.seq))
        share_queue_use(q, offset_of(job), token, use, now);
}

void share_queue_expire(struct share_queue *q, struct job_time now) {
    struct job *job;
    for (size_t at = 0; (job = job_table_next_due(&q->window.table, now.ms, &at));) {
        q->has_changed |= job->state.stage == JOB_LEASED;
        job_expire(&q->window, job, now);
    }
}

void share_queue_settle(struct share_queue *q) {
    if (q->window.consumer.policy.dead_letter[0]) return;
    for (struct job *job; (job = job_table_first(&q->window.table, SET_PARKED));) end(q, job);
}

/* ---- Dead letters */

size_t share_queue_list_parked(struct share_queue *q, struct share_letter *letters, size_t n) {
    size_t i = 0;
    for (const struct job *job = job_table_first(&q->window.table, SET_PARKED); job && i < n;
         job = job_table_after(&q->window.table, SET_PARKED, job->state.seq))
        letters[i++] = (struct share_letter){offset_of(job), job->state.attempts, is_rejected(job)};
    return i;
}

void share_queue_end_parked(struct share_queue *q, uint64_t offset) {
    struct job *job = job_at(q, offset);
    if (job && job->state.stage == JOB_PARKED) end(q, job);
}
