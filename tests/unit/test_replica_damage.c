/* Tests that no member gives up data, and that a passing fault passes. Most tests are the scenario
 * of a deliberate bug in tests/sim/mutants.txt. HARM_SEEDS=A..B selects other random rounds. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/error.h"
#include "replica/damage.h"
#include "replica_harm.h"

#define RUNS     SIM_STORE_DIR "/runs"
#define SEGMENTS SIM_LOG_DIR "/0"
enum { HEAL_MS = 90000, LONG_MS = 2 * DAMAGE_PATIENCE_MS, RECORD = 20 };

static struct world *w;

static int start(void **state) {
    (void)state;
    w = harm_begin(3, 1);
    return 0;
}

static int start_alone(void **state) {
    (void)state;
    w = harm_begin(1, 1);
    return 0;
}

static int finish(void **state) {
    (void)state;
    if (w) world_free(w);
    w = NULL;
    return 0;
}

static struct sim_member *member(uint64_t id) {
    return sim_member(w->sim, id);
}

static void lose(uint64_t id) {
    sim_member_end(member(id), SIM_KILL, DISK_LOSE_NONE);
    member(id)->lost = true;
}

static void assert_whole(void) {
    assert_true(harm_heals(w, HEAL_MS));
    for (uint64_t id = 1; id <= w->n; id++)
        for (unsigned i = 0; i < HARM_RECORDS && !member(id)->lost; i++)
            assert_true(harm_can_read(w, id, i));
}

static unsigned count_asides(void) {
    unsigned n = 0;
    for (uint64_t id = 1; id <= w->n; id++) n += harm_has_aside(w, id);
    return n;
}

/* ---- Read errors */

/* Returns the number of members that had set something aside when the errors ended. */
static unsigned start_with_errors(const char *paths, uint64_t ms) {
    harm_stop_all(w);
    for (uint64_t id = 1; id <= w->n; id++) harm_reads(w, id, paths);
    harm_start_all(w);
    world_run(w, ms);
    unsigned n = count_asides();
    for (uint64_t id = 1; id <= w->n; id++) harm_reads(w, id, "");
    assert_whole();
    return n;
}

static void short_read_errors_only_delay_a_start(void **state) {
    (void)state;
    assert_int_equal(start_with_errors(SEGMENTS, DAMAGE_PATIENCE_MS / 2), 0);
    assert_int_equal(start_with_errors(SIM_STORE_DIR "/table", DAMAGE_PATIENCE_MS / 2), 0);
}

static void a_disk_that_reads_nothing_costs_no_file(void **state) {
    (void)state;
    assert_int_equal(start_with_errors(SIM_DIR, LONG_MS), 0);
}

static void a_wal_that_was_set_aside_returns_with_its_vote(void **state) {
    (void)state;
    uint64_t incarnation = member(1)->incarnation;
    assert_int_equal(start_with_errors(SEGMENTS, LONG_MS), 3);
    assert_int_equal(member(1)->incarnation, incarnation);
}

static void a_store_that_was_set_aside_returns(void **state) {
    (void)state;
    assert_int_equal(start_with_errors(SIM_STORE_DIR "/table", LONG_MS), 3);
}

static void a_wal_does_not_return_once_its_successor_has_joined(void **state) {
    (void)state;
    uint64_t incarnation = member(1)->incarnation;
    sim_member_end(member(1), SIM_STOP, DISK_LOSE_NONE);
    harm_reads(w, 1, SEGMENTS);
    harm_start_all(w);
    while (!harm_has_aside(w, 1)) world_run(w, 10);
    harm_reads(w, 1, SIM_LOG_DIR ".damaged/0");
    while (!member(1)->running || wal_identity(member(1)->wal).bootstrap != WAL_BOOTSTRAPPED)
        world_run(w, 1);
    sim_member_end(member(1), SIM_KILL, DISK_LOSE_NONE);
    harm_reads(w, 1, "");
    assert_whole();
    assert_int_not_equal(member(1)->incarnation, incarnation);
}

static void a_wal_that_lacks_applied_records_does_not_return(void **state) {
    (void)state;
    uint64_t incarnation = member(1)->incarnation;
    struct store *index = member(1)->disk.store;
    harm_stop_all(w);
    sim_member_damaged(member(1), SIM_DISK_DAMAGED);
    assert_int_equal(index->ops->write(index, NULL, 0, index->ops->applied(index) + 9, NULL), 0);
    assert_int_equal(index->ops->flush(index, &(uint64_t){0}, NULL), REPLOG_OK);
    sim_member_start(member(1));
    world_run(w, LONG_MS);
    harm_start_all(w);
    for (int i = 0; i < 9; i++)
        (void)world_wait(
            w, world_append(w, world_leader(w, 10000), NULL, "", 1, ACK_QUORUM, 0, 0, 0), 1000);
    assert_whole();
    assert_int_not_equal(member(1)->incarnation, incarnation);
}

