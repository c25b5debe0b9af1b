/* Copies the default log's blocks from a range of the WAL into a CARRY record. */
#include "state/searches/carry_gather.h"

#include "base/error.h"

enum { SEARCHED_BYTES = 16 << 20 };

/* Moves the reader past the blocks of named logs after r->upto_seq, without reading them. */
static replog_status skip_named(struct wal *wal, struct wal_reader **reader,
                                struct carry_gather *gather, const struct carry_record *r) {
    uint64_t seq = wal_skip_named(wal, r->upto_seq + 1);
    if (seq == r->upto_seq + 1 || wal_segment_end(wal, seq) > gather->upto_seq) return REPLOG_OK;
    struct wal_shares s = wal_shares(wal, r->upto_seq, seq - 1);
    gather->passed_bytes += s.named_bytes + s.carried_bytes;
    wal_reader_close(*reader);
    *reader = NULL;
    return wal_reader_open(wal, seq, reader, &gather->error);
}

static replog_status add_blocks(struct wal *wal, struct wal_reader **reader,
                                struct carry_gather *gather, struct carry_record *r) {
    replog_status status = REPLOG_OK;
    struct block_header h = {0};
    for (uint64_t read_bytes = 0; !status && read_bytes < SEARCHED_BYTES; read_bytes += h.length) {
        const uint8_t *bytes;
        status = wal_reader_next(*reader, gather->upto_seq, &h, &bytes, &gather->error);
        if (status != REPLOG_OK) break;
        bool is_own = !(h.flags & BLOCK_LOG);
        size_t size_bytes = gather->value.size_bytes - CARRY_HEADER_BYTES;
        if (is_own && size_bytes > 0 && size_bytes + h.length > gather->max_bytes) break;
        if (is_own) buffer_append(&gather->value, bytes, h.length);
        if (gather->passed_bytes == 0) r->after_seq = h.first_seq - 1;
        r->upto_seq = block_last_seq(&h);
        gather->passed_bytes += h.length;
        if (!is_own) status = skip_named(wal, reader, gather, r);
    }
    return status == REPLOG_NOT_FOUND && gather->passed_bytes > 0 ? REPLOG_OK : status;
}

void carry_gather_blocks(struct wal *wal, struct carry_gather *gather) {
    struct wal_reader *reader = NULL;
    struct carry_record r = {0};
    gather->passed_bytes = 0;
    gather->error = (replog_error){.text = ""};
    buffer_free(&gather->value);
    replog_status status =
        buffer_extend(&gather->value, CARRY_HEADER_BYTES)
            ? wal_reader_open(wal, gather->after_seq + 1, &reader, &gather->error)
            : REPLOG_OK;
    if (reader) status = add_blocks(wal, &reader, gather, &r);
    wal_reader_close(reader);
    if (gather->value.failed) status = error_no_memory(&gather->error, "blocks of the default log");
    gather->error.status = status;
    if (status != REPLOG_OK) return;
    uint64_t data_seq = wal_last_data_seq(wal, r.after_seq);
    r.data_seq = data_seq < r.after_seq ? data_seq : r.after_seq;
    carry_record_encode(&r, gather->value.data);
}
