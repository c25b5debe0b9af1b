/* Finds places in the history of a log, by bisection (history.h). */
#include "base/error.h"
#include "state/entries/archived.h"
#include "state/entries/history.h"

/* The step of a search: blocks without their bytes, a piece in the archive, or a gap. */
struct unit {
    struct log_mark before;
    struct archive_piece piece; /* without a hash */
    /* Only the end of a gap is known: it counts no bytes, and has the next unit's time. */
    bool is_gap;
    bool is_divisible; /* it is an outline of several blocks */
};

/* Opens and closes a cursor for its first block, which may follow a hole. */
static replog_status find_first(struct history_cursor *c, struct store *store,
                                const struct log_state *state, uint64_t seq, replog_error *err) {
    enum { MOST_RUNS = 256 }; /* a longer hole ends the search */
    for (unsigned n = 0;; n++) {
        replog_status status = history_open(c, store, state, seq, err);
        history_close(c);
        if (status == REPLOG_OK || !cause_is_hole(replog_error_cause(err))) return status;
        if (c->is_empty || c->has_first) return REPLOG_OK;
        seq = store->ops->pass_hole && n < MOST_RUNS
                  ? store->ops->pass_hole(store, state->id, c->next_seq)
                  : 0;
        if (seq == 0) return status;
    }
}

/* Finds the first block or piece that ends at `seq` or later, even after a hole. If no unit is
 * left, sets *unit to the end of the log. The pieces are read last, because blocks may move to the
 * archive at any time. */
