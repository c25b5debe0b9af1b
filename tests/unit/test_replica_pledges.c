/* Tests when the feature level rises without a member (core/cluster/pledging.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "record/levels.h"
#include "replica_world.h"

enum { OLDER = LEVEL_PLEDGES - 1, SETTLE_MS = 3000, WAIT_MS = 10000 };

static void restart_with(struct world *w, uint64_t id, uint32_t level) {
    struct sim_member *m = sim_member(w->sim, id);
    if (m->running) world_crash(w, id);
    m->level = level;
    world_start(w, id);
    world_run(w, SETTLE_MS);
}

static replog_status ask(struct world *w, struct core_event event) {
    return world_wait(w, world_post(w, world_leader(w, WAIT_MS), event), WAIT_MS);
}

static replog_status create_log(struct world *w) {
    static const struct log_record record = {.change = LOG_CREATE};
    return ask(w,
               (struct core_event){.type = CORE_EV_LOG, .log = {.name = "a", .record = &record}});
}

static replog_status upgrade(struct world *w, bool is_dry_run) {
    return ask(w,
               (struct core_event){.type = CORE_EV_UPGRADE, .upgrade = {LEVEL_LAST, is_dry_run}});
}

static void replace(struct world *w, uint64_t id, uint32_t level) {
    world_crash(w, id);
    world_wipe(w, id);
    restart_with(w, id, level);
    const struct core_change change = {.change = MEMBER_REPLACE, .id = id};
    assert_int_equal(world_wait(w, world_change(w, world_leader(w, WAIT_MS), &change), WAIT_MS),
                     REPLOG_OK);
    world_run(w, SETTLE_MS);
}

static void check_directories(struct world *w, uint32_t level, uint32_t pledge) {
    assert_true(world_settle(w, WAIT_MS));
    for (uint64_t id = 1; id <= w->n; id++) {
        assert_int_equal(world_snapshot(w, id).config.level, level);
        assert_int_equal(wal_level(sim_node_wal(w->sim, id)), level);
        assert_int_equal(wal_pledges(sim_node_wal(w->sim, id)).own, pledge);
    }
}

static struct world *new_cluster(unsigned n_members, uint64_t seed) {
    struct world *w = world_new(n_members, seed);
    world_start_all(w);
    assert_true(world_leader(w, WAIT_MS));
    return w;
}

/* With even seeds, the others lose their power, too. */
static void the_level_rises_without_the_first_leader(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct world *w = new_cluster(3, seed);
        uint64_t absent = world_leader(w, WAIT_MS);
        for (uint64_t id = 1; id <= 3; id++)
            if (id == absent || seed % 2 == 0) world_crash(w, id);
        for (uint64_t id = 1; id <= 3; id++)
            if (id != absent && seed % 2 == 0) world_start(w, id);
        assert_int_equal(create_log(w), REPLOG_OK);
        world_start(w, absent);
        check_directories(w, LEVEL_RUNS, LEVEL_LAST);
        assert_string_equal(world_refused(w), "");
        world_free(w);
    }
}

static void a_new_member_learns_the_pledge_of_an_absent_one(void **state) {
    (void)state;
    struct world *w = new_cluster(5, 1);
    world_run(w, SETTLE_MS);
    world_crash(w, 1);
    replace(w, 2, LEVEL_LAST);
    ask(w, (struct core_event){.type = CORE_EV_MOVE_LEADER, .transfer.id = 2});
    world_run(w, SETTLE_MS);
    assert_int_equal(world_leader(w, WAIT_MS), 2);
    assert_int_equal(create_log(w), REPLOG_OK);
    world_crash(w, 2);
    assert_int_equal(upgrade(w, false), REPLOG_OK);
    world_start(w, 1);
    world_start(w, 2);
    check_directories(w, LEVEL_LAST, LEVEL_LAST);
    world_free(w);
}

static void a_pledge_does_not_pass_to_a_replacement(void **state) {
    (void)state;
    struct world *w = new_cluster(3, 1);
    world_run(w, SETTLE_MS);
    replace(w, 3, OLDER);
    world_crash(w, 3);
    assert_int_equal(create_log(w), REPLOG_FAILED_PRECONDITION);
    restart_with(w, 3, LEVEL_LAST);
    world_crash(w, 3);
    assert_int_equal(create_log(w), REPLOG_OK);
    world_free(w);
}

static void the_setting_of_an_absent_member_holds_the_level(void **state) {
    (void)state;
    struct world *w = new_cluster(3, 1);
    restart_with(w, 3, LEVEL_PROOFS);
    assert_int_equal(create_log(w), REPLOG_FAILED_PRECONDITION);
    world_crash(w, 3);
    restart_with(w, 1, LEVEL_LAST);
    restart_with(w, 2, LEVEL_LAST);
    assert_int_equal(create_log(w), REPLOG_FAILED_PRECONDITION);
    restart_with(w, 3, LEVEL_LAST);
    world_crash(w, 3);
    assert_int_equal(create_log(w), REPLOG_OK);
    world_free(w);
}

