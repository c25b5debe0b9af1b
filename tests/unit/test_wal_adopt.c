/* Tests how a new cluster adopts the log of a lost one (wal_adopt_dir): the directory is afterwards
 * that of a new cluster or unchanged, whatever disk call is the last one before a power cut. */
#include "wal/offline/adopt.h"
#include "wal_world.h"

enum { CLUSTER = 5, NEW_CLUSTER = 6, N_BLOCKS = 40 };

/* Returns a closed log of member 3. */
static struct world *begin(void) {
    struct world *w = world_new();
    struct config config = {.n_members = 2, .members = {{.id = 1, .incarnation = 9}, {.id = 3}}};
    config.members[1].incarnation = w->options.new_incarnation;
    w->options.member_id = 3;
    world_ok(w, world_open(w));
    struct wal_pos none = {0};
    world_ok(w, wal_save_bootstrap(w->wal, WAL_BOOTSTRAPPED, CLUSTER, &config, none, 0, &w->err));
    world_fill(w, 2, N_BLOCKS, 4000); /* several segments */
    wal_close(w->wal);
    w->wal = NULL;
    return w;
}

static replog_status adopt(struct world *w, struct wal_adoption *adoption) {
    return wal_adopt_dir(w->options.disk, w->options.dir, NEW_CLUSTER, adoption, &w->err);
}

static void assert_adopted(struct world *w) {
    struct config config;
    wal_base_config(w->wal, &config);
    assert_int_equal(wal_identity(w->wal).cluster_id, NEW_CLUSTER);
    assert_int_equal(config.n_members, 1);
    assert_int_equal(config.members[0].id, 3);
    assert_int_equal(config.members[0].incarnation, w->options.new_incarnation);
    assert_int_equal(wal_adopted_seq(w->wal), world_pos(w, N_BLOCKS).seq);
}

static void keeps_all_records(void **state) {
    (void)state;
    struct world *w = begin();
    struct wal_adoption a;
    world_ok(w, adopt(w, &a));
    assert_int_equal(a.member_id, 3);
    assert_int_equal(a.old_cluster_id, CLUSTER);
    assert_int_equal(a.first_seq, 1);
    world_assert_pos(a.last, world_pos(w, N_BLOCKS));
    assert_int_equal(a.last_us, w->blocks[N_BLOCKS - 1].h.timestamp_us);
    for (int i = 0; i < 3; i++) {
        world_ok(w, world_open(w));
        assert_adopted(w);
        world_check(w);
        world_fill(w, 3 + (uint64_t)i, 20, 4000); /* segments of the new cluster */
        wal_close(w->wal);
    }
    w->wal = NULL;
    world_free(w);
}

/* A copy can be adopted, but a copy of the result is refused like any other. */
static void accepts_one_copy(void **state) {
    (void)state;
    struct world *w = begin();
    struct disk_mem *copy = disk_mem_copy(w->mem);
    struct wal_adoption a;
    w->options.disk = disk_mem_table(copy);
    assert_int_equal(world_open(w), REPLOG_FAILED_PRECONDITION);
    world_ok(w, adopt(w, &a));
    struct disk_mem *second = disk_mem_copy(copy);
    w->options.disk = disk_mem_table(second);
    assert_int_equal(world_open(w), REPLOG_FAILED_PRECONDITION);
    w->options.disk = disk_mem_table(copy);
    for (int i = 0; i < 2; i++) {
        world_ok(w, world_open(w));
        assert_adopted(w);
        world_check(w);
        wal_close(w->wal);
    }
    w->wal = NULL;
    disk_mem_free(second);
    disk_mem_free(copy);
    world_free(w);
}

static void refuses_what_it_cannot_adopt(void **state) {
    (void)state;
    struct wal_adoption a;
    struct world *w = begin();
    world_ok(w, world_open(w));
    assert_int_equal(adopt(w, &a), REPLOG_FAILED_PRECONDITION); /* in use */
    world_free(w);
    w = world_new();
    world_ok(w, world_open(w));
    world_fill(w, 1, 3, 10);
    wal_close(w->wal);
    w->wal = NULL;
    assert_int_equal(adopt(w, &a), REPLOG_FAILED_PRECONDITION); /* of no cluster */
    w->options.dir = "missing";
    assert_int_equal(adopt(w, &a), REPLOG_NOT_FOUND);
    world_free(w);
}

/* Cuts the power in disk call `call`, and once more in the next opening. Returns false if the power
 * stayed on. */
static bool cut(uint64_t call, uint64_t seed) {
    struct world *w = begin();
    struct wal_adoption a;
    disk_mem_cut_at(w->mem, disk_mem_calls(w->mem) + call);
    bool is_done = adopt(w, &a) == REPLOG_OK;
    bool is_off = disk_mem_is_off(w->mem);
    disk_mem_crash(w->mem, DISK_LOSE_RANDOM, seed);
    disk_mem_cut_at(w->mem, disk_mem_calls(w->mem) + 1 + seed % 60);
    if (world_open(w) == REPLOG_OK) wal_close(w->wal);
    w->wal = NULL;
    disk_mem_crash(w->mem, DISK_LOSE_RANDOM, seed + 1);
    world_ok(w, world_open(w));
    if (wal_identity(w->wal).cluster_id == NEW_CLUSTER)
        assert_adopted(w);
    else
        assert_false(is_done);
    world_check(w);
    world_free(w);
    return is_off;
}

static void survives_a_power_cut_in_every_call(void **state) {
    (void)state;
    world_cut_every_call(cut, 5);
}

/* The power fails in disk call `call` of some appends. The log is then adopted and used. */
static bool adopt_after_cut(uint64_t call, uint64_t seed) {
    struct world *w = begin();
    struct wal_adoption a;
    world_ok(w, world_open(w));
    disk_mem_cut_at(w->mem, disk_mem_calls(w->mem) + call);
    for (int i = 0; i < 20 && !disk_mem_is_off(w->mem); i++)
        if (world_append(w, 4, 1, 9000) == REPLOG_OK) (void)world_sync(w);
    bool is_off = disk_mem_is_off(w->mem);
    wal_close(w->wal);
    w->wal = NULL;
    disk_mem_crash(w->mem, DISK_LOSE_RANDOM, seed);
    world_ok(w, adopt(w, &a));
    size_t n = world_index(w, a.last.seq + 1);
    assert_true(n >= w->n_durable);
    world_forget(w, n);
    w->n = n;
    for (int i = 0; i < 3; i++) {
        world_ok(w, world_open(w));
        assert_int_equal(wal_adopted_seq(w->wal), a.last.seq);
        world_check(w);
        world_fill(w, 5, 4, 9000);
        wal_close(w->wal);
    }
    w->wal = NULL;
    world_free(w);
    return is_off;
}

static void adopts_what_a_power_cut_left(void **state) {
    (void)state;
    world_cut_every_call(adopt_after_cut, 3);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(keeps_all_records),
                                       cmocka_unit_test(accepts_one_copy),
                                       cmocka_unit_test(refuses_what_it_cannot_adopt),
                                       cmocka_unit_test(survives_a_power_cut_in_every_call),
                                       cmocka_unit_test(adopts_what_a_power_cut_left)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
