/* Tests how a member becomes whole again after it has lost its store, its directory, or a part of
 * its log. Each test is the scenario of a deliberate bug in tests/sim/mutants.txt. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "replica_world.h"
#include "sim_watch.h"

static struct world *w;
static uint64_t leader, first, second; /* the first leader and its followers */

static int start_with(enum sim_sync sync) {
    w = world_new(3, 1);
    w->sim->sync = sync;
    w->options->acks_are_durable = sync != SIM_SYNC_NONE;
    world_start_all(w);
    leader = world_leader(w, 10000);
    first = leader % 3 + 1;
    second = first % 3 + 1;
    return leader && world_settle(w, 5000) ? 0 : -1;
}

static int start(void **state) {
    (void)state;
    return start_with(SIM_SYNC_ALWAYS);
}

static int start_without_sync(void **state) {
    (void)state;
    return start_with(SIM_SYNC_NONE);
}

static int finish(void **state) {
    (void)state;
    world_free(w);
    return 0;
}

static struct sim_member *member(uint64_t id) {
    return sim_member(w->sim, id);
}

static void succeeds(uint64_t token) {
    assert_int_equal(world_wait(w, token, 10000), REPLOG_OK);
}

static void put(const char *key, const char *value) {
    succeeds(world_append(w, world_leader(w, 10000), key, value, 1, ACK_QUORUM, 0, 0, 0));
}

static void change(enum member_change how, uint64_t id) {
    succeeds(world_change(w, leader, &(struct core_change){.change = how, .id = id}));
}

static void truncate_all(void) {
    uint64_t seq = world_snapshot(w, leader).commit_seq;
    succeeds(world_ask(w, leader, CORE_EV_TRUNCATE, seq, false));
    world_run(w, 1000);
    for (uint64_t id = 1; id <= 3; id++)
        if (member(id)->running) assert_true(world_snapshot(w, id).first_seq > seq);
}

static void lose_store(uint64_t id) {
    struct sim_member *m = member(id);
    sim_member_end(m, SIM_KILL, DISK_LOSE_NONE);
    m->lost_store_seq = sim_disk_store_durable(&m->disk);
    sim_disk_wipe(&m->disk, false, true);
    sim_member_damaged(m, SIM_STORE_WIPED);
}

static void lose_for_good(uint64_t id) {
    world_crash(w, id);
    member(id)->excused = member(id)->lost = w->sim->must_go_on = true;
}

/* Gives the cluster time, and then applies the simulator's rules for the end of all faults. */
static void recovers(void) {
    w->sim->quiet_us = sim_now_us(w->sim);
    world_run(w, 10000);
    w->sim->healed_us = sim_now_us(w->sim);
    sim_watch_healed(w->sim);
    world_run(w, 2000);
    sim_watch_finish(w->sim);
    assert_true(world_settle(w, 1000));
}

/* ---- Stores */

static void a_member_without_a_store_leads_if_only_its_log_is_complete(void **state) {
    (void)state;
    put("old", "value");
    truncate_all();
    world_crash(w, second);
    put("new", "value");
    lose_for_good(leader);
    lose_store(first);
    world_start(w, first);
    world_start(w, second);
    assert_true(world_snapshot(w, first).is_seeding);
    recovers();
    assert_false(world_snapshot(w, first).is_seeding);
}

static void count_key(struct slice key, uint64_t seq, struct slice value, void *n) {
    (void)key;
    (void)seq;
    (void)value;
    ++*(unsigned *)n;
}

static unsigned n_keys(uint64_t id) {
    struct store *store = member(id)->disk.store;
    unsigned n = 0;
    assert_int_equal(store->ops->each(store, count_key, &n, NULL), REPLOG_OK);
    return n;
}

static void a_copy_of_the_store_begins_again_after_a_crash(void **state) {
    (void)state;
    enum { N_KEYS = 100 };
    world_fill(w, N_KEYS, 30000); /* several parts */
    truncate_all();
    lose_store(first);
    member(first)->disk.flushes_itself = 100; /* each part survives the crash */
    world_start(w, first);
    for (int i = 0; i < 500000 && n_keys(first) == 0; i++)
        sim_run_until(w->sim, sim_now_us(w->sim) + 10);
    world_crash(w, first);
    assert_in_range(n_keys(first), 1, N_KEYS - 1);
    world_start(w, first);
    recovers();
    assert_int_equal(n_keys(first), N_KEYS);
}

static void a_store_that_a_full_disk_has_broken_is_opened_again(void **state) {
    (void)state;
    struct sim_disk *disk = &member(first)->disk;
    disk->fails_full = disk->breaks = 100;
    disk->full = true; /* only for the store: the log still has space */
    put("key", "value");
    world_run(w, 1000);
    assert_true(disk->broken);
    disk->full = false;
    recovers();
    assert_int_equal(n_keys(first), 1);
}

/* ---- Logs */

struct damage {
    struct disk_mem *mem;
    const char *value;
    unsigned n_places;
};

