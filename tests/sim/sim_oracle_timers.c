#include "sim_oracle_timers.h"

#include <inttypes.h>

#include "record/levels.h"
#include "replog/timers.h"
#include "sim_impl.h"
#include "sim_oracle_impl.h"

enum { TIMER_BYTES = 64 }; /* that each timer counts in addition to its records */

struct oracle_timer {
    uint64_t first_seq, last_seq, due_us;
    uint64_t ended_seq; /* UINT64_MAX: it waits */
    uint64_t content;   /* the hash of its entries in the store */
    uint32_t append;    /* its records; ORACLE_NO_APPEND: it is an expiry */
    uint32_t bytes;
    unsigned key;       /* of its first record */
    unsigned n_cancels; /* requests that may have taken effect */
    bool is_cancelled, is_reported_cancelled, may_fire_early;
};

static _Noreturn void fail_timer(const struct oracle *o, const char *rule, uint64_t seq,
                                 const char *text) {
    sim_fail(o->sim, "%s after seq %" PRIu64 ", the timer of seq %" PRIu64 " %s", rule, o->end_seq,
             seq, text);
}

static bool is_waiting(const struct oracle_timer *t) {
    return t->ended_seq == UINT64_MAX;
}

static bool is_expiry(const struct oracle_timer *t) {
    return t->append == ORACLE_NO_APPEND;
}

static bool follows(const struct oracle_timer *t, uint64_t due_us, uint64_t seq) {
    return t->due_us != due_us ? t->due_us > due_us : t->first_seq > seq;
}

static struct oracle_timer *find_timer(const struct oracle_log *log, uint64_t seq) {
    for (size_t i = log->n_timers; i-- > 0 && log->timers[i].last_seq >= seq;)
        if (log->timers[i].first_seq <= seq) return &log->timers[i];
    return NULL;
}

/* Returns true if the key of an expiry was written again up to `seq`. */
static bool is_outdated(const struct oracle_log *log, const struct oracle_timer *t, uint64_t seq) {
    const struct oracle_write *w = oracle_value_at(&log->keys[t->key], max_u64(seq, t->last_seq));
    return !w || w->seq != t->last_seq;
}

/* ---- New timers */

/* Returns the hash of the entries in state/entries/timer_store.h. */
static uint64_t content_of(uint64_t log_id, const struct oracle_timer *t, uint16_t flags,
                           struct slice records) {
    uint8_t place[16], by_seq[12];
    struct buffer value = {0};
    put_u64(place, __builtin_bswap64(t->due_us));
    put_u64(place + 8, __builtin_bswap64(t->last_seq));
    buffer_u8(&value, is_expiry(t) ? PART_EXPIRED : PART_FIRED);
    buffer_u8(&value, (uint8_t)flags);
    buffer_append(&value, records.data, records.size_bytes);
    uint64_t sum = oracle_entry_hash('t', log_id, (struct slice){place, sizeof place}, t->first_seq,
                                     (struct slice){value.data, value.size_bytes});
    buffer_free(&value);
    if (is_expiry(t)) return sum;
    put_u64(by_seq, t->due_us);
    put_u32(by_seq + 8, t->bytes);
    return sum + oracle_entry_hash('u', log_id, (struct slice){place + 8, 8}, t->first_seq,
                                   (struct slice){by_seq, sizeof by_seq});
}

static void add_timer(struct oracle_log *log, struct oracle_timer t, uint16_t flags,
                      struct slice records) {
    t.ended_seq = UINT64_MAX;
    t.bytes = (uint32_t)records.size_bytes + TIMER_BYTES;
    t.content = content_of(log->id, &t, flags, records);
    log->content += t.content;
    log->timers = oracle_grow(log->timers, log->n_timers, &log->timers_capacity, sizeof t);
    log->timers[log->n_timers++] = t;
}

