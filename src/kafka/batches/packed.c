#include "kafka/batches/packed.h"

#include <inttypes.h>

#include "base/cause.h"
#include "base/error.h"
#include "kafka/codec.h"
#include "kafka/batches/records.h"

_Static_assert(+PACKING_LEAST_BATCH_BYTES == +KAFKA_BATCH_HEADER_BYTES, "block_check relies on it");

/* Compression is tried from LEAST_PLAIN_BYTES on, and must save 1 / LEAST_GAIN of the size. */
enum { LEAST_PLAIN_BYTES = 384, LEAST_GAIN = 16 };

enum kafka_codec kafka_codec_for(enum topic_compression compression, enum kafka_codec sent) {
    if (compression == TOPIC_GZIP) return KAFKA_GZIP;
    if (compression == TOPIC_SNAPPY) return KAFKA_SNAPPY;
    if (compression == TOPIC_LZ4) return KAFKA_LZ4;
    if (compression == TOPIC_ZSTD) return KAFKA_ZSTD;
    return compression == TOPIC_UNCOMPRESSED ? KAFKA_PLAIN : sent;
}

/* Appends the records as one compressed batch, and describes it. */
static struct packing compress_records(const struct block_builder *plain, enum kafka_codec codec,
                                       struct buffer *out) {
    const struct block_header h = {.n_records = plain->n_records};
    struct kafka_batches b = {.is_single = true};
    struct block_walk at = {0};
    size_t limit_bytes =
        plain->flags & BLOCK_LARGE ? KAFKA_MAX_LARGE_BYTES : KAFKA_MAX_INFLATED_BYTES;
    if (buffer_extend(&b.bytes, plain->blob->size_bytes)) b.bytes.size_bytes = 0;
    for (replog_record r; block_next(plain->blob->data, &h, &at, &r) && r.op != REPLOG_OP_COMMIT;)
        out->failed |= !kafka_batches_add(&b, &r, r.seq, 0, limit_bytes);
    kafka_batches_finish(&b);
    if (!out->failed)
        kafka_batch_compress((struct slice){b.bytes.data, b.bytes.size_bytes}, codec, out);
    buffer_free(&b.bytes);
    return (struct packing){.flags = b.packing,
                            .plain_bytes = (uint32_t)(at.offset - BLOCK_HEADER_BYTES),
                            .batch = {out->data, out->size_bytes}};
}

bool kafka_pack(const struct block_builder *plain, enum kafka_codec codec, uint64_t content,
                struct block_builder *packed) {
    if (codec == KAFKA_PLAIN || (plain->flags & (BLOCK_PARTS | BLOCK_TTL)) ||
        plain->blob->size_bytes < LEAST_PLAIN_BYTES)
        return false;
    struct buffer batch = {0};
    struct packing p = compress_records(plain, codec, &batch);
    size_t size_bytes = PACKING_HEAD_BYTES + batch.size_bytes,
           end = BLOCK_HEADER_BYTES + p.plain_bytes;
    const struct slice trailers = {plain->blob->data + end, plain->blob->size_bytes - end};
    bool is_packed = !batch.failed && size_bytes <= p.plain_bytes - p.plain_bytes / LEAST_GAIN;
    if (is_packed) {
        p.content = content;
        block_begin_sized(packed, size_bytes + trailers.size_bytes, NULL);
        block_add_packed(packed, &p, plain->n_records, plain->flags);
        block_add_bytes(packed, trailers, 0, 0);
        is_packed = !packed->failed; /* only the first allocation can fail, so no blob leaks */
    }
    buffer_free(&batch);
    return is_packed;
}

/* zlib and snappy have always checked every rule of their formats. */
bool kafka_is_unchecked(const uint8_t *bytes, const struct block_header *h) {
    if (!(h->flags & BLOCK_PACKED)) return false;
    const struct packing p = block_packing(bytes);
    return !p.content && kafka_batch_codec(p.batch) >= KAFKA_LZ4;
}

