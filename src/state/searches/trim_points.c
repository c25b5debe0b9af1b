/* Translates the retention policy into the block at which a log may begin, by searches in the
 * store. */
#include "state/searches/trim_points.h"

#include "base/error.h"
#include "state/entries/archived.h"
#include "state/entries/txn_store.h"

/* For both, 0 means no limit. */
static uint64_t lower_limit(uint64_t a, uint64_t b) {
    return min_u64(a - 1, b - 1) + 1;
}

/* The history takes at most half of the size, so replaced records go before the oldest keys. */
struct retention_settings trim_limits(const struct log_state *log) {
    if (log->topic[TOPIC_POLICY] != TOPIC_EXPIRES)
        return (struct retention_settings){log->retain_bytes, log->retain_ms, false};
    uint64_t min_lag_ms = log_state_min_lag_ms(log);
    uint64_t history_ms = topic_history_ms(min_lag_ms, log->topic[TOPIC_MAX_LAG_MS] - 1);
    return (struct retention_settings){lower_limit(log->retain_bytes - log->retain_bytes / 2,
                                                   min_lag_ms ? 0 : TOPIC_HISTORY_BYTES),
                                       lower_limit(log->retain_ms, history_ms), false};
}

uint64_t trim_expired_seq(const struct log_state *log, const struct ages *ages, uint64_t now_ms) {
    if (log->topic[TOPIC_POLICY] == TOPIC_COMPACTS) return 0;
    uint64_t old_seq = log->retain_ms ? ages_find(ages, log->retain_ms, now_ms) : 0;
    return log_state_compacts(log) ? old_seq : max_u64(old_seq, log->drop_upto);
}

static uint64_t excess_over(const struct log_state *log, uint64_t limit_bytes) {
    uint64_t bytes = log->end.bytes - log->dropped.bytes;
    return limit_bytes && bytes > limit_bytes ? bytes - limit_bytes : 0;
}

uint64_t trim_excess_bytes(const struct log_state *log) {
    return excess_over(log, trim_limits(log).retain_bytes);
}

/* Limits each seq to the end of the log. The inputs for an idle log then stay the same while other
 * logs grow, so the trimmer does not repeat the search. */
void trim_point_prepare(const struct log_state *log, const struct consumer_table *consumers,
                        const struct ages *ages, uint64_t now_ms, struct trim_point *point) {
    const struct retention_settings limits = trim_limits(log);
    uint64_t old_seq = limits.retain_ms ? ages_find(ages, limits.retain_ms, now_ms) : 0;
    uint64_t hold_seq = consumer_table_limit(consumers);
    point->log = *log;
    point->cleanable_seq = compaction_cleanable_seq(log, ages, now_ms);
    point->old_seq = log_state_keeps(log) ? trim_expired_seq(log, ages, now_ms) : 0;
    point->settings = limits;
    point->facts =
        (struct retention_facts){.requested_seq = min_u64(log->drop_upto, log->last_seq),
                                 .size.limit = limits.retain_bytes,
                                 .age = {limits.retain_ms, min_u64(old_seq, log->last_seq)},
                                 .hold_seq = min_u64(hold_seq, log->last_seq),
                                 .limit_seq = log_state_final_seq(log)};
    point->upto_bytes = trim_excess_bytes(log) ? log->end.bytes - limits.retain_bytes : 0;
}

/* Sets facts.size.seq to the last seq of the blocks that exceed the size limit. `stored` is the
 * state of the log in the store. */
static replog_status find_size_seq(struct store *store, const struct log_state *stored,
                                   struct trim_point *point) {
    struct history_place place;
    point->facts.size.seq = 0;
    if (point->upto_bytes <= stored->dropped.bytes) return REPLOG_OK;
    replog_status status = (point->may_be_near ? history_find_near : history_find)(
        store, stored, HISTORY_BY_BYTES, point->upto_bytes, &place, &point->error);
    if (place.before.bytes > stored->dropped.bytes)
        point->facts.size.seq = stored->id ? place.before.data_seq : place.seq - 1;
    return status;
}

