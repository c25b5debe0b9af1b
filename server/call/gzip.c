#define ZLIB_CONST /* zlib only reads next_in */
#include "server/call/gzip.h"

#include <zlib.h>

enum { STEP_BYTES = 64 << 10, GZIP_ONLY = 16 /* added to the window bits */ };

replog_status gzip_inflate(const uint8_t *data, size_t size_bytes, size_t limit_bytes,
                           struct buffer *out) {
    z_stream z = {.next_in = data, .avail_in = (uInt)size_bytes};
    if (inflateInit2(&z, MAX_WBITS + GZIP_ONLY) != Z_OK) return REPLOG_RESOURCE_EXHAUSTED;
    int result = Z_OK;
    while (result == Z_OK && out->size_bytes <= limit_bytes) {
        size_t before = out->size_bytes;
        z.next_out = buffer_extend(out, STEP_BYTES);
        z.avail_out = STEP_BYTES;
        if (!z.next_out) break;
        result = inflate(&z, Z_NO_FLUSH);
        out->size_bytes = before + STEP_BYTES - z.avail_out;
    }
    bool is_complete = result == Z_STREAM_END && z.avail_in == 0;
    (void)inflateEnd(&z);
    if (out->failed || out->size_bytes > limit_bytes) return REPLOG_RESOURCE_EXHAUSTED;
    return is_complete ? REPLOG_OK : REPLOG_INVALID_ARGUMENT;
}
