/* Fires and cancels timers. Timers are only in the store, so their number costs neither memory nor
 * time in an election. A leader ends them in rounds, one round at a time:
 *
 * 1. It notes the time, the end of its log, the logs with due timers, and the cancellations.
 * 2. Once the store has applied that end, a worker reads the timers
 *    (state/searches/timer_search.h).
 * 3. The leader appends a part for each timer. Applying the part also deletes the timer.
 *
 * The store of step 2 has all earlier rounds, also those of other leaders, so no timer ends twice.
 * A timer that the store lacks was set after step 1, and is not due before that time. So the timers
 * of a log fire strictly in their order, on which `bound` of struct log_timers relies. */
#include "core/requests/timers.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "core/common/effects.h"
#include "core/common/queries.h"
#include "core/common/times.h"
#include "core/common/waits.h"
#include "core/log/catalog.h"
#include "core/log/leadership.h"
#include "core/log/local_log.h"
#include "core/log/replay.h"
#include "core/requests/admission.h"
#include "core/requests/conditions.h"
#include "core/requests/reads.h"

enum {
    /* A round delays other appends, so it is small. In a backlog, it is BACKLOG_TIMES as large,
     * plus twice what other appends have added since the last round. Otherwise busy writers would
     * outrun their timers. */
    BACKLOG_TIMES = 4,
    ROUND_TIMERS = 512,
    ROUND_BYTES = 256 << 10,
    MOST_TIMERS = 32768,
    FOLLOWER_LAG_MS = 500, /* from this lag of a follower's store on, rounds have pauses */
    LAG_REST_MS = 50,
    FAILURE_REST_MS = 250
};

static bool may_append(const struct core *c) {
    return core_may_propose(c) && !leadership_next(c);
}

void timers_free(struct core *c) {
    timer_search_free(c->timers.round);
    c->timers.round = NULL;
    c->timers.wanted_seq = 0;
    c->timers.is_searching = false;
}

/* ---- The beginning of a round */

static struct timer_search *open_round(struct core *c) {
    struct timers *t = &c->timers;
    if (t->round) return t->round;
    t->round = calloc(1, sizeof *t->round);
    CHECK_MEMORY(t->round);
    t->round->now_us = times_stamp(c);
    t->wanted_seq = tail_end(&c->log.tail).seq;
    return t->round;
}

static void choose_logs(struct core *c) {
    struct timers *t = &c->timers;
    uint64_t now_us = times_now_us(c);
    if (now_us < t->wake_us && t->seen_seq == c->catalog.timers_seq) return;
    t->seen_seq = c->catalog.timers_seq;
    t->wake_us = UINT64_MAX;
    size_t n = log_table_count(c->catalog.table);
    for (size_t i = t->next_log, end = i + n; i < end; i++) {
        struct named_log *log = log_table_at(c->catalog.table, i % n);
        if (log->state.timers.n == 0 || catalog_proposed(c, log)->is_deleted) continue;
        uint64_t due_us = max_u64(log->leader.proposed.wake_us, log->state.timers.bound.due_us);
        t->wake_us = min_u64(t->wake_us, due_us);
        if (due_us > now_us) continue;
        struct timer_search *s = open_round(c);
        s->logs[s->n_logs++] =
            (struct due_log){.id = log->state.id,
                             .name_hash = log_name_hash(slice_of_text(log->state.name)),
                             .from.due_us = log->leader.proposed.wake_us};
        catalog_sleep(log);
        if (s->n_logs == 1 || s->n_logs == TIMER_SEARCH_LOGS) t->next_log = i % n + 1;
        if (s->n_logs == TIMER_SEARCH_LOGS) return;
    }
}

