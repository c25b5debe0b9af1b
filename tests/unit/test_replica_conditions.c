/* Tests appends with conditions in whole clusters: the comparison, other appends in the meantime,
 * and the end of a delayed append. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "packed_stage.h"
#include "replica_world.h"

static struct world *w;
static uint64_t leader;

/* Starts a cluster, and waits until it permits conditions. */
static void start(uint64_t seed, uint64_t tail_bytes) {
    w = world_new(3, seed);
    w->options->tail_bytes = tail_bytes;
    world_start_all(w);
    assert_true(world_leader(w, 10000) > 0);
    world_run(w, 3000);
    leader = world_leader(w, 10000);
}

static int setup(void **state) {
    (void)state;
    start(1, 0);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_free(w);
    return 0;
}

/* Holds back the results of lookups, or lets them pass. */
static void hold_lookups(bool held) {
    sim_io_hold(sim_member(w->sim, leader), WORKER_READ, held);
}

static void hold_store(bool held) {
    sim_io_hold(sim_member(w->sim, leader), WORKER_APPLY, held);
}

/* Appends a record, and returns its seq. */
static uint64_t put(const char *key) {
    uint64_t t = world_append(w, leader, key, "value", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
    return world_request(w, t)->reply.append.first_seq;
}

static uint64_t post_if(const char *key, uint64_t seq) {
    return world_append_if(w, leader,
                           &(struct world_conditional){.key = key, .if_key = key, .if_seq = seq});
}

/* Checks that the append was accepted, and returns its seq. */
static uint64_t accepted(uint64_t token) {
    assert_int_equal(world_wait(w, token, 5000), REPLOG_OK);
    const struct replica_reply *r = &world_request(w, token)->reply;
    assert_int_equal(r->append.rejected.condition, 0);
    return r->append.first_seq;
}

/* Checks that the append was rejected, and returns the actual seq. */
static uint64_t rejected(uint64_t token) {
    assert_int_equal(world_wait(w, token, 5000), REPLOG_OK);
    const struct replica_reply *r = &world_request(w, token)->reply;
    assert_int_equal(r->append.rejected.condition, 1);
    assert_true(r->append.first_seq > 0 && r->append.first_seq == r->append.last_seq);
    return r->append.rejected.actual_seq;
}

static uint64_t open_session(void) {
    uint64_t t = world_ask(w, leader, CORE_EV_OPEN_SESSION, 0, false);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
    return world_request(w, t)->reply.open_session.session;
}

static void a_condition_compares_the_last_seq_of_its_key(void **state) {
    (void)state;
    assert_int_equal(rejected(post_if("a", 1)), 0); /* the key does not exist */
    uint64_t first = accepted(post_if("a", 0));
    assert_int_equal(rejected(post_if("a", 0)), first);
    uint64_t second = accepted(post_if("a", first));
    assert_int_equal(rejected(post_if("a", first)), second);
    /* Without the index, the store has the answer. */
    world_run(w, 15000);
    assert_int_equal(rejected(post_if("a", first)), second);
    assert_true(accepted(post_if("a", second)) > second);
}

static void an_empty_key_means_the_last_record_of_a_user(void **state) {
    (void)state;
    uint64_t last = put("a");
    (void)open_session(); /* control records do not count */
    struct world_conditional append = {.key = "b", .if_key = "", .if_seq = last - 1};
    assert_int_equal(rejected(world_append_if(w, leader, &append)), last);
    append.if_seq = last;
    assert_true(accepted(world_append_if(w, leader, &append)) > last);
}

static void a_rejection_uses_its_number(void **state) {
    (void)state;
    uint64_t session = open_session(), last = put("a");
    struct world_conditional append = {
        .key = "a", .if_key = "a", .if_seq = 1, .session = session, .sequence = 1};
    uint64_t t = world_append_if(w, leader, &append);
    assert_int_equal(rejected(t), last);
    uint64_t at = world_request(w, t)->reply.append.first_seq;
    assert_true(put("a") > last);
    t = world_append_if(w, leader, &append); /* the repeat has the first result */
    assert_int_equal(rejected(t), last);
    assert_int_equal(world_request(w, t)->reply.append.first_seq, at);
    t = world_append(w, leader, "a", "value", 1, ACK_QUORUM, session, 1, 0);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_ALREADY_EXISTS); /* it is no repeat */
    accepted(world_append(w, leader, "a", "value", 1, ACK_QUORUM, session, 2, 0));
}

