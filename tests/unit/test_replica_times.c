/* Tests wrong and jumping wall clocks: the cluster's time keeps its pace, also through elections
 * and restarts, and the retention by time does not depend on them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <string.h>

#include "replica_world.h"

enum { HOUR_S = 3600, YEAR_S = 365 * 24 * HOUR_S };
enum { HEARD_MS = 7000 }; /* a jump backwards may pass two waits for late messages (clocks.c) */

static void jump(struct world *w, uint64_t id, int64_t by_s) {
    sim_member_clock(sim_member(w->sim, id), 0, by_s * 1000000, 1000000);
}

static void append(struct world *w) {
    uint64_t token =
        world_append(w, world_leader(w, 10000), "key", "value", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, token, 10000), REPLOG_OK);
}

/* Returns the timestamp of the last block, and checks that none is lower than the one before. */
static uint64_t last_us(struct world *w) {
    struct wal *wal = sim_node_wal(w->sim, world_leader(w, 10000));
    struct wal_reader *reader = NULL;
    struct block_header h;
    const uint8_t *bytes;
    uint64_t last_us = 0;
    assert_int_equal(wal_reader_open(wal, wal_first_seq(wal), &reader, NULL), REPLOG_OK);
    while (wal_reader_next(reader, UINT64_MAX, &h, &bytes, NULL) == REPLOG_OK) {
        assert_true(h.timestamp_us >= last_us);
        last_us = h.timestamp_us;
    }
    wal_reader_close(reader);
    return last_us;
}

static struct world *begin(unsigned n, uint64_t retain_ms) {
    struct world *w = world_new(n, 5);
    w->options->retain_ms = retain_ms;
    for (uint64_t id = 1; id <= n; id++) jump(w, id, 50 * (int64_t)YEAR_S); /* about today */
    world_start_all(w);
    append(w);
    return w;
}

static void a_leader_with_a_wrong_clock_writes_the_time_of_the_others(void **state) {
    (void)state;
    for (int64_t by_s = -40 * (int64_t)YEAR_S; by_s <= 40 * (int64_t)YEAR_S; by_s += 5 * YEAR_S) {
        struct world *w = begin(3, 0);
        uint64_t before_us = last_us(w), leader = world_leader(w, 10000);
        jump(w, leader, by_s);
        for (int i = 0; i < 20; i++, world_run(w, 100)) append(w);
        world_crash(w, leader); /* the next one reads the timestamps from its log */
        for (int i = 0; i < 20; i++, world_run(w, 100)) append(w);
        assert_true(last_us(w) > before_us + 3000000 && last_us(w) < before_us + 20000000);
        world_free(w);
    }
}

static void jump_all(struct world *w, int64_t by_s) {
    for (uint64_t id = 1; id <= w->n; id++) jump(w, id, by_s);
}

static void crash_all(struct world *w) {
    for (uint64_t id = 1; id <= w->n; id++) world_crash(w, id);
}

/* Returns the timestamp of a new block minus the true time. */
static int64_t phase_ms(struct world *w) {
    append(w);
    return ((int64_t)last_us(w) - (int64_t)w->sim->now_us) / 1000;
}

#define assert_near(got, wanted, margin)                                                           \
    assert_in_range((got) - (wanted) + (margin), 0, 2 * (margin))

static struct time_figures figures(struct world *w) {
    return world_snapshot(w, world_leader(w, 10000)).time;
}

static replog_status align(struct world *w, struct align_time_request request) {
    struct core_event event = {.type = CORE_EV_ALIGN_TIME, .align_time = request};
    return world_wait(w, world_post(w, world_leader(w, 10000), event), 10000);
}

static void a_brief_error_of_all_clocks_hardly_counts(void **state) {
    (void)state;
    for (int64_t by_s = -HOUR_S; by_s <= HOUR_S; by_s += 2 * (int64_t)HOUR_S) {
        struct world *w = begin(3, 0);
        int64_t before_ms = phase_ms(w);
        jump_all(w, by_s);
        world_run(w, HEARD_MS);
        assert_near(figures(w).median.ms, by_s * 1000, 50);
        world_crash(w, world_leader(w, 10000));
        assert_near(phase_ms(w), before_ms, 30);
        jump_all(w, -by_s);
        world_run(w, HEARD_MS);
        assert_near(phase_ms(w), before_ms, 30);
        assert_true(figures(w).median.is_known);
        assert_near(figures(w).median.ms, 0, 50);
        world_free(w);
    }
}

