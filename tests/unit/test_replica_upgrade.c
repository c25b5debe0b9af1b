/* Tests the rises of the feature level (core/cluster/upgrade.c). Members have programs of several
 * versions, of which the newest has LEVEL_TEST. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <string.h>

#include "base/hash.h"
#include "replica_world.h"
#include "record/block_parts.h"
#include "record/levels.h"

static void install(struct world *w, uint64_t id, uint32_t level) {
    struct sim_member *m = sim_member(w->sim, id);
    if (m->running) sim_member_end(m, SIM_STOP, DISK_LOSE_NONE);
    m->level = level;
}

static uint32_t level_of(struct world *w, uint64_t id) {
    return world_snapshot(w, id).config.level;
}

static uint32_t stored_level(struct world *w, uint64_t id) {
    return wal_level(sim_node_wal(w->sim, id));
}

static replog_status upgrade(struct world *w, uint32_t level, bool is_dry_run) {
    const struct core_event event = {.type = CORE_EV_UPGRADE,
                                     .upgrade = {level, is_dry_run, false}};
    return world_wait(w, world_post(w, world_leader(w, 10000), event), 10000);
}

static void check_all(struct world *w, uint32_t level) {
    world_run(w, 3000);
    for (uint64_t id = 1; id <= w->n; id++) {
        assert_int_equal(level_of(w, id), level);
        assert_int_equal(stored_level(w, id), level);
    }
}

static void append(struct world *w) {
    uint64_t t = world_append(w, world_leader(w, 10000), "k", "v", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
}

static void count_new_records(const replog_record *r, void *n) {
    if (r->op == (replog_op)LEVEL_TEST_OP) ++*(unsigned *)n;
}

static unsigned new_records(struct world *w, uint64_t id) {
    unsigned n = 0;
    world_each_record(w, id, count_new_records, &n);
    return n;
}

/* Returns a cluster in which the new level is in force. */
static struct world *upgraded(uint64_t seed) {
    struct world *w = world_new(3, seed);
    for (uint64_t id = 1; id <= 3; id++) install(w, id, LEVEL_TEST);
    world_start_all(w);
    append(w);
    world_run(w, 3000);
    return w;
}

/* Returns three stopped members, whose directories have a cluster of level 9. */
static struct world *old_cluster(uint64_t seed) {
    struct world *w = world_new(3, seed);
    w->sim->first_level = 9;
    world_start_all(w);
    for (unsigned n_stopped = 0; n_stopped < 3; world_run(w, 1))
        for (uint64_t id = 1; id <= 3; id++) {
            if (!sim_member(w->sim, id)->running ||
                world_snapshot(w, id).bootstrap != WAL_BOOTSTRAPPED)
                continue;
            assert_int_equal(stored_level(w, id), 9);
            world_crash(w, id);
            n_stopped++;
        }
    return w;
}

static void a_new_cluster_has_the_highest_level_of_all_its_members(void **state) {
    (void)state;
    for (uint32_t level = LEVEL_FLOOR; level <= LEVEL_TEST; level++) {
        struct world *w = world_new(3, level);
        for (uint64_t id = 1; id <= 3; id++) install(w, id, id == 2 ? level : LEVEL_TEST);
        world_start_all(w);
        assert_int_equal(level_of(w, world_leader(w, 10000)), level);
        check_all(w, level);
        world_free(w);
    }
}

/* Appends arrive from the moment that a member leads. It refuses them until the rise commits. */
static void a_leader_serves_only_after_the_rise_to_the_floor(void **state) {
    (void)state;
    struct world *w = old_cluster(1);
    world_start(w, 1);
    world_start(w, 2);
    replog_status status = REPLOG_UNAVAILABLE;
    unsigned n_refused = 0;
    for (int i = 0; i < 10000 && status != REPLOG_OK; i++, world_run(w, 1))
        for (uint64_t id = 1; id <= 2 && status != REPLOG_OK; id++) {
            const struct replica_view view = world_snapshot(w, id);
            if (view.role != RAFT_LEADER) continue;
            status = world_wait(w, world_append(w, id, "k", "v", 1, ACK_QUORUM, 0, 0, 0), 5000);
            if (view.ready) continue;
            assert_int_equal(status, REPLOG_UNAVAILABLE);
            n_refused++;
        }
    assert_int_equal(status, REPLOG_OK);
    assert_true(n_refused > 0);
    world_start(w, 3); /* it was absent during the rise */
    check_all(w, LEVEL_FLOOR);
    world_free(w);
}

/* The member receives no hello but the leader's, so it knows of no majority for the floor. The
 * CONFIG can then arrive before its next tick. The simulator's checkers test the order. */