static void fail_to_read_a_key(uint64_t id) {
    replog_error err;
    struct sim_scope scope = sim_member_enter(member(id));
    assert_int_equal(replica_get(member(id)->replica, (struct slice){0}, 0, slice_of_text("key 1"),
                                 NULL, &(struct key_version){0}, &err),
                     REPLOG_DATA_LOSS);
    sim_member_leave(scope);
    assert_true(replica_is_damaged(member(id)->replica));
}

static void run_with_errors(void) {
    for (uint64_t id = 1; id <= w->n; id++) {
        harm_reads(w, id, SIM_STORE_DIR);
        fail_to_read_a_key(id);
    }
    world_run(w, LONG_MS);
    assert_int_equal(count_asides(), 0);
    for (uint64_t id = 1; id <= w->n; id++) harm_reads(w, id, "");
    assert_whole();
}

static void read_errors_of_running_members_pass(void **state) {
    run_with_errors();
    finish(state);
    start_alone(state); /* it has nobody to copy from */
    run_with_errors();
}

static void read_errors_that_end_just_in_time_cost_no_table(void **state) {
    (void)state;
    uint64_t life = member(1)->life;
    harm_reads(w, 1, SIM_STORE_DIR "/table");
    fail_to_read_a_key(1);
    world_run(w, DAMAGE_PATIENCE_MS - 500);
    fail_to_read_a_key(1);
    harm_reads(w, 1, "");
    assert_whole();
    assert_int_equal(member(1)->life, life); /* new tables take a new start */
}

/* ---- Damage */

/* In some rounds, the damaged entries of the two alternate, so that each needs several turns. */
static void two_damaged_tables_suffice_after_the_third_member_is_lost(void **state) {
    for (unsigned round = 0; round < 6; round++) {
        harm_stop_all(w);
        for (uint64_t id = 1; id <= 2; id++) {
            harm_table(w, id);
            member(id)->disk.rot.share += 2 * round;
        }
        lose(3);
        assert_whole();
        finish(state);
        start(state);
    }
}

/* Each source is needed, and some of its turns fail at their first entry. */
static void one_intact_copy_of_each_entry_suffices(void **state) {
    for (unsigned round = 0; round < 6; round++) {
        harm_stop_all(w);
        for (unsigned id = 1; id <= 3; id++) {
            harm_table(w, id);
            member(id)->disk.rot.share = 3 * round + id;
            member(id)->disk.rot.next_share = 3 * round + id % 3 + 1;
        }
        assert_whole();
        finish(state);
        start(state);
    }
}

static void a_damaged_table_stays_while_nobody_can_replace_it(void **state) {
    (void)state;
    harm_stop_all(w);
    for (uint64_t id = 1; id <= w->n; id++) {
        harm_table(w, id);
        member(id)->disk.rot.share = 1;
    }
    assert_false(harm_heals(w, LONG_MS));
    assert_int_equal(count_asides(), 0);
    for (uint64_t id = 1; id <= w->n; id++) {
        assert_true(replica_stats(member(id)->replica)->has_lost_state);
        assert_true(harm_can_read(w, id, RECORD));
    }
}

/* Otherwise its status would advise a new cluster, and it would accept that. */
static void a_member_reports_a_wal_aside_from_its_start(void **state) {
    (void)state;
    harm_stop_all(w);
    sim_member_damaged(member(1), SIM_DISK_DAMAGED);
    assert_int_equal(disk_mem_damage(member(1)->disk.mem, SIM_LOG_DIR "/MANIFEST", 40, 1), 0);
    world_start(w, 1);
    assert_true(replica_stats(member(1)->replica)->has_wal_aside);
}

static void a_store_that_opens_only_for_reading_is_replaced(void **state) {
    (void)state;
    harm_stop_all(w);
    member(1)->disk.rot.refuses_writes = true;
    harm_start_all(w);
    assert_whole();
}

static void the_runs_of_a_store_that_does_not_open_are_a_source(void **state) {
    (void)state;
    harm_stop_all(w);
    harm_store(w, 1);
    harm_store(w, 2);
    assert_true(harm_record(w, 3, RUNS, RECORD));
    assert_whole();
}

static void the_blocks_of_one_run_come_from_several_members(void **state) {
    (void)state;
    harm_stop_all(w);
    for (uint64_t id = 1; id <= w->n; id++)
        for (unsigned i = 0; i < 2 * RECORD; i++)
            if (i % w->n != id - 1) (void)harm_record(w, id, RUNS, i);
    assert_whole();
}

