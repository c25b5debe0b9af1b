/* kafka_stage.h: makes up messages and batches of Kafka's protocol, for unit tests and fuzz
 * targets. Header-only. */
#ifndef TESTS_UNIT_KAFKA_STAGE_H
#define TESTS_UNIT_KAFKA_STAGE_H

#include <lz4frame.h>
#include <snappy-c.h>
#define ZLIB_CONST
#include <zlib.h>
#include <zstd.h>

#include "base/check.h"
#include "kafka/batches/batch.h"
#include "kafka/batches/packed.h"
#include "kafka/batches/inflate.h"
#include "kafka/messages.h"
#include "kafka/topic_id.h"

static inline struct slice kafka_stage_slice(const struct buffer *b) {
    return (struct slice){b->data ? b->data : (const uint8_t *)"", b->size_bytes};
}

/* ---- Batches */

/* Compresses records. */
static inline struct buffer kafka_stage_pack(unsigned codec, struct slice in) {
    struct buffer out = {0};
    size_t n = 2 * in.size_bytes + 1000;
    uint8_t *at = buffer_extend(&out, n);
    if (codec == KAFKA_GZIP) {
        z_stream z = {.next_in = in.data, .avail_in = (uInt)in.size_bytes};
        z.next_out = at;
        z.avail_out = (uInt)n;
        CHECK(deflateInit2(&z, 1, Z_DEFLATED, 16 + MAX_WBITS, 1, Z_DEFAULT_STRATEGY) == Z_OK);
        CHECK(deflate(&z, Z_FINISH) == Z_STREAM_END && deflateEnd(&z) == Z_OK);
        n = z.total_out;
    }
    if (codec == KAFKA_SNAPPY)
        CHECK(!snappy_compress((const char *)in.data, in.size_bytes, (char *)at, &n));
    if (codec == KAFKA_LZ4) n = LZ4F_compressFrame(at, n, in.data, in.size_bytes, NULL);
    if (codec == KAFKA_ZSTD) n = ZSTD_compress(at, n, in.data, in.size_bytes, 1);
    if (codec == KAFKA_PLAIN) n = in.size_bytes;
    if (codec == KAFKA_PLAIN && n) memcpy(at, in.data, n);
    CHECK(n <= out.size_bytes);
    out.size_bytes = n;
    return out;
}

/* Returns a batch without a producer, whose n records are compressed already. */
static inline struct buffer kafka_stage_batch(unsigned codec, int64_t n,
                                              const struct buffer *records) {
    struct buffer batch = {0};
    uint8_t *h =
        memset(buffer_extend(&batch, KAFKA_BATCH_HEADER_BYTES), 0, KAFKA_BATCH_HEADER_BYTES);
    h[KAFKA_AT_MAGIC] = 2;
    kafka_put(h + KAFKA_AT_ATTRIBUTES, 2, codec);
    kafka_put(h + KAFKA_AT_LAST_DELTA, 4, n - 1);
    kafka_put(h + KAFKA_AT_PRODUCER, 8, -1);
    kafka_put(h + KAFKA_AT_COUNT, 4, n);
    buffer_append(&batch, kafka_stage_slice(records).data, records->size_bytes);
    kafka_batch_seal(batch.data, batch.size_bytes);
    return batch;
}

static inline struct block_header kafka_stage_header(const struct kafka_intake *in) {
    return (struct block_header){.length = (uint32_t)in->block->size_bytes,
                                 .n_records = in->n_records,
                                 .flags = in->flags,
                                 .first_seq = 1,
                                 .term = 1};
}

/* Replaces the block of a batch with its plain form. It must be valid. */
static inline void kafka_stage_unpack(struct kafka_intake *in) {
    struct block_header h = kafka_stage_header(in);
    const uint8_t *bytes = in->block->data;
    struct blob *copy = NULL;
    if (!(h.flags & BLOCK_PACKED)) return;
    (void)block_seal(in->block->data, &h);
    CHECK(!block_check(bytes, h.length, &h, NULL) && !kafka_unpack(&bytes, &h, &copy, NULL));
    blob_unref(in->block);
    in->block = blob_copy(bytes, h.length);
    in->flags = h.flags;
    blob_unref(copy);
}

/* Returns true if the block of a batch is valid, and each of its records stays the same on its way
 * to a consumer and back. */
static inline bool kafka_stage_survives(struct kafka_intake *in) {
    kafka_stage_unpack(in);
    struct block_header h = kafka_stage_header(in);
    replog_record r;
    (void)block_seal(in->block->data, &h);
    bool is_same = block_check(in->block->data, h.length, &h, NULL) == REPLOG_OK;
    for (struct block_walk at = {0}; is_same && block_next(in->block->data, &h, &at, &r);) {
        struct kafka_batches out = {0};
        struct kafka_intake again = {.log = in->log};
        if (r.op == REPLOG_OP_COMMIT) break;
        CHECK(kafka_batches_add(&out, &r, 7, 0, SIZE_MAX));
        kafka_batches_finish(&out);
        const uint8_t *head = (const uint8_t *)r.key - BLOCK_RECORD_HEADER_BYTES;
        size_t n = block_read_record(head, &r);
        is_same = kafka_batch_take(kafka_stage_slice(&out.bytes), &again) == KAFKA_OK;
        if (is_same) kafka_stage_unpack(&again);
        is_same = is_same && again.block->size_bytes > BLOCK_HEADER_BYTES + n &&
                  memcmp(again.block->data + BLOCK_HEADER_BYTES, head, n) == 0;
        blob_unref(again.block);
        buffer_free(&out.bytes);
    }
    return is_same;
}

