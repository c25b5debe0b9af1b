/* Tests the messages, the batches and the producers of Kafka's protocol. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/clock.h"
#include "kafka_stage.h"

static void every_message_survives_and_no_part_of_one_is_accepted(void **state) {
    uint64_t rng = 74;
    uint8_t bytes[400];
    (void)state;
    for (size_t i = 0; kafka_type_at(i / 52); i++) {
        const struct kafka_type *type = kafka_type_at(i / 52);
        struct kafka_arena arena = {.limit_bytes = 1 << 28};
        struct buffer once = {0}, twice = {0};
        int version = (int)(i % 13);
        for (size_t k = 0; k < sizeof bytes; k++) bytes[k] = (uint8_t)rng_next(&rng);
        struct cursor choices = {.data = bytes, .size_bytes = sizeof bytes};
        kafka_encode(type, version, kafka_stage_message(type, &choices, &arena), &once);
        assert_true(kafka_stage_recode(type, version, kafka_stage_slice(&once), &arena, &twice));
        assert_int_equal(slice_compare(kafka_stage_slice(&once), kafka_stage_slice(&twice)), 0);
        for (size_t n = 0; n < once.size_bytes; n++)
            assert_false(
                kafka_stage_recode(type, version, (struct slice){once.data, n}, &arena, &twice));
        kafka_arena_free(&arena);
        buffer_free(&once);
        buffer_free(&twice);
    }
}

static void unknown_tags_are_passed_and_wrong_sizes_refused(void **state) {
    static const struct {
        uint8_t bytes[10];
        bool is_valid;
    } cases[] = {{{2, 'x', 2, 5, 1, 9, 0x81, 1, 1, 9}, true},
                 {{2, 'x', 1, 5, 6}, false},
                 {{2, 'x', 0xff, 0xff, 0xff, 0xff, 0x07}, false},
                 {{0x82, 0x80, 0x80, 0x80, 0x80, 0, 'x'}, false},
                 {{0}, false}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct cursor in = {.data = cases[i].bytes, .size_bytes = sizeof cases[i].bytes};
        struct kafka_sasl_authenticate_request request = {0};
        assert_int_equal(
            kafka_decode(&kafka_sasl_authenticate_request_type, 2, &in, NULL, &request),
            cases[i].is_valid);
        assert_true(!cases[i].is_valid || in.offset == in.size_bytes);
    }
}

static void a_count_claims_no_memory_beyond_its_bytes_or_the_limit(void **state) {
    static uint8_t bytes[4 + 20000];
    struct kafka_arena arena = {.limit_bytes = 100000};
    struct buffer out = {0};
    (void)state;
    kafka_put(bytes, 4, INT32_MAX);
    const struct slice in = {bytes, sizeof bytes};
    assert_false(kafka_stage_recode(&kafka_metadata_request_type, 1, in, &arena, &out));
    assert_false(arena.failed);
    kafka_put(bytes, 4, 10000);
    assert_false(kafka_stage_recode(&kafka_metadata_request_type, 1, in, &arena, &out));
    assert_true(arena.failed);
    assert_in_range(arena.size_bytes, 1, 4096);
    kafka_arena_free(&arena);
}

/* Each record has its length, attributes, two deltas, key, value and headers. */
static const uint8_t records[] = {16, 0, 0, 0, 2, 'k', 2, 'v', 0,                  /* a PUT */
                                  14, 0, 9, 2, 2, 'k', 1, 0,                       /* a DELETE */
                                  12, 0, 0, 4, 1, 1,   0,                          /* two nulls */
                                  24, 0, 0, 6, 0, 0,   4, 2,   'h', 1, 0, 2, 'x'}; /* headers */

static enum kafka_error take(struct buffer batch, struct kafka_intake *in) {
    *in = (struct kafka_intake){.log = slice_of_text("a"), .needs_keys = in->needs_keys};
    enum kafka_error error = kafka_batch_take(kafka_stage_slice(&batch), in);
    buffer_free(&batch);
    assert_true(error ? in->text[0] && !in->block : in->block != NULL);
    return error;
}

static struct buffer batch_of(unsigned codec, int64_t n, struct slice bytes, size_t cut_bytes) {
    struct buffer packed = kafka_stage_pack(codec, bytes);
    packed.size_bytes -= cut_bytes;
    struct buffer batch = kafka_stage_batch(codec, n, &packed);
    buffer_free(&packed);
    return batch;
}

static void every_codec_gives_the_same_records(void **state) {
    static const unsigned flags[] = {0, 0, EXTRA_NULL_VALUE, EXTRA_EMPTY_KEY | EXTRA_HEADERS};
    const struct slice plain = {records, sizeof records};
    (void)state;
    for (unsigned codec = KAFKA_PLAIN; codec <= KAFKA_ZSTD; codec++) {
        struct kafka_intake in = {0};
        struct block_walk at = {0};
        replog_record r;
        assert_int_equal(take(batch_of(codec, 4, plain, 0), &in), KAFKA_OK);
        kafka_stage_unpack(&in);
        const struct block_header h = kafka_stage_header(&in);
        for (size_t i = 0; i < 4 && block_next(in.block->data, &h, &at, &r); i++) {
            assert_int_equal(r.op, i == 1 ? REPLOG_OP_DELETE : REPLOG_OP_PUT);
            assert_int_equal(block_extras_of(&r).flags, flags[i] | EXTRA_TIME);
            assert_int_equal(block_extras_of(&r).time_ms, i == 1 ? -5 : 0);
        }
        assert_int_equal(in.n_records, 5);
        assert_true(kafka_stage_survives(&in));
        blob_unref(in.block);
        for (size_t cut_bytes = 1; cut_bytes < 20; cut_bytes++)
            assert_int_not_equal(take(batch_of(codec, 4, plain, cut_bytes), &in), KAFKA_OK);
    }
}