/* Nothing was appended, so no copies have to be waited for. */
static void a_rejection_does_not_wait_for_an_absent_member(void **state) {
    (void)state;
    uint64_t session = open_session(), last = put("a");
    world_crash(w, leader % 3 + 1);
    struct world_conditional append = {.key = "a",
                                       .if_key = "a",
                                       .if_seq = last + 1,
                                       .ack = ACK_ALL,
                                       .session = session,
                                       .sequence = 1};
    assert_int_equal(rejected(world_append_if(w, leader, &append)), last);
    assert_int_equal(rejected(world_append_if(w, leader, &append)), last);
    append.if_seq = last;
    append.sequence = 2;
    uint64_t t = world_append_if(w, leader, &append);
    assert_int_equal(world_wait(w, t, 1000), REPLOG_UNKNOWN);
    world_start_all(w);
    accepted(t);
}

static void only_appends_of_the_same_session_wait_for_a_lookup(void **state) {
    (void)state;
    uint64_t one = open_session(), other = open_session(), tokens[4];
    hold_lookups(true);
    struct world_conditional append = {.key = "a", .if_key = "a", .session = one, .sequence = 1};
    tokens[0] = world_append_if(w, leader, &append);
    tokens[1] = world_append(w, leader, "b", "value", 1, ACK_QUORUM, one, 2, 0);
    append = (struct world_conditional){.key = "c", .if_key = "b", .session = one, .sequence = 3};
    tokens[2] = world_append_if(w, leader, &append);
    tokens[3] = world_append(w, leader, "d", "value", 1, ACK_QUORUM, one, 4, 0);
    uint64_t before = accepted(world_append(w, leader, "x", "value", 1, ACK_QUORUM, other, 1, 0));
    assert_true(put("y") > before);
    world_run(w, 500);
    for (int i = 0; i < 4; i++) assert_false(world_request(w, tokens[i])->done);
    hold_lookups(false);
    uint64_t a = accepted(tokens[0]), b = accepted(tokens[1]);
    assert_int_equal(rejected(tokens[2]), b); /* the append before it has written its key */
    uint64_t d = accepted(tokens[3]);
    assert_true(before < a && a + 1 == b && b + 2 == d);
}

/* Of several appends with the same condition, the first one wins. */
static void concurrent_appends_see_each_other(void **state) {
    (void)state;
    uint64_t tokens[8], n_accepted = 0, winner = 0, last = put("lock");
    hold_lookups(true);
    for (int i = 0; i < 8; i++) tokens[i] = post_if("lock", last);
    world_run(w, 100);
    hold_lookups(false);
    for (int i = 0; i < 8; i++) {
        assert_int_equal(world_wait(w, tokens[i], 5000), REPLOG_OK);
        const struct replica_reply *r = &world_request(w, tokens[i])->reply;
        if (r->append.rejected.condition) continue;
        n_accepted++;
        winner = r->append.first_seq;
    }
    assert_int_equal(n_accepted, 1);
    for (int i = 0; i < 8; i++) {
        const struct replica_reply *r = &world_request(w, tokens[i])->reply;
        if (r->append.rejected.condition) assert_int_equal(r->append.rejected.actual_seq, winner);
    }
}

/* ---- The end of a delayed append */

static void assert_not_appended(uint64_t token, replog_status status) {
    assert_int_equal(world_wait(w, token, 5000), status);
    assert_int_equal(world_request(w, token)->reply.error.outcome, REPLOG_OUTCOME_NOT_APPLIED);
}

static void a_leader_that_steps_down_answers_delayed_appends(void **state) {
    (void)state;
    uint64_t session = open_session(), old = leader;
    hold_lookups(true);
    struct world_conditional append = {
        .key = "a", .if_key = "a", .session = session, .sequence = 1};
    uint64_t first = world_append_if(w, leader, &append);
    uint64_t next = world_append(w, leader, "b", "value", 1, ACK_QUORUM, session, 2, 0);
    world_isolate(w, old, true);
    assert_not_appended(next, REPLOG_UNAVAILABLE);
    assert_not_appended(first, REPLOG_UNAVAILABLE);
    hold_lookups(false);
    world_isolate(w, old, false);
    assert_true(world_settle(w, 10000));
    leader = world_leader(w, 5000);
    accepted(world_append_if(w, leader, &append));
}

