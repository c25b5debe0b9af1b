#include "core/requests/job_window.h"

#include "base/array.h"
#include "base/check.h"
#include "base/hash.h"

enum {
    PARKED_TIMES = REPLOG_MAX_PARKED_JOBS / REPLOG_MAX_OPEN_JOBS,
    FIRST_DELAY_MS = 1000, /* or the lease, if that is shorter; it doubles with each attempt */
    MAX_DELAY_MS = 300000,
    AT_ONCE_MS = 1,         /* a time that has passed */
    COMPARE_MS = 500,       /* a due time is compared this often, because the timestamps may jump */
    BLOCKED_BYTES = 2 << 20 /* beyond this size of records, blocked jobs do not keep theirs */
};

static size_t first_new(const struct job_window *w) {
    return w->n - w->n_new;
}

static size_t n_open(const struct job_window *w) {
    return first_new(w) - w->n_parked;
}

static bool is_at_parked_limit(const struct job_window *w) {
    return w->n_parked >= PARKED_TIMES * w->max_open;
}

static bool is_ready(const struct job *job) {
    return job->state.stage == JOB_PENDING && !job->is_blocked && !job->due_ms;
}

/* Notes a job that may have become ready. */
static void note_ready(struct job_window *w, const struct job *job) {
    if (is_ready(job) && !job->record) w->lacks_records = true;
}

static void set_timer(struct job_window *w, struct job *job, uint64_t due_ms) {
    job->due_ms = due_ms;
    if (due_ms && due_ms < w->due_ms) w->due_ms = due_ms;
    if (due_ms && job_state_due_us(&job->state)) w->needs_timestamp = true;
}

static uint64_t delay_ms(const struct job_window *w, uint32_t attempts) {
    uint64_t ms = w->consumer.lease_ms < FIRST_DELAY_MS ? w->consumer.lease_ms : FIRST_DELAY_MS;
    for (uint32_t i = 1; i < attempts && ms < MAX_DELAY_MS; i++) ms *= 2;
    return ms < MAX_DELAY_MS ? ms : MAX_DELAY_MS;
}

static void set_stage(struct job_window *w, struct job *job, enum job_stage stage, uint64_t token,
                      uint64_t due_ms) {
    w->n_parked += (size_t)(stage == JOB_PARKED) - (job->state.stage == JOB_PARKED);
    job->state.stage = stage;
    job->state.token = token;
    job->lacks_space = false;
    set_timer(w, job, due_ms);
    note_ready(w, job);
    job_state_encode(&job->state, &w->changes);
}

/* ---- Records */

static void give_record(struct job_window *w, struct job *job, struct job_record *record) {
    job->record = record;
    w->record_bytes += job_record_bytes(record);
    *w->all_bytes += job_record_bytes(record);
}

/* Returns the record of a job, which may be NULL. The caller owns it. */
static struct job_record *take_record(struct job_window *w, struct job *job) {
    struct job_record *record = job->record;
    if (!record) return NULL;
    job->record = NULL;
    w->record_bytes -= job_record_bytes(record);
    *w->all_bytes -= job_record_bytes(record);
    return record;
}

static struct job *add(struct job_window *w, struct job_state state) {
    CHECK_MEMORY(ARRAY_GROW(w->jobs, w->n, w->capacity));
    struct job *job = &w->jobs[w->n];
    *job = (struct job){.state = state};
    w->n++;
    return job;
}

/* Sets is_blocked, after jobs were added. A search for each would take quadratic time. */
static void find_blocked(struct job_window *w) {
    size_t n_slots = 2;
    if (!w->consumer.is_ordered) return;
    while (n_slots < 2 * w->n) n_slots *= 2;
    uint64_t *seen = calloc(n_slots, sizeof *seen);
    CHECK_MEMORY(seen);
    for (size_t i = 0; i < w->n; i++) {
        uint64_t key_hash = w->jobs[i].state.key_hash;
        if (!key_hash) continue;
        size_t at = (key_hash >> 1) & (n_slots - 1); /* the lowest bit is always set */
        while (seen[at] && seen[at] != key_hash) at = (at + 1) & (n_slots - 1);
        w->jobs[i].is_blocked = seen[at] != 0;
        seen[at] = key_hash;
    }
    free(seen);
}

static void find_lacking(struct job_window *w) {
    w->lacks_records = false;
    for (size_t i = 0; i < first_new(w) && !w->lacks_records; i++) note_ready(w, &w->jobs[i]);
}

void job_window_load(struct job_window *w, const struct job_fetch *f, uint64_t now_ms) {
    const struct job_state *states = (const struct job_state *)(const void *)f->jobs.data;
    w->written = f->tally;
    w->fetch_seq = f->tally.next_seq;
    w->fetch_us = f->tally.n_open ? 0 : f->tally.oldest_us;
    w->passed = f->tally.passed;
    w->counted_seq = f->tally.counted_seq;
    w->due_ms = UINT64_MAX;
    for (size_t i = 0; i < f->jobs.size_bytes / sizeof *states; i++) {
        struct job *job = add(w, states[i]);
        if (job->state.stage == JOB_PARKED)
            w->n_parked++;
        else if (job->state.stage == JOB_LEASED)
            job_window_renew(w, job, now_ms);
        else if (job_state_due_us(&job->state))
            set_timer(w, job, AT_ONCE_MS);
        else if (job->state.attempts)
            set_timer(w, job, now_ms + delay_ms(w, job->state.attempts));
    }
    find_blocked(w);
    find_lacking(w);
}

