/* packed_stage.h: checks that packing never changes a record, for unit tests and fuzz targets.
 * Header-only. */
#ifndef TESTS_UNIT_PACKED_STAGE_H
#define TESTS_UNIT_PACKED_STAGE_H

#include "kafka/batches/packed.h"
#include "kafka_stage.h"
#include "record/block_parts.h"

enum { PACKED_STAGE_TIME_US = 5000 };

/* Returns up to 64 records of all kinds, with their COMMIT. */
static inline struct block_builder packed_stage_records(struct cursor *choices) {
    static const uint8_t text[600] = "one text for all keys, values and headers";
    struct block_builder b;
    struct buffer headers = {0};
    unsigned n = 1 + cursor_u8(choices) % 64u, times = cursor_u8(choices) % 4;
    block_begin(&b);
    for (unsigned i = 0; i < n; i++) {
        unsigned kind = cursor_u8(choices);
        const struct slice key = {text + i % 8, kind % 4};
        const struct slice value = {text, kind & 4 ? 0 : 2 * (size_t)cursor_u8(choices)};
        struct extras e = {0};
        if (times == 1 || times == 2 || (times == 3 && (kind & 8)))
            e = (struct extras){.flags = EXTRA_TIME,
                                .time_ms = kafka_stage_number(choices, times == 1 ? 2 : 8)};
        if (!key.size_bytes && (kind & 16)) e.flags |= EXTRA_EMPTY_KEY;
        if (!key.size_bytes && (kind & 36) == 36) e.flags |= EXTRA_NULL_VALUE;
        buffer_clear(&headers);
        for (size_t k = 1; k < kind / 64; k++) {
            const struct record_header h = {key, value, k == 2 && !value.size_bytes};
            CHECK(!extras_add_header(&headers, k - 1, &h, NULL));
            e.flags |= EXTRA_HEADERS;
            e.headers = kafka_stage_slice(&headers);
        }
        bool deletes = key.size_bytes && (kind & 36) == 36;
        CHECK(
            !block_add_with(&b, deletes ? REPLOG_OP_DELETE : REPLOG_OP_PUT, key, value, &e, NULL));
    }
    if (n > 1) block_add_control(&b, REPLOG_OP_COMMIT, (struct slice){0});
    buffer_free(&headers);
    return b;
}

/* Returns a packed block for the log "a" that has few bytes, but the largest value. */
static inline struct block_builder packed_stage_zeros(const char *key) {
    static uint8_t zeros[REPLOG_MAX_VALUE_BYTES];
    struct block_builder plain, packed;
    block_begin(&plain);
    CHECK(!block_add(&plain, REPLOG_OP_PUT, slice_of_text(key), (struct slice){zeros, sizeof zeros},
                     NULL));
    block_set_log(&plain, slice_of_text("a"));
    CHECK(kafka_pack(&plain, KAFKA_ZSTD, 1, &packed));
    block_builder_free(&plain);
    return packed;
}

/* Seals a block, which must be valid. */
static inline struct block_header packed_stage_seal(const struct kafka_intake *in) {
    struct block_header h = kafka_stage_header(in);
    h.timestamp_us = PACKED_STAGE_TIME_US;
    (void)block_seal(in->block->data, &h);
    CHECK(!block_check(in->block->data, h.length, &h, NULL));
    return h;
}

/* Returns true if two blocks unpack to the same bytes, and have the same latest time. */
static inline bool packed_stage_equals(const struct kafka_intake *a, const struct kafka_intake *b) {
    struct block_header h = packed_stage_seal(a), other = packed_stage_seal(b);
    const uint8_t *bytes = a->block->data, *others = b->block->data;
    struct blob *copy = NULL, *other_copy = NULL;
    bool is_equal = kafka_latest_ms(bytes, &h) == kafka_latest_ms(others, &other) &&
                    !kafka_unpack(&bytes, &h, &copy, NULL) &&
                    !kafka_unpack(&others, &other, &other_copy, NULL) && h.flags == other.flags &&
                    h.n_records == other.n_records && h.length == other.length &&
                    memcmp(bytes + BLOCK_HEADER_BYTES, others + BLOCK_HEADER_BYTES,
                           h.length - BLOCK_HEADER_BYTES) == 0;
    blob_unref(copy);
    blob_unref(other_copy);
    return is_equal;
}

