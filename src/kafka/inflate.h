/* inflate.h: compresses and decompresses the records of a batch. Thread-safe. */
#ifndef KAFKA_INFLATE_H
#define KAFKA_INFLATE_H

#include "base/bytes.h"
#include "kafka/errors.h"

enum kafka_codec { KAFKA_PLAIN, KAFKA_GZIP, KAFKA_SNAPPY, KAFKA_LZ4, KAFKA_ZSTD };
enum { KAFKA_MAX_INFLATED_BYTES = 4 << 20 };

struct kafka_inflated {
    uint8_t *data; /* has room for KAFKA_MAX_INFLATED_BYTES */
    size_t size_bytes;
    bool is_unusual; /* some clients reject the input, such as a second frame */
};
/* Fills *out, in which the caller sets only `data`. Trusts no size in the input. Returns
 * CORRUPT_MESSAGE, MESSAGE_TOO_LARGE, UNSUPPORTED_COMPRESSION_TYPE, or STORAGE_ERROR if out of
 * memory. */
enum kafka_error kafka_inflate(enum kafka_codec codec, struct slice in, struct kafka_inflated *out);
/* Appends a frame of any codec but KAFKA_PLAIN. Sets out->failed if out of memory. */
void kafka_deflate(enum kafka_codec codec, struct slice in, struct buffer *out);

#endif