void job_window_clear(struct job_window *w) {
    for (size_t i = 0; i < w->n; i++) free(take_record(w, &w->jobs[i]));
    free(w->jobs);
    buffer_free(&w->changes);
    *w = (struct job_window){0};
}

/* Reads a quarter beyond the limit. Otherwise a full window would fetch one record at a time. */
size_t job_window_room(const struct job_window *w) {
    size_t n = w->n - w->n_parked;
    if (n >= w->max_open || is_at_parked_limit(w)) return 0;
    return w->max_open + w->max_open / 4 - n;
}

static void list_after(const struct job_window *w, uint64_t seq, struct job_fetch *f) {
    for (size_t i = 0; w->lacks_records && i < first_new(w) && f->n_seqs < JOB_FETCH_SEQS; i++)
        if (is_ready(&w->jobs[i]) && !w->jobs[i].record && w->jobs[i].state.seq > seq)
            f->seqs[f->n_seqs++] = w->jobs[i].state.seq;
}

/* A fetch ends at an unreadable job, so the later ones get their turn first. */
void job_window_list_lacking(struct job_window *w, struct job_fetch *f) {
    list_after(w, w->unreadable_seq, f);
    if (f->n_seqs == 0) list_after(w, 0, f);
    w->lacks_records = f->n_seqs > 0;
    f->unreadable_seq = w->unreadable_seq;
}

static void add_new(struct job_window *w, struct job_record *r) {
    struct job_state state = {
        .seq = r->record.seq, .time_us = r->time_us ? r->time_us : 1, .stage = JOB_NEW};
    if (w->consumer.is_ordered && r->record.key_bytes)
        state.key_hash = hash64(r->record.key, r->record.key_bytes) | 1;
    give_record(w, add(w, state), r);
    w->n_new++;
    w->fetch_us = 0;
}

/* Notes that there are n records from counted_seq on, and before `seq`. */
static void count_to(struct job_window *w, uint64_t seq, uint64_t n) {
    if (seq > w->consumer.placed_seq) seq = w->consumer.placed_seq;
    if (seq <= w->counted_seq) return;
    w->passed += seq - w->counted_seq - n;
    w->counted_seq = seq;
}

void job_window_fetched(struct job_window *w, struct job_fetch *f) {
    if (f->kind == FETCH_COUNT) {
        count_to(w, f->next_seq, f->n_new);
        return;
    }
    for (struct job_record *r; (r = f->records);) {
        f->records = r->next;
        r->next = NULL;
        struct job *job = job_window_find(w, r->record.seq);
        if (r->record.seq >= f->from_seq)
            add_new(w, r);
        else if (job && is_ready(job) && !job->record)
            give_record(w, job, r);
        else
            free(r);
    }
    if (f->n_seqs > 0) w->unreadable_seq = f->unreadable_seq;
    job_window_skip_to(w, f->next_seq);
    if (f->n_new > 0) find_blocked(w);
    if (f->n_seqs > 0) find_lacking(w);
}

void job_window_skip_to(struct job_window *w, uint64_t seq) {
    if (seq > w->fetch_seq) w->fetch_seq = seq;
    count_to(w, seq, 0);
}

void job_window_drop_records(struct job_window *w) {
    if (w->record_bytes == 0) return;
    if (w->n_new) {
        w->fetch_seq = w->jobs[first_new(w)].state.seq;
        w->fetch_us = w->jobs[first_new(w)].state.time_us;
    }
    for (size_t i = 0; i < w->n; i++) {
        free(take_record(w, &w->jobs[i]));
        note_ready(w, &w->jobs[i]);
    }
    w->n = first_new(w);
    w->n_new = 0;
}

/* ---- Jobs */

struct job *job_window_find(const struct job_window *w, uint64_t seq) {
    size_t low = 0, high = first_new(w);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (w->jobs[middle].state.seq < seq)
            low = middle + 1;
        else
            high = middle;
    }
    return low < first_new(w) && w->jobs[low].state.seq == seq ? &w->jobs[low] : NULL;
}

static uint64_t first_unopened(const struct job_window *w) {
    return w->n_new ? w->jobs[first_new(w)].state.seq : w->fetch_seq;
}

bool job_window_has_ended(const struct job_window *w, uint64_t seq) {
    return seq < first_unopened(w) && !job_window_find(w, seq);
}

/* Opens the first new job. Returns false at a limit. One that is not blocked is about to be leased,
 * and needs no entry of its own. */
static bool open_next(struct job_window *w, struct job *job) {
    if (n_open(w) >= w->max_open || is_at_parked_limit(w)) return false;
    w->n_new--;
    w->passed++;
    job->state.stage = JOB_PENDING;
    if (!job->is_blocked) return true;
    job_state_encode(&job->state, &w->changes);
    if (w->record_bytes > BLOCKED_BYTES) free(take_record(w, job));
    return true;
}

