/* Tests that the groups of Kafka's clients pass from one leader to the next. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "replica_world.h"
#include "sim_io.h"
#include "sim_kafka.h"

static struct world *w;
static struct sim_kafka k;

struct call {
    const char *api;
    const void *request, *reply;
};

static void call_main(void *arg) {
    struct call *c = arg;
    c->reply = sim_kafka_call(&k, c->api, c->request);
}

/* Returns the reply of the leader, or NULL after a timeout. */
static const void *call(const char *api, const void *request) {
    static struct sim_process process = {.who = SIM_WHO_CLIENT};
    struct call c = {api, request, NULL};
    k.member = world_leader(w, 10000);
    sim_thread_start(&process, call_main, &c);
    while (process.n_threads) world_run(w, 10);
    sim_kafka_close(&k);
    return c.reply;
}

static void commit(int64_t offset) {
    struct kafka_commit_partition partition = {.committed_offset = offset};
    struct kafka_commit_topic topic = {slice_of_text("a"), {&partition, 1}};
    const struct kafka_offset_commit_request request = {slice_of_text("g"), -1,
                                                        .topics = {&topic, 1}};
    const struct kafka_offset_commit_reply *reply = call("OffsetCommit", &request);
    assert_non_null(reply);
    assert_int_equal(reply->topics.items->partitions.items->error_code, KAFKA_OK);
}

/* Returns the committed offset, or 0 if the call has failed. */
static int64_t fetch(void) {
    struct kafka_numbered_topic topic = {slice_of_text("a"), {&(struct kafka_index){0}, 1}};
    struct kafka_offset_fetch_group group = {slice_of_text("g"), {0}, -1, {&topic, 1}};
    const struct kafka_offset_fetch_reply *reply =
        call("OffsetFetch", &(struct kafka_offset_fetch_request){.groups = {&group, 1}});
    if (!reply || reply->groups.items->error_code) return 0;
    return reply->groups.items->topics.items->partitions.items->committed_offset;
}

static void a_leader_with_a_slow_store_returns_no_old_offset(void **state) {
    struct log_record record = {.change = LOG_CREATE};
    const struct core_event creation = {.type = CORE_EV_LOG,
                                        .log = {.name = "a", .record = &record}};
    (void)state;
    w = world_new(3, 1);
    w->sim->has_kafka = w->sim->unchecked = true; /* the oracle knows only its own clients */
    w->options->stall_ms = 60000; /* a store that applies nothing counts as slow, not as stuck */
    struct sim_tenant tenant = {.sim = w->sim, .caller.who = SIM_WHO_CLIENT};
    sim_kafka_init(&k, &tenant, SIM_ADMIN);
    world_start_all(w);
    uint64_t leader = world_leader(w, 10000), next = leader % 3 + 1;
    assert_true(world_settle(w, 5000));
    assert_int_equal(world_wait(w, world_post(w, leader, creation), 10000), REPLOG_OK);
    commit(1);
    assert_true(world_settle(w, 5000));

    sim_io_hold(sim_member(w->sim, next), WORKER_APPLY, true);
    commit(2);
    sim_node_post(w->sim, leader,
                  &(struct core_event){.type = CORE_EV_TRANSFER, .transfer.id = next});
    world_run(w, 2500);
    assert_int_equal(world_leader(w, 10000), next);
    assert_int_equal(fetch(), 0);
    sim_io_hold(sim_member(w->sim, next), WORKER_APPLY, false);
    assert_true(world_settle(w, 5000));
    assert_int_equal(fetch(), 2);
    sim_kafka_free(&k);
    world_free(w);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_leader_with_a_slow_store_returns_no_old_offset)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
