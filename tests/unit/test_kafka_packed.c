/* Tests packed blocks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/clock.h"
#include "packed_stage.h"

enum { ROUNDS = 400 };

static struct block_builder draw_records(uint64_t *rng) {
    uint8_t bytes[300];
    for (size_t i = 0; i < sizeof bytes; i++) bytes[i] = (uint8_t)rng_next(rng);
    return packed_stage_records(&(struct cursor){.data = bytes, .size_bytes = sizeof bytes});
}

static void every_append_unpacks_to_its_plain_block(void **state) {
    uint64_t rng = 1;
    unsigned n_with_flags[2 * PACKING_PRIVATE] = {0};
    (void)state;
    for (unsigned i = 0; i < ROUNDS; i++) {
        struct block_builder records = draw_records(&rng);
        struct kafka_intake in = packed_stage_append(&records, KAFKA_GZIP + i % 4, i % 3 == 0);
        if (in.block) n_with_flags[block_packing(in.block->data).flags]++;
        packed_stage_damage(&in, i, (uint8_t)rng_next(&rng));
    }
    for (unsigned i = 0; i < 2 * PACKING_PRIVATE; i++)
        assert_in_range(n_with_flags[i], ROUNDS / 10, ROUNDS);
}

static void every_batch_unpacks_to_its_plain_block(void **state) {
    uint64_t rng = 2;
    unsigned n_packed = 0;
    (void)state;
    for (unsigned i = 0; i < ROUNDS; i++) {
        struct block_builder records = draw_records(&rng);
        struct buffer batch = packed_stage_batch(&records, i % 5, i % 3 == 0);
        struct kafka_intake in = packed_stage_produce(kafka_stage_slice(&batch), i % 19);
        n_packed += (in.flags & BLOCK_PACKED) != 0;
        packed_stage_damage(&in, i, (uint8_t)rng_next(&rng));
        buffer_free(&batch);
    }
    assert_in_range(n_packed, ROUNDS / 2, ROUNDS);
}

/* Returns true if the log keeps the compressed bytes of two records. Frees these bytes. */
static bool is_kept(unsigned codec, struct buffer body) {
    struct buffer batch = kafka_stage_batch(codec, 2, &body);
    struct kafka_intake in = packed_stage_produce(kafka_stage_slice(&batch), 0);
    assert_non_null(in.block);
    bool is_found = memmem(in.block->data, in.block->size_bytes, body.data, body.size_bytes);
    blob_unref(in.block);
    buffer_free(&batch);
    buffer_free(&body);
    return is_found;
}

#define BYTES(...) ((struct slice){(uint8_t[]){__VA_ARGS__}, sizeof(uint8_t[]){__VA_ARGS__}})
#define FIRST      12, 0, 0, 0, 1, 1, 0
#define SECOND     12, 0, 0, 2, 1, 1, 0

static void only_batches_that_every_client_reads_are_kept(void **state) {
    const struct slice odd[] = {BYTES(FIRST, FIRST),                     /* an offset twice */
                                BYTES(FIRST, 12, 1, 0, 2, 1, 1, 0),      /* an attribute */
                                BYTES(FIRST, 140, 0, 0, 0, 2, 1, 1, 0)}; /* a padded length */
    (void)state;
    for (unsigned codec = KAFKA_GZIP; codec <= KAFKA_ZSTD; codec++) {
        assert_true(is_kept(codec, kafka_stage_pack(codec, BYTES(FIRST, SECOND))));
        for (size_t i = 0; i < sizeof odd / sizeof odd[0]; i++)
            assert_false(is_kept(codec, kafka_stage_pack(codec, odd[i])));
        if (codec == KAFKA_SNAPPY) continue;
        struct buffer frames = kafka_stage_pack(codec, BYTES(FIRST));
        struct buffer second = kafka_stage_pack(codec, BYTES(SECOND));
        buffer_append(&frames, second.data, second.size_bytes);
        buffer_free(&second);
        assert_false(is_kept(codec, frames));
    }
    for (uint8_t window = 17 << 3; window <= 18 << 3; window += 8) {
        const struct slice frame =
            BYTES(0x28, 0xb5, 0x2f, 0xfd, 0, window, 14 << 3 | 1, 0, 0, FIRST, SECOND);
        assert_int_equal(is_kept(KAFKA_ZSTD, kafka_stage_pack(KAFKA_PLAIN, frame)),
                         window == 17 << 3);
    }
}

static void padded_frames_and_joined_streams_are_encoded_again(void **state) {
    static const uint8_t zeros[30];
    static const enum kafka_codec codecs[] = {KAFKA_GZIP, KAFKA_LZ4};
    (void)state;
    for (size_t i = 0; i < sizeof codecs / sizeof codecs[0]; i++)
        for (size_t n = 1; n <= sizeof zeros; n++) {
            struct buffer frame = kafka_stage_pack(codecs[i], BYTES(FIRST, SECOND));
            buffer_append(&frame, zeros, n);
            assert_false(is_kept(codecs[i], frame));
        }
/* Java's header, and a block with a literal of seven bytes */
#define STREAM 0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 9, 7, 6 << 2
    const struct slice streams = BYTES(STREAM, FIRST, STREAM, SECOND);
    assert_false(is_kept(KAFKA_SNAPPY, kafka_stage_pack(KAFKA_PLAIN, streams)));
}