static void no_codec_expands_beyond_the_limit(void **state) {
    static uint8_t bytes[KAFKA_MAX_INFLATED_BYTES + 1];
    const struct slice zeros = {bytes, sizeof bytes};
    struct kafka_intake in = {0};
    (void)state;
    for (unsigned codec = KAFKA_GZIP; codec <= KAFKA_ZSTD; codec++)
        assert_int_equal(take(batch_of(codec, 1, zeros, 0), &in), KAFKA_MESSAGE_TOO_LARGE);
}

static void a_wrong_header_gets_its_error(void **state) {
    static const struct {
        unsigned at, width;
        int64_t value;
        enum kafka_error error;
    } cases[] = {
        {KAFKA_AT_MAGIC, 1, 1, KAFKA_INVALID_RECORD},
        {KAFKA_AT_CRC, 4, 0, KAFKA_CORRUPT_MESSAGE},
        {KAFKA_AT_LENGTH, 4, INT32_MAX, KAFKA_CORRUPT_MESSAGE},
        {KAFKA_AT_ATTRIBUTES, 2, 5, KAFKA_UNSUPPORTED_COMPRESSION_TYPE},
        {KAFKA_AT_ATTRIBUTES, 2, KAFKA_CONTROL, KAFKA_INVALID_RECORD},
        {KAFKA_AT_ATTRIBUTES, 2, KAFKA_TRANSACTIONAL, KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED},
        {KAFKA_AT_COUNT, 4, 3, KAFKA_INVALID_RECORD},
        {KAFKA_AT_LAST_DELTA, 4, 9, KAFKA_INVALID_RECORD}};
    const struct slice plain = {records, sizeof records};
    struct kafka_intake in = {0};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buffer batch = batch_of(KAFKA_PLAIN, 4, plain, 0);
        kafka_put(batch.data + cases[i].at, cases[i].width, cases[i].value);
        if (cases[i].at > KAFKA_AT_CRC) kafka_batch_seal(batch.data, batch.size_bytes);
        assert_int_equal(take(batch, &in), cases[i].error);
    }
    assert_int_equal(take(batch_of(0, INT32_MAX, plain, 0), &in), KAFKA_INVALID_RECORD);
    in.needs_keys = true;
    assert_int_equal(take(batch_of(0, 4, plain, 0), &in), KAFKA_INVALID_RECORD);
}

/* The sequences wrap around within the test. */
static void a_producer_knows_its_last_five_batches(void **state) {
    enum { N = 200 };
    struct producer_batch sent[N];
    struct producer p = {.epoch = 3, .next_sequence = INT32_MAX - 5000};
    uint64_t rng = 8, offset;
    uint8_t bytes[PRODUCER_BYTES];
    (void)state;
    for (size_t i = 0; i < N; i++) {
        sent[i] =
            (struct producer_batch){0, p.next_sequence, 3, (uint16_t)rng_between(&rng, 1, 99)};
        assert_int_equal(producer_check(&p, &sent[i], &offset), PRODUCER_NEXT);
        producer_advance(&p, &sent[i], 1000 * i);
        producer_encode(&p, bytes);
        p = producer_decode(bytes);
        for (size_t k = 0; k <= i; k++) {
            bool is_known = i - k < PRODUCER_BATCHES;
            assert_int_equal(producer_check(&p, &sent[k], &offset),
                             is_known ? PRODUCER_REPEAT : PRODUCER_BEHIND);
            assert_true(!is_known || offset == 1000 * k);
        }
    }
    assert_in_range(p.next_sequence, 0, 20000);
    assert_int_equal(
        producer_check(&p, &(struct producer_batch){0, p.next_sequence, 2, 1}, &offset),
        PRODUCER_FENCED);
    assert_int_equal(producer_check(&p, &(struct producer_batch){0, 1, 4, 1}, &offset),
                     PRODUCER_AHEAD);
    assert_int_equal(producer_check(&p, &(struct producer_batch){0, 0, 4, 1}, &offset),
                     PRODUCER_NEXT);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_message_survives_and_no_part_of_one_is_accepted),
        cmocka_unit_test(unknown_tags_are_passed_and_wrong_sizes_refused),
        cmocka_unit_test(a_count_claims_no_memory_beyond_its_bytes_or_the_limit),
        cmocka_unit_test(every_codec_gives_the_same_records),
        cmocka_unit_test(no_codec_expands_beyond_the_limit),
        cmocka_unit_test(a_wrong_header_gets_its_error),
        cmocka_unit_test(a_producer_knows_its_last_five_batches)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
