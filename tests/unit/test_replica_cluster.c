/* Tests whole clusters in virtual time: bootstrap, appends with every ACK level, catch-up, reads,
 * checkpoints, truncation, sessions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "replica/inside.h"
#include "replica/peer/inspect.h"
#include "record/levels.h"
#include "replica_world.h"
#include "sim_rpc.h"
#include "sim_io.h"
#include "sim_net.h"

static struct world *bootstrapped(unsigned n, uint64_t seed, uint64_t *leader) {
    struct world *w = world_new(n, seed);
    world_start_all(w);
    *leader = world_leader(w, 10000);
    assert_true(*leader > 0);
    return w;
}

static uint64_t other(const struct world *w, uint64_t leader, unsigned k) {
    for (uint64_t id = 1; id <= w->n; id++)
        if (id != leader && k-- == 0) return id;
    return 0;
}

static uint64_t open_session(struct world *w, uint64_t leader) {
    uint64_t t = world_ask(w, leader, CORE_EV_OPEN_SESSION, 0, false);
    assert_int_equal(world_wait(w, t, 300), REPLOG_OK);
    return world_request(w, t)->reply.append.first_seq;
}

static void clusters_of_every_size_take_appends(void **state) {
    (void)state;
    static const unsigned sizes[] = {1, 2, 3, 5};
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        uint64_t leader;
        struct world *w = bootstrapped(sizes[i], 10 + i, &leader);
        uint64_t t = world_append(w, leader, "k", "v", 3, ACK_ALL, 0, 0, 0);
        assert_int_equal(world_wait(w, t, 3000), REPLOG_OK);
        struct world_request *r = world_request(w, t);
        assert_int_equal(r->reply.append.n_durable_on, sizes[i]);
        assert_int_equal(r->reply.append.last_seq - r->reply.append.first_seq, 3);
        assert_true(world_settle(w, 3000));
        world_free(w);
    }
}

static void two_empty_directories_beside_a_silent_one_form_nothing(void **state) {
    (void)state;
    struct world *w = world_new(3, 3);
    world_start(w, 1);
    world_start(w, 2);
    world_run(w, 20000);
    assert_int_equal(world_snapshot(w, 1).bootstrap, WAL_EMPTY);
    assert_int_equal(world_snapshot(w, 2).bootstrap, WAL_EMPTY);
    uint64_t t = world_append(w, 1, "k", "v", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 100), REPLOG_UNAVAILABLE);
    world_start(w, 3);
    assert_true(world_leader(w, 10000) > 0);
    world_free(w);
}

static void bootstrap_survives_crashes(void **state) {
    (void)state;
    for (uint64_t seed = 0; seed < 40; seed++) {
        struct world *w = world_new(3, seed);
        world_start_all(w);
        for (int i = 0; i < 6; i++) {
            world_run(w, rng_between(&w->rng, 1, 40));
            uint64_t id = rng_between(&w->rng, 1, 3);
            world_crash(w, id);
            world_run(w, rng_between(&w->rng, 1, 40));
            world_start(w, id);
        }
        assert_true(world_leader(w, 20000) > 0);
        uint64_t cluster = world_snapshot(w, 1).cluster_id;
        assert_true(world_settle(w, 5000));
        for (uint64_t id = 1; id <= 3; id++)
            assert_int_equal(world_snapshot(w, id).cluster_id, cluster);
        world_free(w);
    }
}

/* A directory was replaced during the bootstrap, and the others became a cluster without this
 * member's list. */
static void a_member_that_agreed_on_other_directories_says_what_to_do(void **state) {
    (void)state;
    struct world *w = NULL;
    for (uint64_t seed = 0; seed < 50; seed++) { /* until member 1 agrees before member 3 */
        if (w) world_free(w);
        w = world_new(3, seed);
        world_start_all(w);
        for (int i = 0; i < 5000 && world_snapshot(w, 1).bootstrap == WAL_EMPTY; i++)
            world_run(w, 1);
        if (world_snapshot(w, 3).bootstrap == WAL_EMPTY) break;
    }
    assert_int_equal(world_snapshot(w, 1).bootstrap, WAL_AGREED);
    assert_int_equal(world_snapshot(w, 3).bootstrap, WAL_EMPTY);
    world_crash(w, 3); /* so member 1 has to wait */
    struct peer_msg msg = {.kind = PEER_HELLO};
    msg.hello = (struct peer_hello){.from = 2,
                                    .incarnation = sim_member(w->sim, 2)->incarnation,
                                    .cluster_id = 0x1234,
                                    .bootstrap = WAL_BOOTSTRAPPED,
                                    .version = PEER_VERSION,
                                    .level = LEVEL_LAST};
    assert_true(world_say(w, 2, 1, &msg));
    char refused[240] = "";
    for (int i = 0; i < 20 && !refused[0]; i++) {
        world_run(w, 1);
        snprintf(refused, sizeof refused, "%s", world_snapshot(w, 1).refused);
    }
    assert_non_null(strstr(refused, "empty it, and run `replog member replace 1`"));
    world_free(w);
}

