#include "kafka/inflate.h"

#include <lz4frame.h>
#include <snappy-c.h>
#define ZLIB_CONST
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "kafka/codec.h"

enum { LIMIT = KAFKA_MAX_INFLATED_BYTES, ZSTD_LEVEL = 1 };
/* In the header of a frame: the magic number (4), the flags (1), and zstd's window (1). */
enum {
    AT_FLAGS = 4,
    AT_WINDOW = 5,
    GZIP_MAGIC = 0x8b1f,
    LZ4_MAGIC = 0x184d2204,
    LZ4_SKIPPABLE_MAGIC = 0x184d2a50, /* with any lowest four bits */
    LZ4_INDEPENDENT = 32,
    LZ4_DICTIONARY = 1,
    ZSTD_NO_WINDOW = 32,
    ZSTD_USUAL_WINDOW = 17 << 3 /* 128 MiB, the default limit of decoders */
};

/* As in Kafka, gzip and LZ4 may have padding: bytes after a frame that begin no further one. */
static enum kafka_error inflate_gzip(struct slice in, struct kafka_inflated *out) {
    z_stream z = {.next_in = in.data, .avail_in = (uInt)in.size_bytes, .avail_out = LIMIT};
    z.next_out = out->data;
    if (inflateInit2(&z, 16 + MAX_WBITS) != Z_OK) return KAFKA_STORAGE_ERROR;
    int result = inflate(&z, Z_FINISH);
    out->is_unusual = z.avail_in > 0;
    while (result == Z_STREAM_END && z.avail_in >= 2 && get_u16(z.next_in) == GZIP_MAGIC &&
           inflateReset(&z) == Z_OK)
        result = inflate(&z, Z_FINISH); /* a further member */
    out->size_bytes = LIMIT - z.avail_out;
    (void)inflateEnd(&z);
    if (result == Z_STREAM_END) return KAFKA_OK;
    if (result == Z_MEM_ERROR) return KAFKA_STORAGE_ERROR;
    return z.avail_out == 0 ? KAFKA_MESSAGE_TOO_LARGE : KAFKA_CORRUPT_MESSAGE;
}

/* Appends one raw block. */
static enum kafka_error add_snappy(struct slice in, struct kafka_inflated *out) {
    size_t n;
    if (snappy_uncompressed_length((const char *)in.data, in.size_bytes, &n) != SNAPPY_OK)
        return KAFKA_CORRUPT_MESSAGE;
    if (n > LIMIT - out->size_bytes) return KAFKA_MESSAGE_TOO_LARGE;
    if (snappy_uncompress((const char *)in.data, in.size_bytes, (char *)out->data + out->size_bytes,
                          &n))
        return KAFKA_CORRUPT_MESSAGE;
    out->size_bytes += n;
    return KAFKA_OK;
}

/* Java's library writes a header with two versions, and then each block after its length. */
static enum kafka_error inflate_snappy(struct slice in, struct kafka_inflated *out) {
    static const uint8_t magic[8] = {0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0};
    struct cursor c = {.data = in.data, .size_bytes = in.size_bytes};
    const uint8_t *header = cursor_bytes(&c, 16);
    if (!header || memcmp(header, magic, sizeof magic) != 0) return add_snappy(in, out);
    enum kafka_error error = KAFKA_OK;
    out->is_unusual = kafka_get(header + 8, 4) != 1 || kafka_get(header + 12, 4) != 1;
    while (error == KAFKA_OK && c.offset < c.size_bytes) {
        if (c.size_bytes - c.offset >= 16 && memcmp(c.data + c.offset, magic, sizeof magic) == 0) {
            c.offset += 16; /* a further stream */
            out->is_unusual = true;
            continue;
        }
        struct slice block = {.size_bytes = __builtin_bswap32(cursor_u32(&c))};
        block.data = cursor_bytes(&c, block.size_bytes);
        error = block.data ? add_snappy(block, out) : KAFKA_CORRUPT_MESSAGE;
    }
    return error;
}

static bool begins_lz4_frame(struct slice in) {
    uint32_t magic = in.size_bytes >= 4 ? get_u32(in.data) : 0;
    return magic == LZ4_MAGIC || (magic & ~15u) == LZ4_SKIPPABLE_MAGIC;
}