replog_status kafka_name_offsets(replog_status status, const struct block_header *h,
                                 uint64_t offset, replog_error *err) {
    if (status != REPLOG_DATA_LOSS) return status;
    return error_caused(err, status, CAUSE_UNDECODABLE,
                        "the batch at offsets %" PRIu64 " to %" PRIu64 " (seqs %" PRIu64
                        " to %" PRIu64 ") was damaged when its producer sent it, and cannot be "
                        "decoded: continue after it, or truncate the log up to its end",
                        offset, offset + block_data_count(h) - 1, h->first_seq, block_last_seq(h));
}

replog_status kafka_unpack_judging(const uint8_t **bytes, struct block_header *h,
                                   struct blob **plain, enum kafka_flaw *flaw, replog_error *err) {
    *flaw = KAFKA_SOUND;
    if (!(h->flags & BLOCK_PACKED)) return REPLOG_OK;
    const struct packing p = block_packing(*bytes);
    const uint8_t *end = p.batch.data + p.batch.size_bytes;
    const struct slice trailers = {end, h->length - (size_t)(end - *bytes)};
    struct kafka_records records = {.is_stored = true,
                                    .is_checked = !kafka_is_unchecked(*bytes, h),
                                    .may_be_large = h->flags & BLOCK_LARGE};
    struct block_builder b;
    block_begin_sized(&b, p.plain_bytes + trailers.size_bytes, *plain);
    b.may_be_large = records.may_be_large;
    enum kafka_error error = kafka_records_open(&records, p.batch);
    if (!error) error = kafka_records_add(&records, &b);
    kafka_records_close(&records);
    if (h->flags & BLOCK_BATCH) block_add_control(&b, REPLOG_OP_COMMIT, (struct slice){0});
    block_add_bytes(&b, trailers, 0, 0);
    *plain = b.blob;
    if (b.failed || error == KAFKA_STORAGE_ERROR)
        return error_no_memory(err, "the records of a packed block");
    if (error || b.n_records != h->n_records || ((b.flags ^ h->flags) & BLOCK_EXTRAS) ||
        (h->flags & ~b.flags & BLOCK_KEYED) ||
        b.blob->size_bytes != BLOCK_HEADER_BYTES + p.plain_bytes + trailers.size_bytes) {
        *flaw = KAFKA_AMBIGUOUS;
        return error_caused(err, REPLOG_DATA_LOSS, CAUSE_UNDECODABLE,
                            "the batch in the block of seq %" PRIu64 " is malformed", h->first_seq);
    }
    *flaw = records.flaw;
    if (h->flags & BLOCK_PARTS)
        part_set_records(b.blob->data + BLOCK_HEADER_BYTES + p.plain_bytes, p.plain_bytes, b.flags);
    *bytes = b.blob->data;
    h->length = (uint32_t)b.blob->size_bytes;
    h->flags = (uint16_t)((h->flags & ~BLOCK_PACKED) | b.flags);
    return REPLOG_OK;
}

int64_t kafka_latest_ms(const uint8_t *bytes, const struct block_header *h) {
    int64_t own_ms = (int64_t)(h->timestamp_us / 1000), latest_ms = INT64_MIN;
    if (!(h->flags & BLOCK_EXTRAS)) return block_txn(h) == TXN_VOID ? 0 : own_ms;
    if (h->flags & BLOCK_PACKED) {
        const struct packing p = block_packing(bytes);
        latest_ms = kafka_get(p.batch.data + KAFKA_AT_LATEST_TIME, 8);
        return (p.flags & PACKING_UNTIMED) && own_ms > latest_ms ? own_ms : latest_ms;
    }
    replog_record r;
    for (struct block_walk at = {0}; block_next(bytes, h, &at, &r) && r.op != REPLOG_OP_COMMIT;) {
        int64_t time_ms = kafka_time_of(&r, h->timestamp_us);
        if (time_ms > latest_ms) latest_ms = time_ms;
    }
    return latest_ms;
}