static void a_delayed_append_ends_at_its_deadline(void **state) {
    (void)state;
    uint64_t session = open_session();
    hold_lookups(true);
    struct world_conditional append = {
        .key = "a", .if_key = "a", .session = session, .sequence = 1, .deadline_ms = 200};
    uint64_t first = world_append_if(w, leader, &append);
    uint64_t next = world_append(w, leader, "b", "value", 1, ACK_QUORUM, session, 2, 300);
    assert_not_appended(first, REPLOG_DEADLINE_EXCEEDED);
    /* The session no longer waits for the lookup. */
    assert_not_appended(next, REPLOG_FAILED_PRECONDITION);
    accepted(world_append(w, leader, "b", "value", 1, ACK_QUORUM, session, 1, 0));
    hold_lookups(false);
    append.sequence = 2;
    accepted(world_append_if(w, leader, &append));
}

/* A server reuses the memory of an append after its reply. */
static void a_late_lookup_does_not_touch_the_next_append(void **state) {
    (void)state;
    uint64_t last = put("b");
    world_run(w, 100);
    hold_lookups(true);
    struct world_conditional append = {.key = "a", .if_key = "a", .deadline_ms = 200};
    uint64_t token = world_append_if(w, leader, &append);
    assert_not_appended(token, REPLOG_DEADLINE_EXCEEDED);
    *world_request(w, token) = (struct world_request){0};
    w->n_requests--;
    assert_int_equal(post_if("b", 0), token);
    world_run(w, 100);
    hold_lookups(false);
    assert_int_equal(rejected(token), last);
}

static void delayed_appends_have_a_limit(void **state) {
    (void)state;
    static char keys[200][16];
    uint64_t first = 0, n_refused = 0;
    world_post(w, leader,
               (struct core_event){.type = CORE_EV_LIMITS, .limits = {.pending_bytes = 5000}});
    world_run(w, 50);
    hold_lookups(true);
    for (int i = 0; i < 200; i++) {
        (void)snprintf(keys[i], sizeof keys[i], "k%d", i);
        struct world_conditional append = {.key = keys[i], .if_key = keys[i]};
        uint64_t token = world_append_if(w, leader, &append);
        if (!first) first = token;
    }
    world_run(w, 50);
    for (int i = 0; i < 200; i++) n_refused += world_request(w, first + (uint64_t)i)->done;
    assert_in_range(n_refused, 100, 199);
    assert_int_equal(world_request(w, first + 199)->reply.status, REPLOG_RESOURCE_EXHAUSTED);
    hold_lookups(false);
    accepted(first);
}

/* Waits until a member that was replaced has everything, and lets it lead. */
static void let_lead(uint64_t id) {
    for (int i = 0; i < 100 && world_leader(w, 5000) != id; i++) {
        world_post(w, world_leader(w, 5000),
                   (struct core_event){.type = CORE_EV_TRANSFER, .transfer.id = id});
        world_run(w, 200);
    }
    leader = world_leader(w, 5000);
    assert_int_equal(leader, id);
}

/* Its log begins after the last record of a user. */
static void a_replaced_member_finds_the_last_record_of_a_user(void **state) {
    (void)state;
    uint64_t last = put("a"), id = leader % 3 + 1;
    for (int i = 0; i < 3; i++) (void)open_session();
    uint64_t t = world_ask(w, leader, CORE_EV_TRUNCATE, last + 2, false);
    assert_int_equal(world_wait(w, t, 10000), REPLOG_OK);
    assert_int_equal(world_snapshot(w, leader).first_seq, last + 3);
    world_crash(w, id);
    world_wipe(w, id);
    world_start(w, id);
    world_run(w, 3000);
    t = world_change(w, leader, &(struct core_change){.change = MEMBER_REPLACE, .id = id});
    assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
    let_lead(id);
    struct world_conditional append = {.key = "b", .if_key = "", .if_seq = last - 1};
    assert_int_equal(rejected(world_append_if(w, leader, &append)), last);
    /* A consumer that has read everything can continue here, too. */
    struct wal *wal = sim_node_wal(w->sim, id);
    assert_int_equal(log_bounds_skip(wal_bounds(wal), last + 1), wal_first_seq(wal));
}

/* ---- The limits of the index */

/* Writes more records than the index can take. */
static void put_many(void) {
    for (int i = 0; i < 20; i++) {
        char key[8];
        (void)snprintf(key, sizeof key, "%c-", 'a' + i);
        uint64_t t = world_append(w, leader, key, "", 20, ACK_QUORUM, 0, 0, 0);
        assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
    }
}

