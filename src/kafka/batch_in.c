/* The batches of producers. Their offsets, leader epoch and latest time are not used. */
#include <isa-l/crc.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/json.h"
#include "kafka/batch.h"
#include "kafka/codec.h"
#include "kafka/inflate.h"
#include "record/block_parts.h"

enum { LEAST_RECORD_BYTES = 7, ADDED_RECORD_BYTES = 9 /* in a block, with its time */ };

static uint32_t crc_of(const uint8_t *batch, size_t size_bytes) {
    return ~crc32_iscsi((uint8_t *)batch + KAFKA_AT_ATTRIBUTES,
                        (int)(size_bytes - KAFKA_AT_ATTRIBUTES), UINT32_MAX);
}

void kafka_batch_seal(uint8_t *batch, size_t size_bytes) {
    kafka_put(batch + KAFKA_AT_LENGTH, 4, (int64_t)size_bytes - KAFKA_AT_LEADER_EPOCH);
    kafka_put(batch + KAFKA_AT_CRC, 4, crc_of(batch, size_bytes));
}

__attribute__((format(printf, 3, 4))) static enum kafka_error refuse(struct kafka_intake *in,
                                                                     enum kafka_error error,
                                                                     const char *format, ...) {
    va_list ap;
    va_start(ap, format);
    (void)vsnprintf(in->text, sizeof in->text, format, ap);
    va_end(ap);
    return error;
}

static enum kafka_error refuse_as(struct kafka_intake *in, const replog_error *err) {
    bool is_too_large = err->status == REPLOG_INVALID_ARGUMENT;
    return refuse(in, is_too_large ? KAFKA_MESSAGE_TOO_LARGE : KAFKA_STORAGE_ERROR, "%.199s",
                  err->text);
}

static enum kafka_error malformed(struct kafka_intake *in) {
    return refuse(in, KAFKA_INVALID_RECORD, "the records do not match their lengths and counts");
}

/* ---- Records */

static inline int64_t take_varint(struct cursor *c) {
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64 && c->offset < c->size_bytes; shift += 7) {
        uint8_t byte = c->data[c->offset++];
        value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) return (int64_t)(value >> 1 ^ -(value & 1));
    }
    c->failed = true;
    return 0;
}

/* Returns a NULL pointer for null. */
static inline struct slice take_slice(struct cursor *c) {
    int64_t n = take_varint(c);
    if (n == -1) return (struct slice){0};
    c->failed |= n < 0 || n > INT32_MAX;
    const uint8_t *data = cursor_bytes(c, (size_t)n);
    return (struct slice){data, data ? (size_t)n : 0};
}

struct decoder {
    struct kafka_intake *in;
    struct block_builder block;
    struct buffer headers;
    int64_t first_ms;
};

static enum kafka_error take_headers(struct decoder *d, struct cursor *c, struct extras *extras) {
    int64_t n = take_varint(c);
    replog_error err;
    buffer_clear(&d->headers);
    for (int64_t i = 0; i < n; i++) {
        struct record_header h = {.name = take_slice(c)};
        h.value = take_slice(c);
        h.is_null = !h.value.data;
        if (c->failed || !h.name.data) return malformed(d->in);
        if (extras_add_header(&d->headers, (size_t)i, &h, &err) == REPLOG_OK) continue;
        enum kafka_error error = refuse_as(d->in, &err);
        return json_is_utf8(h.name.data, h.name.size_bytes) ? error : KAFKA_INVALID_RECORD;
    }
    if (n > 0) extras->flags |= EXTRA_HEADERS;
    extras->headers = (struct slice){d->headers.data, d->headers.size_bytes};
    return n < 0 || c->failed || c->offset != c->size_bytes ? malformed(d->in) : KAFKA_OK;
}

static enum kafka_error take_record(struct decoder *d, struct slice bytes) {
    struct cursor c = {.data = bytes.data, .size_bytes = bytes.size_bytes};
    struct extras extras = {0};
    replog_error err;
    (void)cursor_bytes(&c, 1); /* its attributes */
    uint64_t time_ms = (uint64_t)d->first_ms + (uint64_t)take_varint(&c);
    (void)take_varint(&c); /* its offset */
    struct slice key = take_slice(&c);
    struct slice value = take_slice(&c);
    if (!d->in->drops_times)
        extras = (struct extras){.flags = EXTRA_TIME, .time_ms = (int64_t)time_ms};
    enum kafka_error error = take_headers(d, &c, &extras);
    if (error) return error;
    if (!key.data && d->in->needs_keys)
        return refuse(d->in, KAFKA_INVALID_RECORD, "a compacted topic needs a key in each record");
    if (key.size_bytes == 0)
        extras.flags |= (key.data ? EXTRA_EMPTY_KEY : 0u) | (value.data ? 0u : EXTRA_NULL_VALUE);
    replog_op op = key.size_bytes && !value.data ? REPLOG_OP_DELETE : REPLOG_OP_PUT;
    if (block_add_with(&d->block, op, key, value, &extras, &err)) return refuse_as(d->in, &err);
    return KAFKA_OK;
}