static replog_status change(struct world *w, struct core_change change) {
    uint64_t t = world_change(w, world_leader(w, 5000), &change);
    return world_wait(w, t, 5000);
}

/* Runs until the leader's log lists n members, all of them voters. */
static void wait_for_voters(struct world *w, unsigned n) {
    unsigned n_voters = 0;
    struct config config = {0};
    for (int i = 0; i < 500 && (n_voters != n || config.n_members != n); i++) {
        world_run(w, 20);
        config = world_snapshot(w, world_leader(w, 5000)).config;
        n_voters = 0;
        for (uint32_t k = 0; k < config.n_members; k++)
            n_voters += config.members[k].role == MEMBER_VOTER;
    }
    assert_int_equal(n_voters, n);
    assert_int_equal(config.n_members, n);
}

static void a_wiped_directory_waits_and_then_takes_its_old_place(void **state) {
    (void)state;
    uint64_t leader;
    struct world *w = bootstrapped(3, 4, &leader);
    uint64_t victim = other(w, leader, 0);
    world_crash(w, victim);
    world_wipe(w, victim);
    world_start(w, victim);
    world_run(w, 3000);
    assert_int_equal(world_snapshot(w, victim).bootstrap, WAL_EMPTY);
    assert_int_equal(world_snapshot(w, leader).n_waiting, 1);
    uint64_t t = world_append(w, world_leader(w, 3000), "k", "v", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 3000), REPLOG_OK);
    struct core_change add = {.change = MEMBER_ADD, .id = victim};
    assert_int_equal(change(w, add), REPLOG_FAILED_PRECONDITION); /* it must replace the old one */
    assert_int_equal(change(w, (struct core_change){.change = MEMBER_REPLACE, .id = victim}),
                     REPLOG_OK);
    wait_for_voters(w, 3);
    assert_true(world_settle(w, 5000));
    assert_int_equal(world_snapshot(w, victim).first_seq, 1);
    world_crash(w, other(w, victim, 0)); /* the new directory counts for the majority */
    t = world_append(w, world_leader(w, 5000), "k", "v", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_OK);
    world_free(w);
}

/* Starts a cluster, stops one follower, and appends more than the leader keeps in memory. */
static struct world *one_is_away(uint64_t seed, int appends, uint64_t *leader, uint64_t *away) {
    struct world *w = world_new(3, seed);
    char value[2000];
    memset(value, 'x', sizeof value - 1);
    value[sizeof value - 1] = 0;
    w->options->tail_bytes = 65536;
    world_start_all(w);
    *leader = world_leader(w, 10000);
    *away = other(w, *leader, 1);
    world_crash(w, *away);
    for (int i = 0; i < appends; i++) {
        uint64_t t = world_append(w, *leader, "key", value, 2, ACK_QUORUM, 0, 0, 0);
        if (i % 20 == 0) assert_int_equal(world_wait(w, t, 3000), REPLOG_OK);
    }
    return w;
}

static void a_follower_that_was_away_catches_up_from_files(void **state) {
    (void)state;
    uint64_t leader, away;
    struct world *w = one_is_away(5, 300, &leader, &away);
    world_run(w, 200);
    assert_true(world_snapshot(w, leader).tail_bytes < 200000);
    world_start(w, away);
    assert_true(world_settle(w, 10000));
    assert_int_equal(world_snapshot(w, away).commit_seq, world_snapshot(w, leader).commit_seq);
    world_free(w);
}

/* The store applies blocks in steps of up to 1 MiB, and the tail in memory holds a little more.
 * Even if more than that becomes durable at once, the store must get it from memory. */
static void catch_up_from_memory(uint64_t disk_delay_ms) {
    uint64_t leader, away;
    struct world *w = one_is_away(26, 600, &leader, &away);
    w->options->tail_bytes = 1100000;
    world_start(w, away);
    world_disk_delay(w, away, disk_delay_ms);
    assert_true(world_settle(w, 10000));
    const struct applier *applier = replica_applier(sim_member(w->sim, away)->replica);
    assert_true(apply_bytes(applier) > 2000000);
    assert_true(apply_read_bytes(applier) < 100000);
    world_free(w);
}

