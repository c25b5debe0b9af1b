/* Tests the decoder for the frames of producers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdio.h>
#include <xxhash.h>

#include "base/clock.h"
#include "zstd_stage.h"

#define BYTES(...) ((struct slice){(uint8_t[]){__VA_ARGS__}, sizeof(uint8_t[]){__VA_ARGS__}})
#define MAGIC      0x28, 0xb5, 0x2f, 0xfd

/* Draws stretches of noise, of few symbols, of one byte, and of earlier text. */
static void draw_text(uint64_t *rng, uint8_t *text, size_t size_bytes) {
    uint64_t longest = UINT64_C(1) << rng_between(rng, 2, 17);
    for (size_t at = 0; at < size_bytes;) {
        uint64_t kind = rng_between(rng, 0, 5), back = at ? rng_between(rng, 1, at) : 0;
        uint64_t n_symbols = kind == 0 ? 256 : kind == 1 ? 1 : rng_between(rng, 2, 60);
        for (size_t end = min_u64(at + rng_between(rng, 1, longest), size_bytes); at < end; at++)
            text[at] = (uint8_t)(kind > 3 && back ? text[at - back] : rng_next(rng) % n_symbols);
    }
}

/* Compresses with any level and window, in one piece or as a stream with flushes. */
static size_t draw_frame(uint64_t *rng, struct slice text, uint8_t *frame, size_t room) {
    ZSTD_CCtx *c = ZSTD_createCCtx();
    ZSTD_outBuffer out = {.size = room};
    out.dst = frame;
    ZSTD_CCtx_setParameter(c, ZSTD_c_compressionLevel, (int)rng_between(rng, 0, 11) - 2);
    ZSTD_CCtx_setParameter(c, ZSTD_c_windowLog, (int)rng_between(rng, 10, 19));
    ZSTD_CCtx_setParameter(c, ZSTD_c_checksumFlag, (int)rng_between(rng, 0, 1));
    ZSTD_inBuffer in = {text.data, 0, 0};
    for (unsigned n = (unsigned)rng_between(rng, 0, 3); n > 0; n--) {
        in.size = rng_between(rng, in.size, text.size_bytes);
        assert_int_equal(ZSTD_compressStream2(c, &out, &in, ZSTD_e_flush), 0);
    }
    in.size = text.size_bytes;
    assert_int_equal(ZSTD_compressStream2(c, &out, &in, ZSTD_e_end), 0);
    ZSTD_freeCCtx(c);
    return out.pos;
}

static void frames_of_libzstd_are_sound_and_their_damage_is_judged(void **state) {
    static uint8_t text[300000], frame[2 * sizeof text];
    unsigned n_sound = 0;
    struct slice plain;
    (void)state;
    for (uint64_t seed = 1; seed <= 300; seed++) {
        uint64_t rng = seed;
        const struct slice sent = {text, rng_between(&rng, 1, seed % 10 ? 5000 : sizeof text)};
        draw_text(&rng, text, sent.size_bytes);
        const struct slice packed = {frame, draw_frame(&rng, sent, frame, sizeof frame)};
        unsigned flaw = zstd_stage_judge(packed, &plain);
        assert_in_range(flaw, KAFKA_SOUND, KAFKA_UNUSUAL);
        assert_int_equal(slice_compare(plain, sent), 0);
        n_sound += flaw == KAFKA_SOUND;
        for (int i = 0; i < 20; i++) {
            uint64_t bit = rng_between(&rng, 0, 8 * packed.size_bytes - 1);
            frame[bit / 8] ^= (uint8_t)(1 << bit % 8);
            (void)zstd_stage_judge(packed, &plain);
            frame[bit / 8] ^= (uint8_t)(i % 4 ? 1 << bit % 8 : 0);
        }
    }
    assert_in_range(n_sound, 295, 300);
}

