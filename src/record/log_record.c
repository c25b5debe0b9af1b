#include "record/log_record.h"

#include "base/error.h"

enum { ALL_FLAGS = LOG_NO_KV | LOG_SETS_MS | LOG_SETS_BYTES };

void log_record_encode(const struct log_record *r, uint8_t out[LOG_RECORD_BYTES]) {
    const uint64_t numbers[] = {r->id,          r->retain_ms,     r->retain_bytes,
                                r->seq,         r->mark.data_seq, r->mark.bytes,
                                r->mark.records};
    _Static_assert(2 + sizeof numbers == LOG_RECORD_BYTES, "the size of the record");
    out[0] = (uint8_t)r->change;
    out[1] = (uint8_t)r->flags;
    for (size_t i = 0; i < sizeof numbers / 8; i++) put_u64(out + 2 + 8 * i, numbers[i]);
}

replog_status log_record_decode(struct slice value, struct log_record *r, replog_error *err) {
    const uint8_t *at = value.data;
    if (value.size_bytes != LOG_RECORD_BYTES || at[0] < LOG_CREATE || at[0] > LOG_TRIM ||
        (at[1] & ~ALL_FLAGS))
        return error_set(err, REPLOG_DATA_LOSS, "LOG is malformed: it has %zu bytes",
                         value.size_bytes);
    *r = (struct log_record){.change = (enum log_change)at[0],
                             .flags = at[1],
                             .id = get_u64(at + 2),
                             .retain_ms = get_u64(at + 10),
                             .retain_bytes = get_u64(at + 18),
                             .seq = get_u64(at + 26),
                             .mark = {get_u64(at + 34), get_u64(at + 42), get_u64(at + 50)}};
    return REPLOG_OK;
}

void carry_record_encode(const struct carry_record *r, uint8_t out[CARRY_HEADER_BYTES]) {
    put_u64(out, r->after_seq);
    put_u64(out + 8, r->upto_seq);
    put_u64(out + 16, r->data_seq);
}

static bool add_up_blocks(struct carry_record *r) {
    uint64_t last_seq = r->after_seq;
    struct block_header h;
    for (size_t at = 0; at < r->blocks.size_bytes; at += h.length) {
        if (block_check(r->blocks.data + at, r->blocks.size_bytes - at, &h, NULL) != REPLOG_OK ||
            (h.flags & BLOCK_LOG) || h.first_seq <= last_seq)
            return false;
        last_seq = block_last_seq(&h);
        log_mark_add(&r->part, log_mark_of(&h));
    }
    return last_seq <= r->upto_seq;
}

void carry_record_peek(struct slice value, struct carry_record *r) {
    *r = (struct carry_record){
        .after_seq = get_u64(value.data),
        .upto_seq = get_u64(value.data + 8),
        .data_seq = get_u64(value.data + 16),
        .blocks = {value.data + CARRY_HEADER_BYTES, value.size_bytes - CARRY_HEADER_BYTES}};
}

replog_status carry_record_decode(struct slice value, struct carry_record *r, replog_error *err) {
    if (value.size_bytes >= CARRY_HEADER_BYTES) {
        carry_record_peek(value, r);
        if (r->data_seq <= r->after_seq && r->after_seq < r->upto_seq && add_up_blocks(r))
            return REPLOG_OK;
    }
    return error_set(err, REPLOG_DATA_LOSS, "CARRY is malformed: it has %zu bytes",
                     value.size_bytes);
}