static void what_catches_up_is_not_read_back_for_the_store(void **state) {
    (void)state;
    for (uint64_t delay_ms = 1; delay_ms < 60; delay_ms += 7) catch_up_from_memory(delay_ms);
}

static void the_levels_mean_what_they_say(void **state) {
    (void)state;
    uint64_t leader;
    struct world *w = bootstrapped(3, 6, &leader);
    world_crash(w, other(w, leader, 0));
    uint64_t all = world_append(w, leader, "a", "v", 1, ACK_ALL, 0, 0, 500);
    uint64_t quorum = world_append(w, leader, "q", "v", 1, ACK_QUORUM, 0, 0, 500);
    assert_int_equal(world_wait(w, quorum, 1000), REPLOG_OK);
    assert_int_equal(world_request(w, quorum)->reply.append.n_durable_on, 2);
    assert_int_equal(world_wait(w, all, 1000), REPLOG_DEADLINE_EXCEEDED);
    assert_non_null(strstr(world_request(w, all)->text, "committed"));
    world_crash(w, other(w, leader, 1));
    uint64_t local = world_append(w, leader, "l", "v", 1, ACK_LEADER, 0, 0, 500);
    uint64_t lost = world_append(w, leader, "m", "v", 1, ACK_QUORUM, 0, 0, 300);
    assert_int_equal(world_wait(w, local, 1000), REPLOG_OK);
    assert_int_equal(world_request(w, local)->reply.append.n_durable_on, 1);
    assert_int_equal(world_wait(w, lost, 1000), REPLOG_DEADLINE_EXCEEDED);
    world_free(w);
}

static void a_leader_alone_steps_down_and_says_so(void **state) {
    (void)state;
    uint64_t leader;
    struct world *w = bootstrapped(3, 7, &leader);
    world_isolate(w, leader, true);
    uint64_t t = world_append(w, leader, "k", "v", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 5000), REPLOG_UNAVAILABLE);
    assert_non_null(strstr(world_request(w, t)->text, "unknown"));
    uint64_t next = world_leader(w, 10000);
    assert_true(next != leader);
    t = world_append(w, next, "k", "w", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 3000), REPLOG_OK);
    world_isolate(w, leader, false);
    assert_true(world_settle(w, 10000));
    world_free(w);
}

static void read_indexes_on_every_node(void **state) {
    (void)state;
    uint64_t leader;
    struct world *w = bootstrapped(3, 8, &leader);
    uint64_t t = world_append(w, leader, "k", "v", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 3000), REPLOG_OK);
    uint64_t seq = world_request(w, t)->reply.append.last_seq;
    for (uint64_t id = 1; id <= 3; id++) {
        uint64_t r = world_ask(w, id, CORE_EV_READ_INDEX, 0, true);
        assert_int_equal(world_wait(w, r, 3000), REPLOG_OK);
        assert_true(world_request(w, r)->reply.read_index.seq >= seq);
        assert_true(world_snapshot(w, id).applied_seq >= seq);
    }
    /* An isolated leader refuses after some election timeouts, long before the deadline. Other
     * members answer. */
    world_isolate(w, leader, true);
    uint64_t there = world_ask(w, leader, CORE_EV_READ_INDEX, 0, false);
    uint64_t here = world_ask(w, other(w, leader, 0), CORE_EV_READ_INDEX, 0, false);
    assert_int_equal(world_wait(w, there, 4000), REPLOG_UNAVAILABLE);
    assert_non_null(strstr(world_request(w, there)->text, "ask another member"));
    assert_int_equal(world_wait(w, here, 4000), REPLOG_OK);
    uint64_t later = world_ask(w, leader, CORE_EV_READ_INDEX, 0, false);
    assert_int_equal(world_wait(w, later, 200), REPLOG_UNAVAILABLE);
    world_isolate(w, leader, false);
    world_run(w, 2000);
    later = world_ask(w, leader, CORE_EV_READ_INDEX, 0, false);
    assert_int_equal(world_wait(w, later, 3000), REPLOG_OK);
    world_free(w);
}

