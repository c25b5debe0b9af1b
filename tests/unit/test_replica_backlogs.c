/* Tests the fetches that a leader answers without a round. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "core/requests/reads.h"
#include "replica_world.h"
#include "sim_io.h"
#include "sim_kafka.h"

enum { RECORDS = 10 };

static struct world *w;
static struct sim_tenant tenant;
static struct sim_kafka k;
static uint64_t leader, log_id;

static uint64_t post_change(uint64_t id, const struct log_record *record) {
    return world_post(
        w, id, (struct core_event){.type = CORE_EV_LOG, .log = {.name = "a", .record = record}});
}

static void append(void) {
    struct core_event event = {.type = CORE_EV_APPEND, .append.ack = ACK_QUORUM};
    struct block_builder b;
    block_begin(&b);
    assert_int_equal(block_add(&b, REPLOG_OP_PUT, (struct slice){0}, slice_of_text("value"), NULL),
                     REPLOG_OK);
    block_set_log(&b, slice_of_text("a"));
    event.append.block = block_finish(&b, &event.append.n_records, &event.append.flags);
    assert_int_equal(world_wait(w, world_post(w, leader, event), 10000), REPLOG_OK);
    blob_unref(event.append.block);
}

struct fetching {
    int64_t offset, max_bytes;
    bool has_records;
};

static void fetch_main(void *arg) {
    struct fetching *f = arg;
    struct kafka_fetch_partition partition = {.fetch_offset = f->offset,
                                              .partition_max_bytes = f->max_bytes};
    struct kafka_fetch_topic topic = {slice_of_text("a"), {0}, {&partition, 1}};
    const struct kafka_fetch_reply *reply =
        sim_kafka_call(&k, "Fetch",
                       &(struct kafka_fetch_request){
                           .max_bytes = 1 << 20, .session_epoch = -1, .topics = {&topic, 1}});
    f->has_records = reply && reply->responses.items->partitions.items->records.size_bytes > 0;
}

/* Returns true if the first leader delivers records. max_bytes 1 asks for a single one. */
static bool fetch(int64_t offset, int64_t max_bytes) {
    static struct sim_process process = {.who = SIM_WHO_CLIENT};
    struct fetching f = {offset, max_bytes, false};
    sim_thread_start(&process, fetch_main, &f);
    while (process.n_threads) world_run(w, 1);
    return f.has_records;
}

/* Leaves a connection whose last fetch has had a round, and has left a backlog. */
static int begin(void **state) {
    (void)state;
    w = world_new(3, 1);
    w->sim->has_kafka = w->sim->unchecked = true; /* the oracle knows only its own clients */
    tenant = (struct sim_tenant){.sim = w->sim, .caller.who = SIM_WHO_CLIENT};
    sim_kafka_init(&k, &tenant, SIM_ADMIN);
    world_start_all(w);
    k.member = leader = world_leader(w, 10000);
    assert_true(world_settle(w, 5000));
    uint64_t token = post_change(leader, &(struct log_record){.change = LOG_CREATE});
    assert_int_equal(world_wait(w, token, 10000), REPLOG_OK);
    log_id = world_request(w, token)->reply.log.id;
    for (int i = 0; i < RECORDS; i++) append();
    assert_true(world_settle(w, 5000));
    assert_true(fetch(0, 1));
    return 0;
}

static int finish(void **state) {
    (void)state;
    sim_kafka_free(&k);
    world_free(w);
    return 0;
}

static void a_backlog_needs_no_round_until_the_proof_ends(void **state) {
    (void)state;
    world_isolate(w, leader, true);
    assert_true(fetch(1, 1));
    world_run(w, READS_PROOF_MS);
    assert_false(fetch(2, 1));
}

static void a_reply_that_reaches_the_end_needs_a_round(void **state) {
    (void)state;
    world_isolate(w, leader, true);
    assert_false(fetch(1, 1 << 20));
}

static void a_reply_that_begins_again_has_its_records(void **state) {
    (void)state;
    assert_true(fetch(1, 1 << 20));
}

static void an_uncommitted_deletion_ends_the_proof(void **state) {
    const struct log_record deletion = {.change = LOG_DELETE};
    (void)state;
    world_isolate(w, leader, true);
    (void)post_change(leader, &deletion);
    world_run(w, 1);
    assert_false(fetch(1, 1));
}

static void a_successor_acknowledges_an_erasure_only_after_the_proof(void **state) {
    uint64_t next = leader % 3 + 1;
    struct log_record erasure = {.change = LOG_SET, .id = log_id};
    (void)state;
    log_record_set_topic(&erasure, TOPIC_START_OFFSET, RECORDS);
    sim_node_post(w->sim, leader,
                  &(struct core_event){.type = CORE_EV_TRANSFER, .transfer.id = next});
    while (world_snapshot(w, next).role != RAFT_LEADER) world_run(w, 1);
    uint64_t elected_us = sim_now_us(w->sim);
    while (world_wait(w, post_change(next, &erasure), 5000) != REPLOG_OK) world_run(w, 1);
    assert_in_range(sim_now_us(w->sim) - elected_us, 2000 * READS_PROOF_MS, 5000 * READS_PROOF_MS);
}

static void a_second_deletion_does_not_find_the_log_gone_earlier(void **state) {
    const struct log_record deletion = {.change = LOG_DELETE};
    uint64_t next = leader % 3 + 1;
    (void)state;
    sim_node_post(w->sim, leader,
                  &(struct core_event){.type = CORE_EV_TRANSFER, .transfer.id = next});
    while (world_snapshot(w, next).role != RAFT_LEADER) world_run(w, 1);
    world_run(w, READS_PROOF_MS / 2);
    uint64_t first = post_change(next, &deletion);
    world_run(w, READS_PROOF_MS / 2);
    assert_int_equal(world_wait(w, post_change(next, &deletion), 5000), REPLOG_UNAVAILABLE);
    assert_int_equal(world_wait(w, first, 5000), REPLOG_OK);
    assert_int_equal(world_wait(w, post_change(next, &deletion), 5000), REPLOG_NOT_FOUND);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, finish)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(a_backlog_needs_no_round_until_the_proof_ends),
        TEST(a_reply_that_reaches_the_end_needs_a_round),
        TEST(a_reply_that_begins_again_has_its_records),
        TEST(a_second_deletion_does_not_find_the_log_gone_earlier),
        TEST(an_uncommitted_deletion_ends_the_proof),
        TEST(a_successor_acknowledges_an_erasure_only_after_the_proof)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
