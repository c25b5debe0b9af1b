/* Tests in the simulator that three members move several objects at once. Each test begins with a
 * backlog, whose objects wait for an absent member. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdlib.h>

#include "core/retention/archiving.h"
#include "replica/cold/archive_link.h"
#include "replica_world.h"
#include "sim_objects.h"
#include "state/entries/archived.h"

enum { KEEP_MS = 4000, RECORDS = 480, VALUE_BYTES = 1000, LOCAL_BYTES = 64000 };

/* Runs until a condition holds. */
#define AWAIT(condition)                                                                           \
    for (unsigned ms = 0; !(condition); ms += 50, world_run(w, 50)) assert_true(ms < 8 * KEEP_MS)

static struct world *w;
static uint64_t cluster_id, leader, absent, filled_seq, first_seq; /* of the first PUT */

static struct archive_view view(void) {
    struct archive_view v;
    archive_link_view(replica_archive(sim_member(w->sim, leader)->replica), &v);
    return v;
}

static size_t count_objects(void) {
    struct archive_list names = {0};
    assert_int_equal(archive_list(sim_objects_direct(w->sim), IN_LOGS, cluster_id, &names, NULL),
                     0);
    free(names.items);
    return names.n;
}

/* Checks that the objects in use exist, and have all records. Returns their number. */
static size_t check_objects(void) {
    struct archive_name name = {.folder = IN_LOGS, .cluster_id = cluster_id};
    struct archived_cursor c;
    struct archived_piece p;
    uint64_t seq = first_seq - 1;
    size_t n = 0;
    struct store *store = replica_store(sim_member(w->sim, leader)->replica);
    assert_int_equal(archived_open(&c, store, 0, 0, NULL), REPLOG_OK);
    for (; archived_next(&c, &p, NULL) == REPLOG_OK; seq = p.piece.last_seq) {
        n += p.object.id != name.history.id;
        name.history = p.object;
        assert_non_null(sim_objects_find(w->sim, &name));
        /* Records of the archive follow the RECORDS, and belong to no piece. */
        assert_true(p.piece.first_seq <= seq + 1 || seq >= filled_seq);
    }
    archived_close(&c);
    return n;
}

static void succeeds(struct core_event event) {
    assert_int_equal(world_wait(w, world_post(w, leader, event), 10000), REPLOG_OK);
}

static void enable(void) {
    const struct archive_name marker = {.folder = IN_CLUSTERS, .marker = {cluster_id, 1}};
    const struct archive_record r = {.change = ARCHIVE_ENABLE, .enable = {cluster_id, 1, KEEP_MS}};
    assert_int_equal(archive_put(sim_objects_direct(w->sim), &marker, (struct slice){0}, NULL), 0);
    succeeds((struct core_event){.type = CORE_EV_ARCHIVE, .archive.record = &r});
}

static void stall(void) {
    w = world_new(3, 1);
    w->options->local_bytes = LOCAL_BYTES;
    w->sim->objects = sim_objects_new(w->sim);
    world_start_all(w);
    assert_true(world_settle(w, 10000));
    leader = world_leader(w, 10000);
    cluster_id = world_snapshot(w, leader).cluster_id;
    first_seq = world_snapshot(w, leader).last_seq + 1;
    world_fill(w, RECORDS, VALUE_BYTES);
    filled_seq = world_snapshot(w, leader).last_seq;
    succeeds((struct core_event){.type = CORE_EV_CHECKPOINT});
    world_crash(w, absent = leader % 3 + 1);
    enable();
    AWAIT(count_objects() > 0);
    world_run(w, KEEP_MS);
    assert_int_equal(count_objects(), ARCHIVE_MAX_PLANS);
    assert_int_equal(view().archived_bytes, 0);
}

/* The moves must end, and leave nothing but the objects in use. */
static void catch_up(void) {
    world_start(w, absent);
    leader = world_leader(w, 10000);
    AWAIT(view().term && view().local_bytes <= LOCAL_BYTES && !view().state.planned_id);
    assert_true(world_settle(w, 10000));
    AWAIT(check_objects() == count_objects());
    assert_true(view().archived_bytes > RECORDS * VALUE_BYTES / 2);
}

static int finish(void **state) {
    struct sim_objects *all = w->sim->objects;
    (void)state;
    world_free(w);
    sim_objects_free(all);
    return 0;
}

static void waiting_objects_outlast_the_expiry(void **state) {
    (void)state;
    stall();
    world_fill(w, 1, VALUE_BYTES); /* causes a base */
    world_run(w, UINT64_C(4) * KEEP_MS);
    assert_int_equal(count_objects(), ARCHIVE_MAX_PLANS);
    catch_up();
}

static void a_failover_leaves_no_object_behind(void **state) {
    (void)state;
    stall();
    world_crash(w, leader);
    world_run(w, KEEP_MS);
    world_start(w, leader);
    catch_up();
}

static void the_moves_begin_again_after_an_enable(void **state) {
    (void)state;
    stall();
    enable();
    catch_up();
}

static void a_carry_that_overtakes_a_move_loses_no_block(void **state) {
    (void)state;
    stall();
    archiving_note_stale((struct core *)sim_member(w->sim, leader)->node, first_seq + 10);
    world_run(w, KEEP_MS);
    catch_up();
}

int main(void) {
#define TEST(name) cmocka_unit_test_teardown(name, finish)
    const struct CMUnitTest tests[] = {
        TEST(waiting_objects_outlast_the_expiry),
        TEST(a_failover_leaves_no_object_behind),
        TEST(the_moves_begin_again_after_an_enable),
        TEST(a_carry_that_overtakes_a_move_loses_no_block),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