static void truncation_waits_for_every_replica(void **state) {
    (void)state;
    uint64_t leader;
    struct world *w = bootstrapped(3, 9, &leader);
    for (int i = 0; i < 50; i++) world_append(w, leader, "key", "value", 4, ACK_QUORUM, 0, 0, 0);
    world_run(w, 500);
    uint64_t away = other(w, leader, 0);
    world_crash(w, away);
    world_run(w, 2000);
    uint64_t upto = world_snapshot(w, leader).commit_seq;
    uint64_t t = world_ask(w, leader, CORE_EV_TRUNCATE, upto, false);
    assert_int_equal(world_wait(w, t, 12000), REPLOG_OK);
    struct world_request *r = world_request(w, t);
    assert_int_equal(r->reply.truncate.n_held_by, 1);
    assert_int_equal(r->reply.truncate.held_by[0].id, away);
    assert_int_equal(r->reply.truncate.first_seq, 1);
    struct replica_view s = world_snapshot(w, leader);
    assert_int_equal(s.n_held_by, 1);
    assert_int_equal(s.held_by[0].id, away);
    /* The request survives a change of the leader, and is carried out when the member returns. */
    world_crash(w, leader);
    world_start(w, leader);
    leader = world_leader(w, 10000);
    world_start(w, away);
    world_run(w, 8000);
    for (uint64_t id = 1; id <= 3; id++)
        assert_int_equal(world_snapshot(w, id).first_seq, upto + 1);
    assert_true(world_settle(w, 5000));
    t = world_ask(w, leader, CORE_EV_TRUNCATE, upto + 1000, false);
    assert_int_equal(world_wait(w, t, 3000), REPLOG_OUT_OF_RANGE);
    /* With all members running, the truncation is complete before the answer. */
    for (int i = 0; i < 5; i++) world_append(w, leader, "key", "value", 4, ACK_QUORUM, 0, 0, 0);
    world_run(w, 500);
    upto = world_snapshot(w, leader).commit_seq;
    t = world_ask(w, leader, CORE_EV_TRUNCATE, upto, false);
    assert_int_equal(world_wait(w, t, 8000), REPLOG_OK);
    assert_int_equal(world_request(w, t)->reply.truncate.n_held_by, 0);
    assert_int_equal(world_request(w, t)->reply.truncate.first_seq, upto + 1);
    world_free(w);
}

static void a_checkpoint_names_what_all_stores_hold(void **state) {
    (void)state;
    uint64_t leader;
    struct world *w = bootstrapped(3, 12, &leader);
    for (int i = 0; i < 20; i++) world_append(w, leader, "key", "value", 4, ACK_QUORUM, 0, 0, 0);
    world_run(w, 300);
    uint64_t commit = world_snapshot(w, leader).commit_seq;
    uint64_t t = world_ask(w, leader, CORE_EV_CHECKPOINT, 0, false);
    assert_int_equal(world_wait(w, t, 8000), REPLOG_OK);
    assert_true(world_request(w, t)->reply.checkpoint.safe_seq >= commit);
    assert_true(world_request(w, t)->reply.checkpoint.seq > commit);
    world_free(w);
}

/* Writes several segments with a retention limit, and returns the first seq that is still in the
 * log. */
static uint64_t first_seq_under_retention(uint64_t retain_bytes, uint64_t retain_ms,
                                          bool needs_both) {
    struct world *w = world_new(3, 15);
    char value[2000];
    memset(value, 'x', sizeof value - 1);
    value[sizeof value - 1] = 0;
    w->options->retain_bytes = retain_bytes;
    w->options->retain_ms = retain_ms;
    w->options->retention_needs_both = needs_both;
    w->options->checkpoint_ms = 200;
    world_start_all(w);
    uint64_t leader = world_leader(w, 10000);
    for (int i = 0; i < 200; i++) {
        world_append(w, leader, "key", value, 2, ACK_QUORUM, 0, 0, 0);
        world_run(w, 5);
    }
    world_run(w, 6000);
    uint64_t first = world_snapshot(w, leader).first_seq;
    world_free(w);
    return first;
}

static void retention_drops_what_is_beyond_it_and_nothing_else(void **state) {
    (void)state;
    assert_true(first_seq_under_retention(200000, 0, false) > 1);
    assert_true(first_seq_under_retention(0, 1000, false) > 1);
    assert_int_equal(first_seq_under_retention(1u << 30, 0, false), 1);
    assert_int_equal(first_seq_under_retention(0, 60000, false),
                     1); /* the run is shorter than a minute */
    assert_true(first_seq_under_retention(200000, 60000, false) > 1);
    assert_int_equal(first_seq_under_retention(200000, 60000, true), 1);
    assert_int_equal(first_seq_under_retention(1u << 30, 1000, true), 1);
    assert_true(first_seq_under_retention(200000, 1000, true) > 1);
    assert_true(first_seq_under_retention(200000, 0, true) > 1);
}

