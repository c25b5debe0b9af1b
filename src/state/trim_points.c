#include "state/trim_points.h"

#include "base/error.h"
#include "state/archived.h"

uint64_t cuts_excess_bytes(const struct log_state *log) {
    uint64_t bytes = log->end.bytes - log->dropped.bytes;
    return log->retain_bytes && bytes > log->retain_bytes ? bytes - log->retain_bytes : 0;
}

/* No seq exceeds the end of the log, so that the question about an idle log stays the same. */
void cuts_ask(const struct log_state *log, const struct consumer_table *consumers,
              const struct ages *ages, uint64_t now_ms, struct log_cut *cut) {
    uint64_t old_seq = log->retain_ms ? ages_find(ages, log->retain_ms, now_ms) : 0;
    uint64_t hold_seq = consumer_table_limit(consumers);
    cut->log = *log;
    cut->settings = (struct retention_settings){log->retain_bytes, log->retain_ms, false};
    cut->facts = (struct retention_facts){.requested_seq = min_u64(log->drop_upto, log->last_seq),
                                          .size.limit = log->retain_bytes,
                                          .age = {log->retain_ms, min_u64(old_seq, log->last_seq)},
                                          .hold_seq = min_u64(hold_seq, log->last_seq),
                                          .limit_seq = log->last_seq};
    cut->upto_bytes = cuts_excess_bytes(log) ? log->end.bytes - log->retain_bytes : 0;
}

/* `stored` is the state of the log in the store. */
static replog_status find_size_seq(struct store *store, const struct log_state *stored,
                                   struct log_cut *cut) {
    struct history_place place;
    cut->facts.size.seq = 0;
    if (cut->upto_bytes <= stored->dropped.bytes) return REPLOG_OK;
    replog_status status =
        history_find(store, stored, HISTORY_BY_BYTES, cut->upto_bytes, &place, &cut->error);
    if (place.before.bytes > stored->dropped.bytes)
        cut->facts.size.seq = stored->id ? place.before.data_seq : place.seq - 1;
    return status;
}

/* Finds the bytes of the log that its consumers do not need. It is unknown how far they are within
 * a piece in the archive, so all of it counts: none is given up for records that it has read. */
static replog_status find_unheld_bytes(struct store *store, const struct log_state *stored,
                                       struct log_cut *cut, uint64_t *bytes) {
    struct history_place held;
    struct archived_piece p;
    replog_status status =
        history_find(store, stored, HISTORY_BY_SEQ, cut->facts.hold_seq, &held, &cut->error);
    *bytes = held.before.bytes;
    if (status != REPLOG_OK) return status;
    status = archived_find(store, stored->id, cut->facts.hold_seq + 1, &p, &cut->error);
    if (status == REPLOG_OK && p.piece.first_seq <= cut->facts.hold_seq)
        *bytes = max_u64(*bytes, p.before.bytes + p.piece.part.bytes);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status find_places(struct store *store, const struct log_state *stored,
                                 struct log_cut *cut) {
    struct retention_verdict v = cut->verdict;
    uint64_t unheld_bytes;
    replog_status status =
        history_find(store, stored, HISTORY_BY_SEQ, v.drop_seq, &cut->place, &cut->error);
    cut->wanted = cut->place;
    cut->held_bytes = 0;
    if (status != REPLOG_OK || v.wanted_seq <= cut->facts.hold_seq) return status;
    status = find_unheld_bytes(store, stored, cut, &unheld_bytes);
    if (status == REPLOG_OK)
        status =
            history_find(store, stored, HISTORY_BY_SEQ, v.wanted_seq, &cut->wanted, &cut->error);
    if (status == REPLOG_OK && cut->wanted.before.bytes > unheld_bytes)
        cut->held_bytes = cut->wanted.before.bytes - unheld_bytes;
    return status;
}

void cuts_find(struct store *store, struct log_cut *cut) {
    struct log_state stored = cut->log;
    replog_status status = history_refresh(store, &stored, &cut->error);
    if (status == REPLOG_OK) status = find_size_seq(store, &stored, cut);
    cut->verdict = retention_decide(cut->settings, cut->facts);
    if (status == REPLOG_OK) status = find_places(store, &stored, cut);
    /* Without more of the log, the answer is incomplete. */
    if (status == REPLOG_OK && stored.id && cut->upto_bytes > stored.end.bytes &&
        cut->verdict.wanted_seq <= stored.last_seq)
        cut->verdict.wanted_seq = cut->log.last_seq;
    cut->error.status = status;
}

void cuts_work(struct store *store, struct log_cut *cut, struct compaction_budget *budget) {
    replog_error *err = &cut->error;
    cut->is_short = false;
    if (cut->pass.end_offset) {
        struct compaction_budget own = *budget; /* a long pass must not hold up the trims */
        err->status = compaction_continue(store, &cut->log, &cut->pass, &own, &cut->kept, err);
        return;
    }
    cuts_find(store, cut);
    uint64_t end_offset = cut->place.before.records;
    if (err->status || !log_state_compacts(&cut->log) || end_offset <= cut->log.dropped.records)
        return;
    err->status = compaction_keep(store, &cut->log, &cut->place, budget, &cut->kept, err);
    cut->is_short = cut->place.before.records < end_offset;
}