/* Changes a bit wherever a file of the log contains the value. */
static void damage_file(const char *name, void *user) {
    static char content[1 << 17];
    struct damage *d = user;
    const struct disk *disk = disk_mem_table(d->mem);
    struct disk_file *file;
    char path[100];
    size_t n, length = strlen(d->value);
    snprintf(path, sizeof path, SIM_LOG_DIR "/%s", name);
    assert_int_equal(disk->open(disk->ctx, path, DISK_READ, &file, NULL), REPLOG_OK);
    assert_int_equal(disk->read(file, content, sizeof content, 0, &n, NULL), REPLOG_OK);
    disk->close(file);
    for (size_t at = 0; at + length <= n; at++)
        if (memcmp(content + at, d->value, length) == 0)
            d->n_places += disk_mem_damage(d->mem, path, at, 1) == REPLOG_OK;
}

static void count_value(const replog_record *r, void *user) {
    struct damage *d = user;
    d->n_places +=
        r->value_bytes == strlen(d->value) && memcmp(r->value, d->value, r->value_bytes) == 0;
}

/* Damages a record while its member is down, and expects it whole again after the start. */
static void survives_a_damaged_record(bool loses_store) {
    struct damage d = {member(first)->disk.mem, "this value rots", 0};
    const struct disk *disk = disk_mem_table(d.mem);
    put("key", d.value);
    world_fill(w, 10, 30000); /* closes its segment */
    sim_member_end(member(first), SIM_STOP, DISK_LOSE_NONE);
    if (loses_store) lose_store(first);
    assert_int_equal(disk->list(disk->ctx, SIM_LOG_DIR, damage_file, &d, NULL), REPLOG_OK);
    assert_int_equal(d.n_places, 1);
    sim_member_damaged(member(first), SIM_DISK_DAMAGED);
    w->sim->scrub_ms = 500;
    world_start(w, first);
    recovers();
    d.n_places = 0;
    world_each_record(w, first, count_value, &d);
    assert_int_equal(d.n_places, 1);
}

static void a_damaged_record_is_fetched_from_another_member(void **state) {
    (void)state;
    survives_a_damaged_record(false);
}

static void a_log_that_cannot_be_replayed_is_replaced(void **state) {
    (void)state;
    survives_a_damaged_record(true);
}

static void a_log_whose_tail_cannot_be_truncated_is_replaced(void **state) {
    (void)state;
    static char large[30000];
    struct damage d = {member(leader)->disk.mem, "this value rots", 0};
    const struct disk *disk = disk_mem_table(d.mem);
    put("key", d.value);
    succeeds(world_append(w, leader, "later", "value", 100, ACK_QUORUM, 0, 0, 0));
    world_isolate(w, leader, true);
    memset(large, 'v', sizeof large - 1);
    for (int i = 0; i < 5; i++) /* closes the segment */
        world_append(w, leader, "uncommitted", large, 1, ACK_QUORUM, 0, 0, 0);
    world_run(w, 3000);
    sim_member_end(member(leader), SIM_STOP, DISK_LOSE_NONE);
    assert_int_equal(disk->list(disk->ctx, SIM_LOG_DIR, damage_file, &d, NULL), REPLOG_OK);
    sim_member_damaged(member(leader), SIM_DISK_DAMAGED);
    put("new", "value");
    world_heal(w);
    world_start(w, leader);
    assert_int_equal(world_snapshot(w, leader).bootstrap, WAL_BOOTSTRAPPED);
    sim_io_hold(member(leader), WORKER_SCRUB, true); /* no repair precedes the truncation */
    world_run(w, 15000);
    assert_int_equal(n_keys(leader), 102);
    sim_io_hold(member(leader), WORKER_SCRUB, false);
    recovers();
}