void oracle_timer_set(struct oracle *o, struct oracle_log *log, uint32_t append,
                      const struct part *part) {
    const struct sim_append *p = &o->appends[append].plan;
    struct oracle_record first;
    oracle_record(o, append, 0, &first);
    const struct oracle_timer t = {.first_seq = part->first_seq,
                                   .last_seq = part->first_seq + part->n_records - 1,
                                   .due_us =
                                       max_u64(o->time_us + 1000 * p->delay_ms, 1000 * p->at_ms),
                                   .append = append,
                                   .key = first.key_number};
    add_timer(log, t, part->flags, part->records);
}

void oracle_expiry_set(struct oracle *o, struct oracle_log *log, const replog_record *put,
                       uint64_t ttl_ms) {
    const struct slice key = {put->key, put->key_bytes};
    const struct oracle_timer t = {.first_seq = put->seq,
                                   .last_seq = put->seq,
                                   .due_us = o->time_us + 1000 * ttl_ms,
                                   .append = ORACLE_NO_APPEND,
                                   .key = oracle_key_number(o, key)};
    struct buffer record = {0};
    block_encode_record(&record, REPLOG_OP_DELETE, key);
    add_timer(log, t, BLOCK_KEYED, (struct slice){record.data, record.size_bytes});
    buffer_free(&record);
}

/* ---- Their ends */

static void check_cancels(const struct oracle *o, const struct oracle_timer *t) {
    if (t->is_cancelled && t->n_cancels == 0)
        fail_timer(o, "[cancel]", t->first_seq, "is cancelled, which no request may have done");
    if (t->is_reported_cancelled && !is_waiting(t) && !t->is_cancelled)
        fail_timer(o, "[cancel]", t->first_seq, "has fired, and is reported as cancelled");
}

static void check_turn(const struct oracle *o, const struct oracle_log *log,
                       const struct oracle_timer *t) {
    if (o->time_us < t->due_us)
        fail_timer(o, "[timer-early]", t->first_seq, "ends before its time");
    for (const struct oracle_timer *k = log->timers; k < log->timers + log->n_timers; k++)
        if (is_waiting(k) && follows(t, k->due_us, k->first_seq))
            fail_timer(o, "[timer-order]", k->first_seq, "is overtaken by a later one");
}

static void check_floor(const struct oracle *o, const struct oracle_log *log, uint64_t floor_us) {
    for (const struct oracle_timer *t = log->timers; t < log->timers + log->n_timers; t++)
        if (is_waiting(t) && t->due_us < floor_us)
            fail_timer(o, "[timer-floor]", t->first_seq, "is hidden by a cancellation");
}

static uint32_t expire(struct oracle *o, const struct oracle_log *log, const struct oracle_timer *t,
                       enum part_kind kind) {
    bool deletes = kind == PART_EXPIRED;
    if (deletes == is_outdated(log, t, UINT64_MAX))
        fail_timer(o, "[expiry]", t->first_seq,
                   deletes ? "deletes a later write" : "ends, but its key stays");
    sim_counters(o->sim)->expiries += deletes;
    if (!deletes) return ORACLE_NO_APPEND;
    const struct sim_append plan = {
        .log = log->name, .single = true, .n_records = 1, .is_expiry = true, .expired_key = t->key};
    return sim_oracle_part(o->sim, &plan);
}

uint32_t oracle_timer_end(struct oracle *o, struct oracle_log *log, const struct part *part,
                          bool is_early) {
    struct oracle_timer *t = find_timer(log, part->timer_seq);
    if (!t || is_expiry(t) != (part->kind == PART_EXPIRED || part->kind == PART_OUTDATED))
        fail_timer(o, "[timer-once]", part->timer_seq, "ends, but this log never had it");
    if (!is_waiting(t)) fail_timer(o, "[timer-once]", t->first_seq, "ends for the second time");
    t->ended_seq = part->first_seq;
    t->is_cancelled = part->kind == PART_CANCELLED && !is_early;
    log->content -= t->content;
    check_cancels(o, t);
    sim_counters(o->sim)->fired += part->kind == PART_FIRED;
    sim_counters(o->sim)->cancelled += t->is_cancelled;
    if (part->kind == PART_CANCELLED) check_floor(o, log, part->floor_us);
    if (is_early && !t->may_fire_early)
        fail_timer(o, "[timer-early]", t->first_seq, "fires unasked");
    if (is_early) return t->append;
    if (t->is_cancelled) return ORACLE_NO_APPEND;
    check_turn(o, log, t);
    return is_expiry(t) ? expire(o, log, t, part->kind) : t->append;
}

