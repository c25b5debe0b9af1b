/* Tests the stored forms of jobs and their consumers: exact bytes, round trips and damage. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/clock.h"
#include "job_formats.h"

#define U32(byte) byte, 0, 0, 0
#define U64(byte) U32(byte), U32(0)
#define POLICY    SETTING_ALL, 1, U32(7), 2, U32(8), U32(9), 1, 'd'
#define EXPECT(decode, b, ...)                                                                     \
    expect(decode, b, (uint8_t[]){__VA_ARGS__}, sizeof(uint8_t[]){__VA_ARGS__})

static uint64_t rng;

static uint32_t below(uint32_t limit) {
    return (uint32_t)(rng_next(&rng) % limit);
}

/* Decodes the bytes, their beginnings, and copies with a changed bit. Frees them, and returns the
 * number of beginnings that were accepted. */
static size_t damage(bool (*decode)(struct slice), struct buffer *b) {
    size_t n = b->size_bytes, n_accepted = 0;
    assert_true(decode((struct slice){b->data, n}));
    for (size_t at = 0; at < n; at++) {
        uint8_t *copy = malloc(n);
        assert_non_null(copy);
        n_accepted += decode((struct slice){memcpy(copy + n - at, b->data, at), at});
        memcpy(copy, b->data, n);
        copy[at] ^= (uint8_t)(1u << below(8));
        (void)decode((struct slice){copy, n});
        free(copy);
    }
    buffer_free(b);
    return n_accepted;
}

static void expect(bool (*decode)(struct slice), struct buffer *b, const uint8_t *bytes, size_t n) {
    assert_int_equal(b->size_bytes, n);
    assert_memory_equal(b->data, bytes, n);
    (void)damage(decode, b);
}

static void jobs_keep_their_bytes(void **state) {
    (void)state;
    struct job_state job = {1, 2, 3, 4, 5, JOB_PENDING, 6, 7, 3, true, false, 20};
    const struct job_texts texts = {slice_of_text("p"), slice_of_text("no")};
    struct work_record r = {.move.consumer = {.name = "w", .next_seq = 9},
                            .tally = {1, 2, 3, 4, 5, 6, 0}};
    struct buffer b = {0};
    job_state_encode(&job, NULL, &b);
    EXPECT(is_job, &b, 1, U64(1), U32(5), U64(3), U64(2), U64(4));
    job_state_encode(&job, &texts, &b);
    EXPECT(is_job, &b, 0x81, U64(1), U32(5), U64(3), U64(2), U64(4), 3, 81, U32(7), U64(6), 1, 'p',
           U32(2), 'n', 'o');
    job.stage = JOB_ENDED;
    job_state_encode(&job, &texts, &b);
    EXPECT(is_job, &b, 0, U64(1));
    work_record_encode(&r, &b);
    EXPECT(is_work_record, &b, U64(9), U64(1), U64(2), U64(3), U64(4), U32(5), U32(6), 1, 'w');
    r.tally.n_skipped = 7;
    work_record_encode(&r, &b);
    EXPECT(is_work_record, &b, U64(9), U64(1), U64(2), U64(3), U64(4), U32(5), 6, 0, 0, 0x80,
           U32(7), 1, 'w');
}

static void consumers_keep_their_bytes(void **state) {
    (void)state;
    struct consumer_record r = {CONSUMER_CREATE,
                                {.name = "w", .next_seq = 2, .holds = true, .hold_limit_bytes = 3}};
    struct consumer *c = &r.consumer;
    struct buffer b = {0};
    consumer_encode_stored(c, &b);
    EXPECT(is_stored_consumer, &b, U64(2), U64(3), 1);
    c->is_shared = true;
    c->lease_ms = 4;
    c->attempts = 5;
    c->placed_seq = 6;
    consumer_encode_stored(c, &b);
    EXPECT(is_stored_consumer, &b, U64(2), U32(4), U32(5), 5, U64(6));
    consumer_record_encode(&r, &b);
    EXPECT(is_consumer_record, &b, 1, 5, U64(2), U32(4), U32(5), 'w');
    r.change = CONSUMER_SET;
    c->policy = (struct job_policy){7, {8, 9}, 2, SETTING_ALL, true, "d"};
    consumer_encode_stored(c, &b);
    EXPECT(is_stored_consumer, &b, U64(2), U32(4), U32(5), 21, U64(6), POLICY);
    consumer_record_encode(&r, &b);
    EXPECT(is_consumer_record, &b, 6, 21, U64(2), U32(4), U32(5), POLICY, 'w');
}