static void a_condition_waits_for_the_repair_of_the_last_record(void **state) {
    (void)state;
    struct damage d = {member(first)->disk.mem, "this value rots", 0};
    const struct disk *disk = disk_mem_table(d.mem);
    uint64_t t = world_append(w, leader, "key", d.value, 1, ACK_ALL, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
    const struct world_conditional append = {
        .key = "next", .if_key = "", .if_seq = world_request(w, t)->reply.append.first_seq};
    for (int i = 0; i < 40; i++) { /* control records close its segment */
        world_ask(w, leader, CORE_EV_OPEN_SESSION, 0, false);
        world_run(w, 100);
    }
    sim_member_end(member(first), SIM_STOP, DISK_LOSE_NONE);
    assert_int_equal(disk->list(disk->ctx, SIM_LOG_DIR, damage_file, &d, NULL), REPLOG_OK);
    sim_member_damaged(member(first), SIM_DISK_DAMAGED);
    world_start(w, first);
    sim_io_hold(member(first), WORKER_SCRUB, true);
    world_run(w, 2000);
    sim_node_post(w->sim, leader,
                  &(struct core_event){.type = CORE_EV_TRANSFER, .transfer.id = first});
    world_run(w, 1000);
    assert_int_equal(world_leader(w, 5000), first);
    assert_int_equal(world_wait(w, world_append_if(w, first, &append), 5000), REPLOG_UNAVAILABLE);
    sim_io_hold(member(first), WORKER_SCRUB, false);
    world_run(w, 2000);
    t = world_append_if(w, first, &append);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
    assert_int_equal(world_request(w, t)->reply.append.rejected.condition, 0);
}

/* The new leader becomes ready only with the acknowledgement of the released member. */
static void a_released_member_returns_to_an_unready_leader(void **state) {
    (void)state;
    world_crash(w, second);
    world_run(w, 3000); /* until the leader counts it as absent */
    member(second)->released_us = sim_now_us(w->sim);
    change(MEMBER_RELEASE, second);
    put("key", "value");
    truncate_all();
    lose_for_good(leader);
    world_start(w, second);
    recovers();
    assert_int_equal(n_keys(second), 1);
}

/* A removal takes two CONFIG records. A member cannot go back by more than one. */
static void a_member_with_a_lost_removal_has_diverged(void **state) {
    (void)state;
    world_run(w, 1100); /* the next tick ends the removal, before an idle WAL is synced */
    change(MEMBER_REMOVE, second);
    for (int i = 0; i < 200 && world_snapshot(w, first).config.n_members == 3; i++) world_run(w, 1);
    world_run(w, 5); /* written, but not synced */
    assert_int_equal(world_snapshot(w, first).config.n_members, 2);
    sim_member_end(member(first), SIM_KILL, DISK_LOSE_NONE);
    sim_member_end(member(leader), SIM_POWER, DISK_LOSE_ALL);
    sim_member_end(member(second), SIM_POWER, DISK_LOSE_ALL);
    world_start(w, leader);
    world_start(w, second);
    put("key", "value");
    world_start(w, first);
    world_run(w, 3000);
    assert_true(member(first)->running);
    assert_true(world_snapshot(w, first).has_diverged);
}

/* ---- Directories */

static void restart_empty(uint64_t id) {
    world_crash(w, id);
    world_wipe(w, id);
    world_start(w, id);
    world_run(w, 3000);
}

/* Returns the role of the present directory of `id`, as member `at` knows it. */
static enum member_role role_of(uint64_t id, uint64_t at) {
    struct config config = world_snapshot(w, at).config;
    const struct config_member *m = config_find_directory(&config, member(id)->incarnation);
    assert_non_null(m);
    return m->role;
}

static void a_new_member_votes_only_when_it_has_the_log(void **state) {
    (void)state;
    restart_empty(first);
    sim_io_hold(member(first), WORKER_APPLY, true);
    change(MEMBER_REPLACE, first);
    for (int i = 0; i < 50000 && world_snapshot(w, first).bootstrap != WAL_BOOTSTRAPPED; i++)
        sim_run_until(w->sim, sim_now_us(w->sim) + 100);
    sim_io_hold(member(first), WORKER_WRITE, true);
    world_run(w, 2000);
    assert_int_equal(world_snapshot(w, first).bootstrap, WAL_BOOTSTRAPPED);
    assert_int_equal(world_snapshot(w, first).durable_seq, 0);
    assert_int_equal(role_of(first, leader), MEMBER_JOINING);
    sim_io_hold(member(first), WORKER_WRITE, false);
    sim_io_hold(member(first), WORKER_APPLY, false);
    recovers();
    assert_int_equal(role_of(first, leader), MEMBER_VOTER);
}

/* The log begins with the old members, and only the store has the replacement. */
static void a_restart_remembers_a_replacement(void **state) {
    (void)state;
    restart_empty(first);
    change(MEMBER_REPLACE, first);
    world_run(w, 5000);
    put("key", "value");
    succeeds(world_ask(w, leader, CORE_EV_CHECKPOINT, 0, false));
    world_crash(w, second);
    world_start(w, second);
    assert_int_equal(role_of(first, second), MEMBER_VOTER);
    lose_for_good(leader);
    recovers();
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, finish)
    const struct CMUnitTest tests[] = {
        TEST(a_member_without_a_store_leads_if_only_its_log_is_complete),
        TEST(a_copy_of_the_store_begins_again_after_a_crash),
        TEST(a_store_that_a_full_disk_has_broken_is_opened_again),
        TEST(a_damaged_record_is_fetched_from_another_member),
        TEST(a_log_that_cannot_be_replayed_is_replaced),
        TEST(a_log_whose_tail_cannot_be_truncated_is_replaced),
        TEST(a_condition_waits_for_the_repair_of_the_last_record),
        TEST(a_released_member_returns_to_an_unready_leader),
        cmocka_unit_test_setup_teardown(a_member_with_a_lost_removal_has_diverged,
                                        start_without_sync, finish),
        TEST(a_new_member_votes_only_when_it_has_the_log),
        TEST(a_restart_remembers_a_replacement),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