static void each_kind_of_frame_has_its_flaw(void **state) {
/* A block with the literal "x", and one match of it. Each table has a single symbol. */
#define MATCH(modes, ...) 8, 'x', 1, modes, __VA_ARGS__
    const struct {
        struct slice frame;
        unsigned flaw;
    } cases[] = {
        {BYTES(MAGIC, 0, 0, 0x45, 0, 0, MATCH(0x54, 1, 0, 0, 1)), KAFKA_SOUND},
        {BYTES(MAGIC, 0, 0, 0x45, 0, 0, MATCH(0x55, 1, 0, 0, 1)), KAFKA_INVALID},   /* reserved */
        {BYTES(MAGIC, 0, 0, 0x45, 0, 0, MATCH(0x54, 1, 0, 0, 2)), KAFKA_AMBIGUOUS}, /* a bit more */
        {BYTES(MAGIC, 0, 0, 0x45, 0, 0, MATCH(0x54, 1, 0, 32, 1)), KAFKA_AMBIGUOUS}, /* one less */
        {BYTES(MAGIC, 0, 0, 0x45, 0, 0, MATCH(0x54, 1, 2, 0, 5)), ZSTD_STAGE_REFUSED}, /* too far */
        {BYTES(MAGIC, 0, 0, 0x45, 0, 0, MATCH(0x54, 2, 0, 0, 1)), ZSTD_STAGE_REFUSED},
        /* From zstd's doc/decompressor_permissive.md: the offset 0, and truncated states. */
        {BYTES(MAGIC, 0, 0, 0x45, 0, 0, 8, 0, 2, 0, 0x2f, 0x43, 0x0b, 0xae), KAFKA_INVALID},
        {BYTES(MAGIC, 0, 0, 0x55, 0, 0, 0x72, 0x80, 1, 4, 0x20, 0x7e, 0x1f, 2, 0xaa, 0),
         KAFKA_AMBIGUOUS},
        {BYTES(MAGIC, 0, 0, 0x25, 0, 0, 8, 'x', 0x80, 0), KAFKA_UNUSUAL}, /* a long form of 0 */
        {BYTES(MAGIC, 0, 0, 0x03, 0x20, 0, 'x'), KAFKA_SOUND},   /* a run that fills the window */
        {BYTES(MAGIC, 0, 0, 0x0b, 0x20, 0, 'x'), KAFKA_UNUSUAL}, /* one that exceeds it */
        {BYTES(MAGIC, 0, 0, 0x03, 0x20, 0, 'x', 0), ZSTD_STAGE_REFUSED},
        {BYTES(MAGIC, 1, 0, 7, 0x03, 0x20, 0, 'x'), ZSTD_STAGE_REFUSED},          /* a dictionary */
        {BYTES(MAGIC, 4, 0, 0x03, 0x20, 0, 'x', 1, 2, 3, 4), ZSTD_STAGE_REFUSED}, /* a checksum */
        {BYTES(MAGIC, 32, 2, 0x0b, 0, 0, 'x'), ZSTD_STAGE_REFUSED}};              /* a wrong size */
    struct slice plain;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        if (zstd_stage_judge(cases[i].frame, &plain) != cases[i].flaw) fail_msg("case %zu", i);
}

/* Members derive keys from such frames, so all versions of replog must agree on these numbers. */
static void the_meaning_of_damaged_frames_never_changes(void **state) {
    uint8_t frame[2000];
    FILE *file = fopen(TEST_DATA_DIR "/orders.zst", "rb");
    const struct slice packed = {frame, fread(frame, 1, sizeof frame, file)};
    uint64_t hash = 0, counts[ZSTD_STAGE_REFUSED + 1] = {0};
    struct slice plain;
    (void)state;
    assert_int_equal(fclose(file), 0);
    for (size_t bit = 0; bit < 8 * packed.size_bytes; bit++) {
        frame[bit / 8] ^= (uint8_t)(1 << bit % 8);
        counts[zstd_stage_judge(packed, &plain)]++;
        hash = XXH64(plain.data, plain.size_bytes, hash);
        frame[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
    assert_int_equal(counts[KAFKA_INVALID], 2);
    assert_int_equal(counts[KAFKA_AMBIGUOUS], 838);
    assert_int_equal(hash, UINT64_C(0xd63731212b879bac));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(frames_of_libzstd_are_sound_and_their_damage_is_judged),
        cmocka_unit_test(each_kind_of_frame_has_its_flaw),
        cmocka_unit_test(the_meaning_of_damaged_frames_never_changes)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
