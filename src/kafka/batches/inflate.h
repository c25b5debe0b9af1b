/* inflate.h: compresses and decompresses the records of a batch. Thread-safe. */
#ifndef KAFKA_BATCHES_INFLATE_H
#define KAFKA_BATCHES_INFLATE_H

#include "base/bytes.h"
#include "kafka/errors.h"

enum kafka_codec { KAFKA_PLAIN, KAFKA_GZIP, KAFKA_SNAPPY, KAFKA_LZ4, KAFKA_ZSTD };
enum { KAFKA_MAX_INFLATED_BYTES = 4 << 20, KAFKA_MAX_LARGE_BYTES = 16 << 20 };
enum { KAFKA_MAX_HUGE_BYTES = 1 << 30 }; /* for the batches of Kafka's own brokers */

/* The faults of bytes that can be decoded nevertheless, from the least to the worst. */
enum kafka_flaw {
    KAFKA_SOUND,
    KAFKA_UNUSUAL,  /* some clients reject them, such as a second frame */
    KAFKA_INVALID,  /* they break their format. Only version 0.7 has stored such batches */
    KAFKA_AMBIGUOUS /* likewise, and decoders return different bytes for them */
};
static inline void kafka_note_flaw(enum kafka_flaw *worst, enum kafka_flaw flaw, bool has_it) {
    if (has_it && flaw > *worst) *worst = flaw;
}

struct kafka_inflated {
    uint8_t *data;   /* has room for kafka_inflated_limit */
    bool is_checked; /* the input is known to be sound, which permits a faster decoder */
    bool is_large, is_huge;
    size_t size_bytes;
    enum kafka_flaw flaw;
};
static inline unsigned kafka_inflated_limit(const struct kafka_inflated *out) {
    if (out->is_huge) return KAFKA_MAX_HUGE_BYTES;
    return out->is_large ? KAFKA_MAX_LARGE_BYTES : KAFKA_MAX_INFLATED_BYTES;
}
/* Fills *out, in which the caller sets only the first four fields. Trusts no size in the input.
 * Returns CORRUPT_MESSAGE, MESSAGE_TOO_LARGE, UNSUPPORTED_COMPRESSION_TYPE, or STORAGE_ERROR if out
 * of memory. */
enum kafka_error kafka_inflate(enum kafka_codec codec, struct slice in, struct kafka_inflated *out);
/* Does the same with the smallest of the permitted limits that suffices. The caller sets only
 * is_checked, and frees out->data after any result. */
enum kafka_error kafka_inflate_growing(enum kafka_codec codec, struct slice in, bool may_be_large,
                                       bool may_be_huge, struct kafka_inflated *out);
/* Appends a frame of any codec but KAFKA_PLAIN. Sets out->failed if out of memory. */
void kafka_deflate(enum kafka_codec codec, struct slice in, struct buffer *out);

#endif