/* Packs the block of an append, and frees `records`. Returns no block if it stays plain. */
static inline struct kafka_intake packed_stage_append(struct block_builder *records,
                                                      enum kafka_codec codec, bool has_job) {
    const struct slice name = slice_of_text("a");
    struct kafka_intake plain = {0}, packed = {0};
    struct block_builder b;
    if (has_job) block_set_job(records, &(struct block_job){1, 2, name, name});
    block_set_log(records, name);
    if (kafka_pack(records, codec, 1, &b))
        packed.block = block_finish(&b, &packed.n_records, &packed.flags);
    plain.block = block_finish(records, &plain.n_records, &plain.flags);
    CHECK(!packed.block || packed_stage_equals(&packed, &plain));
    blob_unref(plain.block);
    return packed;
}

/* Takes any bytes as a batch, with the settings in the bits of `choice`. The error and the records
 * must be those of a topic with another codec, which encodes each record again. */
static inline struct kafka_intake packed_stage_produce(struct slice batch, unsigned choice) {
    struct kafka_intake packed = {.log = slice_of_text("a"),
                                  .compression = (enum topic_compression)(choice % 4),
                                  .no_kv = choice & 4,
                                  .drops_times = choice & 8,
                                  .needs_keys = choice & 16},
                        encoded = packed;
    bool has_codec = batch.size_bytes >= KAFKA_BATCH_HEADER_BYTES && kafka_batch_codec(batch);
    encoded.compression = has_codec ? TOPIC_UNCOMPRESSED : TOPIC_LZ4;
    CHECK(kafka_batch_take(batch, &encoded) == kafka_batch_take(batch, &packed));
    CHECK(!packed.block || packed_stage_equals(&packed, &encoded));
    blob_unref(encoded.block);
    return packed;
}

/* Returns the records as a producer's batch, and frees them. */
static inline struct buffer packed_stage_batch(struct block_builder *records, unsigned codec,
                                               bool has_producer) {
    const struct block_header h = {.n_records = records->n_records, .flags = records->flags};
    struct kafka_batches b = {.is_single = true};
    replog_record r;
    for (struct block_walk at = {0}; at.index < block_data_count(&h);)
        CHECK(block_next(records->blob->data, &h, &at, &r) &&
              kafka_batches_add(&b, &r, r.seq, 0, SIZE_MAX));
    struct buffer body =
        kafka_stage_pack(codec, (struct slice){b.bytes.data + KAFKA_BATCH_HEADER_BYTES,
                                               b.bytes.size_bytes - KAFKA_BATCH_HEADER_BYTES});
    struct buffer batch = kafka_stage_batch(codec, b.n_records, &body);
    if (has_producer) kafka_put(batch.data + KAFKA_AT_PRODUCER, 8, 7);
    kafka_batch_seal(batch.data, batch.size_bytes);
    block_builder_free(records);
    buffer_free(&b.bytes);
    buffer_free(&body);
    return batch;
}

/* Changes a byte under a correct hash, and releases the block. If the block is still accepted, its
 * plain form and its stored part must be valid. */
static inline void packed_stage_damage(struct kafka_intake *in, size_t place, uint8_t change) {
    if (!in->block) return;
    struct block_header h = kafka_stage_header(in), other;
    const uint8_t *bytes = in->block->data;
    struct blob *copy = NULL;
    struct buffer cut = {0};
    struct part part;
    size_t n = h.length - BLOCK_HEADER_BYTES;
    in->block
        ->data[place % 2 ? h.length - 1 - place / 2 % n : BLOCK_HEADER_BYTES + place / 2 % n] ^=
        change;
    (void)block_seal(in->block->data, &h);
    if ((h.flags & BLOCK_PACKED) && !block_check(bytes, h.length, &h, NULL)) {
        CHECK(parts_next(bytes, &h, &(struct part_walk){0}, &part));
        part_cut(&h, &part, &cut);
        CHECK(!block_check(cut.data, cut.size_bytes, &other, NULL) && (other.flags & BLOCK_PACKED));
        if (!kafka_unpack(&bytes, &h, &copy, NULL)) {
            (void)block_seal(copy->data, &h);
            CHECK(!block_check(bytes, h.length, &other, NULL));
        }
    }
    buffer_free(&cut);
    blob_unref(copy);
    blob_unref(in->block);
}

#endif