static void the_time_creeps_only_to_clocks_that_agree(void **state) {
    (void)state;
    for (int64_t sign = -1; sign <= 1; sign += 2) {
        struct world *w = begin(3, 0);
        int64_t before_ms = phase_ms(w);
        for (uint64_t id = 1; id <= 3; id++) jump(w, id, sign * 10 * (int64_t)id);
        world_run(w, 100000);
        assert_near(phase_ms(w), before_ms, 15);
        assert_false(figures(w).median.is_known);
        jump(w, 1, sign * 10);
        world_run(w, 100000);
        assert_near(phase_ms(w), before_ms + sign * 50, 15);
        world_free(w);
    }
}

static void a_restart_of_all_members_keeps_the_distance_from_the_clocks(void **state) {
    (void)state;
    for (int64_t by_s = -HOUR_S; by_s <= HOUR_S; by_s += 2 * (int64_t)HOUR_S) {
        struct world *w = begin(3, 0);
        int64_t before_ms = phase_ms(w);
        jump_all(w, by_s);
        world_run(w, 3000);
        for (int i = 0; i < 2; i++) {
            crash_all(w);
            world_run(w, 20000);
            world_start_all(w);
            assert_near(phase_ms(w), before_ms, 100);
        }
        world_free(w);
    }
}

static void a_correction_during_an_outage_puts_no_time_into_the_future(void **state) {
    (void)state;
    struct world *w = begin(3, 0);
    int64_t before_ms = phase_ms(w);
    jump_all(w, -HOUR_S);
    world_run(w, 3000);
    crash_all(w);
    jump_all(w, HOUR_S);
    world_start_all(w);
    assert_near(phase_ms(w), before_ms, 100);
    world_free(w);
}

static void one_of_two_clocks_changes_nothing_during_an_outage(void **state) {
    (void)state;
    for (int i = 0; i < 4; i++) {
        struct world *w = begin(3, 0);
        int64_t before_ms = phase_ms(w);
        crash_all(w);
        jump(w, i % 2 ? 1 : 2, i < 2 ? HOUR_S : -HOUR_S);
        world_run(w, 20000);
        world_start(w, 1);
        world_start(w, 2);
        assert_near(phase_ms(w), before_ms, 100);
        world_start(w, 3);
        world_run(w, 2000);
        assert_near(phase_ms(w), before_ms, 100);
        world_free(w);
    }
}

/* The member that remembers lacks a record, so that one of the others becomes the leader. */
static void a_restarted_leader_takes_the_time_of_a_member_that_remembers(void **state) {
    (void)state;
    struct world *w = begin(3, 0);
    uint64_t witness = world_leader(w, 10000) % 3 + 1;
    world_run(w, 500);
    world_isolate(w, witness, true);
    int64_t before_ms = phase_ms(w);
    for (uint64_t id = 1; id <= 3; id++)
        if (id != witness) world_crash(w, id);
    jump_all(w, HOUR_S);
    world_heal(w);
    for (uint64_t id = 1; id <= 3; id++)
        if (id != witness) world_start(w, id);
    assert_near(phase_ms(w), before_ms, 30);
    assert_int_not_equal(world_leader(w, 10000), witness);
    world_free(w);
}

static void the_step_of_a_lost_leader_does_not_return(void **state) {
    (void)state;
    struct world *w = begin(3, 0);
    int64_t before_ms = phase_ms(w);
    uint64_t lost = world_leader(w, 10000);
    jump_all(w, HOUR_S);
    world_run(w, 500);
    world_isolate(w, lost, true);
    assert_int_equal(align(w, (struct align_time_request){.offset_ms = HOUR_S * 1000}), REPLOG_OK);
    (void)world_append(w, lost, "key", "value", 1, ACK_QUORUM, 0, 0, 0);
    world_run(w, 5000);
    world_heal(w);
    assert_true(world_settle(w, 10000));
    world_run(w, 1000);
    struct core_event move = {.type = CORE_EV_MOVE_LEADER, .transfer.id = lost};
    (void)world_wait(w, world_post(w, world_leader(w, 10000), move), 10000);
    world_run(w, 1000);
    assert_int_equal(world_leader(w, 10000), lost);
    assert_near(phase_ms(w), before_ms, 30);
    world_free(w);
}

static void the_time_steps_to_clocks_that_stay_ahead(void **state) {
    (void)state;
    struct world *w = world_new(3, 5);
    w->options->time_step_ms = 20000;
    world_start_all(w);
    int64_t before_ms = phase_ms(w);
    jump_all(w, HOUR_S);
    world_run(w, 15000);
    jump_all(w, HOUR_S); /* the wait begins again */
    world_run(w, 15000);
    assert_near(phase_ms(w), before_ms, 30);
    world_run(w, 6000);
    assert_near(phase_ms(w), before_ms + 2000 * (int64_t)HOUR_S, 30);
    world_free(w);
}