/* ---- Messages. Each byte of `choices` decides about one value; after its end, all are 0. */

static inline int64_t kafka_stage_number(struct cursor *choices, unsigned width) {
    static const int64_t usual[] = {0, 1, -1, 2, -2, 3, 4, 6000, 10};
    unsigned i = cursor_u8(choices) % 12;
    int64_t most = INT64_MAX >> (64 - 8 * width);
    return i < 9     ? (width == 1 ? (int8_t)usual[i] : usual[i])
           : i == 9  ? most
           : i == 10 ? -most - 1
                     : 0;
}

/* Returns one record with a key, in a batch that may have a producer. */
static inline struct slice kafka_stage_records(struct cursor *choices, struct kafka_arena *arena) {
    uint8_t record[] = {16, 0, 0, 0, 2, (uint8_t)('a' + cursor_u8(choices) % 4), 2, 'v', 0};
    struct buffer batch =
        kafka_stage_batch(0, 1, &(struct buffer){.data = record, .size_bytes = 9});
    kafka_put(batch.data + KAFKA_AT_PRODUCER, 8, kafka_stage_number(choices, 8));
    kafka_put(batch.data + KAFKA_AT_EPOCH, 2, kafka_stage_number(choices, 2));
    kafka_put(batch.data + KAFKA_AT_SEQUENCE, 4, kafka_stage_number(choices, 4));
    kafka_put(batch.data + KAFKA_AT_FIRST_TIME, 8, kafka_stage_number(choices, 8));
    kafka_batch_seal(batch.data, batch.size_bytes);
    struct slice copy = {
        memcpy(kafka_allocate(arena, batch.size_bytes, 1), batch.data, batch.size_bytes),
        batch.size_bytes};
    buffer_free(&batch);
    return copy;
}

static inline struct slice kafka_stage_text(struct cursor *choices, bool may_be_null) {
    static const char *const texts[] = {"a",
                                        "b",
                                        "",
                                        "a#1",
                                        "a/b",
                                        "..",
                                        "\xff\n%s",
                                        "1",
                                        "-1",
                                        "PLAIN",
                                        "consumer",
                                        "compact",
                                        "compact,delete",
                                        "cleanup.policy",
                                        "retention.ms",
                                        "retention.bytes",
                                        "max.message.bytes",
                                        "message.timestamp.type",
                                        "LogAppendTime",
                                        "min.insync.replicas",
                                        "segment.ms"};
    uint8_t choice = cursor_u8(choices);
    if (may_be_null && choice % 2 == 0) return (struct slice){0};
    return slice_of_text(texts[choice / 2 % (sizeof texts / sizeof texts[0])]);
}

// NOLINTNEXTLINE(misc-no-recursion)
static inline void kafka_stage_fill(const struct kafka_type *type, struct cursor *choices,
                                    struct kafka_arena *arena, void *message) {
    union value {
        int64_t number;
        struct slice slice;
        struct kafka_array array;
        struct kafka_uuid uuid;
    } v;
    uint8_t *at = message;
    for (const struct kafka_field *f = type->fields; f->kind; f++) {
        if (f->kind == KAFKA_INTEGER) v.number = kafka_stage_number(choices, f->width);
        if (f->kind == KAFKA_SLICE)
            v.slice = f->width == 4 && cursor_u8(choices) < 200
                          ? kafka_stage_records(choices, arena)
                          : kafka_stage_text(choices, f->may_be_null);
        if (f->kind == KAFKA_UUID) {
            uint8_t id = cursor_u8(choices);
            v.uuid =
                id ? kafka_topic_id(kafka_stage_text(choices, false), id) : (struct kafka_uuid){0};
        }
        if (f->item) {
            size_t n = (cursor_u8(choices) + 1u) % 5, item_bytes = f->item->size_bytes;
            if (f->kind == KAFKA_STRUCT && (n < 4 || !(f->may_be_null || f->is_tagged))) n = 1;
            v.array = (struct kafka_array){kafka_allocate(arena, n % 4, item_bytes), n % 4};
            for (size_t i = 0; i < v.array.n; i++)
                kafka_stage_fill(f->item, choices, arena, (char *)v.array.items + i * item_bytes);
            if (n == 4 && f->may_be_null) v.array.items = NULL;
        }
        size_t size_bytes = f->kind == KAFKA_INTEGER ? sizeof v.number : sizeof v;
        at = (uint8_t *)memcpy(at, &v, size_bytes) + size_bytes;
    }
    CHECK(at == (uint8_t *)message + type->size_bytes);
}

static inline void *kafka_stage_message(const struct kafka_type *type, struct cursor *choices,
                                        struct kafka_arena *arena) {
    void *message = kafka_allocate(arena, 1, type->size_bytes);
    kafka_stage_fill(type, choices, arena, message);
    return message;
}

/* Decodes a message, and encodes it again. Returns false if it is refused. */
static inline bool kafka_stage_recode(const struct kafka_type *type, int version,
                                      struct slice bytes, struct kafka_arena *arena,
                                      struct buffer *out) {
    struct cursor in = {.data = bytes.data, .size_bytes = bytes.size_bytes};
    void *message = kafka_allocate(arena, 1, type->size_bytes);
    if (!message || !kafka_decode(type, version, &in, arena, message)) return false;
    kafka_encode(type, version, message, out);
    return true;
}

#endif