static void choose_cancels(struct core *c) {
    const struct waits *waits = &c->waits[WAIT_TIMER];
    for (size_t i = 0; i < waits->n && i < TIMER_SEARCH_CANCELS; i++) {
        struct wait *w = &waits->items[i];
        const struct named_log *log = catalog_find(c, slice_of_text(w->name));
        struct timer_search *s = open_round(c);
        if (i > 0 && (s->fires_early || w->timer.fires)) return;
        s->fires_early = w->timer.fires;
        s->cancels[s->n_cancels++] =
            (struct timer_cancel){.log_id = log ? log->state.id : 0,
                                  .seq = w->timer.seq,
                                  .wake_us = log ? log->leader.proposed.wake_us : 0};
        w->timer.number = s->n_cancels;
    }
}

static bool is_of_this_term(const struct core *c) {
    return core_can_serve(c) && c->timers.term == raft_term(c->raft);
}

/* Returns a log of the round; NULL: it was deleted. */
static struct named_log *log_of(struct core *c, const struct due_log *due) {
    struct named_log *log = log_table_find_hash(c->catalog.table, due->name_hash);
    return log && log->state.id == due->id && !catalog_proposed(c, log)->is_deleted ? log : NULL;
}

/* Returns the place that no timer of a log precedes. wake_us may have passed cancelled timers. */
static struct timer_place first_place(const struct named_log *log, uint64_t old_wake_us) {
    if (!log || log->state.timers.n == 0) return (struct timer_place){UINT64_MAX, 0};
    const struct timer_place wake = {min_u64(old_wake_us, log->leader.proposed.wake_us), 0};
    return wake.due_us > log->state.timers.bound.due_us ? wake : log->state.timers.bound;
}

void timers_applied(struct core *c, struct core_effects *fx) {
    struct timers *t = &c->timers;
    struct timer_search *s = t->round;
    if (!s || t->is_searching) return;
    if (!is_of_this_term(c)) {
        timers_free(c);
        return;
    }
    if (c->replay.applied_seq < t->wanted_seq) return;
    uint64_t n_added = t->backlog_seq ? tail_end(&c->log.tail).seq - t->backlog_seq : 0;
    uint64_t added_bytes = t->backlog_seq ? c->log.appended_bytes - t->backlog_bytes : 0;
    uint64_t times = t->backlog_seq ? BACKLOG_TIMES : 1;
    s->max_timers = min_u64(times * ROUND_TIMERS + 2 * n_added, MOST_TIMERS);
    s->max_bytes = min_u64(times * ROUND_BYTES + 2 * added_bytes, c->options.pending_bytes / 8);
    for (struct due_log *due = s->logs; due < s->logs + s->n_logs; due++)
        due->from = first_place(log_of(c, due), due->from.due_us);
    t->is_searching = true;
    fx_add(fx, CORE_FX_SEARCH)->search = (struct core_search){SEARCH_TIMERS, .timers = s};
}

static void begin_round(struct core *c, struct core_effects *fx) {
    struct timers *t = &c->timers;
    if (!t->round && may_append(c)) {
        if (!is_of_this_term(c)) *t = (struct timers){.term = raft_term(c->raft)};
        choose_cancels(c); /* first, because choose_logs resets wake_us */
        if (c->now_ms >= t->rest_ms && !c->space.blocks_deletes) choose_logs(c);
    }
    timers_applied(c, fx);
}

/* ---- Its parts */

struct output {
    struct parts_builder parts;
    bool has_writes; /* records with keys, which the index of conditions.h lacks until `flush` */
};

static void flush(struct core *c, struct output *out, struct core_effects *fx) {
    struct core_append a = {0};
    if (out->parts.n == 0) return;
    a.block = parts_finish(&out->parts, NULL, &a.n_records, &a.flags);
    CHECK_MEMORY(a.block);
    CHECK_MEMORY(local_log_append(c, &a, NULL, fx));
    blob_unref(a.block);
    out->has_writes = false;
}

