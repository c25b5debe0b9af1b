#include "state/trim_points.h"

#include "base/error.h"
#include "state/archived.h"

enum { SEARCHED_BYTES = 16 << 20 };

/* ---- Cuts */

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

/* ---- Blocks to carry */

/* Moves the reader past the blocks of named logs after r->upto_seq, without reading them. */
static replog_status skip_named(struct wal *wal, struct wal_reader **reader, struct carry_job *job,
                                const struct carry_record *r) {
    uint64_t seq = wal_skip_named(wal, r->upto_seq + 1);
    if (seq == r->upto_seq + 1 || wal_segment_end(wal, seq) > job->upto_seq) return REPLOG_OK;
    struct wal_shares s = wal_shares(wal, r->upto_seq, seq - 1);
    job->passed_bytes += s.named_bytes + s.carried_bytes;
    wal_reader_close(*reader);
    *reader = NULL;
    return wal_reader_open(wal, seq, reader, &job->error);
}

static replog_status add_blocks(struct wal *wal, struct wal_reader **reader, struct carry_job *job,
                                struct carry_record *r) {
    replog_status status = REPLOG_OK;
    struct block_header h = {0};
    for (uint64_t read_bytes = 0; !status && read_bytes < SEARCHED_BYTES; read_bytes += h.length) {
        const uint8_t *bytes;
        status = wal_reader_next(*reader, job->upto_seq, &h, &bytes, &job->error);
        if (status != REPLOG_OK) break;
        bool is_own = !(h.flags & BLOCK_LOG);
        size_t size_bytes = job->value.size_bytes - CARRY_HEADER_BYTES;
        if (is_own && size_bytes > 0 && size_bytes + h.length > job->max_bytes) break;
        if (is_own) buffer_append(&job->value, bytes, h.length);
        if (job->passed_bytes == 0) r->after_seq = h.first_seq - 1;
        r->upto_seq = block_last_seq(&h);
        job->passed_bytes += h.length;
        if (!is_own) status = skip_named(wal, reader, job, r);
    }
    return status == REPLOG_NOT_FOUND && job->passed_bytes > 0 ? REPLOG_OK : status;
}

void cuts_gather_carry(struct wal *wal, struct carry_job *job) {
    struct wal_reader *reader = NULL;
    struct carry_record r = {0};
    job->passed_bytes = 0;
    job->error = (replog_error){.text = ""};
    buffer_free(&job->value);
    replog_status status = buffer_extend(&job->value, CARRY_HEADER_BYTES)
                               ? wal_reader_open(wal, job->after_seq + 1, &reader, &job->error)
                               : REPLOG_OK;
    if (reader) status = add_blocks(wal, &reader, job, &r);
    wal_reader_close(reader);
    if (job->value.failed) status = error_no_memory(&job->error, "blocks of the default log");
    job->error.status = status;
    if (status != REPLOG_OK) return;
    uint64_t data_seq = wal_last_data_seq(wal, r.after_seq);
    r.data_seq = data_seq < r.after_seq ? data_seq : r.after_seq;
    carry_record_encode(&r, job->value.data);
}
