/* Tests the lags of the stores, from which a leader derives the pace of appends. Acknowledgements
 * do not wait for any store. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "replica/inside.h"
#include "replica_world.h"
#include "sim_watch.h"

enum { VALUE_BYTES = 2000 };

static struct world *w;
static uint64_t leader;
static char value[VALUE_BYTES + 1];

static int setup(void **state) {
    (void)state;
    memset(value, 'v', VALUE_BYTES);
    w = world_new(3, 11);
    w->options->stall_ms = 60000; /* a leader whose store is stuck stays the leader */
    world_start_all(w);
    leader = world_leader(w, 20000);
    return leader ? 0 : -1;
}

static int teardown(void **state) {
    (void)state;
    world_free(w);
    return 0;
}

/* Makes a member's store apply nothing until it is released. */
static void stop_store(uint64_t id) {
    sim_io_hold(sim_member(w->sim, id), WORKER_APPLY, true);
}

static uint64_t now_ms(void) {
    return sim_now_us(w->sim) / 1000;
}

/* Returns how long the acknowledgement of one append takes. */
static uint64_t append_ms(void) {
    uint64_t from_ms = now_ms();
    uint64_t token = world_append(w, leader, "k", value, 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, token, 5000), REPLOG_OK);
    return now_ms() - from_ms;
}

static uint64_t append_many(unsigned n) {
    uint64_t slowest_ms = 0;
    for (unsigned i = 0; i < n; i++) {
        uint64_t ms = append_ms();
        if (ms > slowest_ms) slowest_ms = ms;
    }
    return slowest_ms;
}

static struct store_lags lags_of(uint64_t id) {
    return core_store_lags(replica_core(sim_member(w->sim, id)->replica));
}

static void the_lag_is_the_age_of_the_oldest_record_that_is_not_applied(void **state) {
    (void)state;
    append_many(20);
    assert_true(world_settle(w, 5000));
    stop_store(leader);
    world_run(w, 1000);
    assert_int_equal(lags_of(leader).own_ms, 0); /* nothing waits */
    uint64_t from_ms = now_ms();
    for (int i = 0; i < 300; i++) {
        assert_in_range(append_ms(), 0, 50);
        world_run(w, 10);
    }
    assert_in_range(lags_of(leader).own_ms, now_ms() - from_ms - 80, now_ms() - from_ms);
    assert_true(world_snapshot(w, leader).store_lag_ms >= CORE_STORE_LAGS_MS);
    assert_in_range(lags_of(leader).follower_ms, 0, 50);
    sim_io_hold(sim_member(w->sim, leader), WORKER_APPLY, false);
    assert_true(world_settle(w, 5000));
    world_run(w, 50);
    assert_int_equal(lags_of(leader).own_ms, 0);
}

static void the_leader_knows_the_lag_of_a_follower_while_that_is_online(void **state) {
    (void)state;
    uint64_t follower = leader % 3 + 1;
    stop_store(follower);
    append_many(1);
    world_run(w, 1000);
    assert_in_range(lags_of(leader).follower_ms, 800, 1100);
    assert_false(lags_of(follower).leads);
    world_isolate(w, follower, true);
    world_run(w, 1500);
    assert_int_equal(lags_of(leader).follower_ms, 0);
    sim_io_hold(sim_member(w->sim, follower), WORKER_APPLY, false);
}

static void nobody_waits_for_the_store_of_another_member(void **state) {
    (void)state;
    stop_store(leader % 3 + 1);
    assert_in_range(append_many(40), 0, 50);
    sim_io_hold(sim_member(w->sim, leader % 3 + 1), WORKER_APPLY, false);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_lag_is_the_age_of_the_oldest_record_that_is_not_applied,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(the_leader_knows_the_lag_of_a_follower_while_that_is_online,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(nobody_waits_for_the_store_of_another_member, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
