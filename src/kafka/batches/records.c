#include "kafka/batches/records.h"

#include <stdlib.h>

#include "base/error.h"
#include "base/json.h"
#include "kafka/batches/batch.h"
#include "kafka/codec.h"

enum { LEAST_RECORD_BYTES = 7 };

static enum kafka_error malformed(struct kafka_records *r) {
    (void)error_set(&r->why, REPLOG_DATA_LOSS, KAFKA_MALFORMED_RECORDS);
    return KAFKA_INVALID_RECORD;
}

enum kafka_error kafka_records_error(const struct kafka_records *r) {
    return r->why.status == REPLOG_INVALID_ARGUMENT ? KAFKA_MESSAGE_TOO_LARGE : KAFKA_STORAGE_ERROR;
}

static enum kafka_error decompress(struct kafka_records *r, enum kafka_codec codec) {
    const struct slice packed = {r->bytes.data, r->bytes.size_bytes};
    struct kafka_inflated out = {.is_checked = r->is_checked};
    enum kafka_error error =
        kafka_inflate_growing(codec, packed, r->may_be_large, r->may_be_huge, &out);
    r->bytes.data = r->inflated = out.data;
    r->bytes.size_bytes = error ? kafka_inflated_limit(&out) : out.size_bytes;
    r->flaw = out.flaw;
    if (error == KAFKA_MESSAGE_TOO_LARGE)
        (void)error_set(&r->why, REPLOG_INVALID_ARGUMENT,
                        "the batch has over %u bytes without compression, limit %u: split it",
                        kafka_inflated_limit(&out),
                        out.is_large ? REPLOG_MAX_LARGE_BATCH_BYTES : REPLOG_MAX_BATCH_BYTES);
    else if (error)
        (void)error_set(&r->why, REPLOG_DATA_LOSS, "the batch cannot be decompressed with codec %d",
                        (int)codec);
    return error;
}

enum kafka_error kafka_records_open(struct kafka_records *r, struct slice batch) {
    enum kafka_codec codec = kafka_batch_codec(batch);
    r->bytes = (struct cursor){.data = batch.data + KAFKA_BATCH_HEADER_BYTES,
                               .size_bytes = batch.size_bytes - KAFKA_BATCH_HEADER_BYTES};
    r->first_ms = kafka_get(batch.data + KAFKA_AT_FIRST_TIME, 8);
    r->n_left = (uint32_t)kafka_get(batch.data + KAFKA_AT_COUNT, 4);
    if (r->is_stored)
        r->drops_times = kafka_get(batch.data + KAFKA_AT_ATTRIBUTES, 2) & KAFKA_APPEND_TIME;
    enum kafka_error error = codec == KAFKA_PLAIN ? KAFKA_OK : decompress(r, codec);
    if (error) return error;
    return !r->n_left || r->n_left > r->bytes.size_bytes / LEAST_RECORD_BYTES ? malformed(r)
                                                                              : KAFKA_OK;
}

void kafka_records_close(struct kafka_records *r) {
    free(r->inflated);
    buffer_free(&r->headers);
}

static inline int64_t take_varint(struct kafka_records *r, struct cursor *c) {
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64 && c->offset < c->size_bytes; shift += 7) {
        uint8_t byte = c->data[c->offset++];
        value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte >= 0x80) continue;
        kafka_note_flaw(&r->flaw, KAFKA_UNUSUAL,
                        shift && (byte == 0 || shift == 63)); /* overlong */
        return (int64_t)(value >> 1 ^ -(value & 1));
    }
    c->failed = true;
    return 0;
}

/* Returns a NULL pointer for null. */
static inline struct slice take_slice(struct kafka_records *r, struct cursor *c) {
    int64_t n = take_varint(r, c);
    if (n == -1) return (struct slice){0};
    c->failed |= n < 0 || n > INT32_MAX;
    const uint8_t *data = cursor_bytes(c, (size_t)n);
    return (struct slice){data, data ? (size_t)n : 0};
}

static enum kafka_error take_headers(struct kafka_records *r, struct cursor *c,
                                     struct extras *extras) {
    int64_t n = take_varint(r, c);
    if (n > 0) buffer_clear(&r->headers);
    for (int64_t i = 0; i < n; i++) {
        struct record_header h = {.name = take_slice(r, c)};
        h.value = take_slice(r, c);
        h.is_null = !h.value.data;
        if (c->failed || !h.name.data) return malformed(r);
        if (extras_add_header(&r->headers, (size_t)i, &h, &r->why) != REPLOG_OK)
            return json_is_utf8(h.name.data, h.name.size_bytes) ? kafka_records_error(r)
                                                                : KAFKA_INVALID_RECORD;
        extras->flags |= EXTRA_HEADERS;
        extras->headers = (struct slice){r->headers.data, r->headers.size_bytes};
    }
    return n < 0 || c->failed || c->offset != c->size_bytes ? malformed(r) : KAFKA_OK;
}

enum kafka_error kafka_records_next(struct kafka_records *r, struct kafka_record *record) {
    const struct slice bytes = take_slice(r, &r->bytes);
    struct cursor c = {.data = bytes.data, .size_bytes = bytes.size_bytes};
    uint8_t attributes = cursor_u8(&c);
    uint64_t time_ms = (uint64_t)r->first_ms + (uint64_t)take_varint(r, &c);
    record->delta = take_varint(r, &c);
    const struct slice key = take_slice(r, &c), value = take_slice(r, &c);
    record->extras = (struct extras){0};
    kafka_note_flaw(&r->flaw, KAFKA_UNUSUAL, attributes);
    if (r->drops_times == (r->is_stored && attributes == KAFKA_OTHER_TIME))
        record->extras = (struct extras){.flags = EXTRA_TIME, .time_ms = (int64_t)time_ms};
    kafka_record_set_content(record, key, value);
    if (--r->n_left == 0 && r->bytes.offset != r->bytes.size_bytes) return malformed(r);
    return take_headers(r, &c, &record->extras);
}

enum kafka_error kafka_records_add(struct kafka_records *r, struct block_builder *block) {
    for (struct kafka_record record; r->n_left > 0;) {
        enum kafka_error error = kafka_records_next(r, &record);
        if (error) return error;
        if (block_add_with(block, record.op, record.key, record.value, &record.extras, &r->why))
            return kafka_records_error(r);
    }
    return KAFKA_OK;
}
