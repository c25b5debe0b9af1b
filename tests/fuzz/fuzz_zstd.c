/* Decodes any bytes as frames of zstd, and compares the result with libzstd. Then compresses the
 * input at the level in its first byte: that frame must be decoded to the input. */
#include "fuzz.h"
#include "tests/unit/zstd_stage.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    const struct slice input = {data, size_bytes};
    struct slice plain;
    if (size_bytes == 0) return 0;
    fuzz_accepted(zstd_stage_judge(input, &plain) != ZSTD_STAGE_REFUSED);
    size_t room = ZSTD_compressBound(size_bytes);
    uint8_t *frame = malloc(room);
    size_t n = ZSTD_compress(frame, room, data, size_bytes, data[0] % 12 - 2);
    CHECK(zstd_stage_judge((struct slice){frame, n}, &plain) <= KAFKA_UNUSUAL);
    CHECK(slice_compare(plain, input) == 0);
    free(frame);
    return 0;
}