static void a_repeated_append_gets_its_first_answer(void **state) {
    (void)state;
    uint64_t leader;
    struct world *w = bootstrapped(3, 13, &leader);
    uint64_t t = world_ask(w, leader, CORE_EV_OPEN_SESSION, 0, false);
    assert_int_equal(world_wait(w, t, 3000), REPLOG_OK);
    uint64_t session = world_request(w, t)->reply.append.first_seq;
    uint64_t a = world_append(w, leader, "k", "v", 2, ACK_QUORUM, session, 1, 0);
    uint64_t b = world_append(w, leader, "k", "v", 2, ACK_QUORUM, session, 1, 0);
    assert_int_equal(world_wait(w, a, 3000), REPLOG_OK);
    assert_int_equal(world_wait(w, b, 3000), REPLOG_OK);
    uint64_t first = world_request(w, a)->reply.append.first_seq;
    assert_int_equal(world_request(w, b)->reply.append.first_seq, first);
    uint64_t gap = world_append(w, leader, "k", "v", 2, ACK_QUORUM, session, 5, 0);
    assert_int_equal(world_wait(w, gap, 3000), REPLOG_FAILED_PRECONDITION);
    world_crash(w, leader);
    uint64_t next = world_leader(w, 10000);
    uint64_t c = world_append(w, next, "k", "v", 2, ACK_QUORUM, session, 1, 0);
    assert_int_equal(world_wait(w, c, 3000), REPLOG_OK);
    assert_int_equal(world_request(w, c)->reply.append.first_seq, first);
    uint64_t d = world_append(w, next, "k", "v", 2, ACK_QUORUM, session, 2, 0);
    assert_int_equal(world_wait(w, d, 3000), REPLOG_OK);
    uint64_t u = world_append(w, next, "k", "v", 2, ACK_QUORUM, 999999, 1, 0);
    assert_int_equal(world_wait(w, u, 3000), REPLOG_FAILED_PRECONDITION);
    world_free(w);
}

/* A deposed leader that does not know about its successor must not call a session unknown: the
 * later leader may have opened it. */
static void a_deposed_leader_denies_no_session(void **state) {
    (void)state;
    uint64_t old;
    struct world *w = bootstrapped(3, 19, &old);
    world_isolate(w, old, true);
    uint64_t next = old;
    for (int i = 0; i < 100 && next == old; i++) {
        world_run(w, 10);
        for (uint64_t id = 1; id <= 3; id++) {
            if (id != old && world_snapshot(w, id).ready) next = id;
        }
    }
    assert_true(next != old);
    uint64_t session = open_session(w, next);
    uint64_t first = world_append(w, next, "k", "v", 1, ACK_QUORUM, session, 1, 0);
    assert_int_equal(world_wait(w, first, 300), REPLOG_OK);
    assert_int_equal(world_snapshot(w, old).role, RAFT_LEADER); /* not informed yet */
    uint64_t a = world_append(w, old, "k", "v", 1, ACK_QUORUM, session, 2, 0);
    assert_int_equal(world_wait(w, a, 5000), REPLOG_UNAVAILABLE);
    world_isolate(w, old, false);
    assert_true(world_settle(w, 10000));
    uint64_t b = world_append(w, world_leader(w, 5000), "k", "v", 1, ACK_QUORUM, session, 2, 0);
    assert_int_equal(world_wait(w, b, 3000), REPLOG_OK);
    world_free(w);
}

static void low_space_and_stalls(void **state) {
    (void)state;
    uint64_t leader;
    struct world *w = bootstrapped(3, 14, &leader);
    struct core_event low = {.type = CORE_EV_SPACE, .space.is_low = true};
    for (uint64_t id = 1; id <= 3; id++)
        if (id != leader) sim_node_post(w->sim, id, &low);
    world_run(w, 300); /* no majority has space */
    uint64_t t = world_append(w, leader, "k", "v", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 100), REPLOG_RESOURCE_EXHAUSTED);
    sim_node_post(w->sim, leader, &low);
    t = world_append(w, leader, "k", "v", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 100), REPLOG_RESOURCE_EXHAUSTED);
    low.space.is_low = false;
    uint64_t with_space = other(w, leader, 0);
    sim_node_post(w->sim, with_space, &low);
    world_run(w, 2000);
    leader = world_leader(w, 5000);
    assert_int_equal(leader, with_space); /* the other one leads, but has no majority */
    for (uint64_t id = 1; id <= 3; id++) sim_node_post(w->sim, id, &low);
    world_run(w, 300);
    assert_int_equal(world_leader(w, 5000), leader);
    t = world_append(w, leader, "k", "v", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 1000), REPLOG_OK);
    world_disk_delay(w, leader, 6000);
    world_append(w, leader, "k", "v", 1, ACK_QUORUM, 0, 0, 0);
    world_run(w, 4500);
    uint64_t next = 0;
    for (uint64_t id = 1; id <= 3; id++)
        if (id != leader && world_snapshot(w, id).role == RAFT_LEADER) next = id;
    assert_true(next != 0);
    world_free(w);
}

