/* Tests a cluster with many clients: limits of sessions, conditions, and shared read indexes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "replica_world.h"

enum { MAX_SESSIONS = 2, MAX_RESULTS = 64, USE_MS = 10000, MANY = 10000 };

static struct world *w;
static uint64_t leader, follower;

static int setup(void **state) {
    w = world_new(3, 5);
    w->sim->max_sessions = *state ? *(size_t *)*state : MAX_SESSIONS;
    w->options->session_use_ms = USE_MS;
    world_start_all(w);
    leader = world_leader(w, 20000);
    follower = leader % 3 + 1;
    return leader && world_settle(w, 5000) ? 0 : -1;
}

static int teardown(void **state) {
    (void)state;
    world_free(w);
    return 0;
}

static const struct replica_reply *succeeds(uint64_t token) {
    assert_int_equal(world_wait(w, token, 5000), REPLOG_OK);
    return &world_request(w, token)->reply;
}

static void must_wait(uint64_t token, const char *text) {
    assert_int_equal(world_wait(w, token, 5000), REPLOG_RESOURCE_EXHAUSTED);
    assert_int_equal(world_request(w, token)->reply.error.outcome, REPLOG_OUTCOME_NOT_APPLIED);
    assert_non_null(strstr(world_request(w, token)->text, text));
}

static uint64_t open_session(void) {
    return world_ask(w, leader, CORE_EV_OPEN_SESSION, 0, false);
}

static uint64_t append(uint64_t session, uint64_t number) {
    return world_append(w, leader, "k", "v", 1, ACK_QUORUM, session, number, 0);
}

/* ---- Sessions */

static void a_new_leader_knows_which_sessions_are_in_use(void **state) {
    (void)state;
    uint64_t busy = succeeds(open_session())->open_session.session;
    uint64_t idle = succeeds(open_session())->open_session.session;
    must_wait(open_session(), "2 sessions were used within the last 10000 ms");
    world_run(w, USE_MS + USE_MS / 5);
    succeeds(append(busy, 1));
    world_crash(w, leader);
    leader = world_leader(w, 5000);
    succeeds(open_session());
    must_wait(open_session(), "2 sessions");
    succeeds(append(busy, 2));
    assert_int_equal(world_wait(w, append(idle, 1), 5000), REPLOG_FAILED_PRECONDITION);
}

static void results_do_not_evict_a_session_in_use(void **state) {
    (void)state;
    uint64_t a = succeeds(open_session())->open_session.session;
    uint64_t b = succeeds(open_session())->open_session.session;
    succeeds(append(a, 1));
    for (uint64_t number = 1; number < MAX_RESULTS; number++) succeeds(append(b, number));
    must_wait(append(b, MAX_RESULTS), "64 unacknowledged results");
    w->acked_below = 2;
    succeeds(append(b, MAX_RESULTS));
    must_wait(append(b, MAX_RESULTS + 1), "64 unacknowledged results");
    world_run(w, USE_MS + USE_MS / 5);
    succeeds(append(b, MAX_RESULTS + 1));
    assert_int_equal(world_wait(w, append(a, 2), 5000), REPLOG_FAILED_PRECONDITION);
}

/* The second append of each session has no condition, and must wait for the first one. */
static void many_sessions_wait_for_their_conditions(void **state) {
    (void)state;
    enum { SESSIONS = 3000 };
    static uint64_t ids[SESSIONS];
    for (unsigned i = 0; i < SESSIONS; i++) ids[i] = open_session();
    for (unsigned i = 0; i < SESSIONS; i++) ids[i] = succeeds(ids[i])->open_session.session;
    uint64_t first = 0;
    sim_io_hold(sim_member(w->sim, leader), WORKER_READ, true);
    for (unsigned i = 0; i < SESSIONS; i++) {
        const struct world_conditional create = {
            .key = "lock", .if_key = "lock", .session = ids[i], .sequence = 1};
        first = world_append_if(w, leader, &create) - i;
    }
    for (unsigned i = 0; i < SESSIONS; i++) append(ids[i], 2);
    world_run(w, 50);
    sim_io_hold(sim_member(w->sim, leader), WORKER_READ, false);
    unsigned n_rejected = 0;
    for (unsigned i = 0; i < 2 * SESSIONS; i++)
        n_rejected += succeeds(first + i)->append.rejected.condition;
    assert_int_equal(n_rejected, SESSIONS - 1);
}

/* ---- Reads */

static uint64_t read_index(void) {
    return world_ask(w, follower, CORE_EV_READ_INDEX, 0, true);
}

static void reads_of_one_turn_share_a_request(void **state) {
    (void)state;
    const struct sim_member *m = sim_member(w->sim, follower);
    uint64_t before = m->n_read_asks, first = read_index();
    world_mute(w, leader, follower, true);
    for (unsigned i = 1; i < MANY; i++) read_index();
    world_run(w, 100);
    assert_in_range(m->n_read_asks - before, 1, 2);
    before = m->n_read_asks;
    world_run(w, 150);
    assert_int_equal(m->n_read_asks - before, 1); /* one retry for all */
    world_mute(w, leader, follower, false);
    for (unsigned i = 0; i < MANY; i++) succeeds(first + i);
}

static void a_read_ignores_the_answer_to_an_earlier_request(void **state) {
    (void)state;
    world_mute(w, leader, follower, true);
    uint64_t early = read_index();
    world_run(w, 30);
    uint64_t seq = succeeds(append(0, 0))->append.last_seq;
    uint64_t late = read_index();
    world_run(w, 30);
    world_mute(w, leader, follower, false);
    assert_true(succeeds(early)->read_index.seq < seq);
    assert_true(succeeds(late)->read_index.seq >= seq);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void) {
    size_t many = MANY;
    const struct CMUnitTest tests[] = {
        TEST(a_new_leader_knows_which_sessions_are_in_use),
        TEST(results_do_not_evict_a_session_in_use),
        cmocka_unit_test_prestate_setup_teardown(many_sessions_wait_for_their_conditions, setup,
                                                 teardown, &many),
        TEST(reads_of_one_turn_share_a_request),
        TEST(a_read_ignores_the_answer_to_an_earlier_request),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