static void an_operator_steps_only_by_the_confirmed_size(void **state) {
    (void)state;
    struct world *w = begin(3, 0);
    int64_t before_ms = phase_ms(w), by_ms = 1000 * (int64_t)HOUR_S;
    for (uint64_t id = 1; id <= 3; id++) jump(w, id, HOUR_S * (int64_t)id);
    world_run(w, 500);
    assert_int_equal(align(w, (struct align_time_request){.offset_ms = 2 * by_ms}),
                     REPLOG_FAILED_PRECONDITION);
    jump(w, 2, -HOUR_S);
    world_run(w, 4000);
    assert_int_equal(align(w, (struct align_time_request){.offset_ms = 2 * by_ms}),
                     REPLOG_FAILED_PRECONDITION);
    assert_int_equal(align(w, (struct align_time_request){.offset_ms = INT64_MIN}),
                     REPLOG_FAILED_PRECONDITION);
    assert_int_equal(align(w, (struct align_time_request){.is_dry_run = true, .offset_ms = by_ms}),
                     REPLOG_OK);
    assert_near(phase_ms(w), before_ms, 30);
    assert_int_equal(align(w, (struct align_time_request){.offset_ms = by_ms}), REPLOG_OK);
    assert_near(phase_ms(w), before_ms + by_ms, 30);
    world_crash(w, world_leader(w, 10000));
    assert_near(phase_ms(w), before_ms + by_ms, 30);
    world_free(w);
}

static void a_slowed_time_waits_for_the_clocks_under_all_leaders(void **state) {
    (void)state;
    struct world *w = begin(3, 0);
    int64_t before_ms = phase_ms(w);
    jump_all(w, -20);
    world_run(w, 4000);
    assert_int_equal(align(w, (struct align_time_request){0}), REPLOG_OK);
    world_run(w, 10000);
    assert_int_equal(align(w, (struct align_time_request){.stops = true}), REPLOG_OK);
    world_run(w, 10000);
    assert_near(phase_ms(w), before_ms - 5000, 100);
    assert_int_equal(align(w, (struct align_time_request){0}), REPLOG_OK);
    world_run(w, 1000);
    world_crash(w, world_leader(w, 10000));
    world_run(w, 10000);
    assert_true(figures(w).is_slow);
    world_run(w, 30000);
    assert_false(figures(w).is_slow);
    assert_near(phase_ms(w), before_ms - 20000, 50);
    world_free(w);
}

static void a_new_cluster_has_the_time_of_most_clocks(void **state) {
    (void)state;
    for (uint64_t seed = 0; seed < 24; seed++) {
        struct world *w = world_new(3, seed);
        uint64_t wrong = seed % 3 + 1;
        jump_all(w, 2 * (int64_t)YEAR_S);
        jump(w, wrong, seed % 2 ? YEAR_S : -YEAR_S);
        world_start_all(w);
        append(w);
        assert_near((int64_t)last_us(w), (int64_t)sim_node_wall_us(w->sim, wrong % 3 + 1), 100000);
        world_free(w);
    }
}

static void append_blocks(struct world *w, int n, uint64_t pause_ms) {
    char value[4000];
    memset(value, 'x', sizeof value - 1);
    value[sizeof value - 1] = 0;
    for (int i = 0; i < n; i++, world_run(w, pause_ms)) {
        uint64_t token =
            world_append(w, world_leader(w, 10000), "key", value, 1, ACK_QUORUM, 0, 0, 0);
        assert_int_equal(world_wait(w, token, 10000), REPLOG_OK);
    }
}

/* Appends for 20 seconds with a retention of 5, while all clocks jump. Returns how many records are
 * left. */
static uint64_t records_left(int64_t jump_s) {
    struct world *w = begin(3, 5000);
    for (int i = 0; i < 200; i++) {
        append_blocks(w, 1, 100);
        if (i % 50 == 25)
            for (uint64_t id = 1; id <= 3; id++) jump(w, id, i % 100 == 25 ? jump_s : -jump_s);
    }
    struct replica_view v = world_snapshot(w, world_leader(w, 1000));
    world_free(w);
    return v.commit_seq + 1 - v.first_seq;
}

static void retention_by_time_does_not_depend_on_wall_clocks(void **state) {
    (void)state;
    uint64_t normal = records_left(0);
    assert_true(normal > 50 && normal < 150);
    /* Messages about the clocks shift the last trim by a moment, and a record follows each 100
     * ms. */
    assert_in_range(records_left(10 * YEAR_S), normal - 1, normal + 1);
    assert_in_range(records_left(-10 * YEAR_S), normal - 1, normal + 1);
}