static void a_member_that_has_missed_a_rise_stores_the_level_first(void **state) {
    unsigned n_missed = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct world *w = world_new(5, seed);
        w->sim->first_level = 9;
        world_start_all(w);
        while (world_snapshot(w, 5).bootstrap != WAL_BOOTSTRAPPED) world_run(w, 1);
        n_missed += stored_level(w, 5) == 9;
        world_crash(w, 5);
        append(w);
        uint64_t leader = world_leader(w, 10000);
        for (uint64_t id = 1; id <= 4; id++) world_cut_link(w, id, 5, id != leader);
        world_start(w, 5);
        check_all(w, LEVEL_FLOOR);
        world_free(w);
    }
    assert_int_not_equal(n_missed, 0);
}

static void a_directory_stores_the_floor_only_with_a_majority(void **state) {
    (void)state;
    struct world *w = old_cluster(1);
    install(w, 2, LEVEL_FLOOR - 1);
    install(w, 3, LEVEL_FLOOR - 1);
    world_start_all(w);
    world_run(w, 10000);
    assert_int_equal(stored_level(w, 1), 9);
    assert_int_equal(world_snapshot(w, 1).term, 0);
    assert_non_null(strstr(world_snapshot(w, 2).refused, "stop all members"));
    install(w, 2, LEVEL_FLOOR);
    install(w, 3, LEVEL_FLOOR);
    world_start(w, 2);
    append(w);
    assert_int_equal(stored_level(w, 1), LEVEL_FLOOR);
    world_free(w);
}

static void only_an_upgrade_of_all_members_raises_the_level(void **state) {
    (void)state;
    struct world *w = world_new(3, 1);
    world_start_all(w);
    for (uint64_t id = 1; id <= 3; id++) {
        append(w);
        assert_int_equal(upgrade(w, LEVEL_TEST, false), REPLOG_FAILED_PRECONDITION);
        install(w, id, LEVEL_TEST);
        world_start(w, id);
        check_all(w, LEVEL_LAST);
    }
    assert_int_equal(upgrade(w, LEVEL_TEST, true), REPLOG_OK);
    world_crash(w, 2);
    world_run(w, 3000);
    assert_int_equal(upgrade(w, LEVEL_TEST, false), REPLOG_FAILED_PRECONDITION);
    world_start(w, 2);
    check_all(w, LEVEL_LAST);
    assert_int_equal(new_records(w, 1), 0);

    assert_int_equal(upgrade(w, LEVEL_TEST, false), REPLOG_OK);
    for (int i = 0; i < 5; i++) {
        world_run(w, 1000);
        append(w);
    }
    check_all(w, LEVEL_TEST);
    for (uint64_t id = 1; id <= 3; id++) assert_true(new_records(w, id) > 2);
    world_free(w);
}

/* The absent member had the new version when it was last connected. */
static void a_member_that_was_downgraded_while_absent_can_return(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct world *w = world_new(3, seed);
        install(w, 1, LEVEL_TEST);
        install(w, 2, LEVEL_TEST);
        world_start_all(w);
        append(w);
        install(w, 1, LEVEL_LAST);
        install(w, 3, LEVEL_TEST);
        world_start(w, 3);
        append(w);
        world_run(w, 3000);
        assert_int_equal(upgrade(w, LEVEL_TEST, false), REPLOG_FAILED_PRECONDITION);
        assert_int_equal(level_of(w, 2), LEVEL_LAST);
        world_start(w, 1);
        append(w);
        world_crash(w, 2); /* the other two still have a majority */
        append(w);
        world_free(w);
    }
}

static replog_status open_as(struct world *w, uint32_t max_level, replog_error *err) {
    struct wal_options options = {.disk = disk_mem_table(sim_member(w->sim, 1)->disk.mem),
                                  .dir = SIM_LOG_DIR,
                                  .read_only = true,
                                  .max_level = max_level};
    struct wal *wal = NULL;
    replog_status status = wal_open(&options, &wal, err);
    wal_close(wal);
    return status;
}

