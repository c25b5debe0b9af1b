/* Tests clusters in which two versions of the program run: the normal one, and one with a further
 * feature level (record/levels.h). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <string.h>

#include "base/hash.h"
#include "replica_world.h"
#include "record/levels.h"

static void install(struct world *w, uint64_t id, uint32_t level) {
    struct sim_member *m = sim_member(w->sim, id);
    if (m->running) sim_member_end(m, SIM_STOP, DISK_LOSE_NONE);
    m->level = level;
}

static uint32_t level_of(struct world *w, uint64_t id) {
    uint32_t level = world_snapshot(w, id).config.level;
    return level ? level : 1;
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

static void the_level_rises_when_every_member_supports_it(void **state) {
    (void)state;
    struct world *w = world_new(3, 1);
    world_start_all(w);
    for (uint64_t id = 1; id <= 3; id++) {
        world_run(w, 3000);
        for (uint64_t k = 1; k <= 3; k++)
            assert_true(level_of(w, k) == level_automatic(LEVEL_LAST) && !new_records(w, k));
        install(w, id, LEVEL_TEST);
        world_start(w, id);
        append(w);
    }
    for (int i = 0; i < 5; i++) {
        world_run(w, 1000);
        append(w);
    }
    world_run(w, 1000);
    for (uint64_t id = 1; id <= 3; id++) {
        assert_int_equal(level_of(w, id), LEVEL_TEST);
        assert_true(new_records(w, id) > 2);
    }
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
        assert_int_equal(level_of(w, 2), level_automatic(LEVEL_LAST));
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
    assert_non_null(strstr(err.text, "remove the option feature_level"));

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
    assert_int_equal(wal_level(sim_node_wal(w->sim, id)), LEVEL_TEST);
    world_free(w);
}

/* Returns the status of a request that earlier versions do not know. */
static replog_status ask(struct world *w, struct core_event event) {
    uint64_t t = world_post(w, world_leader(w, 10000), event);
    replog_status status = world_wait(w, t, 5000);
    if (status) assert_non_null(strstr(world_request(w, t)->text, "not every member supports"));
    return status;
}

static void names_and_conditions_wait_for_the_last_member(void **state) {
    (void)state;
    const struct consumer_record record = {.change = CONSUMER_CREATE, .consumer.name = "audit"};
    const struct slice name = {(const uint8_t *)"pay", 3};
    const struct world_conditional conditional = {.key = "a", .if_key = "a"};
    struct world *w = world_new(3, 1);
    install(w, 3, LEVEL_MEMBERS);
    world_start_all(w);
    for (int i = 0; i < 2; i++) {
        replog_status expected = i ? REPLOG_OK : REPLOG_UNAVAILABLE;
        append(w);
        world_run(w, 3000);
        assert_int_equal(
            ask(w, (struct core_event){.type = CORE_EV_CONSUMER, .consumer.record = &record}),
            expected);
        assert_int_equal(
            ask(w, (struct core_event){.type = CORE_EV_OPEN_SESSION, .open_session = name}),
            expected);
        uint64_t t = world_append_if(w, world_leader(w, 10000), &conditional);
        assert_int_equal(world_wait(w, t, 5000), expected);
        install(w, 3, LEVEL_LAST);
        if (!i) world_start(w, 3);
    }
    world_free(w);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_level_rises_when_every_member_supports_it),
        cmocka_unit_test(a_member_that_was_downgraded_while_absent_can_return),
        cmocka_unit_test(names_and_conditions_wait_for_the_last_member),
        cmocka_unit_test(a_program_that_is_too_old_refuses_the_directory),
        cmocka_unit_test(a_new_member_must_support_the_level)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
