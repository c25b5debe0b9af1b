/* inflate.h: decompresses the records of a batch. Thread-safe. */
#ifndef KAFKA_INFLATE_H
#define KAFKA_INFLATE_H

#include "base/bytes.h"
#include "kafka/errors.h"

enum kafka_codec { KAFKA_PLAIN, KAFKA_GZIP, KAFKA_SNAPPY, KAFKA_LZ4, KAFKA_ZSTD };
enum { KAFKA_MAX_INFLATED_BYTES = 4 << 20 };

/* Writes the result to `out`, which has room for KAFKA_MAX_INFLATED_BYTES, and sets *size_bytes.
 * Trusts no size in the input. Returns CORRUPT_MESSAGE, MESSAGE_TOO_LARGE,
 * UNSUPPORTED_COMPRESSION_TYPE, or STORAGE_ERROR if out of memory. */
enum kafka_error kafka_inflate(enum kafka_codec codec, struct slice in, uint8_t *out,
                               size_t *size_bytes);

#endif
