/* Tests when a leader passes over the kept records of a compacted log. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "core/common/state.h"
#include "replica/inside.h"
#include "replica_world.h"
#include "sim_io.h"

enum { KEYS = 20, NO_KEY = 255, QUIET_MS = 8000 };

static struct world *w;
static uint64_t leader;

static void succeeds(struct core_event event) {
    assert_int_equal(world_wait(w, world_post(w, leader, event), 10000), REPLOG_OK);
}

static void change(struct log_record record) {
    succeeds((struct core_event){.type = CORE_EV_LOG, .log = {.name = "a", .record = &record}});
}

static struct replica *replica(void) {
    return sim_member(w->sim, leader)->replica;
}

static const struct named_log *the_log(void) {
    return log_table_find(replica_core(replica())->catalog.table, slice_of_text("a"));
}

/* Returns the seq of the record. */
static uint64_t append(replog_op op, uint8_t key) {
    static const uint8_t zeros[100];
    struct core_event event = {.type = CORE_EV_APPEND, .append.ack = ACK_QUORUM};
    struct block_builder b;
    block_begin(&b);
    assert_int_equal(block_add(&b, op, (struct slice){&key, key != NO_KEY},
                               (struct slice){zeros, op == REPLOG_OP_PUT ? sizeof zeros : 0}, NULL),
                     REPLOG_OK);
    block_set_log(&b, slice_of_text("a"));
    event.append.block = block_finish(&b, &event.append.n_records, &event.append.flags);
    succeeds(event);
    blob_unref(event.append.block);
    return the_log()->state.last_seq;
}

static uint64_t put(uint8_t key) {
    return append(REPLOG_OP_PUT, key);
}

static void trim(uint64_t seq) {
    change((struct log_record){LOG_SET, LOG_OF_TOPIC, the_log()->state.id, .seq = seq});
    world_run(w, QUIET_MS);
    assert_int_equal(the_log()->state.dropped.data_seq, seq);
}

static size_t count_kept(void) {
    struct store *store = replica_any_store(replica());
    struct kept_list list = {0};
    struct store_scan *scan;
    assert_int_equal(compaction_open(store, the_log()->state.id, 0, &scan, NULL), REPLOG_OK);
    for (struct kept_entry e; !compaction_next(store, scan, UINT64_MAX, &e, NULL);)
        assert_true(e.is_slab && !kept_list_add_entry(&list, &e, NULL));
    store->ops->scan_close(scan);
    size_t n = list.n;
    kept_list_free(&list);
    return n;
}

static int start(void **state) {
    struct log_record record = {.change = LOG_CREATE};
    (void)state;
    w = world_new(3, 1);
    w->sim->unchecked = true;     /* the oracle knows only the keys of its own clients */
    w->options->stall_ms = 60000; /* a store that applies nothing counts as slow, not as stuck */
    world_start_all(w);
    leader = world_leader(w, 10000);
    assert_true(world_settle(w, 5000));
    log_record_set_topic(&record, TOPIC_POLICY, TOPIC_COMPACTS);
    log_record_set_topic(&record, TOPIC_COMPRESSION, TOPIC_LZ4);
    change(record);
    for (unsigned key = 0; key < KEYS; key++) (void)put((uint8_t)key);
    trim(the_log()->state.last_seq);
    return 0;
}

static int finish(void **state) {
    (void)state;
    world_free(w);
    return 0;
}

static void only_the_trim_of_an_unseen_record_causes_a_pass(void **state) {
    (void)state;
    assert_int_equal(the_log()->leader.passes.ended_ms, 0);
    uint64_t first_seq = put(0), second_seq = put(1);
    trim(first_seq);
    assert_int_equal(count_kept(), KEYS - 1);
    uint64_t ended_ms = the_log()->leader.passes.ended_ms;
    trim(second_seq);
    assert_int_equal(count_kept(), KEYS);
    assert_int_equal(the_log()->leader.passes.ended_ms, ended_ms);
}

static void the_trim_of_a_delete_causes_a_pass(void **state) {
    (void)state;
    uint64_t put_seq = put(0), delete_seq = append(REPLOG_OP_DELETE, 1);
    trim(put_seq);
    uint64_t ended_ms = the_log()->leader.passes.ended_ms;
    trim(delete_seq);
    assert_true(the_log()->leader.passes.ended_ms > ended_ms);
}

static void set_policy(enum topic_policy policy, unsigned flags) {
    struct log_record record = {LOG_SET, LOG_SETS_MS | LOG_SETS_BYTES | flags,
                                .id = the_log()->state.id};
    log_record_set_topic(&record, TOPIC_POLICY, policy);
    change(record);
}

static void a_record_without_a_key_stays_only_at_the_end(void **state) {
    (void)state;
    set_policy(TOPIC_DELETES, 0);
    (void)put(NO_KEY);
    uint64_t seq = put(NO_KEY);
    set_policy(TOPIC_COMPACTS, LOG_BEGINS_COMPACTION);
    trim(seq);
    assert_int_equal(count_kept(), KEYS + 1);
}

static void set_low_disks(bool is_low) {
    struct core_event event = {.type = CORE_EV_SPACE,
                               .space = {.kind = SPACE_OF_ROOM, .is_low = is_low}};
    for (uint64_t i = 0; i < 3; i++) { /* the leader is never the only member without space */
        sim_node_post(w->sim, (leader + i + (is_low ? 0 : 2)) % 3 + 1, &event);
        world_run(w, QUIET_MS / 4);
    }
    assert_int_equal(replica_core(replica())->space.blocks_appends, is_low);
}

/* Writes the first n_keys keys so often that their trim is permitted on a low disk. */
static void replace_on_low_disks(replog_op op, unsigned n_keys) {
    for (unsigned i = 0; i < 10 * n_keys; i++) (void)append(op, (uint8_t)(i % n_keys));
    set_low_disks(true);
    trim(the_log()->state.last_seq);
}

static void a_low_disk_postpones_a_step_that_frees_little(void **state) {
    (void)state;
    replace_on_low_disks(REPLOG_OP_PUT, 1);
    assert_int_equal(count_kept(), KEYS + 1);
    set_low_disks(false);
    assert_int_equal(count_kept(), KEYS);
    replace_on_low_disks(REPLOG_OP_DELETE, KEYS);
    assert_int_equal(count_kept(), KEYS);
}

static void hand_over(void) {
    uint64_t next = leader % 3 + 1;
    sim_node_post(w->sim, leader,
                  &(struct core_event){.type = CORE_EV_TRANSFER, .transfer.id = next});
    world_run(w, 2500);
    assert_int_equal(leader = world_leader(w, 10000), next);
}

static void a_leader_with_a_slow_store_brings_no_record_back(void **state) {
    struct sim_member *slow = sim_member(w->sim, (leader + 1) % 3 + 1);
    (void)state;
    (void)put(0);
    assert_true(world_settle(w, 5000));
    sim_io_hold(slow, WORKER_APPLY, true);
    (void)put(1);
    hand_over();
    assert_int_equal(count_kept(), KEYS - 2);
    hand_over();
    sim_io_hold(slow, WORKER_APPLY, false);
    assert_true(world_settle(w, 5000));
    assert_int_equal(count_kept(), KEYS - 2);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, finish)
    const struct CMUnitTest tests[] = {
        TEST(only_the_trim_of_an_unseen_record_causes_a_pass),
        TEST(the_trim_of_a_delete_causes_a_pass),
        TEST(a_record_without_a_key_stays_only_at_the_end),
        TEST(a_low_disk_postpones_a_step_that_frees_little),
        TEST(a_leader_with_a_slow_store_brings_no_record_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
