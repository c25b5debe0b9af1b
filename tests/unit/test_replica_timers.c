/* Tests timers in situations that need exact control: their limit, a distant one, late messages,
 * and a store that has lost one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "replica/inside.h"
#include "replica_world.h"
#include "state/entries/continuity.h"
#include "wire/append.h"

enum { MAX_TIMERS = 3, HOUR_MS = 3600000 };

static struct world *w;
static uint64_t leader;

static replog_status ask(struct core_event event) {
    return world_wait(w, world_post(w, leader, event), 10000);
}

static int start(void **state) {
    (void)state;
    const struct log_record create = {.change = LOG_CREATE};
    w = world_new(3, 1);
    w->options->max_timers = MAX_TIMERS;
    w->options->time_step_ms = 5000;
    world_start_all(w);
    leader = world_leader(w, 10000);
    return (int)ask(
        (struct core_event){.type = CORE_EV_LOG, .log = {.name = "log", .record = &create}});
}

static int finish(void **state) {
    (void)state;
    world_free(w);
    return 0;
}

static replog_status append(uint64_t delay_ms) {
    const struct slice log = slice_of_text("log");
    struct buffer request = {0}, more = {0};
    struct append_block b = {0};
    write_record_encode_more(&more, &(struct extras){0}, &(struct route){.delay_ms = delay_ms});
    write_record_encode(&request, REPLOG_OP_PUT, log, log,
                        (struct slice){more.data, more.size_bytes});
    assert_int_equal(append_decode_request(request.data, request.size_bytes, &log, false, NULL,
                                           &(struct append_request){0}, &b, NULL),
                     REPLOG_OK);
    replog_status status = ask((struct core_event){
        .type = CORE_EV_APPEND,
        .append = {.block = b.blob, .n_records = b.n_records, .flags = b.flags}});
    blob_unref(b.blob);
    buffer_free(&request);
    buffer_free(&more);
    return status;
}

static struct store *store(void) {
    return replica_any_store(sim_member(w->sim, leader)->replica);
}

static struct log_state stored(void) {
    struct log_state log = {0};
    assert_int_equal(history_find_log(store(), slice_of_text("log"), &log, NULL), REPLOG_OK);
    return log;
}

static uint64_t n_entered(void) {
    return stored().end.records;
}

static void a_log_with_too_many_timers_takes_only_plain_records(void **state) {
    (void)state;
    for (int i = 0; i < MAX_TIMERS; i++) assert_int_equal(append(i ? HOUR_MS : 1000), REPLOG_OK);
    assert_int_equal(append(1), REPLOG_RESOURCE_EXHAUSTED);
    assert_int_equal(append(0), REPLOG_OK);
    world_run(w, 2000);
    assert_int_equal(append(HOUR_MS), REPLOG_OK);
    assert_int_equal(n_entered(), 2);
}

/* For the leader, late messages look like clocks that are behind. */
static void move_other_clocks(int64_t by_ms) {
    for (uint64_t id = 1; id <= 3; id++)
        if (id != leader) sim_member_clock(sim_member(w->sim, id), 0, by_ms * 1000, 1000000);
}

static void late_messages_do_not_shorten_a_delay(void **state) {
    (void)state;
    assert_int_equal(append(HOUR_MS), REPLOG_OK);
    world_run(w, 2000);
    move_other_clocks(-800);
    world_run(w, 500);
    assert_int_equal(append(2000), REPLOG_OK);
    move_other_clocks(800);
    world_run(w, 1900);
    assert_int_equal(n_entered(), 0);
    world_run(w, 300);
    assert_int_equal(n_entered(), 1);
}

static void the_time_steps_only_after_the_last_timer(void **state) {
    (void)state;
    assert_int_equal(append(20000), REPLOG_OK);
    for (uint64_t id = 1; id <= 3; id++)
        sim_member_clock(sim_member(w->sim, id), 0, INT64_C(1000) * HOUR_MS, 1000000);
    world_run(w, 19900);
    assert_int_equal(n_entered(), 0);
    assert_true(world_snapshot(w, leader).time.median.ms > HOUR_MS - 100);
    world_run(w, 1000);
    assert_int_equal(n_entered(), 1);
    assert_false(time_differs(world_snapshot(w, leader).time.median.ms));
}

