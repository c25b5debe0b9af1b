/* zstd_frames.h: decodes frames of zstd (RFC 8878) that a producer has made. Thread-safe.
 *
 * libzstd guarantees its result only for valid frames, and accepts many invalid ones. Its versions
 * accept different ones, and return different bytes for some. But members must derive the same keys
 * from a block, and consumers have other decoders. So this decoder checks every rule of the format,
 * and its result depends on the input alone. Frames that have passed it are left to libzstd.
 *
 * Version 0.7 has stored invalid frames. They get the meaning that libzstd 1.5.4 gives them, as far
 * as that is defined. This meaning is a stored format, and must not change. */
#ifndef KAFKA_BATCHES_ZSTD_FRAMES_H
#define KAFKA_BATCHES_ZSTD_FRAMES_H

#include "kafka/batches/inflate.h"

/* Does the same as kafka_inflate for KAFKA_ZSTD. */
enum kafka_error zstd_frames_decode(struct slice in, struct kafka_inflated *out);

#endif
