/* zstd_stage.h: compares the decoder of kafka/batches/zstd_frames.h with libzstd, for unit tests
 * and fuzz targets. Header-only. */
#ifndef TESTS_UNIT_ZSTD_STAGE_H
#define TESTS_UNIT_ZSTD_STAGE_H

#include <zstd.h>

#include "base/check.h"
#include "kafka/batches/inflate.h"

enum { ZSTD_STAGE_REFUSED = KAFKA_AMBIGUOUS + 1 };

/* Returns the flaw of any bytes, or ZSTD_STAGE_REFUSED. *plain is valid until the next call. If the
 * bytes are sound, libzstd must decode them alike, also in small steps as consumers do. */
static inline unsigned zstd_stage_judge(struct slice frames, struct slice *plain) {
    static uint8_t own[KAFKA_MAX_INFLATED_BYTES], other[KAFKA_MAX_INFLATED_BYTES];
    static ZSTD_DStream *stream;
    struct kafka_inflated a = {.data = own}, b = {.data = other, .is_checked = true};
    *plain = (struct slice){own, 0};
    if (kafka_inflate(KAFKA_ZSTD, frames, &a)) return ZSTD_STAGE_REFUSED;
    plain->size_bytes = a.size_bytes;
    if (a.flaw) return a.flaw;
    CHECK(!kafka_inflate(KAFKA_ZSTD, frames, &b));
    CHECK(!slice_compare(*plain, (struct slice){other, b.size_bytes}));
    if (!stream) stream = ZSTD_createDStream();
    ZSTD_outBuffer out = {memset(other, 0, b.size_bytes), sizeof other, 0};
    for (ZSTD_inBuffer in = {frames.data, 0, 0}; in.pos < frames.size_bytes;) {
        in.size = min_u64(in.size + 7 + in.size, frames.size_bytes);
        CHECK(!ZSTD_isError(ZSTD_decompressStream(stream, &out, &in)));
    }
    CHECK(!slice_compare(*plain, (struct slice){other, out.pos}));
    return KAFKA_SOUND;
}

#endif