/* Leaves so little space on a disk that no large append fits. */
static void fill_disk(struct world *w, uint64_t id) {
    struct disk_mem *mem = sim_member(w->sim, id)->disk.mem;
    const struct disk *disk = disk_mem_table(mem);
    uint64_t all = UINT64_C(1) << 40, free_bytes;
    disk_mem_set_capacity(mem, all);
    assert_int_equal(disk->free_bytes(disk->ctx, SIM_LOG_DIR, &free_bytes, NULL, NULL), REPLOG_OK);
    disk_mem_set_capacity(mem, all - free_bytes + 20000);
}

/* The new leader needs that follower's checkpoint to trim the log, which frees the space. */
static void a_follower_with_a_full_disk_accepts_a_new_leader(void **state) {
    (void)state;
    struct world *w = world_new(3, 27);
    char value[30000];
    memset(value, 'x', sizeof value - 1);
    value[sizeof value - 1] = 0;
    world_start_all(w);
    uint64_t leader = world_leader(w, 10000), full = other(w, leader, 0);
    for (int i = 0; i < 20; i++, world_run(w, 20)) /* several segments */
        world_append(w, leader, "key", value, 1, ACK_QUORUM, 0, 0, 0);
    assert_true(world_settle(w, 3000));
    uint64_t upto = world_snapshot(w, full).commit_seq;
    fill_disk(w, full);
    for (int i = 0; i < 8; i++) world_append(w, leader, "key", value, 1, ACK_QUORUM, 0, 0, 0);
    world_run(w, 1000);
    assert_true(world_snapshot(w, full).durable_seq < world_snapshot(w, leader).commit_seq);
    struct core_event transfer = {.type = CORE_EV_TRANSFER, .transfer.id = other(w, leader, 1)};
    sim_node_post(w->sim, leader, &transfer);
    world_run(w, 1000);
    leader = world_leader(w, 10000);
    assert_int_equal(leader, transfer.transfer.id);
    uint64_t t = world_ask(w, leader, CORE_EV_TRUNCATE, upto, false);
    assert_int_equal(world_wait(w, t, 12000), REPLOG_OK);
    assert_int_equal(world_request(w, t)->reply.truncate.n_held_by, 0);
    assert_true(world_settle(w, 5000));
    world_free(w);
}

/* The leader cannot read a block that a follower needs, because it is damaged. Another member must
 * become leader. */
static void a_leader_that_cannot_feed_a_follower_steps_down(void **state) {
    (void)state;
    uint64_t leader, away;
    struct world *w = one_is_away(21, 200, &leader, &away);
    world_run(w, 500);
    struct sim_member *m = sim_member(w->sim, leader);
    unsigned found = 0; /* damage the second existing segment */
    for (unsigned number = 1; number < 50 && found < 2; number++) {
        char path[40];
        snprintf(path, sizeof path, SIM_LOG_DIR "/%016x.seg", number);
        found += disk_mem_damage(m->disk.mem, path, 40000, found ? 1 : 0) == REPLOG_OK;
    }
    assert_int_equal(found, 2);
    sim_member_damaged(m, SIM_DISK_DAMAGED);
    world_start(w, away);
    world_run(w, 5000);
    uint64_t next = world_leader(w, 10000);
    assert_true(next != 0 && next != leader);
    assert_int_equal(world_snapshot(w, away).commit_seq, world_snapshot(w, next).commit_seq);
    world_free(w);
}

/* A late answer makes the leader start a stream while its own connection is down. Before the
 * connection returns, the leader truncates its log beyond that position. */
static void a_stream_from_below_the_first_seq_begins_anew(void **state) {
    (void)state;
    struct world *w = world_new(3, 22);
    w->options->checkpoint_ms = 100;
    w->options->tail_bytes = 1000;
    world_start_all(w);
    uint64_t leader = world_leader(w, 10000), late = other(w, leader, 0);
    assert_true(world_settle(w, 3000));
    sim_net_delay(w->sim, (unsigned)late, (unsigned)leader, 300000);
    for (int i = 0; i < 40; i++) {
        world_append(w, leader, "key", "value", 4, ACK_QUORUM, 0, 0, 0);
        world_run(w, 10);
    }
    world_cut_link(w, leader, late, true);
    world_run(w, 700);
    uint64_t t = world_ask(w, leader, CORE_EV_TRUNCATE, world_snapshot(w, late).commit_seq, false);
    assert_int_equal(world_wait(w, t, 12000), REPLOG_OK);
    assert_true(world_snapshot(w, leader).first_seq > 100);
    world_append(w, leader, "key", "value", 4, ACK_QUORUM, 0, 0, 0);
    sim_net_delay(w->sim, (unsigned)late, (unsigned)leader, 0);
    world_cut_link(w, leader, late, false);
    assert_true(world_settle(w, 5000));
    world_free(w);
}