static void known_damage_outlasts_a_restart(void **state) {
    (void)state;
    for (int hits_table = 0; hits_table < 2; hits_table++) {
        finish(NULL);
        start_alone(NULL);
        harm_stop_all(w);
        if (hits_table) harm_table(w, 1);
        assert_true(hits_table || harm_record(w, 1, RUNS, RECORD));
        harm_start_all(w);
        world_run(w, 3000);
        assert_true(replica_is_damaged(member(1)->replica));
        w->sim->scrub_ms = 0;
        sim_member_end(member(1), SIM_POWER, DISK_LOSE_ALL);
        world_start(w, 1);
        assert_true(replica_is_damaged(member(1)->replica));
    }
}

static void small_files_are_written_again_from_memory(void **state) {
    (void)state;
    static const char *const names[] = {"MANIFEST", "VOTE", "END"};
    for (size_t i = 0; i < 2 * (sizeof names / sizeof names[0]); i++) {
        const struct wal_path path = disk_path(SIM_LOG_DIR, names[i / 2]);
        struct disk_mem *mem = member(1)->disk.mem;
        const struct disk *disk = disk_mem_table(mem);
        w->sim->scrub_ms = 3000;
        harm_stop_all(w);
        world_start(w, 1);
        world_run(w, 2500);
        assert_int_equal(i % 2 ? disk->unlink(disk->ctx, path.text, NULL)
                               : disk_mem_shorten(mem, path.text, 20),
                         REPLOG_OK);
        world_run(w, 10000);
        assert_false(replica_is_damaged(member(1)->replica));
        sim_member_end(member(1), SIM_POWER, DISK_LOSE_ALL);
        world_start(w, 1);
        assert_whole();
        assert_int_equal(count_asides(), 0);
    }
}

static void assert_only_one_is_lost(void) {
    assert_true(harm_heals(w, HEAL_MS));
    for (uint64_t id = 1; id <= w->n; id++)
        for (unsigned i = 0; i < HARM_RECORDS; i++)
            assert_int_equal(harm_is_named(w, id, i), i == RECORD);
}

static void a_lost_record_blocks_no_copy_and_can_be_accepted(void **state) {
    (void)state;
    harm_stop_all(w);
    for (uint64_t id = 1; id <= w->n; id++) assert_true(harm_record(w, id, RUNS, RECORD));
    assert_only_one_is_lost();
    sim_member_end(member(1), SIM_KILL, DISK_LOSE_NONE);
    sim_disk_wipe(&member(1)->disk, false, true);
    assert_only_one_is_lost();
    struct holes *holes = replica_holes(member(world_leader(w, 10000))->replica);
    struct unrepaired gap;
    assert_int_equal(holes_unrepaired(holes, &gap, 1), 1);
    gap.end_offset = RECORD + 2;
    assert_false(holes_accept(holes, &gap));
    gap.end_offset = RECORD + 1;
    assert_true(holes_accept(holes, &gap));
    world_run(w, LONG_MS);
    for (uint64_t id = 1; id <= w->n; id++) {
        assert_false(replica_is_damaged(member(id)->replica));
        assert_true(harm_can_read(w, id, RECORD - 1) && harm_can_read(w, id, RECORD + 1));
    }
}

static void no_record_is_called_lost_while_a_member_is_away(void **state) {
    (void)state;
    harm_stop_all(w);
    assert_true(harm_record(w, 1, RUNS, RECORD) && harm_record(w, 2, RUNS, RECORD));
    lose(3);
    harm_start_all(w);
    world_run(w, HEAL_MS);
    assert_false(harm_is_named(w, 1, RECORD) || harm_is_named(w, 2, RECORD));
    assert_true(harm_can_read(w, 1, RECORD - 1) && harm_can_read(w, 1, RECORD + 1));
    member(3)->lost = false;
    assert_whole();
}

/* ---- Random rounds */

static uint64_t draw(uint64_t most) {
    return rng_between(&w->rng, 0, most);
}

/* Returns true if the harm is one after which no member may become whole by itself. */
static bool harm_at_random(void) {
    unsigned n_wals = 0, n_open = 0, n_whole = 0, record = (unsigned)draw(HARM_RECORDS - 3);
    for (uint64_t id = 1; id <= w->n; id++) {
        bool hits_wal = draw(4) == 0, hits_store = draw(5) == 0, hits_table = draw(3) == 0;
        if (draw(1)) sim_member_end(member(id), draw(1) ? SIM_STOP : SIM_KILL, DISK_LOSE_NONE);
        if (hits_wal) harm_file(w, id, SIM_LOG_DIR);
        if (hits_store) harm_store(w, id);
        if (hits_table) harm_table(w, id);
        for (uint64_t n = draw(2); n > 0; n--) harm_file(w, id, RUNS);
        for (uint64_t n = draw(3); n > 0; n--)
            (void)harm_record(w, id, RUNS, record + (unsigned)draw(2));
        n_wals += !hits_wal;
        n_open += !hits_wal && !hits_store;
        n_whole += !hits_wal && !hits_store && !hits_table;
    }
    return 2 * n_wals <= w->n || (n_whole == 0 && n_open < 2);
}