/* ---- Keys that have expired, and wait for their DELETE */

static const struct oracle_timer *expiry_of(const struct oracle_log *log, uint64_t seq) {
    const struct oracle_timer *t = log && seq ? find_timer(log, seq) : NULL;
    return t && is_expiry(t) ? t : NULL;
}

/* A stale read has the time of one member, which the oracle does not follow. */
bool oracle_may_have_expired(const struct oracle *o, const struct oracle_log *log, uint64_t seq,
                             uint64_t floor) {
    const struct oracle_timer *t = expiry_of(log, seq);
    if (log && seq < log->keyless_seq) return true;
    return t && (floor == 0 || t->due_us <= max_u64(o->sim->peak_time_us, o->time_us));
}

void oracle_check_valid(const struct oracle *o, const struct oracle_log *log, uint64_t seq,
                        uint64_t floor, uint64_t expires_us) {
    const struct oracle_timer *t = expiry_of(log, seq);
    const struct oracle_block *b = t && floor ? oracle_block_at(o, floor, NULL) : NULL;
    if (expires_us != (t ? t->due_us : 0))
        fail_timer(o, "[expired]", seq, "differs from the expiry that a read reports");
    if (b && t->due_us <= b->time_us)
        fail_timer(o, "[expired]", seq, "was due before a read, which returns its key");
}

/* The lookup decides about an undated key, some time before the block. */
bool oracle_condition_finds(const struct oracle *o, const struct oracle_log *log, uint64_t seq,
                            uint64_t found_seq) {
    const struct oracle_timer *t = expiry_of(log, seq);
    if (found_seq == seq) return !t || t->due_us > o->time_us;
    return found_seq == 0 && oracle_may_have_expired(o, log, seq, o->end_seq);
}

/* ---- Questions */

uint64_t sim_oracle_time_us(struct sim *sim) {
    return oracle_of(sim)->time_us;
}

uint64_t sim_oracle_due_timer(struct sim *sim, uint64_t floor, uint64_t time_us) {
    for (const struct oracle_log *log = oracle_of(sim)->logs; log; log = log->earlier) {
        for (size_t i = 0; log->deleted_seq == UINT64_MAX && i < log->n_timers; i++) {
            const struct oracle_timer *t = &log->timers[i];
            if (is_waiting(t) && t->last_seq <= floor && t->due_us <= time_us) return t->first_seq;
        }
    }
    return 0;
}

uint64_t sim_oracle_recent_timer(struct sim *sim, unsigned name, size_t n_back) {
    const struct oracle_log *log = oracle_find_log(oracle_of(sim), name);
    return log && n_back < log->n_timers ? log->timers[log->n_timers - 1 - n_back].first_seq : 0;
}

void sim_oracle_fire_asked(struct sim *sim, unsigned name, uint64_t seq) {
    find_timer(oracle_find_log(oracle_of(sim), name), seq)->may_fire_early = true;
}

/* ---- Answers */

/* Returns the log if it was the same during the whole call, and the oracle knows all its blocks. */
static const struct oracle_log *known_log(struct sim *sim, unsigned name, uint64_t floor) {
    const struct oracle_log *log = oracle_find_log(oracle_of(sim), name);
    sim_counters(sim)->client_checks++;
    return log && log->id <= floor && !sim_has_lost(sim) && !sim_is_ahead(sim) ? log : NULL;
}

/* Returns the records for later that were waiting when the request was sent, or NULL. */
static struct oracle_timer *target_of(const struct oracle *o, const struct sim_cancel *cancel) {
    const struct oracle_log *log = o->logs;
    while (log && (log->name != cancel->log || log->id > cancel->floor)) log = log->earlier;
    if (!log || log->deleted_seq <= cancel->floor) return NULL;
    struct oracle_timer *t = find_timer(log, cancel->seq);
    return t && !is_expiry(t) && t->ended_seq > cancel->floor ? t : NULL;
}