struct job_record *job_window_lease(struct job_window *w, size_t *at, uint64_t token,
                                    uint64_t now_ms) {
    for (; *at < w->n; ++*at) {
        struct job *job = &w->jobs[*at];
        if (job->state.stage == JOB_NEW && !open_next(w, job)) break;
        if (!is_ready(job) || !job->record) continue;
        struct job_record *record = take_record(w, job);
        record->token = token;
        record->attempt = ++job->state.attempts;
        set_stage(w, job, JOB_LEASED, token, now_ms + w->consumer.lease_ms);
        return record;
    }
    return NULL;
}

void job_window_renew(struct job_window *w, struct job *job, uint64_t now_ms) {
    set_timer(w, job, now_ms + w->consumer.lease_ms);
}

static void release(struct job_window *w, struct job *job, uint64_t now_ms, uint64_t due_us) {
    if (job->state.attempts >= w->consumer.attempts)
        set_stage(w, job, JOB_PARKED, 0, 0);
    else if (due_us)
        set_stage(w, job, JOB_PENDING, due_us, now_ms + 1);
    else
        set_stage(w, job, JOB_PENDING, 0, now_ms + delay_ms(w, job->state.attempts));
}

/* A full disk is no fault of the job, and would park all of them. But with only one attempt, a job
 * must never run twice. */
void job_window_fail(struct job_window *w, struct job *job, uint64_t now_ms, uint64_t due_us) {
    if (job->lacks_space && w->consumer.attempts > 1) job->state.attempts--;
    release(w, job, now_ms, due_us);
}

void job_window_give_back(struct job_window *w, struct job *job) {
    job->state.attempts--;
    set_stage(w, job, JOB_PENDING, 0, 0);
}

void job_window_retry(struct job_window *w, struct job *job) {
    job->state.attempts = 0;
    set_stage(w, job, JOB_PENDING, 0, 0);
}

void job_window_end(struct job_window *w, struct job *job, bool is_logged) {
    struct job *end = w->jobs + w->n;
    uint64_t key_hash = job->is_blocked ? 0 : job->state.key_hash;
    w->n_parked -= job->state.stage == JOB_PARKED;
    job->state.stage = JOB_ENDED;
    if (!is_logged) job_state_encode(&job->state, &w->changes);
    free(take_record(w, job));
    for (struct job *later = job + 1; key_hash && later < end; later++) {
        if (later->state.key_hash != key_hash) continue;
        later->is_blocked = false;
        note_ready(w, later);
        break;
    }
    memmove(job, job + 1, (size_t)(end - job - 1) * sizeof *job);
    w->n--;
}

size_t job_window_expire(struct job_window *w, uint64_t now_ms, uint64_t now_us) {
    size_t n_parked = w->n_parked;
    if (now_ms < w->due_ms) return 0;
    w->due_ms = UINT64_MAX;
    w->needs_timestamp = false;
    for (struct job *job = w->jobs; job && job < w->jobs + first_new(w); job++) {
        uint64_t due_us = job->due_ms ? job_state_due_us(&job->state) : 0;
        if (due_us > now_us) {
            set_timer(w, job, now_ms + min_u64((due_us - now_us - 1) / 1000 + 1, COMPARE_MS));
        } else if (job->due_ms == 0 || job->due_ms > now_ms) {
            set_timer(w, job, job->due_ms);
        } else if (job->state.stage == JOB_LEASED) {
            release(w, job, now_ms, 0);
        } else {
            job->due_ms = 0;
            note_ready(w, job);
        }
    }
    return w->n_parked - n_parked;
}

/* ---- WORK records */

static uint64_t oldest_us(const struct job_window *w) {
    for (size_t i = 0; w->n > w->n_parked && i < w->n; i++)
        if (w->jobs[i].state.stage != JOB_PARKED) return w->jobs[i].state.time_us;
    return w->fetch_us;
}

/* A new position alone causes no record. Each record would move it again. */
bool job_window_write(struct job_window *w, struct buffer *out) {
    const struct job_tally *old = &w->written;
    struct work_record r = {.move.consumer = w->consumer,
                            .tally = {.next_seq = first_unopened(w),
                                      .oldest_us = oldest_us(w),
                                      .passed = w->passed,
                                      .counted_seq = w->counted_seq,
                                      .n_open = (uint32_t)n_open(w),
                                      .n_parked = (uint32_t)w->n_parked},
                            .jobs = {w->changes.data, w->changes.size_bytes}};
    CHECK_MEMORY(!w->changes.failed);
    if (r.jobs.size_bytes == 0 && r.tally.oldest_us == old->oldest_us &&
        r.tally.counted_seq == old->counted_seq && r.tally.n_open == old->n_open)
        return false;
    r.move.consumer.next_seq = w->n ? w->jobs[0].state.seq : w->fetch_seq;
    work_record_encode(&r, out);
    w->written = r.tally;
    buffer_free(&w->changes);
    return true;
}