/* Finds the byte count up to which no consumer needs the log. The position of a consumer within a
 * piece in the archive is unknown, so the whole piece counts as read. Thus no consumer is given up
 * because of records that it has read. */
static replog_status find_unheld_bytes(struct store *store, const struct log_state *stored,
                                       struct trim_point *point, uint64_t *bytes) {
    struct history_place held;
    struct archived_piece p;
    replog_status status =
        history_find(store, stored, HISTORY_BY_SEQ, point->facts.hold_seq, &held, &point->error);
    *bytes = held.before.bytes;
    if (status != REPLOG_OK) return status;
    status = archived_find(store, stored->id, point->facts.hold_seq + 1, &p, &point->error);
    if (status == REPLOG_OK && p.piece.first_seq <= point->facts.hold_seq)
        *bytes = max_u64(*bytes, p.before.bytes + p.piece.part.bytes);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Converts the seqs of the verdict into `place`, `wanted` and held_bytes. */
static replog_status find_places(struct store *store, const struct log_state *stored,
                                 struct trim_point *point) {
    struct retention_verdict v = point->verdict;
    uint64_t unheld_bytes;
    replog_status status = (point->may_be_near ? history_find_near : history_find)(
        store, stored, HISTORY_BY_SEQ, v.drop_seq, &point->place, &point->error);
    point->wanted = point->place;
    point->held_bytes = 0;
    if (status != REPLOG_OK || v.wanted_seq <= point->facts.hold_seq) return status;
    status = find_unheld_bytes(store, stored, point, &unheld_bytes);
    if (status == REPLOG_OK)
        status = history_find(store, stored, HISTORY_BY_SEQ, v.wanted_seq, &point->wanted,
                              &point->error);
    if (status == REPLOG_OK && point->wanted.before.bytes > unheld_bytes)
        point->held_bytes = point->wanted.before.bytes - unheld_bytes;
    return status;
}

void trim_point_find(struct store *store, struct trim_point *point) {
    struct log_state stored = point->log;
    replog_status status = history_refresh(store, &stored, &point->error);
    if (status == REPLOG_OK) status = find_size_seq(store, &stored, point);
    if (stored.txns.owed_seq)
        point->facts.limit_seq = min_u64(point->facts.limit_seq, log_state_final_seq(&stored));
    point->verdict = retention_decide(point->settings, point->facts);
    if (status == REPLOG_OK) status = find_places(store, &stored, point);
    /* The store lacks some of the blocks that exceed the size limit, so the verdict is too low.
     * Report that the whole log may have to go; drop_seq and `place` stay as they are. */
    if (status == REPLOG_OK && stored.id && point->upto_bytes > stored.end.bytes &&
        point->verdict.wanted_seq <= stored.last_seq)
        point->verdict.wanted_seq = point->log.last_seq;
    point->error.status = status;
}

/* A store that lacks the last TRIM still has the transactions which that TRIM has forgotten. A
 * second TRIM with these would lower their count again. */
static replog_status list_forgotten(struct store *store, struct trim_point *point) {
    struct log_state stored = point->log;
    replog_status status = history_refresh(store, &stored, &point->error);
    if (status) return status;
    if (stored.dropped.records < point->log.dropped.records)
        return error_set(&point->error, REPLOG_ABORTED, "the store lacks the last TRIM");
    return txn_store_list_trimmed(store, stored.id, point->place.seq, &point->forgotten,
                                  &point->error);
}

/* Sets start_offset, past the blocks that exceed the retention. Keeping their records would be
 * wasted work, for which a full disk has no room. */
static replog_status find_expired(struct store *store, struct trim_point *point) {
    const struct log_state *log = &point->log;
    struct history_place old = {0}, large = {0};
    uint64_t excess_bytes = excess_over(log, trim_total_bytes(log));
    replog_status status = REPLOG_OK;
    if (point->old_seq >= log->first_seq)
        status = history_find(store, log, HISTORY_BY_SEQ,
                              min_u64(point->old_seq, point->place.seq - 1), &old, &point->error);
    if (!status && excess_bytes)
        status = history_find(store, log, HISTORY_BY_BYTES,
                              min_u64(log->dropped.bytes + excess_bytes, point->place.before.bytes),
                              &large, &point->error);
    uint64_t offset = max_u64(old.before.records, large.before.records);
    point->start_offset = offset > log->dropped.records ? offset : 0;
    return status;
}

static replog_status list_kept(struct store *store, struct trim_point *point,
                               struct compaction_budget *budget) {
    struct log_state log = point->log;
    replog_status status = find_expired(store, point);
    if (status) return status;
    log.topic[TOPIC_START_OFFSET] = max_u64(log.topic[TOPIC_START_OFFSET], point->start_offset);
    uint64_t divisor = max_u64(point->divisor, 1);
    uint64_t spared_read_bytes = budget->read_bytes - (budget->read_bytes + divisor - 1) / divisor;
    uint64_t spared_kept_bytes = budget->kept_bytes - (budget->kept_bytes + divisor - 1) / divisor;
    budget->read_bytes -= spared_read_bytes;
    budget->kept_bytes -= spared_kept_bytes;
    status = compaction_keep(store, &log, point->cleanable_seq, &point->place, budget,
                             &point->tally, &point->kept, &point->keys, &point->error);
    point->start_offset = min_u64(point->start_offset, point->place.before.records);
    budget->read_bytes += spared_read_bytes;
    budget->kept_bytes += spared_kept_bytes;
    return status;
}

/* Only a client's truncation gives up the keys of lost records. */
static bool gives_up_lost(const struct trim_point *point) {
    return point->lost_seq && point->lost_seq <= point->log.drop_upto &&
           point->lost_end_offset <= point->place.before.records;
}

static replog_status pass_lost(struct store *store, struct trim_point *point,
                               struct compaction_budget *budget) {
    uint64_t end_offset = point->lost_end_offset;
    replog_error *err = &point->error;
    replog_status status =
        history_find(store, &point->log, HISTORY_BY_COUNT, end_offset, &point->place, err);
    if (status) return status;
    if (point->place.before.records != end_offset)
        return error_set(err, REPLOG_ABORTED, "the lost records have another end now");
    return compaction_keep_none(store, &point->log, end_offset, budget, &point->kept, err);
}

void trim_point_find_for_leader(struct store *store, struct trim_point *point,
                                struct compaction_budget *budget) {
    replog_error *err = &point->error;
    point->is_partial = false;
    point->tally = (struct compaction_tally){0};
    point->start_offset = 0;
    if (point->expiry.phase) {
        err->status = kept_expiry_continue(store, &point->log, &point->expiry, *budget,
                                           &point->kept, &point->keys, err);
        point->start_offset = point->expiry.start_offset;
        return;
    }
    if (point->pass.end_offset) {
        struct compaction_budget own = *budget; /* a copy: a long pass must not starve the trims */
        err->status =
            compaction_continue(store, &point->log, &point->pass, &own, &point->kept, err);
        return;
    }
    /* A request should be done with this round, and a compaction reads the blocks anyway. */
    point->may_be_near =
        point->facts.requested_seq < point->log.first_seq && !log_state_keeps(&point->log);
    trim_point_find(store, point);
    uint64_t end_offset = point->place.before.records;
    if (err->status || end_offset <= point->log.dropped.records) return;
    if (log_state_keeps(&point->log))
        err->status = (gives_up_lost(point) ? pass_lost : list_kept)(store, point, budget);
    point->is_partial = !err->status && point->place.before.records < end_offset;
    if (!err->status && point->log.txns.n_aborted &&
        point->place.before.records > point->log.dropped.records)
        err->status = list_forgotten(store, point);
}