static enum kafka_error take_records(struct slice records, const uint8_t *header,
                                     struct kafka_intake *in) {
    struct cursor c = {.data = records.data, .size_bytes = records.size_bytes};
    struct decoder d = {.in = in, .first_ms = kafka_get(header + KAFKA_AT_FIRST_TIME, 8)};
    size_t n = (size_t)kafka_get(header + KAFKA_AT_COUNT, 4);
    if (n > records.size_bytes / LEAST_RECORD_BYTES) return malformed(in);
    enum kafka_error error = KAFKA_OK;
    block_begin_sized(&d.block,
                      records.size_bytes + n * ADDED_RECORD_BYTES + PART_MAX_ROW_BYTES +
                          PRODUCER_BYTES + in->log.size_bytes,
                      NULL);
    for (size_t i = 0; i < n && !error; i++) error = take_record(&d, take_slice(&c));
    if (!error && c.offset != c.size_bytes) error = malformed(in);
    if (!error && n > 1) block_add_control(&d.block, REPLOG_OP_COMMIT, (struct slice){0});
    if (!error && kafka_get(header + KAFKA_AT_PRODUCER, 8) >= 0) {
        in->block = parts_finish_produced(&d.block, in->log, &in->n_records, &in->flags);
    } else if (!error) {
        block_set_log(&d.block, in->log);
        in->block = block_finish(&d.block, &in->n_records, &in->flags);
    }
    block_builder_free(&d.block);
    buffer_free(&d.headers);
    return error || in->block ? error : refuse(in, KAFKA_STORAGE_ERROR, "out of memory");
}

/* ---- The header */

static enum kafka_error check_header(struct slice batch, struct kafka_intake *in) {
    const uint8_t *h = batch.data;
    if (batch.size_bytes > KAFKA_AT_MAGIC && h[KAFKA_AT_MAGIC] != 2)
        return refuse(in, KAFKA_INVALID_RECORD,
                      "the batch has format %u, and only 2 is supported: use a client for Kafka "
                      "0.11 or later",
                      h[KAFKA_AT_MAGIC]);
    int64_t length = batch.size_bytes < KAFKA_BATCH_HEADER_BYTES
                         ? -1
                         : kafka_get(h + KAFKA_AT_LENGTH, 4) + KAFKA_AT_LEADER_EPOCH;
    if (length < KAFKA_BATCH_HEADER_BYTES || length > (int64_t)batch.size_bytes)
        return refuse(in, KAFKA_CORRUPT_MESSAGE, "the batch is incomplete");
    if (length < (int64_t)batch.size_bytes)
        return refuse(in, KAFKA_INVALID_RECORD, "a request may have one batch for each partition");
    if ((uint32_t)kafka_get(h + KAFKA_AT_CRC, 4) != crc_of(h, batch.size_bytes))
        return refuse(in, KAFKA_CORRUPT_MESSAGE, "the batch has a wrong CRC");
    int64_t attributes = kafka_get(h + KAFKA_AT_ATTRIBUTES, 2);
    if (attributes & KAFKA_CONTROL)
        return refuse(in, KAFKA_INVALID_RECORD, "clients cannot write control batches");
    if (attributes & KAFKA_TRANSACTIONAL)
        return refuse(in, KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED, KAFKA_NO_TRANSACTIONS);
    int64_t n = kafka_get(h + KAFKA_AT_COUNT, 4);
    if (n < 1 || kafka_get(h + KAFKA_AT_LAST_DELTA, 4) != n - 1) return malformed(in);
    int64_t id = kafka_get(h + KAFKA_AT_PRODUCER, 8), epoch = kafka_get(h + KAFKA_AT_EPOCH, 2),
            sequence = kafka_get(h + KAFKA_AT_SEQUENCE, 4);
    if (id >= 0 && (epoch < 0 || sequence < 0))
        return refuse(in, KAFKA_INVALID_RECORD, "the batch has a producer, but no sequence");
    in->numbers =
        (struct producer_batch){(uint64_t)id, (uint32_t)sequence, (uint16_t)epoch, (uint16_t)n};
    return KAFKA_OK;
}

enum kafka_error kafka_batch_take(struct slice batch, struct kafka_intake *in) {
    in->block = NULL;
    in->inflated_bytes = 0;
    enum kafka_error error = check_header(batch, in);
    if (error) return error;
    enum kafka_codec codec = (enum kafka_codec)(batch.data[KAFKA_AT_ATTRIBUTES + 1] & 7);
    struct slice records = {batch.data + KAFKA_BATCH_HEADER_BYTES,
                            batch.size_bytes - KAFKA_BATCH_HEADER_BYTES};
    if (codec == KAFKA_PLAIN) return take_records(records, batch.data, in);
    uint8_t *inflated = malloc(KAFKA_MAX_INFLATED_BYTES);
    error = inflated ? kafka_inflate(codec, records, inflated, &in->inflated_bytes)
                     : KAFKA_STORAGE_ERROR;
    if (error) in->inflated_bytes = KAFKA_MAX_INFLATED_BYTES;
    if (error == KAFKA_MESSAGE_TOO_LARGE)
        (void)refuse(in, error,
                     "the batch has over %d bytes without compression, limit %u: split it",
                     KAFKA_MAX_INFLATED_BYTES, REPLOG_MAX_BATCH_BYTES);
    else if (error)
        (void)refuse(in, error, "the batch cannot be decompressed with codec %d", (int)codec);
    else
        error = take_records((struct slice){inflated, in->inflated_bytes}, batch.data, in);
    free(inflated);
    return error;
}