/* Returns the error for a batch of two records. */
static enum kafka_error error_of(unsigned codec, struct slice frame) {
    struct buffer body = kafka_stage_pack(KAFKA_PLAIN, frame);
    struct buffer batch = kafka_stage_batch(codec, 2, &body);
    struct kafka_intake in = {.log = slice_of_text("a")};
    enum kafka_error error = kafka_batch_take(kafka_stage_slice(&batch), &in);
    blob_unref(in.block);
    buffer_free(&batch);
    buffer_free(&body);
    return error;
}

#define LZ4_HEAD   4, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82
#define LZ4_RAW(n) n, 0, 0, 0x80
#define LZ4_END    0, 0, 0, 0

static void invalid_frames_are_refused_although_the_libraries_take_them(void **state) {
    (void)state;
    for (uint8_t is_invalid = 0; is_invalid <= 1; is_invalid++) {
        enum kafka_error wanted = is_invalid ? KAFKA_CORRUPT_MESSAGE : KAFKA_OK;
        /* The value of the first record is a zero and a match of it; of the offset 0 if invalid. */
        const struct slice lz4 = BYTES(LZ4_HEAD, 19, 0, 0, 0, 0x70, 22, 0, 0, 0, 1, 10, 0,
                                       !is_invalid, 0, 0x80, 0, SECOND, LZ4_END);
        /* Likewise; with a reserved bit in the modes of the tables if invalid. */
        const struct slice zstd = BYTES(0x28, 0xb5, 0x2f, 0xfd, 0, 0, 0xb5, 0, 0, 15 << 3, 22, 0, 0,
                                        0, 1, 10, 0, 0, SECOND, 1, 0x54 | is_invalid, 7, 0, 1, 1);
        assert_int_equal(error_of(KAFKA_LZ4, lz4), wanted);
        assert_int_equal(error_of(KAFKA_ZSTD, zstd), wanted);
    }
}

static void a_batch_of_countless_empty_blocks_is_refused_unread(void **state) {
    (void)state;
    for (size_t n = 1 << 10; n <= 3 << 20; n *= 3 << 10) {
        struct buffer frame = kafka_stage_pack(KAFKA_PLAIN, BYTES(0x28, 0xb5, 0x2f, 0xfd, 0, 0));
        memset(buffer_extend(&frame, 3 * n), 0, 3 * n);
        const struct slice last = BYTES(14 << 3 | 1, 0, 0, FIRST, SECOND);
        buffer_append(&frame, last.data, last.size_bytes);
        assert_int_equal(error_of(KAFKA_ZSTD, kafka_stage_slice(&frame)),
                         n == 1 << 10 ? KAFKA_OK : KAFKA_MESSAGE_TOO_LARGE);
        buffer_free(&frame);
    }
}

static void empty_blocks_and_named_gzip_streams_are_encoded_again(void **state) {
    const struct slice whole = BYTES(LZ4_HEAD, LZ4_RAW(7), FIRST, LZ4_RAW(7), SECOND, LZ4_END);
    const struct slice with_empty =
        BYTES(LZ4_HEAD, LZ4_RAW(7), FIRST, LZ4_RAW(0), LZ4_RAW(7), SECOND, LZ4_END);
    struct buffer gzip = kafka_stage_pack(KAFKA_GZIP, BYTES(FIRST, SECOND)), named = {0};
    (void)state;
    assert_true(is_kept(KAFKA_LZ4, kafka_stage_pack(KAFKA_PLAIN, whole)));
    assert_false(is_kept(KAFKA_LZ4, kafka_stage_pack(KAFKA_PLAIN, with_empty)));
    gzip.data[3] = 8;
    buffer_append(&named, gzip.data, 10);
    buffer_append(&named, "name", 5);
    buffer_append(&named, gzip.data + 10, gzip.size_bytes - 10);
    assert_false(is_kept(KAFKA_GZIP, named));
    buffer_free(&gzip);
}

static void a_last_sequence_with_the_length_of_a_match_is_encoded_again(void **state) {
    (void)state;
    for (uint8_t length = 0; length < 16; length++) {
        const struct slice frame =
            BYTES(LZ4_HEAD, 15, 0, 0, 0, 14 << 4 | length, FIRST, SECOND, LZ4_END);
        assert_int_equal(is_kept(KAFKA_LZ4, kafka_stage_pack(KAFKA_PLAIN, frame)), length == 0);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_append_unpacks_to_its_plain_block),
        cmocka_unit_test(every_batch_unpacks_to_its_plain_block),
        cmocka_unit_test(invalid_frames_are_refused_although_the_libraries_take_them),
        cmocka_unit_test(empty_blocks_and_named_gzip_streams_are_encoded_again),
        cmocka_unit_test(a_last_sequence_with_the_length_of_a_match_is_encoded_again),
        cmocka_unit_test(a_batch_of_countless_empty_blocks_is_refused_unread),
        cmocka_unit_test(padded_frames_and_joined_streams_are_encoded_again),
        cmocka_unit_test(only_batches_that_every_client_reads_are_kept)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