/* The time could never return from the future. */
static void a_new_leader_knows_the_clocks_of_the_others(void **state) {
    (void)state;
    for (uint64_t seed = 0; seed < 40; seed++) {
        struct world *w = world_new(3, seed);
        uint64_t wrong = seed % 3 + 1;
        jump(w, wrong, YEAR_S);
        world_start_all(w);
        append(w);
        for (uint64_t id = 1; id <= 3; id++) world_crash(w, id);
        world_start_all(w);
        append(w);
        assert_true(last_us(w) < 60 * 1000000);
        world_free(w);
    }
}

/* The file with the ages may be older than the log: `replog recover` continues the log of a member
 * that lacks records, and an operator may empty only a part of the directory. */
static void ages_of_lost_records_do_not_apply_to_new_ones(void **state) {
    (void)state;
    struct ages old = {0};
    ages_learn(&old, 1000000, 3600000, 0);
    struct world *w = world_new(3, 5);
    w->options->retain_ms = 60000;
    w->options->ages = &old;
    world_start_all(w);
    char value[4000];
    memset(value, 'x', sizeof value - 1);
    value[sizeof value - 1] = 0;
    for (int i = 0; i < 100; i++, world_run(w, 100)) {
        uint64_t token =
            world_append(w, world_leader(w, 10000), "key", value, 1, ACK_QUORUM, 0, 0, 0);
        assert_int_equal(world_wait(w, token, 10000), REPLOG_OK);
    }
    assert_int_equal(world_snapshot(w, world_leader(w, 1000)).first_seq, 1);
    world_free(w);
}

/* Logs of earlier versions have no such file, and neither do restored ones. The end of this one was
 * written while the clocks were wrong. */
static void without_their_file_ages_do_not_count_from_the_future(void **state) {
    (void)state;
    struct world *w = begin(3, 24 * 3600 * 1000);
    for (int i = 0; i < 60; i++) {
        char value[4000];
        memset(value, 'x', sizeof value - 1);
        value[sizeof value - 1] = 0;
        uint64_t token =
            world_append(w, world_leader(w, 10000), "key", value, 1, ACK_QUORUM, 0, 0, 0);
        assert_int_equal(world_wait(w, token, 10000), REPLOG_OK);
    }
    jump_all(w, YEAR_S);
    world_run(w, 500);
    assert_int_equal(align(w, (struct align_time_request){.offset_ms = INT64_C(1000) * YEAR_S}),
                     REPLOG_OK);
    append(w);
    for (uint64_t id = 1; id <= 3; id++) {
        struct sim_member *m = sim_member(w->sim, id);
        sim_member_end(m, SIM_STOP, DISK_LOSE_NONE);
        const struct disk *disk = disk_mem_table(m->disk.mem);
        assert_int_equal(disk->unlink(disk->ctx, SIM_DIR "/ages", NULL), REPLOG_OK);
        jump(w, id, -YEAR_S);
    }
    world_start_all(w);
    world_run(w, 90000);
    append(w);
    assert_int_equal(world_snapshot(w, world_leader(w, 10000)).first_seq, 1);
    world_free(w);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_leader_with_a_wrong_clock_writes_the_time_of_the_others),
        cmocka_unit_test(a_brief_error_of_all_clocks_hardly_counts),
        cmocka_unit_test(the_time_creeps_only_to_clocks_that_agree),
        cmocka_unit_test(a_restart_of_all_members_keeps_the_distance_from_the_clocks),
        cmocka_unit_test(a_correction_during_an_outage_puts_no_time_into_the_future),
        cmocka_unit_test(one_of_two_clocks_changes_nothing_during_an_outage),
        cmocka_unit_test(a_restarted_leader_takes_the_time_of_a_member_that_remembers),
        cmocka_unit_test(the_step_of_a_lost_leader_does_not_return),
        cmocka_unit_test(the_time_steps_to_clocks_that_stay_ahead),
        cmocka_unit_test(an_operator_steps_only_by_the_confirmed_size),
        cmocka_unit_test(a_slowed_time_waits_for_the_clocks_under_all_leaders),
        cmocka_unit_test(a_new_cluster_has_the_time_of_most_clocks),
        cmocka_unit_test(retention_by_time_does_not_depend_on_wall_clocks),
        cmocka_unit_test(a_new_leader_knows_the_clocks_of_the_others),
        cmocka_unit_test(without_their_file_ages_do_not_count_from_the_future),
        cmocka_unit_test(ages_of_lost_records_do_not_apply_to_new_ones),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
