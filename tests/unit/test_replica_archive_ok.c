/* Tests in the simulator that the archive of three members is "ok" only while a restore would work.
 * It has the default keep_ms, so no daily round helps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdlib.h>

#include "replica/cold/archive_link.h"
#include "replica_world.h"
#include "sim_objects.h"

enum { MINUTE_MS = 60000, SOON_MS = 3000, RECORDS = 240, VALUE_BYTES = 1000 };

/* Runs until a condition holds, which must happen within that time. */
#define WITHIN(limit_ms, condition)                                                                \
    for (unsigned ms = 0; !(condition); ms += 50, world_run(w, 50)) assert_true(ms < (limit_ms))

static struct world *w;
static uint64_t cluster_id, leader, follower;
static unsigned n_requests;

static void observe(struct sim_member *m, enum sim_request request, const char *name,
                    struct slice bytes) {
    (void)m;
    (void)name;
    (void)bytes;
    n_requests += request != SIM_GOT;
}

static struct archive_status status(void) {
    struct archive_status s;
    struct sim_member *m = sim_member(w->sim, leader);
    struct sim_scope scope = sim_member_enter(m);
    archive_link_status(replica_archive(m->replica), &s);
    sim_member_leave(scope);
    return s;
}

static bool is_complete(void) {
    return status().figures.condition == ARCHIVE_IS_OK &&
           status().last_seq == world_snapshot(w, leader).commit_seq;
}

/* Returns the last name of a folder; zeros: it is empty. */
static struct archive_name last_of(enum archive_folder folder) {
    struct archive_list names = {0};
    assert_int_equal(archive_list(sim_objects_direct(w->sim), folder, cluster_id, &names, NULL), 0);
    struct archive_name name = names.n ? names.items[names.n - 1] : (struct archive_name){0};
    free(names.items);
    return name;
}

static int start(void **state) {
    (void)state;
    w = world_new(3, 1);
    w->options->local_bytes = 64000;
    w->sim->objects = sim_objects_new(w->sim);
    sim_objects_observe(w->sim, observe);
    world_start_all(w);
    assert_true(world_settle(w, 10000));
    leader = world_leader(w, 10000);
    follower = leader % 3 + 1;
    cluster_id = world_snapshot(w, leader).cluster_id;
    const struct archive_name marker = {.folder = IN_CLUSTERS, .marker = {cluster_id, 1}};
    const struct archive_record r = {.change = ARCHIVE_ENABLE,
                                     .enable = {cluster_id, 1, ARCHIVE_DEFAULT_KEEP_MS}};
    const struct core_event event = {.type = CORE_EV_ARCHIVE, .archive.record = &r};
    assert_int_equal(archive_put(sim_objects_direct(w->sim), &marker, (struct slice){0}, NULL), 0);
    assert_int_equal(world_wait(w, world_post(w, leader, event), 10000), REPLOG_OK);
    WITHIN(SOON_MS, is_complete());
    return 0;
}

static int finish(void **state) {
    struct sim_objects *all = w->sim->objects;
    (void)state;
    world_free(w);
    sim_objects_free(all);
    return 0;
}

/* ---- A split archive */

static void use_copy(uint64_t id) {
    sim_objects_copy(w->sim);
    sim_objects_set_fault(sim_member(w->sim, id), OBJECTS_WRONG_PLACE);
}

static void a_member_that_restarts_with_a_copy_is_noticed_at_once(void **state) {
    (void)state;
    world_crash(w, follower);
    use_copy(follower);
    world_start(w, follower);
    WITHIN(SOON_MS, status().figures.condition == ARCHIVE_FAILS);
    sim_objects_set_fault(sim_member(w->sim, follower), OBJECTS_WORK);
    WITHIN(SOON_MS, is_complete());
    assert_int_equal(last_of(IN_PROBES).history.id, 0);
}

static void a_running_leader_that_writes_to_a_copy_is_noticed(void **state) {
    (void)state;
    use_copy(leader);
    world_fill(w, 1, VALUE_BYTES);
    WITHIN(MINUTE_MS, status().figures.condition == ARCHIVE_FAILS);
}

static void no_block_moves_to_a_split_archive(void **state) {
    (void)state;
    use_copy(leader);
    world_fill(w, RECORDS, VALUE_BYTES);
    WITHIN(SOON_MS, status().figures.condition == ARCHIVE_FAILS);
    world_run(w, SOON_MS);
    assert_int_equal(status().figures.archived_bytes, 0);
    for (uint64_t id = 1; id <= 3; id++)
        sim_objects_set_fault(sim_member(w->sim, id), OBJECTS_WRONG_PLACE);
    WITHIN(MINUTE_MS, is_complete() && status().figures.archived_bytes > 0);
}

/* ---- Lost objects */

static void assert_loss_is_noticed_and_mended(enum archive_folder folder) {
    const struct archive_name lost = last_of(folder), base = last_of(IN_BASES);
    assert_int_equal(archive_remove(sim_objects_direct(w->sim), &lost, NULL), REPLOG_OK);
    WITHIN(MINUTE_MS, status().figures.condition == ARCHIVE_IS_DAMAGED);
    world_run(w, UINT64_C(5) * SOON_MS);
    assert_true(last_of(IN_BASES).base.n_parts > 0);
    assert_int_not_equal(last_of(IN_BASES).base.random, base.base.random);
    assert_int_equal(status().figures.condition, ARCHIVE_IS_DAMAGED);
}

static void a_lost_base_is_noticed_within_a_minute(void **state) {
    (void)state;
    assert_loss_is_noticed_and_mended(IN_BASES);
}

static void a_lost_part_is_noticed_within_a_minute(void **state) {
    (void)state;
    assert_loss_is_noticed_and_mended(IN_PARTS);
}

static void a_lost_upload_is_noticed_within_a_minute(void **state) {
    (void)state;
    world_fill(w, 1, VALUE_BYTES);
    WITHIN(MINUTE_MS, is_complete());
    assert_loss_is_noticed_and_mended(IN_WAL);
}

static void an_idle_cluster_makes_two_requests_for_each_look(void **state) {
    (void)state;
    world_run(w, SOON_MS);
    n_requests = 0;
    world_run(w, UINT64_C(2) * MINUTE_MS);
    assert_int_equal(n_requests, 4);
}

/* ---- No leader */

static void the_last_member_uploads_what_is_committed(void **state) {
    (void)state;
    world_run(w, SOON_MS);
    world_fill(w, 1, VALUE_BYTES);
    uint64_t seq = world_snapshot(w, follower).commit_seq;
    for (uint64_t id = 1; id <= 3; id++)
        if (id != follower) world_crash(w, id);
    assert_true(last_of(IN_WAL).wal.last_seq < seq);
    WITHIN(10000, last_of(IN_WAL).wal.last_seq == seq);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, finish)
    const struct CMUnitTest tests[] = {
        TEST(a_member_that_restarts_with_a_copy_is_noticed_at_once),
        TEST(a_running_leader_that_writes_to_a_copy_is_noticed),
        TEST(no_block_moves_to_a_split_archive),
        TEST(a_lost_base_is_noticed_within_a_minute),
        TEST(a_lost_part_is_noticed_within_a_minute),
        TEST(a_lost_upload_is_noticed_within_a_minute),
        TEST(an_idle_cluster_makes_two_requests_for_each_look),
        TEST(the_last_member_uploads_what_is_committed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
