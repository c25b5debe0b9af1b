#include "kafka/batches/inflate.h"

#include <lz4frame.h>
#include <snappy-c.h>
#include <stdlib.h>
#define ZLIB_CONST
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "kafka/codec.h"
#include "kafka/batches/zstd_frames.h"

/* With a lower level of gzip, a batch would be over 15% larger than its producer's. */
enum { ZSTD_LEVEL = 1, GZIP_LEVEL = 5 };
enum {
    GZIP_MAGIC = 0x8b1f,
    GZIP_AT_FLAGS = 3,
    GZIP_TEXT = 1, /* the other flags add fields, whose size some decoders limit */
    LZ4_MAGIC = 0x184d2204,
    LZ4_SKIPPABLE_MAGIC = 0x184d2a50 /* with any lowest four bits */
};
/* The flags of an LZ4 frame. */
enum {
    LZ4_DICTIONARY = 1,
    LZ4_CONTENT_CHECKSUM = 4,
    LZ4_CONTENT_SIZE = 8,
    LZ4_BLOCK_CHECKSUMS = 16,
    LZ4_INDEPENDENT = 32
};

static void note_unusual(struct kafka_inflated *out, bool is_unusual) {
    kafka_note_flaw(&out->flaw, KAFKA_UNUSUAL, is_unusual);
}

/* As in Kafka, gzip and LZ4 may have padding: bytes after a frame that begin no further one. */
static enum kafka_error inflate_gzip(struct slice in, struct kafka_inflated *out) {
    z_stream z = {.next_in = in.data,
                  .avail_in = (uInt)in.size_bytes,
                  .avail_out = kafka_inflated_limit(out)};
    z.next_out = out->data;
    if (inflateInit2(&z, 16 + MAX_WBITS) != Z_OK) return KAFKA_STORAGE_ERROR;
    int result = inflate(&z, Z_FINISH);
    note_unusual(out, result == Z_STREAM_END &&
                          (z.avail_in > 0 || (in.data[GZIP_AT_FLAGS] & ~GZIP_TEXT)));
    while (result == Z_STREAM_END && z.avail_in >= 2 && get_u16(z.next_in) == GZIP_MAGIC &&
           inflateReset(&z) == Z_OK)
        result = inflate(&z, Z_FINISH); /* a further member */
    out->size_bytes = kafka_inflated_limit(out) - z.avail_out;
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
    if (n > kafka_inflated_limit(out) - out->size_bytes) return KAFKA_MESSAGE_TOO_LARGE;
    if (snappy_uncompress((const char *)in.data, in.size_bytes, (char *)out->data + out->size_bytes,
                          &n))
        return KAFKA_CORRUPT_MESSAGE;
    out->size_bytes += n;
    note_unusual(out, n == 0);
    return KAFKA_OK;
}

/* Java's library writes a header with two versions, and then each block after its length. */
static enum kafka_error inflate_snappy(struct slice in, struct kafka_inflated *out) {
    static const uint8_t magic[8] = {0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0};
    struct cursor c = {.data = in.data, .size_bytes = in.size_bytes};
    const uint8_t *header = cursor_bytes(&c, 16);
    if (!header || memcmp(header, magic, sizeof magic) != 0) return add_snappy(in, out);
    enum kafka_error error = KAFKA_OK;
    note_unusual(out, kafka_get(header + 8, 4) != 1 || kafka_get(header + 12, 4) != 1);
    while (error == KAFKA_OK && c.offset < c.size_bytes) {
        if (c.size_bytes - c.offset >= 16 && memcmp(c.data + c.offset, magic, sizeof magic) == 0) {
            c.offset += 16; /* a further stream */
            note_unusual(out, true);
            continue;
        }
        struct slice block = {.size_bytes = __builtin_bswap32(cursor_u32(&c))};
        block.data = cursor_bytes(&c, block.size_bytes);
        error = block.data ? add_snappy(block, out) : KAFKA_CORRUPT_MESSAGE;
    }
    return error;
}

static bool begins_lz4_frame(struct cursor c) {
    uint32_t magic = cursor_u32(&c);
    return magic == LZ4_MAGIC || (magic & ~15u) == LZ4_SKIPPABLE_MAGIC;
}

/* Returns the flaw of a block that liblz4 has decoded. liblz4 fills a match of the offset 0 with
 * zeros, and other decoders refuse it. It also ignores the length of a match in the last sequence,
 * which has none, whereas Go's decoder then looks for that match. */
static enum kafka_flaw judge_lz4_block(const uint8_t *at, const uint8_t *end) {
    while (at < end) {
        size_t token = *at++, n_literals = token >> 4;
        for (bool goes_on = n_literals == 15; goes_on && at < end; n_literals += *at++)
            goes_on = *at == 255;
        if (n_literals + 2 > (size_t)(end - at)) return token & 15 ? KAFKA_UNUSUAL : KAFKA_SOUND;
        if (get_u16(at + n_literals) == 0) return KAFKA_INVALID;
        at += n_literals + 2;
        for (bool goes_on = (token & 15) == 15; goes_on && at < end;) goes_on = *at++ == 255;
    }
    return KAFKA_SOUND;
}