static replog_status find_next(struct store *store, const struct log_state *state, uint64_t seq,
                               struct unit *unit, replog_error *err) {
    struct history_cursor c;
    struct archived_piece p;
    replog_error why;
    replog_status status = find_first(&c, store, state, seq, &why);
    if (status != REPLOG_OK) return error_copy(err, &why);
    const struct block_header *h = &c.first.header;
    *unit = (struct unit){.before = c.log.end,
                          .piece = {.first_seq = UINT64_MAX, .last_us = UINT64_MAX}};
    if (!c.is_empty)
        *unit = (struct unit){
            .before = c.first.before,
            .piece = {h->first_seq, block_last_seq(h), h->timestamp_us, 0, log_mark_of(h)}};
    /* A get costs much less than a scan of the pieces. */
    if (history_refresh(store, &c.log, &why) == REPLOG_OK && c.log.archived_seq == 0)
        return REPLOG_OK;
    status = archived_find(store, state->id, seq, &p, err);
    if (status == REPLOG_OK) *unit = (struct unit){.before = p.before, .piece = p.piece};
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Finds the first unit that ends at `seq` or later. NOT_FOUND: no unit is left up to the end in
 * `state`. */
static replog_status probe(struct store *store, const struct log_state *state, uint64_t seq,
                           struct unit *unit, replog_error *err) {
    struct log_state now = *state;
    replog_status status = find_next(store, state, seq, unit, err);
    uint64_t passed_seq = unit->before.data_seq;
    if (status == REPLOG_OK && passed_seq >= seq) status = history_refresh(store, &now, err);
    if (status != REPLOG_OK) return status;
    unit->is_gap = passed_seq >= seq && unit->before.bytes > now.dropped.bytes;
    if (unit->is_gap)
        unit->piece = (struct archive_piece){
            seq, passed_seq, unit->piece.last_us, 0, {.data_seq = passed_seq}};
    return unit->piece.first_seq > state->last_seq ? REPLOG_NOT_FOUND : REPLOG_OK;
}

replog_status history_pass(struct store *store, const struct log_state *state, uint64_t *seq,
                           replog_error *err) {
    struct unit u = {0};
    replog_status status = probe(store, state, *seq, &u, err);
    if (u.is_gap) return history_gap(state->name, *seq, u.piece.last_seq, err);
    if (status == REPLOG_OK) *seq = u.piece.last_seq + 1;
    return status;
}

static uint64_t measure(const struct log_state *state, const struct unit *u,
                        enum history_measure by) {
    if (by == HISTORY_BY_TIME) return u->piece.last_us;
    if (by == HISTORY_BY_BYTES) return u->before.bytes + u->piece.part.bytes;
    if (by == HISTORY_BY_COUNT) return u->before.records + u->piece.part.records;
    return state->id ? u->piece.part.data_seq : u->piece.last_seq;
}

/* Does the work of `probe` without reading a block. Returns false if the store has no outline that
 * continues the log at `seq`. */
static bool probe_outline(struct store *store, const struct log_state *state, uint64_t seq,
                          struct unit *unit) {
    struct history_outline o;
    if (!store->ops->find_outline || !state->id || seq <= state->archived_seq ||
        !store->ops->find_outline(store, state->id, seq, &o) || o.before.data_seq >= seq ||
        o.first_seq <= state->archived_seq || o.first_seq > state->last_seq)
        return false;
    const struct log_mark part = {.data_seq = o.after.data_seq,
                                  .bytes = o.after.bytes - o.before.bytes,
                                  .records = o.after.records - o.before.records};
    *unit = (struct unit){.before = o.before,
                          .piece = {o.first_seq, o.last_seq, o.last_us, 0, part},
                          .is_divisible = !o.is_one_block};
    return true;
}

struct search {
    struct store *store;
    const struct log_state *state;
    enum history_measure by;
    uint64_t limit;
    bool may_be_near; /* see history_find_near */
    bool is_in_gap;   /* outlines would not show it, because damaged runs have them, too */

    uint64_t low; /* all blocks that end below this seq are within the limit */
    struct log_mark before_low;
    struct unit found;
};

/* Bisects the seqs from s->low to before `high`. */
static replog_status bisect(struct search *s, uint64_t high, bool uses_outlines,
                            replog_error *err) {
    const struct log_state *state = s->state;
    s->found = (struct unit){.before = state->end, .piece.first_seq = state->last_seq + 1};
    while (s->low < high) {
        struct unit u = {0};
        uint64_t middle = s->by == HISTORY_BY_SEQ ? s->low : s->low + (high - s->low) / 2;
        replog_status status = uses_outlines && probe_outline(s->store, state, middle, &u)
                                   ? REPLOG_OK
                                   : probe(s->store, state, middle, &u, err);
        if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return status;
        if (status == REPLOG_OK && measure(state, &u, s->by) <= s->limit) {
            s->low = u.piece.last_seq + 1;
            s->before_low = u.before;
            log_mark_add(&s->before_low, u.piece.part);
            continue;
        }
        if (status == REPLOG_OK) s->found = u;
        high = middle;
    }
    return REPLOG_OK;
}

/* Finds the outline with the answer first, so that at most one run is read. */
static replog_status search(struct search *s, replog_error *err) {
    const uint64_t end_seq = s->state->last_seq + 1;
    s->low = s->state->first_seq;
    s->before_low = s->state->dropped;
    if (s->by == HISTORY_BY_SEQ && s->limit >= s->low) s->low = min_u64(s->limit, end_seq - 1) + 1;
    replog_status status = bisect(s, end_seq, !s->is_in_gap, err);
    bool is_near = s->may_be_near && s->found.before.bytes > s->state->dropped.bytes;
    if (status == REPLOG_OK && s->found.is_divisible && !is_near) {
        s->low = max_u64(s->low, s->found.piece.first_seq);
        status = bisect(s, min_u64(s->found.piece.last_seq + 1, end_seq), false, err);
    }
    if (s->found.is_gap && s->by != HISTORY_BY_SEQ)
        s->found = (struct unit){.before = s->before_low, .piece.first_seq = s->low};
    return status;
}

/* A search by seq looks only forward, so a second search, by bytes, finds the beginning of a
 * gap. */
static replog_status find_unit(struct search *s, replog_error *err) {
    replog_status status = search(s, err);
    if (status != REPLOG_OK || !s->found.is_gap) return status;
    s->by = HISTORY_BY_BYTES;
    s->is_in_gap = true;
    s->limit = s->found.before.bytes - 1;
    return search(s, err);
}

static replog_status find_place(struct search *s, struct history_place *place, replog_error *err) {
    const struct log_state *state = s->state;
    replog_status status = find_unit(s, err);
    const struct unit *u = &s->found;
    bool is_trimmed = u->before.bytes < state->dropped.bytes; /* the log begins within a piece */
    *place = is_trimmed ? (struct history_place){state->first_seq, state->dropped}
                        : (struct history_place){u->piece.first_seq, u->before};
    return status;
}

replog_status history_find(struct store *store, const struct log_state *state,
                           enum history_measure by, uint64_t limit, struct history_place *place,
                           replog_error *err) {
    struct search s = {.store = store, .state = state, .by = by, .limit = limit};
    return find_place(&s, place, err);
}

replog_status history_find_near(struct store *store, const struct log_state *state,
                                enum history_measure by, uint64_t limit,
                                struct history_place *place, replog_error *err) {
    struct search s = {
        .store = store, .state = state, .by = by, .limit = limit, .may_be_near = true};
    return find_place(&s, place, err);
}

replog_status history_count_from(struct store *store, const struct log_state *state, uint64_t seq,
                                 uint64_t *n, replog_error *err) {
    struct search s = {.store = store, .state = state, .by = HISTORY_BY_SEQ, .limit = seq - 1};
    *n = 0;
    if (seq > state->end.data_seq) return REPLOG_OK;
    replog_status status = find_unit(&s, err);
    const struct archive_piece *p = &s.found.piece;
    if (status != REPLOG_OK) return status;
    /* A block has no gaps between its records. */
    uint64_t within =
        p->part.records && seq > p->first_seq
            ? (seq - p->first_seq) * p->part.records / (p->part.data_seq + 1 - p->first_seq)
            : 0;
    *n = state->end.records - max_u64(s.found.before.records + within, state->dropped.records);
    return REPLOG_OK;
}