static void add(struct core *c, struct output *out, const struct named_log *log, struct part part,
                struct core_effects *fx) {
    static const uint8_t commit[BLOCK_RECORD_HEADER_BYTES] = {REPLOG_OP_COMMIT};
    part.log = slice_of_text(log->state.name);
    if (!part_enters_log(&part)) {
        part.records = (struct slice){commit, sizeof commit};
        part.n_records = 1;
        part.flags = BLOCK_BATCH;
    }
    if (parts_check_room(&out->parts, &part, NULL) != REPLOG_OK) flush(c, out, fx);
    parts_add(&out->parts, &part);
    out->has_writes |= part.kind == PART_FIRED && (part.flags & BLOCK_KEYED);
}

/* Returns true if this round has cancelled the timer with that seq. */
static bool is_cancelled(const struct timer_search *s, uint64_t timer_seq) {
    for (const struct timer_cancel *k = s->cancels; k < s->cancels + s->n_cancels; k++)
        if (k->is_done && k->timer.timer_seq == timer_seq) return true;
    return false;
}

/* Adds the records of a timer to the block with its cancellation. If they do not fit, discards the
 * block, fails the request, and returns false. */
static bool add_early(struct core *c, struct output *out, const struct named_log *log,
                      uint64_t token, struct core_effects *fx) {
    struct part early = c->timers.round->early;
    early.log = slice_of_text(log->state.name);
    if (parts_check_room(&out->parts, &early, NULL) == REPLOG_OK) {
        parts_add(&out->parts, &early);
        return true;
    }
    blob_unref(parts_finish(&out->parts, NULL, &(uint32_t){0}, &(uint16_t){0}));
    fx_refuse(c, fx, token, REPLOG_FAILED_PRECONDITION,
              "these records are at the limit of a batch, and cannot fire early: wait for them, or "
              "cancel and append them again");
    return false;
}

/* Decides a cancellation of this round, and returns true then. */
static bool cancel(struct core *c, struct wait *w, struct core_effects *fx) {
    struct timer_search *s = c->timers.round;
    if (!w->timer.number) return false;
    if (!admission_leads(c, w->token, fx)) return true;
    struct timer_cancel *k = &s->cancels[w->timer.number - 1];
    const struct named_log *log = catalog_find(c, slice_of_text(w->name));
    if (s->error.status != REPLOG_OK) {
        fx_refuse(c, fx, w->token, REPLOG_UNAVAILABLE, "the leader cannot read its timers: retry");
    } else if (!log || log->state.id != k->log_id || !k->timer.timer_seq) {
        struct refusal why = {.kind = log ? REFUSAL_NO_TIMER : REFUSAL_NO_LOG, .number = k->seq};
        reads_refuse(c, &(struct core_event){.token = w->token, .deadline_ms = w->deadline_ms},
                     &why, fx);
    } else if (admission_has_space(c, w->token, s->early.records.size_bytes, s->fires_early, fx)) {
        struct output out = {0};
        /* Otherwise the bound would never move in a log whose timers are all cancelled. */
        k->timer.floor_us = min_u64(s->now_us, min_u64(k->wake_us, log->leader.proposed.wake_us));
        if (!is_cancelled(s, k->timer.timer_seq)) add(c, &out, log, k->timer, fx);
        if (s->fires_early && !add_early(c, &out, log, w->token, fx)) return true;
        flush(c, &out, fx);
        k->is_done = true;
        admission_await(c, w, tail_end(&c->log.tail).seq, fx);
    }
    return true;
}

/* Makes an expiry PART_OUTDATED if its key was written again by a record that the store may have
 * lacked. Returns false if the index of recent keys does not cover these records. */
static bool check_expiry(struct core *c, struct output *out, struct named_log *log,
                         struct part *timer, struct core_effects *fx) {
    const struct core_condition key = {.key = timer_key(timer), .found.seq = timer->timer_seq};
    if (out->has_writes) flush(c, out, fx);
    if (!conditions_cover(c, c->timers.wanted_seq)) return false;
    if (conditions_find_key(c, log, &key).seq != timer->timer_seq) timer->kind = PART_OUTDATED;
    return true;
}