static enum kafka_error inflate_lz4(struct slice in, struct kafka_inflated *out) {
    static const LZ4F_decompressOptions_t options = {.stableDst = 1};
    LZ4F_dctx *context;
    size_t result = 1; /* 0: a frame has ended */
    if (LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION)))
        return KAFKA_STORAGE_ERROR;
    out->is_unusual = in.size_bytes <= AT_FLAGS || get_u32(in.data) != LZ4_MAGIC ||
                      (in.data[AT_FLAGS] & (LZ4_INDEPENDENT | LZ4_DICTIONARY)) != LZ4_INDEPENDENT;
    for (size_t taken = 1; in.size_bytes > 0 && taken > 0 && !LZ4F_isError(result);) {
        size_t written = LIMIT - out->size_bytes;
        out->is_unusual |= result == 0;
        if (result == 0 && !begins_lz4_frame(in)) break;
        taken = in.size_bytes;
        result = LZ4F_decompress(context, out->data + out->size_bytes, &written, in.data, &taken,
                                 &options);
        in = (struct slice){in.data + taken, in.size_bytes - taken};
        out->size_bytes += written;
    }
    (void)LZ4F_freeDecompressionContext(context);
    if (result == 0) return KAFKA_OK;
    return out->size_bytes == LIMIT ? KAFKA_MESSAGE_TOO_LARGE : KAFKA_CORRUPT_MESSAGE;
}

/* In a single pass, the output is the window. So a frame cannot demand memory. */
static enum kafka_error inflate_zstd(struct slice in, struct kafka_inflated *out) {
    size_t result = ZSTD_decompress(out->data, LIMIT, in.data, in.size_bytes);
    ZSTD_ErrorCode code = ZSTD_getErrorCode(result);
    if (code == ZSTD_error_dstSize_tooSmall) return KAFKA_MESSAGE_TOO_LARGE;
    if (code == ZSTD_error_memory_allocation) return KAFKA_STORAGE_ERROR;
    if (code != ZSTD_error_no_error) return KAFKA_CORRUPT_MESSAGE;
    out->size_bytes = result;
    out->is_unusual =
        in.size_bytes <= AT_WINDOW || get_u32(in.data) != ZSTD_MAGICNUMBER ||
        (!(in.data[AT_FLAGS] & ZSTD_NO_WINDOW) && in.data[AT_WINDOW] > ZSTD_USUAL_WINDOW) ||
        ZSTD_findFrameCompressedSize(in.data, in.size_bytes) != in.size_bytes;
    return KAFKA_OK;
}

enum kafka_error kafka_inflate(enum kafka_codec codec, struct slice in,
                               struct kafka_inflated *out) {
    if (codec == KAFKA_GZIP) return inflate_gzip(in, out);
    if (codec == KAFKA_SNAPPY) return inflate_snappy(in, out);
    if (codec == KAFKA_LZ4) return inflate_lz4(in, out);
    if (codec == KAFKA_ZSTD) return inflate_zstd(in, out);
    return KAFKA_UNSUPPORTED_COMPRESSION_TYPE;
}

/* ---- Compression. Each function returns the size of its result, or 0 if out of memory. */

static size_t deflate_gzip(struct slice in, uint8_t *out, size_t room) {
    z_stream z = {.next_in = in.data, .avail_in = (uInt)in.size_bytes, .avail_out = (uInt)room};
    z.next_out = out;
    if (deflateInit2(&z, Z_BEST_SPEED, Z_DEFLATED, 16 + MAX_WBITS, 8, Z_DEFAULT_STRATEGY) != Z_OK)
        return 0;
    size_t n = deflate(&z, Z_FINISH) == Z_STREAM_END ? z.total_out : 0;
    (void)deflateEnd(&z);
    return n;
}

static size_t deflate_any(enum kafka_codec codec, struct slice in, uint8_t *out, size_t room) {
    static const LZ4F_preferences_t lz4 = {.frameInfo.blockMode = LZ4F_blockIndependent};
    if (codec == KAFKA_GZIP) return deflate_gzip(in, out, room);
    if (codec == KAFKA_SNAPPY) /* one raw block, as from librdkafka */
        return snappy_compress((const char *)in.data, in.size_bytes, (char *)out, &room) ? 0 : room;
    size_t n = codec == KAFKA_LZ4 ? LZ4F_compressFrame(out, room, in.data, in.size_bytes, &lz4)
                                  : ZSTD_compress(out, room, in.data, in.size_bytes, ZSTD_LEVEL);
    return (codec == KAFKA_LZ4 ? LZ4F_isError(n) : ZSTD_isError(n)) ? 0 : n;
}

void kafka_deflate(enum kafka_codec codec, struct slice in, struct buffer *out) {
    size_t room = snappy_max_compressed_length(in.size_bytes) + 256; /* no codec needs more */
    uint8_t *at = buffer_extend(out, room);
    size_t n = at ? deflate_any(codec, in, at, room) : 0;
    out->failed = n == 0;
    if (n) out->size_bytes -= room - n;
}
