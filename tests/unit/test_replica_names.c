/* Tests consumers and named sessions in whole clusters: what their requests answer, how consumers
 * delay truncation, and that nothing is lost with the leader. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "replica_world.h"

static struct world *w;
static uint64_t leader;

static int setup(void **state) {
    (void)state;
    w = world_new(3, 1);
    world_start_all(w);
    if (!world_leader(w, 10000)) return -1;
    world_run(w, 3000); /* until the cluster permits names */
    leader = world_leader(w, 10000);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_free(w);
    return 0;
}

static uint64_t put(void) {
    uint64_t t = world_append(w, leader, "key", "value", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
    return world_request(w, t)->reply.append.first_seq;
}

/* Ends the leader's process, and waits for another leader. */
static void change_leader(void) {
    uint64_t old = leader;
    world_crash(w, old);
    leader = world_leader(w, 10000);
    assert_true(leader && leader != old);
    world_start(w, old);
}

/* ---- Consumers */

static replog_status change(enum consumer_change what, const char *name, uint64_t next_seq,
                            struct consumer *result) {
    static struct consumer_record record;
    record = (struct consumer_record){.change = what, .consumer.next_seq = next_seq};
    (void)snprintf(record.consumer.name, sizeof record.consumer.name, "%s", name);
    if (result && what == CONSUMER_CREATE) {
        record.consumer.holds = result->holds;
        record.consumer.hold_limit_bytes = result->hold_limit_bytes;
    }
    uint64_t t = world_post(
        w, leader, (struct core_event){.type = CORE_EV_CONSUMER, .consumer.record = &record});
    replog_status status = world_wait(w, t, 5000);
    if (status == REPLOG_OK && result) *result = world_request(w, t)->reply.consumer;
    return status;
}

static void hold(const char *name, uint64_t limit_bytes) {
    struct consumer c = {.holds = true, .hold_limit_bytes = limit_bytes};
    assert_int_equal(change(CONSUMER_CREATE, name, 0, &c), REPLOG_OK);
    assert_true(c.holds && c.next_seq > 0);
}

static uint64_t first_seq(void) {
    return world_snapshot(w, leader).first_seq;
}

/* Requests truncation, and waits until it has finished or must wait for a consumer. */
static void truncate_upto(uint64_t upto) {
    uint64_t t = world_ask(w, leader, CORE_EV_TRUNCATE, upto, false);
    assert_int_equal(world_wait(w, t, 10000), REPLOG_OK);
}

static void wait_for_first_seq(uint64_t expected) {
    for (int i = 0; i < 200 && first_seq() != expected; i++) world_run(w, 10);
    assert_int_equal(first_seq(), expected);
}

static void a_change_answers_the_state_after_it(void **state) {
    (void)state;
    struct consumer c = {0};
    uint64_t last = 0;
    for (int i = 0; i < 5; i++) last = put();
    assert_int_equal(change(CONSUMER_MOVE, "a", last, NULL), REPLOG_NOT_FOUND);
    assert_int_equal(change(CONSUMER_CREATE, "a", last - 3, &c), REPLOG_OK);
    assert_int_equal(c.next_seq, last - 3);
    assert_int_equal(change(CONSUMER_CREATE, "a", last, &c), REPLOG_OK);
    assert_int_equal(c.next_seq, last - 3);
    assert_int_equal(change(CONSUMER_MOVE, "a", last - 1, &c), REPLOG_OK);
    assert_int_equal(change(CONSUMER_MOVE, "a", last - 2, &c), REPLOG_OK);
    assert_int_equal(c.next_seq, last - 1);
    assert_int_equal(change(CONSUMER_SEEK, "a", last - 2, &c), REPLOG_OK);
    assert_int_equal(c.next_seq, last - 2);
    assert_int_equal(change(CONSUMER_MOVE, "a", last + 100, &c), REPLOG_OUT_OF_RANGE);
    assert_int_equal(change(CONSUMER_DELETE, "a", 0, &c), REPLOG_OK);
    assert_int_equal(change(CONSUMER_DELETE, "a", 0, &c), REPLOG_NOT_FOUND);
}

/* Otherwise each committed position would be a new record, and need another one. */
static void a_consumer_at_the_end_writes_no_records(void **state) {
    (void)state;
    struct consumer c = {0};
    uint64_t last = put();
    assert_int_equal(change(CONSUMER_CREATE, "a", last + 1, &c), REPLOG_OK);
    uint64_t end = world_snapshot(w, leader).last_seq;
    for (int i = 0; i < 5; i++)
        assert_int_equal(change(CONSUMER_MOVE, "a", end + 1, &c), REPLOG_OK);
    assert_int_equal(world_snapshot(w, leader).last_seq, end);
}

/* The majority may have elected another leader, and moved the consumer back. */
static void a_deposed_leader_does_not_confirm_a_position(void **state) {
    (void)state;
    uint64_t last = put();
    assert_int_equal(change(CONSUMER_CREATE, "a", last + 1, NULL), REPLOG_OK);
    world_isolate(w, leader, true);
    assert_int_equal(change(CONSUMER_MOVE, "a", last + 1, NULL), REPLOG_UNAVAILABLE);
}

/* The next leader may have committed that position. */
static void a_deposed_leader_does_not_refuse_a_position_for_good(void **state) {
    (void)state;
    uint64_t last = put();
    assert_int_equal(change(CONSUMER_CREATE, "a", last + 1, NULL), REPLOG_OK);
    assert_int_equal(change(CONSUMER_MOVE, "a", last + 100, NULL), REPLOG_OUT_OF_RANGE);
    world_isolate(w, leader, true);
    assert_int_equal(change(CONSUMER_MOVE, "a", last + 100, NULL), REPLOG_UNAVAILABLE);
}

static void truncation_continues_when_the_consumer_moves(void **state) {
    (void)state;
    hold("a", 0);
    uint64_t last = 0, begin = first_seq();
    for (int i = 0; i < 10; i++) last = put();
    truncate_upto(last);
    assert_int_equal(first_seq(), begin);
    assert_int_equal(change(CONSUMER_MOVE, "a", last - 4, NULL), REPLOG_OK);
    wait_for_first_seq(last - 4);
    change_leader();
    put();
    world_run(w, 2000);
    assert_int_equal(first_seq(), last - 4);
    assert_int_equal(change(CONSUMER_SEEK, "a", last - 5, NULL), REPLOG_OUT_OF_RANGE);
    assert_int_equal(change(CONSUMER_DELETE, "a", 0, NULL), REPLOG_OK);
    wait_for_first_seq(last + 1);
    assert_true(world_settle(w, 10000));
    for (uint64_t id = 1; id <= 3; id++)
        assert_int_equal(world_snapshot(w, id).first_seq, last + 1);
}

static void a_leader_without_its_store_truncates_nothing(void **state) {
    (void)state;
    hold("a", 0);
    uint64_t needed = put(), last = put(), wiped = leader, other = wiped % 3 + 1;
    assert_int_equal(change(CONSUMER_MOVE, "a", needed, NULL), REPLOG_OK);
    truncate_upto(last); /* drops the record that has created the consumer */
    sim_io_hold(sim_member(w->sim, other), WORKER_APPLY, true); /* so that it gets no transfer */
    put();
    world_run(w, 200);
    world_isolate(w, other, true);
    put(); /* so that it wins no election */
    assert_true(world_wait(w, world_ask(w, leader, CORE_EV_CHECKPOINT, 0, false), 5000) == 0);
    world_crash(w, other % 3 + 1);
    struct sim_member *m = sim_member(w->sim, wiped);
    sim_member_end(m, SIM_KILL, DISK_LOSE_NONE);
    m->lost_store_seq = sim_disk_store_durable(&m->disk);
    sim_disk_wipe(&m->disk, false, true);
    sim_member_damaged(m, SIM_STORE_WIPED);
    world_start(w, wiped);
    world_heal(w);
    world_run(w, 20000);
    assert_int_equal(world_snapshot(w, other).first_seq, needed);
}

static void a_consumer_over_its_limit_is_given_up(void **state) {
    (void)state;
    hold("limited", 1000);
    hold("patient", 1 << 20);
    uint64_t last = 0;
    for (int i = 0; i < 5; i++) last = put();
    truncate_upto(last);
    world_run(w, 1000);
    struct consumer c = {0};
    assert_int_equal(change(CONSUMER_CREATE, "limited", 0, &c), REPLOG_OK);
    assert_false(c.is_given_up); /* it holds back less */
    for (int i = 0; i < 20; i++) last = put();
    truncate_upto(last);
    world_run(w, 1000);
    assert_int_equal(change(CONSUMER_CREATE, "limited", 0, &c), REPLOG_OK);
    assert_true(c.is_given_up);
    assert_int_equal(change(CONSUMER_DELETE, "patient", 0, NULL), REPLOG_OK);
    wait_for_first_seq(last + 1);
}

static void consumers_survive_a_restart_of_all_members(void **state) {
    (void)state;
    uint64_t last = put();
    struct consumer c = {.holds = true, .hold_limit_bytes = 12345};
    assert_int_equal(change(CONSUMER_CREATE, "a", last, &c), REPLOG_OK);
    uint64_t t = world_ask(w, leader, CORE_EV_CHECKPOINT, 0, false); /* flushes the stores */
    assert_int_equal(world_wait(w, t, 10000), REPLOG_OK);
    for (uint64_t id = 1; id <= 3; id++) world_crash(w, id);
    world_start_all(w);
    leader = world_leader(w, 10000);
    c = (struct consumer){0};
    assert_int_equal(change(CONSUMER_CREATE, "a", 0, &c), REPLOG_OK);
    assert_true(c.next_seq == last && c.holds && c.hold_limit_bytes == 12345);
}

/* Delays commits: the disks of all others become slow. */
static void delay_followers(uint64_t ms) {
    for (uint64_t id = 1; id <= 3; id++)
        if (id != leader) world_disk_delay(w, id, ms);
}

/* Posts a call of a seek of consumer "a"; the first one if prepared_seq is 0. */
static uint64_t post_seek(uint64_t next_seq, uint64_t prepared_seq) {
    static struct consumer_record record = {.change = CONSUMER_SEEK, .consumer.name = "a"};
    record.consumer.next_seq = next_seq;
    struct core_event event = {.type = CORE_EV_CONSUMER, .consumer.record = &record};
    event.consumer.prepares = !prepared_seq;
    event.consumer.prepared_seq = prepared_seq;
    return world_post(w, leader, event);
}

static void a_prepared_seek_takes_effect_once(void **state) {
    (void)state;
    uint64_t first = put(), last = put();
    assert_int_equal(change(CONSUMER_CREATE, "a", last, NULL), REPLOG_OK);
    uint64_t t = post_seek(first, 0);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
    assert_int_equal(world_request(w, t)->reply.consumer.next_seq, last);
    uint64_t prepared_seq = world_request(w, t)->reply.prepared_seq;
    change_leader();
    delay_followers(200);
    t = post_seek(first, prepared_seq);
    assert_int_equal(world_wait(w, post_seek(first, prepared_seq), 5000), REPLOG_UNAVAILABLE);
    assert_int_equal(world_wait(w, post_seek(first, 0), 5000), REPLOG_UNAVAILABLE);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
    assert_int_equal(world_request(w, t)->reply.consumer.next_seq, first);
    delay_followers(0);
    assert_int_equal(change(CONSUMER_MOVE, "a", last, NULL), REPLOG_OK);
    change_leader();
    t = post_seek(first, prepared_seq);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
    assert_int_equal(world_request(w, t)->reply.consumer.next_seq, last);
    world_isolate(w, leader, true);
    assert_int_equal(world_wait(w, post_seek(first, 0), 5000), REPLOG_UNAVAILABLE);
}

/* Posts a change of consumer "a" and a truncation while nothing is committed, and returns the
 * consumer afterwards. */
static struct consumer change_during_truncation(enum consumer_change what, uint64_t next_seq,
                                                uint64_t upto) {
    static struct consumer_record record;
    struct consumer result = {0};
    record =
        (struct consumer_record){.change = what, .consumer = {.name = "a", .next_seq = next_seq}};
    delay_followers(200);
    uint64_t changed = world_post(
        w, leader, (struct core_event){.type = CORE_EV_CONSUMER, .consumer.record = &record});
    uint64_t truncated = world_ask(w, leader, CORE_EV_TRUNCATE, upto, false);
    assert_int_equal(world_wait(w, changed, 5000), REPLOG_OK);
    delay_followers(0);
    assert_int_equal(world_wait(w, truncated, 10000), REPLOG_OK);
    world_run(w, 2000);
    assert_int_equal(change(CONSUMER_CREATE, "a", 0, &result), REPLOG_OK);
    return result;
}

static void the_leader_does_not_move_a_consumer_that_is_sought(void **state) {
    (void)state;
    uint64_t last = 0;
    for (int i = 0; i < 10; i++) last = put();
    struct consumer other = {.holds = true}, c = {.holds = true};
    assert_int_equal(change(CONSUMER_CREATE, "other", last - 9, &other), REPLOG_OK);
    assert_int_equal(change(CONSUMER_CREATE, "a", last + 1, &c), REPLOG_OK);
    uint64_t commit_seq = world_snapshot(w, leader).commit_seq;
    c = change_during_truncation(CONSUMER_SEEK, last - 4, commit_seq);
    assert_int_equal(c.next_seq, last - 4);
}

static void a_consumer_that_moves_in_time_is_not_given_up(void **state) {
    (void)state;
    uint64_t last = 0;
    hold("a", 1000);
    for (int i = 0; i < 30; i++) last = put();
    assert_false(change_during_truncation(CONSUMER_MOVE, last + 1, last).is_given_up);
}

/* ---- Named sessions */

static struct slice text(const char *s) {
    return (struct slice){(const uint8_t *)s, strlen(s)};
}

static struct replica_reply open_name(const char *name) {
    uint64_t t = world_post(
        w, leader, (struct core_event){.type = CORE_EV_OPEN_SESSION, .open_session = text(name)});
    assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
    return world_request(w, t)->reply;
}

static replog_status append(uint64_t session, uint64_t number) {
    return world_wait(w, world_append(w, leader, "key", "value", 1, ACK_QUORUM, session, number, 0),
                      5000);
}

static replog_status close_name(const char *name) {
    struct core_event event = {.type = CORE_EV_CLOSE_SESSION, .close_session.name = text(name)};
    return world_wait(w, world_post(w, leader, event), 5000);
}

static void a_name_outlives_its_owners_and_leaders(void **state) {
    (void)state;
    uint64_t one = open_name("pay").open_session.session;
    assert_int_equal(append(one, 1), REPLOG_OK);
    assert_int_equal(append(one, 2), REPLOG_OK);
    uint64_t last_seq = world_snapshot(w, leader).last_seq;
    change_leader();
    struct replica_reply r = open_name("pay");
    assert_int_equal(r.open_session.last_number, 2);
    assert_int_equal(r.open_session.last_seq, last_seq);
    assert_int_equal(append(one, 3), REPLOG_FAILED_PRECONDITION);
    change_leader();
    assert_int_equal(append(one, 3), REPLOG_FAILED_PRECONDITION);
    assert_int_equal(append(r.open_session.session, 3), REPLOG_OK);
}

/* The first one must not learn that nothing was appended under the name. */
static void of_two_that_open_a_name_the_last_one_has_it(void **state) {
    (void)state;
    struct core_event open = {.type = CORE_EV_OPEN_SESSION, .open_session = text("pay")};
    assert_int_equal(append(open_name("pay").open_session.session, 1), REPLOG_OK);
    uint64_t first = world_post(w, leader, open), second = world_post(w, leader, open);
    assert_int_equal(world_wait(w, first, 5000), REPLOG_FAILED_PRECONDITION);
    assert_int_equal(world_wait(w, second, 5000), REPLOG_OK);
    assert_int_equal(world_request(w, second)->reply.open_session.last_number, 1);
}

static void a_closed_session_cannot_append(void **state) {
    (void)state;
    uint64_t session = open_name("pay").open_session.session;
    assert_int_equal(append(session, 1), REPLOG_OK);
    assert_int_equal(close_name("pay"), REPLOG_OK);
    assert_int_equal(append(session, 2), REPLOG_FAILED_PRECONDITION);
    assert_int_equal(close_name("pay"), REPLOG_NOT_FOUND);
    assert_int_equal(open_name("pay").open_session.last_number, 0);
}

/* An append that waits for the check of its condition must not enter the log after the name has a
 * new owner. */
static void a_delayed_append_can_be_fenced(void **state) {
    (void)state;
    uint64_t session = open_name("pay").open_session.session;
    struct world_conditional conditional = {
        .key = "lock", .if_key = "lock", .session = session, .sequence = 1};
    sim_io_hold(sim_member(w->sim, leader), WORKER_READ, true);
    uint64_t t = world_append_if(w, leader, &conditional);
    assert_int_equal(open_name("pay").open_session.last_number, 0);
    sim_io_hold(sim_member(w->sim, leader), WORKER_READ, false);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_FAILED_PRECONDITION);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_change_answers_the_state_after_it),
        TEST(a_consumer_at_the_end_writes_no_records),
        TEST(a_deposed_leader_does_not_confirm_a_position),
        TEST(a_deposed_leader_does_not_refuse_a_position_for_good),
        TEST(truncation_continues_when_the_consumer_moves),
        TEST(a_leader_without_its_store_truncates_nothing),
        TEST(a_consumer_over_its_limit_is_given_up),
        TEST(consumers_survive_a_restart_of_all_members),
        TEST(a_prepared_seek_takes_effect_once),
        TEST(the_leader_does_not_move_a_consumer_that_is_sought),
        TEST(a_consumer_that_moves_in_time_is_not_given_up),
        TEST(a_name_outlives_its_owners_and_leaders),
        TEST(of_two_that_open_a_name_the_last_one_has_it),
        TEST(a_closed_session_cannot_append),
        TEST(a_delayed_append_can_be_fenced),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