/* Ends the due timers of a log, which begin at the index `first` of `found`. Returns the time at
 * which the log needs its next round. */
static uint64_t fire(struct core *c, struct output *out, struct named_log *log,
                     const struct due_log *due, size_t first, struct core_effects *fx) {
    const struct timer_search *s = c->timers.round;
    for (size_t i = first; i < first + due->n_found; i++) {
        struct part timer = ((const struct part *)(const void *)s->found.data)[i];
        if (is_cancelled(s, timer.timer_seq)) continue;
        if (timer.kind == PART_FIRED && c->space.blocks_appends) return 0;
        if (timer.kind == PART_EXPIRED && !check_expiry(c, out, log, &timer, fx)) return 0;
        add(c, out, log, timer, fx);
    }
    return due->next_us;
}

static void end_round(struct core *c, struct core_effects *fx) {
    struct timers *t = &c->timers;
    const struct timer_search *s = t->round;
    bool may_fire = s->error.status == REPLOG_OK && may_append(c);
    struct output out = {0};
    size_t first = 0;
    if (s->n_logs && replay_follower_lag_ms(c) >= FOLLOWER_LAG_MS)
        t->rest_ms = c->now_ms + LAG_REST_MS;
    if (s->error.status != REPLOG_OK) t->rest_ms = c->now_ms + FAILURE_REST_MS;
    waits_advance(c, WAIT_TIMER, cancel, fx);
    for (const struct due_log *due = s->logs; due < s->logs + s->n_logs; due++) {
        struct named_log *log = log_of(c, due);
        if (log) catalog_wake_by(log, may_fire ? fire(c, &out, log, due, first, fx) : 0);
        first += due->n_found;
    }
    if (first > 0 && out.parts.n == 0 && c->space.blocks_appends)
        t->rest_ms = c->now_ms + FAILURE_REST_MS;
    flush(c, &out, fx);
    t->backlog_seq = s->is_cut_short ? tail_end(&c->log.tail).seq : 0;
    t->backlog_bytes = c->log.appended_bytes;
}

void timers_found(struct core *c, struct core_effects *fx) {
    bool has_more = c->timers.round->is_cut_short;
    if (is_of_this_term(c)) end_round(c, fx);
    timers_free(c);
    /* Otherwise timers gather until the next tick. */
    if (has_more || c->waits[WAIT_TIMER].n > 0) begin_round(c, fx);
}

/* ---- Requests and time */

void timers_cancel(struct core *c, const struct core_event *event, struct core_effects *fx) {
    struct wait w = wait_of(c, event);
    if (!admission_leads(c, event->token, fx)) return;
    if (!waits_reserve(c, WAIT_TIMER)) {
        fx_refuse(c, fx, event->token, REPLOG_RESOURCE_EXHAUSTED,
                  "%zu cancellations of timers are waiting: retry later", c->waits[WAIT_TIMER].n);
        return;
    }
    (void)snprintf(w.name, sizeof w.name, "%s", event->cancel_timer.log);
    w.timer.seq = event->cancel_timer.seq;
    w.timer.fires = event->cancel_timer.fires;
    w.timer.number = 0;
    waits_add(c, WAIT_TIMER, &w);
    begin_round(c, fx);
}

static bool refuse_late(struct core *c, struct wait *w, struct core_effects *fx) {
    if (c->now_ms < w->deadline_ms) return false;
    fx_refuse(c, fx, w->token, REPLOG_DEADLINE_EXCEEDED,
              "the leader could not read its timers in time, and has cancelled nothing%s",
              c->space.full);
    return true;
}

void timers_tick(struct core *c, struct core_effects *fx) {
    waits_advance(c, WAIT_TIMER, refuse_late, fx);
    begin_round(c, fx);
}