static void a_program_that_is_too_old_refuses_the_directory(void **state) {
    (void)state;
    struct world *w = upgraded(1);
    uint8_t bytes[4096];
    size_t size;
    struct disk_file *file;
    replog_error err;
    const struct disk *disk = disk_mem_table(sim_member(w->sim, 1)->disk.mem);
    install(w, 1, LEVEL_TEST);
    assert_int_equal(open_as(w, 0, &err), REPLOG_OK);
    assert_int_equal(open_as(w, LEVEL_LAST, &err), REPLOG_FAILED_PRECONDITION);
    assert_non_null(strstr(err.text, "has feature level 18"));

    /* a directory of a version after the next one */
    assert_int_equal(disk->open(disk->ctx, SIM_LOG_DIR "/MANIFEST", DISK_WRITE, &file, NULL),
                     REPLOG_OK);
    assert_int_equal(disk->read(file, bytes, sizeof bytes, 0, &size, NULL), REPLOG_OK);
    put_u32(bytes + size - LEVEL_BYTES, LEVEL_TEST + 1);
    put_u64(bytes, hash64(bytes + 8, size - 8));
    struct iovec piece = {bytes, size};
    assert_int_equal(disk->write(file, &piece, 1, 0, NULL), REPLOG_OK);
    disk->close(file);
    assert_int_equal(open_as(w, 0, &err), REPLOG_FAILED_PRECONDITION);
    assert_non_null(strstr(err.text, "use replog 99.0.0 or later"));
    world_free(w);
}

static void a_new_member_must_support_the_level(void **state) {
    (void)state;
    struct world *w = upgraded(2);
    uint64_t leader = world_leader(w, 10000), id = leader % 3 + 1;
    struct core_change replace = {.change = MEMBER_REPLACE, .id = id};
    install(w, id, LEVEL_LAST);
    world_wipe(w, id);
    world_start(w, id);
    world_run(w, 3000);
    uint64_t t = world_change(w, leader, &replace);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_FAILED_PRECONDITION);
    assert_non_null(strstr(world_request(w, t)->text, "install replog 99.0.0 or later"));
    install(w, id, LEVEL_TEST);
    world_start(w, id);
    world_run(w, 3000);
    t = world_change(w, leader, &replace);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
    world_run(w, 5000);
    assert_int_equal(level_of(w, id), LEVEL_TEST);
    assert_int_equal(stored_level(w, id), LEVEL_TEST);
    world_free(w);
}

/* Appends one record in each of n parts. */
static replog_status append_parts(struct world *w, unsigned n) {
    struct core_event event = {.type = CORE_EV_APPEND, .append = {.ack = ACK_QUORUM}};
    struct parts_builder parts = {.is_wide = true};
    struct block_builder one;
    block_begin(&one);
    assert_int_equal(block_add(&one, REPLOG_OP_PUT, (struct slice){0}, slice_of_text("v"), NULL),
                     REPLOG_OK);
    const struct part part = {
        .n_records = 1,
        .records = {one.blob->data + BLOCK_HEADER_BYTES, one.blob->size_bytes - BLOCK_HEADER_BYTES},
        .log = slice_of_text("a")};
    block_begin(&parts.block);
    while (n-- > 0) parts_add(&parts, &part);
    event.append.block = parts_finish(&parts, NULL, &event.append.n_records, &event.append.flags);
    replog_status status = world_wait(w, world_post(w, world_leader(w, 10000), event), 10000);
    blob_unref(event.append.block);
    parts_builder_free(&parts);
    block_builder_free(&one);
    return status;
}

static void a_block_has_many_parts_only_after_the_upgrade(void **state) {
    (void)state;
    struct world *w = world_new(3, 1);
    const struct core_event creation = {
        .type = CORE_EV_LOG,
        .log = {.name = "a", .record = &(struct log_record){.change = LOG_CREATE}}};
    w->sim->first_level = LEVEL_FLOOR;
    world_start_all(w);
    assert_int_equal(world_wait(w, world_post(w, world_leader(w, 10000), creation), 10000),
                     REPLOG_OK);
    assert_int_equal(append_parts(w, REPLOG_MAX_PARTS), REPLOG_OK);
    assert_int_equal(append_parts(w, REPLOG_MAX_PARTS + 1), REPLOG_INVALID_ARGUMENT);
    assert_int_equal(upgrade(w, LEVEL_WIDE_BLOCKS, false), REPLOG_OK);
    assert_int_equal(append_parts(w, PART_MAX_PLAIN), REPLOG_OK);
    for (uint64_t id = 1; id <= w->n; id++) {
        world_crash(w, id);
        world_start(w, id);
        assert_true(world_settle(w, 10000));
    }
    world_free(w);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_cluster_has_the_highest_level_of_all_its_members),
        cmocka_unit_test(a_leader_serves_only_after_the_rise_to_the_floor),
        cmocka_unit_test(a_member_that_has_missed_a_rise_stores_the_level_first),
        cmocka_unit_test(a_directory_stores_the_floor_only_with_a_majority),
        cmocka_unit_test(only_an_upgrade_of_all_members_raises_the_level),
        cmocka_unit_test(a_member_that_was_downgraded_while_absent_can_return),
        cmocka_unit_test(a_program_that_is_too_old_refuses_the_directory),
        cmocka_unit_test(a_block_has_many_parts_only_after_the_upgrade),
        cmocka_unit_test(a_new_member_must_support_the_level)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