static void an_upgraded_cluster_pledges_only_on_command(void **state) {
    (void)state;
    struct world *w = world_new(3, 1);
    sim_member(w->sim, 3)->level = OLDER;
    world_start_all(w);
    assert_int_equal(upgrade(w, false), REPLOG_FAILED_PRECONDITION);
    restart_with(w, 3, LEVEL_LAST);
    assert_int_equal(upgrade(w, true), REPLOG_OK);
    world_crash(w, 1);
    assert_int_equal(create_log(w), REPLOG_FAILED_PRECONDITION);
    assert_int_equal(upgrade(w, false), REPLOG_FAILED_PRECONDITION);
    restart_with(w, 1, LEVEL_LAST);
    check_directories(w, LEVEL_PROOFS, 0);
    assert_int_equal(create_log(w), REPLOG_OK);
    check_directories(w, LEVEL_RUNS, 0);
    assert_int_equal(upgrade(w, false), REPLOG_OK);
    check_directories(w, LEVEL_LAST, LEVEL_LAST);
    world_free(w);
}

static replog_status create_compressed(struct world *w, enum topic_compression codec,
                                       bool is_optional) {
    struct log_record record = {.change = LOG_CREATE};
    log_record_set_topic(&record, TOPIC_COMPRESSION, codec);
    return ask(w,
               (struct core_event){.type = CORE_EV_LOG,
                                   .log = {"a", &record, .is_compression_optional = is_optional}});
}

static void no_compression_is_stored_before_the_cluster_packs(void **state) {
    (void)state;
    struct world *w = world_new(3, 1);
    sim_member(w->sim, 3)->level = OLDER;
    world_start_all(w);
    assert_int_equal(create_compressed(w, TOPIC_LZ4, false), REPLOG_FAILED_PRECONDITION);
    check_directories(w, LEVEL_PROOFS, 0);
    assert_int_equal(create_compressed(w, TOPIC_LZ4, true), REPLOG_OK);
    restart_with(w, 3, LEVEL_LAST);
    assert_int_equal(upgrade(w, false), REPLOG_OK);
    assert_int_equal(create_compressed(w, TOPIC_AS_SENT, false), REPLOG_OK);
    assert_int_equal(create_compressed(w, TOPIC_LZ4, false), REPLOG_ALREADY_EXISTS);
    world_free(w);
}

/* Member 3 has version 0.7 at the first use, or only afterwards. */
static void a_first_use_keeps_the_way_back_to_0_7(void **state) {
    (void)state;
    for (uint32_t level = LEVEL_TXNS; level <= LEVEL_LAST; level++) {
        struct world *w = world_new(3, 1);
        sim_member(w->sim, 3)->level = OLDER;
        world_start_all(w);
        assert_true(world_leader(w, WAIT_MS));
        restart_with(w, 3, level);
        assert_int_equal(create_compressed(w, TOPIC_LZ4, false), REPLOG_OK);
        check_directories(w, LEVEL_PACKS, LEVEL_TXNS);
        replace(w, 2, LEVEL_LAST);
        check_directories(w, LEVEL_PACKS, LEVEL_TXNS);
        world_free(w);
    }
}

static void a_rise_outdates_no_list_of_the_members(void **state) {
    (void)state;
    struct world *w = new_cluster(5, 1);
    uint64_t leader = world_leader(w, WAIT_MS);
    struct core_change change = {.change = MEMBER_REMOVE,
                                 .id = leader % 5 + 1,
                                 .config_seq = world_snapshot(w, leader).config_seq};
    assert_int_equal(create_log(w), REPLOG_OK);
    world_run(w, SETTLE_MS);
    world_crash(w, change.id);
    assert_int_equal(world_wait(w, world_change(w, leader, &change), WAIT_MS), REPLOG_OK);
    assert_int_equal(world_wait(w, world_change(w, leader, &change), WAIT_MS),
                     REPLOG_FAILED_PRECONDITION);
    world_free(w);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_level_rises_without_the_first_leader),
        cmocka_unit_test(a_new_member_learns_the_pledge_of_an_absent_one),
        cmocka_unit_test(a_pledge_does_not_pass_to_a_replacement),
        cmocka_unit_test(the_setting_of_an_absent_member_holds_the_level),
        cmocka_unit_test(an_upgraded_cluster_pledges_only_on_command),
        cmocka_unit_test(no_compression_is_stored_before_the_cluster_packs),
        cmocka_unit_test(a_first_use_keeps_the_way_back_to_0_7),
        cmocka_unit_test(a_rise_outdates_no_list_of_the_members)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