static void a_full_index_makes_lookups_begin_again(void **state) {
    (void)state;
    start(2, 2048);
    uint64_t last = put("key");
    hold_lookups(true);
    uint64_t one = post_if("key", last), other = post_if("k-3", 0);
    world_run(w, 100);
    put_many();
    hold_lookups(false);
    assert_true(accepted(one) > last);
    assert_true(rejected(other) > last);
    world_free(w);
}

/* The log in memory may have more records than the index. */
static void many_small_records_do_not_fill_the_index(void **state) {
    (void)state;
    start(3, 4096);
    uint64_t last = put("key"),
             t = world_append(w, leader, "", "", 300, ACK_QUORUM, 0, 0, 0); /* keys 0 to 299 */
    assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
    assert_true(world_settle(w, 5000));
    assert_true(accepted(post_if("key", last)) > last);
    assert_true(rejected(post_if("7", 0)) > last);
    world_free(w);
}

/* The keys that the store does not have yet are in the index, or it has to catch up. */
static void a_store_that_lags_does_not_falsify_a_condition(void **state) {
    (void)state;
    for (int many = 0; many < 2; many++) {
        start(4, 2048);
        uint64_t old = put("key");
        assert_true(world_settle(w, 5000));
        hold_store(true);
        uint64_t last = put("key");
        if (many) put_many();
        uint64_t t = post_if("key", old);
        if (many) assert_int_equal(world_wait(w, t, 500), REPLOG_UNKNOWN);
        hold_store(false);
        assert_int_equal(rejected(t), last);
        assert_true(accepted(post_if("key", last)) > last);
        world_free(w);
    }
}

/* Writes the key "k" of the log "a". `condition` may be NULL. */
static uint64_t post_packed(struct core_condition *condition) {
    struct core_event event = {
        .type = CORE_EV_APPEND,
        .append = {.ack = ACK_QUORUM, .conditions = condition, .n_conditions = condition != NULL}};
    struct block_builder b = packed_stage_zeros("k");
    event.append.block = block_finish(&b, &event.append.n_records, &event.append.flags);
    uint64_t token = world_post(w, leader, event);
    blob_unref(event.append.block);
    return token;
}

static void the_index_leaves_many_large_packed_blocks_to_the_store(void **state) {
    struct log_record log = {.change = LOG_CREATE};
    (void)state;
    log_record_set_topic(&log, TOPIC_COMPRESSION, TOPIC_ZSTD);
    for (int many = 0; many < 2; many++) {
        start(1, 1 << 20);
        w->sim->unchecked = true; /* the oracle knows only the logs of its own clients */
        uint64_t last = 0,
                 t = world_post(w, leader,
                                (struct core_event){.type = CORE_EV_LOG,
                                                    .log = {.name = "a", .record = &log}});
        assert_int_equal(world_wait(w, t, 10000), REPLOG_OK);
        assert_true(world_settle(w, 5000));
        hold_store(true);
        for (int i = 0; i < (many ? 40 : 4); i++) last = accepted(post_packed(NULL));
        struct core_condition is_absent = {.key = slice_of_text("k")};
        t = post_packed(&is_absent);
        assert_int_equal(world_wait(w, t, 500), many ? REPLOG_UNKNOWN : REPLOG_OK);
        hold_store(false);
        assert_int_equal(rejected(t), last);
        world_free(w);
    }
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_condition_compares_the_last_seq_of_its_key),
        TEST(an_empty_key_means_the_last_record_of_a_user),
        TEST(a_rejection_uses_its_number),
        TEST(a_rejection_does_not_wait_for_an_absent_member),
        TEST(only_appends_of_the_same_session_wait_for_a_lookup),
        TEST(concurrent_appends_see_each_other),
        TEST(a_leader_that_steps_down_answers_delayed_appends),
        TEST(a_delayed_append_ends_at_its_deadline),
        TEST(a_late_lookup_does_not_touch_the_next_append),
        TEST(delayed_appends_have_a_limit),
        TEST(a_replaced_member_finds_the_last_record_of_a_user),
        cmocka_unit_test(a_full_index_makes_lookups_begin_again),
        cmocka_unit_test(many_small_records_do_not_fill_the_index),
        cmocka_unit_test(a_store_that_lags_does_not_falsify_a_condition),
        cmocka_unit_test(the_index_leaves_many_large_packed_blocks_to_the_store),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