/* A repeated append needs no memory, and must not be refused for lack of it. Otherwise the client
 * would assume that the next number was refused, too, although the session expects it. */
static void a_repeat_is_not_refused_for_want_of_room(void **state) {
    (void)state;
    struct world *w = world_new(3, 24);
    char value[900];
    memset(value, 'v', sizeof value - 1);
    value[sizeof value - 1] = 0;
    w->options->pending_bytes = 1500;
    world_start_all(w);
    uint64_t leader = world_leader(w, 10000);
    assert_true(world_settle(w, 3000));
    uint64_t session = open_session(w, leader);
    assert_true(world_settle(w, 3000));
    for (unsigned i = 0; i < 2; i++) world_cut_link(w, leader, other(w, leader, i), true);
    uint64_t first = world_append(w, leader, "a", value, 1, ACK_QUORUM, session, 1, 0);
    world_run(w, 20);
    uint64_t repeat = world_append(w, leader, "a", value, 1, ACK_QUORUM, session, 1, 0);
    uint64_t next = world_append(w, leader, "b", value, 1, ACK_QUORUM, session, 2, 0);
    world_run(w, 20);
    assert_false(world_request(w, first)->done);
    assert_false(world_request(w, repeat)->done);
    assert_true(world_request(w, next)->done);
    assert_int_equal(world_request(w, next)->status, REPLOG_RESOURCE_EXHAUSTED);
    world_heal(w);
    world_free(w);
}

/* With ACK_LEADER, a client receives results that are not committed. It may have confirmed them
 * before the appends are truncated. */
static void truncated_appends_are_missing_in_their_session(void **state) {
    (void)state;
    uint64_t first;
    struct world *w = bootstrapped(3, 27, &first);
    uint64_t session = open_session(w, first);
    uint64_t t = world_append(w, first, "k", "v", 1, ACK_QUORUM, session, 1, 0);
    assert_int_equal(world_wait(w, t, 1000), REPLOG_OK);
    assert_true(world_settle(w, 3000));
    world_isolate(w, first, true);
    for (uint64_t number = 2; number <= 3; number++) {
        w->acked_below = number;
        t = world_append(w, first, "k", "lost", 1, ACK_LEADER, session, number, 0);
        assert_int_equal(world_wait(w, t, 100), REPLOG_OK);
    }
    world_run(w, 3000);
    world_heal(w);
    assert_true(world_settle(w, 5000));
    uint64_t second = world_leader(w, 1000);
    assert_int_not_equal(second, first);
    struct core_event transfer = {.type = CORE_EV_TRANSFER, .transfer.id = first};
    sim_node_post(w->sim, second, &transfer);
    world_run(w, 300);
    assert_int_equal(world_leader(w, 1000), first);
    /* a client that has not received the last reply repeats that append, but not the one before */
    t = world_append(w, first, "k", "lost", 1, ACK_LEADER, session, 3, 0);
    assert_int_equal(world_wait(w, t, 1000), REPLOG_FAILED_PRECONDITION);
    assert_non_null(strstr(world_request(w, t)->text, "expects 2"));
    world_free(w);
}

static void every_member_reports_the_size_of_its_log(void **state) {
    (void)state;
    uint64_t leader;
    struct world *w = bootstrapped(3, 28, &leader);
    uint64_t t = world_append(w, leader, "k", "v", 10, ACK_ALL, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 3000), REPLOG_OK);
    assert_true(world_settle(w, 3000));
    for (uint64_t id = 1; id <= 3; id++) {
        struct member_report report;
        inspect_self(sim_member(w->sim, id)->replica, &report);
        assert_int_equal(report.log_bytes, wal_size_bytes(sim_node_wal(w->sim, id)));
    }
    world_free(w);
}

static void a_client_address_is_unknown_before_the_hello(void **state) {
    (void)state;
    char address[100];
    struct world *w = world_new(3, 1);
    /* Only some worlds have separate addresses for clients. */
    for (uint64_t seed = 2; !strcmp(sim_rpc_client_address(2), sim_rpc_address(2)); seed++) {
        world_free(w);
        w = world_new(3, seed);
    }
    world_start_all(w);
    assert_true(world_leader(w, 10000) && world_settle(w, 3000));
    world_crash(w, 1);
    world_start(w, 1);
    struct replica *r = sim_member(w->sim, 1)->replica;
    assert_false(replica_client_address(r, 2, address, sizeof address));
    world_run(w, 3000);
    assert_true(replica_client_address(r, 2, address, sizeof address));
    assert_string_equal(address, sim_rpc_client_address(2));
    world_free(w);
}

