/* Tests how a member makes room on a full disk, and when it must keep its data. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "replica_world.h"

static struct world *w;
static uint64_t leader, full, third;

static struct sim_member *member(uint64_t id) {
    return sim_member(w->sim, id);
}

static void put(void) {
    uint64_t token = world_append(w, leader, "key", "value", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, token, 10000), REPLOG_OK);
}

/* Returns true if the leader has dropped its whole log. */
static bool truncates(void) {
    uint64_t seq = world_snapshot(w, leader).commit_seq;
    world_ask(w, leader, CORE_EV_TRUNCATE, seq, false);
    world_run(w, 1000);
    return world_snapshot(w, leader).first_seq > seq;
}

static int start(void **state) {
    (void)state;
    w = world_new(3, 1);
    world_start_all(w);
    leader = world_leader(w, 10000);
    full = leader % 3 + 1;
    third = full % 3 + 1;
    put();
    return world_settle(w, 5000) ? 0 : -1;
}

static int finish(void **state) {
    (void)state;
    world_free(w);
    return 0;
}

static void fill_disk(bool would_fit) {
    struct sim_disk *disk = &member(full)->disk;
    disk->fails_full = 100;
    disk->breaks = 0;
    const struct disk *table = disk_mem_table(disk->mem);
    uint64_t capacity = UINT64_C(1) << 40, free_bytes;
    disk_mem_set_capacity(disk->mem, capacity);
    assert_int_equal(table->free_bytes(table->ctx, SIM_LOG_DIR, &free_bytes, NULL, NULL),
                     REPLOG_OK);
    disk_mem_set_capacity(disk->mem,
                          capacity - free_bytes - (64 << 10)); /* a part of the reserve */
    disk->full = true;
    disk->is_bloated = would_fit;
    put();
    world_run(w, 500);
}

static struct config_member listed(void) {
    struct config config = world_snapshot(w, leader).config;
    return *config_find(&config, full);
}

static void stays_full(void) {
    world_run(w, 15000);
    assert_true(member(full)->disk.full);
}

static void recovers(void) {
    world_run(w, 20000);
    assert_false(member(full)->disk.full || listed().is_released || listed().needed_seq);
    assert_true(world_settle(w, 1000));
}

static void truncation_waits_until_the_data_fit(void **state) {
    (void)state;
    fill_disk(false);
    stays_full();
    assert_false(truncates() || listed().is_released);
    member(full)->disk.is_bloated = true;
    recovers();
    assert_true(truncates());
}

static void a_discarded_store_is_not_built_from_the_log_again(void **state) {
    (void)state;
    fill_disk(true);
    for (int i = 0; i < 200000 && member(full)->disk.full; i++)
        sim_run_until(w->sim, sim_now_us(w->sim) + 100);
    assert_int_equal(world_snapshot(w, full).first_seq, 1);
    assert_true(world_snapshot(w, full).is_seeding);
    recovers();
}

static void a_full_member_stays_released_until_it_has_space(void **state) {
    (void)state;
    const struct core_change release = {.change = MEMBER_RELEASE, .id = full};
    assert_int_equal(world_wait(w, world_change(w, leader, &release), 5000),
                     REPLOG_FAILED_PRECONDITION);
    fill_disk(false);
    member(full)->released_us = sim_now_us(w->sim);
    assert_int_equal(world_wait(w, world_change(w, leader, &release), 5000), REPLOG_OK);
    stays_full();
    assert_true(listed().is_released && truncates());
    sim_disk_set_full(w->sim, &member(full)->disk, false);
    recovers();
}

static void a_store_without_room_to_compact_is_deleted_before_the_copy(void **state) {
    (void)state;
    struct sim_member *m = member(full);
    fill_disk(false);
    world_isolate(w, full, true);
    m->released_us = sim_now_us(w->sim);
    world_change(w, leader, &(struct core_change){.change = MEMBER_RELEASE, .id = full});
    put();
    assert_true(truncates());
    world_heal(w);
    stays_full();
    m->disk.no_room_until_us = UINT64_MAX;
    sim_disk_set_full(w->sim, &m->disk, false);
    recovers();
    assert_int_equal(m->life, 3); /* one start without the store, and one without the log */
}

static void a_store_stays_until_that_of_the_leader_is_proven(void **state) {
    (void)state;
    fill_disk(false);
    stays_full();
    sim_io_hold(member(leader), WORKER_SCRUB, true);
    member(full)->disk.is_bloated = true;
    stays_full();
    sim_io_hold(member(leader), WORKER_SCRUB, false);
    recovers();
}

static void a_store_stays_while_the_majority_needs_it(void **state) {
    (void)state;
    fill_disk(true);
    world_crash(w, third);
    stays_full();
    assert_false(listed().is_released);
    world_start(w, third);
    recovers();
}

static void a_damaged_store_goes_once_that_of_the_leader_is_proven(void **state) {
    (void)state;
    struct sim_member *m = member(full);
    assert_true(truncates());
    sim_member_end(m, SIM_KILL, DISK_LOSE_NONE);
    m->lost_store_seq = sim_disk_store_durable(&m->disk);
    sim_disk_wipe(&m->disk, false, true);
    sim_member_damaged(m, SIM_STORE_WIPED);
    world_start(w, full);
    fill_disk(false);
    stays_full();
    sim_io_hold(member(leader), WORKER_SCRUB, true);
    m->disk.has_large_aside = true;
    stays_full();
    sim_io_hold(member(leader), WORKER_SCRUB, false);
    recovers();
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, finish)
    const struct CMUnitTest tests[] = {
        TEST(truncation_waits_until_the_data_fit),
        TEST(a_discarded_store_is_not_built_from_the_log_again),
        TEST(a_full_member_stays_released_until_it_has_space),
        TEST(a_store_without_room_to_compact_is_deleted_before_the_copy),
        TEST(a_store_stays_until_that_of_the_leader_is_proven),
        TEST(a_store_stays_while_the_majority_needs_it),
        TEST(a_damaged_store_goes_once_that_of_the_leader_is_proven),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