void sim_oracle_cancel_asked(struct sim *sim, const struct sim_cancel *cancel) {
    struct oracle_timer *t = target_of(oracle_of(sim), cancel);
    if (t) t->n_cancels++;
}

void sim_oracle_cancel_answered(struct sim *sim, const struct sim_cancel *cancel,
                                enum sim_cancel_result result) {
    const struct oracle *o = oracle_of(sim);
    struct oracle_timer *t = target_of(o, cancel);
    if (result == CANCEL_UNKNOWN || sim_has_lost(sim)) return;
    if (!t && result == CANCEL_DONE)
        fail_timer(o, "[cancel]", cancel->seq, "is reported as cancelled, but did not wait");
    if (!t) return;
    t->is_reported_cancelled |= result == CANCEL_DONE;
    t->n_cancels -= result != CANCEL_DONE;
    check_cancels(o, t);
    if (result != CANCEL_REFUSED && is_waiting(t) && known_log(sim, cancel->log, cancel->floor))
        fail_timer(o, "[cancel]", cancel->seq, "is reported as gone, but still waits");
}

static bool describes(struct oracle *o, const struct oracle_log *log, uint64_t floor,
                      const struct listed_timer *got) {
    const struct oracle_timer *t = find_timer(log, got->seq);
    if (!t || t->ended_seq <= floor || got->seq != t->first_seq || got->due_us != t->due_us ||
        got->size_bytes != t->bytes || oracle_key_number(o, got->key) != t->key ||
        got->n_records != (is_expiry(t) ? 1 : o->appends[t->append].plan.n_records))
        return false;
    if (!is_expiry(t)) return got->kind == REPLOG_TIMER_RECORDS;
    if (got->kind == REPLOG_TIMER_OUTDATED) return is_outdated(log, t, UINT64_MAX);
    return got->kind == REPLOG_TIMER_EXPIRY && !is_outdated(log, t, floor);
}

void sim_oracle_timer_listed(struct sim *sim, struct sim_timer_list *list,
                             const struct listed_timer *got) {
    struct oracle *o = oracle_of(sim);
    const struct oracle_log *log = known_log(sim, list->log, list->floor);
    const struct oracle_timer next = {.due_us = got ? got->due_us : UINT64_MAX,
                                      .first_seq = got ? got->seq : 0};
    if (!follows(&next, list->due_us, list->seq))
        fail_timer(o, "[timer-list]", next.first_seq, "is listed out of order");
    if (log && got && !describes(o, log, list->floor, got))
        fail_timer(o, "[timer-list]", got->seq, "is listed, but did not wait with these fields");
    for (size_t i = 0; log && i < log->n_timers && log->timers[i].last_seq <= list->floor; i++) {
        const struct oracle_timer *t = &log->timers[i];
        if (is_waiting(t) && follows(t, list->due_us, list->seq) &&
            follows(&next, t->due_us, t->first_seq))
            fail_timer(o, "[timer-list]", t->first_seq, "waits, but is not listed");
    }
    list->due_us = next.due_us;
    list->seq = next.first_seq;
}

static bool had_figures(const struct oracle_log *log, uint64_t seq, uint64_t n, uint64_t bytes) {
    for (size_t i = 0; i < log->n_timers && log->timers[i].last_seq <= seq; i++) {
        if (log->timers[i].ended_seq <= seq) continue;
        n--;
        bytes -= log->timers[i].bytes;
    }
    return n == 0 && bytes == 0;
}

void sim_oracle_timers_counted(struct sim *sim, unsigned name, uint64_t floor, uint64_t n,
                               uint64_t bytes) {
    const struct oracle *o = oracle_of(sim);
    const struct oracle_log *log = known_log(sim, name, floor);
    if (!log) return;
    for (size_t i = o->n_blocks; i-- > 0 && o->blocks[i].last_seq >= floor;)
        if (had_figures(log, o->blocks[i].last_seq, n, bytes)) return;
    sim_fail(sim,
             "[timer-count] after seq %" PRIu64 ", log '%s' never had %" PRIu64
             " timers of %" PRIu64 " bytes",
             floor, sim_log_name(name), n, bytes);
}