static void disturb(void) {
    static const char *const paths[] = {
        SIM_DIR, SEGMENTS, SIM_LOG_DIR "/V", SIM_STORE_DIR, SIM_STORE_DIR "/table", RUNS};
    for (uint64_t n = draw(3); n > 0; n--) {
        const char *failing = paths[draw(5)];
        for (uint64_t id = 1; id <= w->n; id++) {
            harm_reads(w, id, draw(1) ? failing : "");
            if (draw(2) == 0) sim_member_end(member(id), SIM_POWER, DISK_LOSE_RANDOM);
            if (draw(2) == 0 && !disk_mem_is_off(member(id)->disk.mem))
                disk_mem_cut_at(member(id)->disk.mem,
                                disk_mem_calls(member(id)->disk.mem) + 1 + draw(400));
        }
        harm_start_all(w);
        world_run(w, draw(draw(2) ? 3000 : LONG_MS));
    }
    for (uint64_t id = 1; id <= w->n; id++) {
        harm_reads(w, id, "");
        sim_member_end(member(id), SIM_KILL, DISK_LOSE_NONE); /* the next scrub finds the rest */
        if (!disk_mem_is_off(member(id)->disk.mem)) disk_mem_cut_at(member(id)->disk.mem, 0);
    }
}

/* These are the states for which the status names 'replog recover'. */
static bool asks_for_recovery(void) {
    unsigned n_filling = 0;
    for (uint64_t id = 1; id <= w->n; id++) {
        if (!member(id)->running) return true;
        const struct replica_stats *stats = replica_stats(member(id)->replica);
        if (stats->has_wal_aside || stats->has_lost_state) return true;
        n_filling += !replica_store(member(id)->replica);
    }
    return n_filling == w->n;
}

static void check_round(uint64_t seed) {
    bool was_intact[HARM_RECORDS];
    w = harm_begin(seed % 8 == 0 ? 5 : seed % 8 == 4 ? 1 : 3, seed);
    bool may_need_recovery = harm_at_random();
    for (unsigned i = 0; i < HARM_RECORDS; i++) was_intact[i] = harm_is_intact(w, i);
    disturb();
    bool heals = harm_heals(w, HEAL_MS);
    if (!heals && !(may_need_recovery && asks_for_recovery()))
        fail_msg("seed %" PRIu64 ": the cluster does not heal", seed);
    for (unsigned i = 0; heals && i < HARM_RECORDS; i++)
        for (uint64_t id = 1; id <= w->n; id++)
            if (was_intact[i] && !harm_can_read(w, id, i))
                fail_msg("seed %" PRIu64 ": record %u was intact, and is lost", seed, i);
    finish(NULL);
}

static void what_is_intact_on_some_disk_survives_any_harm(void **state) {
    char *seeds = getenv("HARM_SEEDS");
    uint64_t first = seeds ? strtoull(seeds, &seeds, 10) : 1;
    uint64_t last = !seeds ? 24 : *seeds ? strtoull(seeds + 2, NULL, 10) : first;
    (void)state;
    for (uint64_t seed = first; seed <= last; seed++) check_round(seed);
}

int main(int argc, char **argv) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, finish)
    const struct CMUnitTest tests[] = {
        TEST(short_read_errors_only_delay_a_start),
        TEST(a_disk_that_reads_nothing_costs_no_file),
        TEST(a_wal_that_was_set_aside_returns_with_its_vote),
        TEST(a_store_that_was_set_aside_returns),
        TEST(a_wal_does_not_return_once_its_successor_has_joined),
        TEST(a_wal_that_lacks_applied_records_does_not_return),
        TEST(read_errors_of_running_members_pass),
        TEST(read_errors_that_end_just_in_time_cost_no_table),
        TEST(two_damaged_tables_suffice_after_the_third_member_is_lost),
        TEST(one_intact_copy_of_each_entry_suffices),
        TEST(a_damaged_table_stays_while_nobody_can_replace_it),
        TEST(a_member_reports_a_wal_aside_from_its_start),
        TEST(a_store_that_opens_only_for_reading_is_replaced),
        TEST(the_runs_of_a_store_that_does_not_open_are_a_source),
        TEST(the_blocks_of_one_run_come_from_several_members),
        TEST(known_damage_outlasts_a_restart),
        TEST(a_lost_record_blocks_no_copy_and_can_be_accepted),
        TEST(no_record_is_called_lost_while_a_member_is_away),
        cmocka_unit_test_setup_teardown(small_files_are_written_again_from_memory, start_alone,
                                        finish),
        cmocka_unit_test_teardown(what_is_intact_on_some_disk_survives_any_harm, finish)};
    if (argc > 1) cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
