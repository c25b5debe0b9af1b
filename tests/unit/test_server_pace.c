/* Tests the pace of appends with keys, in virtual time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/methods/pace.h"

enum { PRICE_NS = 10, TICK_NS = 10000000, TICKS = 1000, N_WRITERS = 30, LIMIT_BYTES = 1 << 20 };
static const uint64_t full_cost = (uint64_t)TICKS * TICK_NS / PRICE_NS; /* at the store's speed */

/* A stream that always has a next append. */
struct writer {
    struct pace_entry entry; /* must be the first field */
    struct pace_flow flow;
    uint64_t admitted;
    bool is_parked;
};

static struct pace *pace;
static struct pace_sample sample;
static struct writer writers[N_WRITERS];

static int setup(void **state) {
    (void)state;
    pace = pace_new(0);
    sample = (struct pace_sample){.lags.leads = true};
    for (unsigned i = 0; i < N_WRITERS; i++)
        writers[i] = (struct writer){.entry = {.cost = 100000, .size_bytes = 20000}};
    return pace ? 0 : -1;
}

static int teardown(void **state) {
    (void)state;
    (void)pace_remove(pace, NULL);
    assert_int_equal(pace_parked_bytes(pace), 0);
    pace_free(pace);
    return 0;
}

static void tick(void) {
    sample.now_ns += TICK_NS;
    sample.busy_ns += TICK_NS;
    sample.cost += TICK_NS / PRICE_NS;
    pace_tick(pace, &sample);
}

/* Returns the admitted cost, in percent of the store's speed. */
static uint64_t run(void) {
    uint64_t sum = 0;
    for (unsigned t = 0; t < TICKS; t++) {
        tick();
        for (struct writer *w; (w = (struct writer *)(void *)pace_take(pace));) {
            w->is_parked = false;
            w->admitted += w->entry.cost;
        }
        for (struct writer *w = writers + N_WRITERS; w-- > writers;) {
            if (w->is_parked) continue;
            while (pace_admit(pace, &w->flow, w->entry.cost)) w->admitted += w->entry.cost;
            assert_true(pace_park(pace, &w->flow, &w->entry, LIMIT_BYTES));
            w->is_parked = true;
        }
    }
    for (unsigned i = 0; i < N_WRITERS; i++) sum += writers[i].admitted;
    return sum * 100 / full_cost;
}

static uint64_t run_with(uint64_t own_ms, uint64_t follower_ms) {
    sample.lags = (struct store_lags){true, own_ms, follower_ms};
    for (unsigned i = 0; i < N_WRITERS; i++) writers[i].admitted = 0;
    return run();
}

static void the_rate_is_that_of_the_store_and_falls_with_the_lag(void **state) {
    (void)state;
    assert_in_range(run_with(100, 100), 99, 101);
    assert_in_range(run_with(150, 0), 49, 51);
    assert_in_range(run_with(0, 150), 49, 51);
    assert_in_range(run_with(0, UINT64_MAX), 24, 26);
    assert_int_equal(run_with(60000, 0), 0);
    for (unsigned i = 0; i < N_WRITERS; i++) assert_true(writers[i].admitted > 0);
}

static void streams_get_equal_shares_whatever_the_size_of_their_appends(void **state) {
    (void)state;
    writers[0].entry.cost = 500;
    writers[1].entry.cost = 1000000;
    run();
    uint64_t share = full_cost / N_WRITERS;
    for (unsigned i = 0; i < N_WRITERS; i++)
        assert_in_range(writers[i].admitted, share * 8 / 10, share * 13 / 10);
}

static void callers_get_equal_shares_whatever_the_number_of_their_streams(void **state) {
    (void)state;
    static uint32_t n_parked[2];
    for (unsigned i = 0; i < N_WRITERS; i++) writers[i].flow.n_parked = &n_parked[i > 0];
    writers[0].entry.cost = 10000000; /* a stream passes the queue only once in a tick */
    run();
    assert_in_range(writers[0].admitted, full_cost * 4 / 10, full_cost * 6 / 10);
    (void)pace_remove(pace, NULL);
    assert_int_equal(n_parked[0] + n_parked[1], 0);
}

static void a_small_append_passes_the_parked_ones(void **state) {
    (void)state;
    static struct pace_entry small = {.cost = 500, .size_bytes = 500};
    writers[0].entry.cost = 1000000;
    run();
    assert_false(pace_admit(pace, NULL, small.cost));
    assert_true(pace_park(pace, NULL, &small, LIMIT_BYTES));
    bool has_left = false;
    for (unsigned t = 0; t < 2; t++) {
        tick();
        for (const struct pace_entry *e; (e = pace_take(pace));) has_left |= e == &small;
    }
    assert_true(has_left);
}

static void parked_bytes_are_limited_with_room_for_small_appends(void **state) {
    (void)state;
    struct pace_entry large = {.size_bytes = LIMIT_BYTES + 1}, small = {.size_bytes = 500};
    assert_true(pace_park(pace, NULL, &large, LIMIT_BYTES));
    assert_false(pace_park(pace, NULL, &writers[0].entry, LIMIT_BYTES));
    assert_true(pace_park(pace, NULL, &small, LIMIT_BYTES));
    assert_int_equal(pace_parked_bytes(pace), LIMIT_BYTES + 501);
    (void)pace_remove(pace, NULL);
}

static bool is_first_writer(const struct pace_entry *entry) {
    return entry == &writers[0].entry;
}

static void a_member_that_does_not_lead_keeps_nothing_parked(void **state) {
    (void)state;
    run_with(60000, 0);
    const struct pace_entry *removed = pace_remove(pace, is_first_writer);
    assert_true(removed == &writers[0].entry && !removed->next);
    sample.lags = (struct store_lags){0};
    tick();
    unsigned n = 0;
    while (pace_take(pace)) n++;
    assert_int_equal(n, N_WRITERS - 1);
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(the_rate_is_that_of_the_store_and_falls_with_the_lag),
        TEST(streams_get_equal_shares_whatever_the_size_of_their_appends),
        TEST(callers_get_equal_shares_whatever_the_number_of_their_streams),
        TEST(a_small_append_passes_the_parked_ones),
        TEST(parked_bytes_are_limited_with_room_for_small_appends),
        TEST(a_member_that_does_not_lead_keeps_nothing_parked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