static void a_set_needs_a_policy_and_a_shared_consumer(void **state) {
    (void)state;
    for (unsigned i = 0; i < 4; i++) {
        struct consumer c = {
            .name = "w", .holds = true, .is_shared = i & 1, .policy.changed = i & 2};
        struct buffer b = {0};
        consumer_record_encode(&(struct consumer_record){CONSUMER_SET, c}, &b);
        assert_int_equal(is_consumer_record((struct slice){b.data, b.size_bytes}), i == 3);
        buffer_free(&b);
    }
}

static void policies_of_all_sizes_go_round(void **state) {
    (void)state;
    for (uint32_t seed = 0; seed <= REPLOG_MAX_NAME_BYTES; seed++) {
        struct consumer c = {.name = "w", .holds = true, .is_shared = true, .placed_seq = 1};
        struct job_policy *p = &c.policy;
        struct buffer b = {0};
        rng = seed;
        p->changed = (uint8_t)(1 + below(SETTING_ALL));
        p->is_paused = below(2);
        p->time_limit_ms = below(REPLOG_MAX_TIME_LIMIT_MS);
        while (p->n_backoff < seed % (REPLOG_MAX_BACKOFF_STEPS + 1))
            p->backoff_ms[p->n_backoff++] = below(REPLOG_MAX_BACKOFF_MS);
        memset(p->dead_letter, 'd', seed);
        consumer_record_encode(&(struct consumer_record){CONSUMER_SET, c}, &b);
        assert_int_equal(damage(is_consumer_record, &b), 0);
        consumer_encode_stored(&c, &b);
        assert_int_equal(damage(is_stored_consumer, &b), 0);
    }
}

static void details_go_round_up_to_their_limits(void **state) {
    (void)state;
    uint8_t text[REPLOG_MAX_REASON_BYTES + 1];
    memset(text, 'x', sizeof text);
    for (uint32_t seed = 0; seed <= sizeof text; seed++) {
        struct job_texts texts = {{text, seed % (REPLOG_MAX_WORKER_BYTES + 2)}, {text, seed}};
        struct job_state job = {.seq = 1, .stage = (enum job_stage)(JOB_PENDING + seed % 3)};
        struct buffer b = {0};
        rng = seed;
        job.at_us = rng_next(&rng);
        job.lease_ms = below(REPLOG_MAX_LEASE_MS);
        job.doubts = (uint8_t)below(JOB_MAX_DOUBTS + 1);
        job.is_excused = job.doubts && below(2);
        job.is_overdue = below(2);
        job.interruptions = (uint8_t)(seed % (JOB_MAX_INTERRUPTIONS + 2));
        job_state_encode(&job, &texts, &b);
        if (seed < sizeof text && texts.worker.size_bytes <= REPLOG_MAX_WORKER_BYTES &&
            job.interruptions <= JOB_MAX_INTERRUPTIONS)
            assert_int_equal(damage(is_job, &b), 0);
        else
            assert_false(is_job((struct slice){b.data, b.size_bytes}));
        buffer_free(&b);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(jobs_keep_their_bytes),
        cmocka_unit_test(consumers_keep_their_bytes),
        cmocka_unit_test(a_set_needs_a_policy_and_a_shared_consumer),
        cmocka_unit_test(policies_of_all_sizes_go_round),
        cmocka_unit_test(details_go_round_up_to_their_limits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
