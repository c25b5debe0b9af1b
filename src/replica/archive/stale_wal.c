#include "replica/archive/stale_wal.h"

enum { STEP_BYTES = 16 << 20 };

static bool carries_dropped(const struct log_table *table, const replog_record *r) {
    struct carry_record carry;
    return r->op == REPLOG_OP_CARRY &&
           carry_record_decode((struct slice){r->value, r->value_bytes}, &carry, NULL) ==
               REPLOG_OK &&
           carry.part.records && carry.after_seq < log_table_default(table)->state.dropped.data_seq;
}

static bool is_dropped(const struct log_table *table, struct slice name, uint64_t seq) {
    const struct named_log *log = log_table_find(table, name);
    return !log || seq < log->state.first_seq;
}

static bool settles_dropped(const struct log_table *table, struct slice name,
                            const replog_record *r) {
    struct log_record change;
    struct block_header first;
    return r->op == REPLOG_OP_LOG &&
           !log_record_decode((struct slice){r->value, r->value_bytes}, &change, NULL) &&
           change.change == LOG_SETTLE &&
           !block_peek(change.kept.data, change.kept.size_bytes, &first, NULL) &&
           is_dropped(table, name, first.first_seq);
}

static bool is_stale(const struct log_table *table, const struct block_header *h,
                     const uint8_t *bytes) {
    replog_record r;
    if (!(h->flags & BLOCK_LOG)) return false;
    if (h->flags & BLOCK_CONTROL)
        return block_next(bytes, h, &(struct block_walk){0}, &r) &&
               (carries_dropped(table, &r) ||
                settles_dropped(table, block_log_name(bytes, h->length), &r));
    struct part part;
    for (struct part_walk at = {0}; parts_next(bytes, h, &at, &part);)
        if (is_dropped(table, part.log, part.first_seq)) return true;
    return false;
}

/* An error ends the search. The WAL was trimmed or is damaged then, and records follow from both.
 * So there will be another base. */
void stale_wal_step(struct stale_wal *s, struct duty *d, const struct log_table *table) {
    struct wal *wal = replica_log(d->replica);
    struct wal_reader *reader = NULL;
    struct block_header h = {0};
    const uint8_t *bytes;
    replog_error err;
    uint64_t stale_seq = 0;
    s->seq = max_u64(s->seq, max_u64(d->view.wal_after_seq, wal_base(wal).seq));
    replog_status status = wal_reader_open(wal, s->seq + 1, &reader, &err);
    for (size_t read_bytes = 0; status == REPLOG_OK && read_bytes < STEP_BYTES;
         read_bytes += h.length) {
        status = wal_reader_next(reader, s->end_seq, &h, &bytes, &err);
        if (status == REPLOG_OK) s->seq = block_last_seq(&h);
        if (status == REPLOG_OK && is_stale(table, &h, bytes)) stale_seq = s->seq;
    }
    wal_reader_close(reader);
    if (stale_seq) replica_note_stale_wal(d->replica, stale_seq);
    if (status == REPLOG_DATA_LOSS) replica_report_damage(d->replica, err.text);
    if (status != REPLOG_OK && status != REPLOG_ABORTED) s->seq = s->end_seq;
}