static void a_timer_beyond_the_search_fires_in_time(void **state) {
    (void)state;
    assert_int_equal(append(1000), REPLOG_OK);
    assert_int_equal(append(100000), REPLOG_OK);
    world_run(w, 99900);
    assert_int_equal(n_entered(), 1);
    world_run(w, 300);
    assert_int_equal(n_entered(), 2);
}

static void scans_need_not_pass_old_cancelled_timers(void **state) {
    (void)state;
    assert_int_equal(append(20000), REPLOG_OK);
    world_run(w, 100);
    uint64_t began_us = stored().timers.bound.due_us - 20000000;
    for (int i = 0; i < 10; i++, world_run(w, 1000)) {
        assert_int_equal(append(1500), REPLOG_OK);
        const struct core_event cancel = {
            .type = CORE_EV_CANCEL_TIMER,
            .cancel_timer = {"log", world_snapshot(w, leader).last_seq, false}};
        assert_int_equal(ask(cancel), REPLOG_OK);
    }
    assert_true(stored().timers.bound.due_us > began_us + 8000000);
    world_run(w, 11000);
    assert_int_equal(n_entered(), 1);
}

static void a_timer_that_fires_early_leaves_the_earlier_ones(void **state) {
    (void)state;
    assert_int_equal(append(5000), REPLOG_OK);
    assert_int_equal(append(HOUR_MS), REPLOG_OK);
    const struct core_event fire = {
        .type = CORE_EV_CANCEL_TIMER,
        .cancel_timer = {"log", world_snapshot(w, leader).last_seq, true}};
    assert_int_equal(ask(fire), REPLOG_OK);
    assert_int_equal(ask(fire), REPLOG_NOT_FOUND);
    world_run(w, 1000);
    assert_int_equal(n_entered(), 1);
    world_run(w, 5000);
    assert_true(n_entered() == 2 && stored().timers.n == 0);
}

static void a_follower_reads_by_the_time_of_its_leader(void **state) {
    (void)state;
    uint64_t slow = leader % 3 + 1, absent = slow % 3 + 1;
    world_crash(w, absent);
    world_crash(w, slow);
    sim_member_clock(sim_member(w->sim, slow), 0, -INT64_C(1000) * HOUR_MS, 1000000);
    world_start(w, slow);
    world_run(w, 20000);
    assert_int_equal(world_leader(w, 1000), leader);
    uint64_t time_us = world_snapshot(w, leader).time_us;
    assert_in_range(world_snapshot(w, slow).time_us, time_us - 200000, time_us + 200000);
}

static replog_status check_copy(unsigned n_lost) {
    struct continuity copy = {0};
    struct store_scan *scan = NULL;
    struct store_op entry;
    assert_int_equal(store()->ops->scan_open(store(), NULL, &scan, &(uint64_t){0}, NULL),
                     REPLOG_OK);
    for (uint64_t n = 1; store()->ops->scan_next(scan, &entry, NULL) == REPLOG_OK; n++) {
        if (n_lost > 0 && entry.type == STORE_LOG_PUT && entry.key.data[0] == TIMER_STORE_TIMERS)
            n_lost--;
        else
            assert_int_equal(continuity_add(&copy, n, &entry, NULL), REPLOG_OK);
    }
    store()->ops->scan_close(scan);
    replog_status status = continuity_end(&copy, NULL);
    continuity_clear(&copy);
    return status;
}

static void a_copy_that_lacks_a_timer_is_not_whole(void **state) {
    (void)state;
    for (int i = 0; i < MAX_TIMERS; i++) assert_int_equal(append(HOUR_MS), REPLOG_OK);
    assert_true(world_settle(w, 5000));
    assert_int_equal(check_copy(0), REPLOG_OK);
    assert_int_equal(check_copy(1), REPLOG_DATA_LOSS);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, finish)
    const struct CMUnitTest tests[] = {
        TEST(a_log_with_too_many_timers_takes_only_plain_records),
        TEST(late_messages_do_not_shorten_a_delay),
        TEST(the_time_steps_only_after_the_last_timer),
        TEST(a_timer_beyond_the_search_fires_in_time),
        TEST(scans_need_not_pass_old_cancelled_timers),
        TEST(a_timer_that_fires_early_leaves_the_earlier_ones),
        TEST(a_follower_reads_by_the_time_of_its_leader),
        TEST(a_copy_that_lacks_a_timer_is_not_whole),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