/* Finds the flaws of the frames that liblz4 has decoded. */
static void check_lz4(struct slice in, struct kafka_inflated *out) {
    struct cursor c = {.data = in.data, .size_bytes = in.size_bytes};
    while (begins_lz4_frame(c)) {
        bool is_skipped = cursor_u32(&c) != LZ4_MAGIC;
        note_unusual(out, is_skipped || c.offset > 4);
        if (is_skipped) {
            (void)cursor_bytes(&c, cursor_u32(&c));
            continue;
        }
        unsigned flags = cursor_u8(&c);
        (void)cursor_u8(&c); /* the size of the blocks */
        note_unusual(out, (flags & (LZ4_INDEPENDENT | LZ4_DICTIONARY)) != LZ4_INDEPENDENT);
        note_unusual(out, (flags & LZ4_CONTENT_SIZE) && cursor_u64(&c) != out->size_bytes);
        (void)cursor_bytes(&c, flags & LZ4_DICTIONARY ? 5 : 1); /* its id, and a checksum */
        for (uint32_t head; (head = cursor_u32(&c));) {
            size_t n = head & INT32_MAX; /* the highest bit marks a block without compression */
            const uint8_t *block = cursor_bytes(&c, n + (flags & LZ4_BLOCK_CHECKSUMS ? 4 : 0));
            note_unusual(out, n == 0 || head == 1); /* an empty block ends the frame for Java */
            if (block && n == head)
                kafka_note_flaw(&out->flaw, judge_lz4_block(block, block + n), true);
        }
        (void)cursor_bytes(&c, flags & LZ4_CONTENT_CHECKSUM ? 4 : 0);
    }
    note_unusual(out, c.offset < c.size_bytes);
}

static enum kafka_error inflate_lz4(struct slice in, struct kafka_inflated *out) {
    static const LZ4F_decompressOptions_t options = {.stableDst = 1};
    LZ4F_dctx *context;
    size_t result = 1; /* 0: a frame has ended */
    if (LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION)))
        return KAFKA_STORAGE_ERROR;
    const struct slice whole = in;
    for (size_t taken = 1; in.size_bytes > 0 && taken > 0 && !LZ4F_isError(result);) {
        size_t written = kafka_inflated_limit(out) - out->size_bytes;
        if (result == 0 &&
            !begins_lz4_frame((struct cursor){.data = in.data, .size_bytes = in.size_bytes}))
            break;
        taken = in.size_bytes;
        result = LZ4F_decompress(context, out->data + out->size_bytes, &written, in.data, &taken,
                                 &options);
        in = (struct slice){in.data + taken, in.size_bytes - taken};
        out->size_bytes += written;
    }
    (void)LZ4F_freeDecompressionContext(context);
    if (result == 0 && !out->is_checked) check_lz4(whole, out);
    if (result == 0) return KAFKA_OK;
    return out->size_bytes == kafka_inflated_limit(out) ? KAFKA_MESSAGE_TOO_LARGE
                                                        : KAFKA_CORRUPT_MESSAGE;
}

/* In a single pass, the output is the window. So a frame cannot demand memory. */
static enum kafka_error inflate_zstd(struct slice in, struct kafka_inflated *out) {
    if (!out->is_checked) return zstd_frames_decode(in, out);
    size_t result = ZSTD_decompress(out->data, kafka_inflated_limit(out), in.data, in.size_bytes);
    ZSTD_ErrorCode code = ZSTD_getErrorCode(result);
    if (code == ZSTD_error_dstSize_tooSmall) return KAFKA_MESSAGE_TOO_LARGE;
    if (code == ZSTD_error_memory_allocation) return KAFKA_STORAGE_ERROR;
    if (code != ZSTD_error_no_error) return KAFKA_CORRUPT_MESSAGE;
    out->size_bytes = result;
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

enum kafka_error kafka_inflate_growing(enum kafka_codec codec, struct slice in, bool may_be_large,
                                       bool may_be_huge, struct kafka_inflated *out) {
    out->is_large = may_be_large && in.size_bytes > KAFKA_MAX_INFLATED_BYTES;
    for (;;) {
        out->data = malloc(kafka_inflated_limit(out));
        enum kafka_error error = out->data ? kafka_inflate(codec, in, out) : KAFKA_STORAGE_ERROR;
        if (error != KAFKA_MESSAGE_TOO_LARGE || out->is_huge ||
            !(out->is_large ? may_be_huge : may_be_large))
            return error;
        free(out->data);
        *out = (struct kafka_inflated){
            .is_checked = out->is_checked, .is_large = true, .is_huge = out->is_large};
    }
}

/* ---- Compression. Each function returns the size of its result, or 0 if out of memory. */

static size_t deflate_gzip(struct slice in, uint8_t *out, size_t room) {
    z_stream z = {.next_in = in.data, .avail_in = (uInt)in.size_bytes, .avail_out = (uInt)room};
    z.next_out = out;
    if (deflateInit2(&z, GZIP_LEVEL, Z_DEFLATED, 16 + MAX_WBITS, 8, Z_DEFAULT_STRATEGY) != Z_OK)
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
