/* Tests which offsets the reader of a broker's fetches passes, and which batches it refuses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "kafka/batches/committed.h"
#include "kafka_stage.h"

enum { DATA = KAFKA_TRANSACTIONAL, MARKER = KAFKA_TRANSACTIONAL | KAFKA_CONTROL };

/* `deltas` has a digit for each record. The key of a record is that of a marker with `type`. */
struct shape {
    int64_t offset, last_delta;
    const char *deltas;
    int64_t attributes, producer, type, extra_count;
};

static void add_batch(struct buffer *out, struct shape s) {
    struct buffer records = {0};
    for (const char *d = s.deltas; *d; d++)
        buffer_append(
            &records,
            (uint8_t[]){20, 0, 0, (uint8_t)(2 * (*d - '0')), 8, 0, 0, 0, (uint8_t)s.type, 0, 0},
            11);
    struct buffer packed = kafka_stage_pack(s.attributes & 7, kafka_stage_slice(&records));
    struct buffer b = kafka_stage_batch((unsigned)s.attributes,
                                        (int64_t)strlen(s.deltas) + s.extra_count, &packed);
    kafka_put(b.data, 8, s.offset);
    kafka_put(b.data + KAFKA_AT_LAST_DELTA, 4, s.last_delta);
    kafka_put(b.data + KAFKA_AT_PRODUCER, 8, s.producer);
    kafka_batch_seal(b.data, b.size_bytes);
    buffer_append(out, b.data, b.size_bytes);
    buffer_free(&records);
    buffer_free(&packed);
    buffer_free(&b);
}

static void note(void *user, uint64_t offset, const struct kafka_record *r,
                 enum kafka_codec codec) {
    (void)r, (void)codec;
    buffer_printf(user, "%d ", (int)offset);
}

/* `wanted` has the visited offsets, and then the next one. */
static void expect(struct kafka_fetched_partition fetched, uint64_t from, uint64_t end,
                   replog_status status, const char *wanted) {
    struct buffer seen = {0};
    struct kafka_committed c = {from, end, note, &seen};
    assert_int_equal(kafka_committed_visit(&c, &fetched, NULL), status);
    buffer_printf(&seen, "> %d%c", (int)c.offset, 0);
    assert_string_equal((const char *)seen.data, wanted);
    buffer_free(&seen);
}

static void gaps_are_passed_only_up_to_the_last_whole_batch(void **state) {
    struct buffer all = {0};
    (void)state;
    add_batch(&all, (struct shape){.offset = 10, .last_delta = 5, .deltas = "13"});
    add_batch(&all, (struct shape){.offset = 20, .last_delta = 2, .deltas = ""});
    add_batch(&all, (struct shape){30, 1, "01", .attributes = KAFKA_GZIP});
    struct kafka_fetched_partition fetched = {.high_watermark = 99,
                                              .records = kafka_stage_slice(&all)};
    expect(fetched, 0, 99, REPLOG_OK, "11 13 30 31 > 32");
    expect(fetched, 12, 31, REPLOG_OK, "13 30 > 31");
    expect(fetched, 14, 25, REPLOG_OK, "> 25");
    fetched.records.size_bytes--;
    expect(fetched, 0, 99, REPLOG_OK, "11 13 > 23");
    fetched.records.size_bytes = 0;
    expect(fetched, 0, 99, REPLOG_OK, "> 0");
    buffer_free(&all);
}

static void only_the_listed_transactions_are_omitted(void **state) {
    static const struct shape shapes[] = {
        {0, 0, "0", DATA, 7, 0, 0},   {1, 0, "0", DATA, 8, 0, 0},   {2, 0, "0", MARKER, 8, 1, 0},
        {3, 0, "0", DATA, 8, 0, 0},   {4, 0, "0", 0, 7, 0, 0},      {5, 0, "0", MARKER, 7, 0, 0},
        {6, 0, "0", DATA, 7, 0, 0},   {7, 0, "0", DATA, 8, 0, 0},   {8, 0, "0", MARKER, 8, 0, 0},
        {9, 0, "0", MARKER, 7, 1, 0}, {10, 1, "01", DATA, 8, 0, 0}, {12, 0, "0", DATA, 7, 0, 0}};
    struct kafka_aborted_transaction aborted[] = {{7, 12}, {8, 3}, {7, 0}};
    struct buffer all = {0};
    (void)state;
    for (size_t i = 0; i < sizeof shapes / sizeof *shapes; i++) add_batch(&all, shapes[i]);
    expect((struct kafka_fetched_partition){.aborted_transactions = {aborted, 3},
                                            .records = kafka_stage_slice(&all)},
           0, 99, REPLOG_OK, "1 4 6 10 11 > 13");
    buffer_free(&all);
}

static void a_batch_that_contradicts_its_header_is_no_gap(void **state) {
    static const struct {
        struct shape shape;
        const char *wanted;
    } cases[] = {{{0, 5, "012", KAFKA_GZIP, .extra_count = 1}, "0 1 2 > 3"},
                 {{0, 5, "012", KAFKA_GZIP, .extra_count = -1}, "0 > 1"},
                 {{0, 5, "001", .attributes = 0}, "0 > 1"},
                 {{0, 1, "012", .attributes = 0}, "0 1 > 2"}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct buffer all = {0};
        add_batch(&all, cases[i].shape);
        const struct kafka_fetched_partition fetched = {.records = kafka_stage_slice(&all)};
        expect(fetched, 0, 99, REPLOG_DATA_LOSS, cases[i].wanted);
        all.data[KAFKA_AT_LATEST_TIME] ^= 1;
        expect(fetched, 0, 99, REPLOG_DATA_LOSS, "> 0");
        buffer_free(&all);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(gaps_are_passed_only_up_to_the_last_whole_batch),
        cmocka_unit_test(only_the_listed_transactions_are_omitted),
        cmocka_unit_test(a_batch_that_contradicts_its_header_is_no_gap)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