/* The leader collects blocks for a follower while messages are in transit, but must not wait until
 * they are answered. With a high latency, every append must take one round trip only, even the
 * third in a row. */
static void over_a_long_way_nothing_waits_for_an_answer(void **state) {
    (void)state;
    enum { ONE_WAY_MS = 50, N = 6 };
    struct world *w = world_new(3, 23);
    world_start_all(w);
    uint64_t leader = world_leader(w, 10000), tokens[N];
    assert_true(world_settle(w, 3000));
    for (unsigned i = 0; i < 2; i++) {
        unsigned follower = (unsigned)other(w, leader, i);
        sim_net_delay(w->sim, (unsigned)leader, follower, ONE_WAY_MS * 1000ULL);
        sim_net_delay(w->sim, follower, (unsigned)leader, ONE_WAY_MS * 1000ULL);
    }
    world_run(w, 300);
    for (int i = 0; i < N; i++) {
        tokens[i] = world_append(w, leader, "key", "value", 1, ACK_QUORUM, 0, 0, 0);
        world_run(w, 1);
    }
    world_run(w, 2 * ONE_WAY_MS + 30);
    for (int i = 0; i < N; i++) assert_true(world_request(w, tokens[i])->done);
    world_free(w);
}

/* The tables of the reply are read after the turn, so its commit seq must be the last one. */
static void a_read_index_has_the_commit_seq_of_its_whole_turn(void **state) {
    (void)state;
    uint64_t leader;
    struct world *w = bootstrapped(3, 61, &leader);
    uint64_t id = other(w, leader, 0);
    assert_true(world_settle(w, 3000));
    world_mute(w, leader, id, true);
    uint64_t read = world_ask(w, id, CORE_EV_READ_INDEX, 0, false);
    world_run(w, 30);
    uint64_t append = world_append(w, leader, "k", "v", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, append, 300), REPLOG_OK);
    world_run(w, 150);
    sim_member(w->sim, id)->held[WORKER_LOOP] = true;
    world_mute(w, leader, id, false);
    world_run(w, 30);
    sim_member(w->sim, id)->held[WORKER_LOOP] = false;
    sim_io_resume(sim_member(w->sim, id));
    assert_int_equal(world_wait(w, read, 300), REPLOG_OK);
    uint64_t last_seq = world_request(w, append)->reply.append.last_seq;
    assert_true(world_request(w, read)->reply.read_index.seq < last_seq);
    assert_int_equal(world_request(w, read)->reply.read_index.commit_seq, last_seq);
    world_free(w);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_repeat_is_not_refused_for_want_of_room),
        cmocka_unit_test(over_a_long_way_nothing_waits_for_an_answer),
        cmocka_unit_test(clusters_of_every_size_take_appends),
        cmocka_unit_test(two_empty_directories_beside_a_silent_one_form_nothing),
        cmocka_unit_test(bootstrap_survives_crashes),
        cmocka_unit_test(a_member_that_agreed_on_other_directories_says_what_to_do),
        cmocka_unit_test(a_wiped_directory_waits_and_then_takes_its_old_place),
        cmocka_unit_test(a_follower_that_was_away_catches_up_from_files),
        cmocka_unit_test(what_catches_up_is_not_read_back_for_the_store),
        cmocka_unit_test(the_levels_mean_what_they_say),
        cmocka_unit_test(a_leader_alone_steps_down_and_says_so),
        cmocka_unit_test(read_indexes_on_every_node),
        cmocka_unit_test(truncation_waits_for_every_replica),
        cmocka_unit_test(a_checkpoint_names_what_all_stores_hold),
        cmocka_unit_test(retention_drops_what_is_beyond_it_and_nothing_else),
        cmocka_unit_test(a_repeated_append_gets_its_first_answer),
        cmocka_unit_test(a_deposed_leader_denies_no_session),
        cmocka_unit_test(truncated_appends_are_missing_in_their_session),
        cmocka_unit_test(every_member_reports_the_size_of_its_log),
        cmocka_unit_test(a_client_address_is_unknown_before_the_hello),
        cmocka_unit_test(a_read_index_has_the_commit_seq_of_its_whole_turn),
        cmocka_unit_test(low_space_and_stalls),
        cmocka_unit_test(a_follower_with_a_full_disk_accepts_a_new_leader),
        cmocka_unit_test(a_leader_that_cannot_feed_a_follower_steps_down),
        cmocka_unit_test(a_stream_from_below_the_first_seq_begins_anew),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
