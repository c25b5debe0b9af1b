/* Tests standbys, the switch and the promotion in the simulator, which checks the rules of
 * sim_watch_standby.c. Members 1 to 3 begin as voters, and 4 to 6 as standbys in another region.
 * STANDBY_SEEDS=A..B selects other random rounds. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/clock.h"
#include "replica_world.h"
#include "sim_net.h"

enum { N = 6, NEAR = 0x0e, FAR = 0x70, ONE_WAY_US = 40000 }; /* a region has a bit for each id */

static struct world *w;

static int finish(void **state) {
    (void)state;
    if (w) world_free(w);
    w = NULL;
    return 0;
}

static bool runs(uint64_t id) {
    return sim_node_running(w->sim, id);
}

static uint64_t leader(void) {
    uint64_t id = world_leader(w, 20000);
    assert_int_not_equal(id, 0);
    return sim_member_leader(w->sim)->id;
}

static uint64_t cluster_of(uint64_t id) {
    return wal_identity(sim_node_wal(w->sim, id)).cluster_id;
}

/* Returns the ids with that role in a member's CONFIG. */
static uint32_t with_role(uint64_t at, enum member_role role) {
    const struct replica_view v = world_snapshot(w, at);
    uint32_t set = 0;
    for (uint32_t i = 0; i < v.config.n_members; i++)
        if (v.config.members[i].role == role) set |= 1u << v.config.members[i].id;
    return set;
}

static bool is_released(uint64_t id) {
    const struct replica_view v = world_snapshot(w, leader());
    return config_find(&v.config, id)->is_released;
}

#define AWAIT(condition)                                                                           \
    for (unsigned waited_ms = 0; !(condition); waited_ms += 20, world_run(w, 20))                  \
    assert_in_range(waited_ms, 0, 40000)

static replog_status change(enum member_change kind, uint64_t id) {
    replog_status status = REPLOG_UNAVAILABLE;
    for (int i = 0; i < 30 && status == REPLOG_UNAVAILABLE; i++, world_run(w, 100))
        status =
            world_wait(w, world_change(w, leader(), &(struct core_change){kind, .id = id}), 12000);
    return status;
}

static void append(unsigned n, enum ack_level ack) {
    for (unsigned i = 0; i < n; i++)
        assert_int_equal(
            world_wait(w, world_append(w, leader(), "key", "value", 1, ack, 0, 0, 0), 1000),
            REPLOG_OK);
}

static void begin_with(unsigned n_standbys, uint64_t seed) {
    w = world_new(N, seed);
    w->options->cluster.n_members = 3;
    for (unsigned a = 1; a <= 3; a++)
        for (unsigned b = 4; b <= N; b++) {
            sim_net_delay(w->sim, a, b, ONE_WAY_US);
            sim_net_delay(w->sim, b, a, ONE_WAY_US);
        }
    world_start_all(w);
    append(5, ACK_QUORUM);
    world_run(w, 2000);
    for (uint64_t id = 4; id < 4 + n_standbys; id++)
        assert_int_equal(change(MEMBER_ADD_STANDBY, id), REPLOG_OK);
    AWAIT(with_role(4, MEMBER_LEARNER) == ((1u << n_standbys) - 1) << 4);
    world_run(w, 500);
}

static int begin(void **state) {
    (void)state;
    begin_with(3, 1);
    return 0;
}

static void cut(uint32_t one, uint32_t other, bool is_cut) {
    for (uint64_t a = 1; a <= N; a++)
        for (uint64_t b = 1; b <= N; b++)
            if (((one >> a & 1) && (other >> b & 1)) || ((one >> b & 1) && (other >> a & 1)))
                world_cut_link(w, a, b, is_cut);
}

static void crash(uint32_t set) {
    for (uint64_t id = 1; id <= N; id++)
        if (set >> id & 1) world_crash(w, id);
}

static void start(uint32_t set) {
    for (uint64_t id = 1; id <= N; id++)
        if ((set >> id & 1) && !runs(id)) world_start(w, id);
}

/* ---- Following */

static uint64_t lag_at(uint64_t at, uint64_t id) {
    const struct replica_view v = world_snapshot(w, at);
    return v.peers[config_find(&v.config, id) - v.config.members].standby_lag;
}

static void no_append_waits_for_a_standby(void **state) {
    (void)state;
    uint64_t began_us = sim_now_us(w->sim);
    append(10, ACK_ALL);
    assert_in_range(sim_now_us(w->sim) - began_us, 0, 10 * ONE_WAY_US);
    cut(NEAR, FAR, true);
    append(10, ACK_ALL);
}

static void a_slow_store_of_a_standby_sets_no_pace(void **state) {
    (void)state;
    sim_io_hold(sim_member(w->sim, 4), WORKER_APPLY, true);
    append(10, ACK_QUORUM);
    world_run(w, 1200);
    assert_in_range(world_snapshot(w, 4).store_lag_ms, 500, 2000);
    assert_in_range(core_store_lags(sim_member(w->sim, leader())->node).follower_ms, 0, 200);
}

static void the_lag_covers_what_a_standby_lacks(void **state) {
    (void)state;
    world_run(w, 60000);
    assert_int_equal(lag_at(leader(), 4), 1);
    assert_in_range(lag_at(4, 4), 1, 400);
    cut(NEAR, FAR, true);
    world_run(w, 5000);
    assert_int_equal(lag_at(leader(), 4), 1);
    append(1, ACK_QUORUM);
    world_run(w, 3000);
    assert_in_range(lag_at(leader(), 4), 2900, 3200);
    assert_in_range(lag_at(4, 4), 7900, 8400);
    crash(1 << 4);
    start(1 << 4);
    world_run(w, 1000);
    assert_int_equal(lag_at(4, 4), 0); /* unknown */
    cut(NEAR, FAR, false);
    AWAIT(lag_at(leader(), 4) == 1 && lag_at(4, 4) < 400);
}

/* The link becomes slower, and then breaks. */
static void late_messages_do_not_shorten_the_lag(void **state) {
    (void)state;
    const unsigned from = (unsigned)leader();
    sim_net_delay(w->sim, from, 4, 1500000);
    append(1, ACK_QUORUM);
    world_run(w, 1000);
    sim_net_delay(w->sim, from, 4, 2500000);
    const uint64_t appended_us = sim_now_us(w->sim);
    append(1, ACK_QUORUM);
    const uint64_t seq = world_snapshot(w, leader()).commit_seq;
    world_run(w, 2300);
    cut(NEAR, FAR, true);
    world_run(w, 1000);
    assert_in_range(world_snapshot(w, 4).commit_seq, 1, seq - 1);
    const uint64_t lacked_ms = (sim_now_us(w->sim) - appended_us) / 1000;
    assert_in_range(lag_at(4, 4), lacked_ms - 100, lacked_ms + 1500);
    sim_net_delay(w->sim, from, 4, ONE_WAY_US);
    cut(NEAR, FAR, false);
    AWAIT(lag_at(4, 4) < 400);
}

static void a_slowed_time_is_no_lag(void **state) {
    (void)state;
    cut(NEAR, 1 << 5, true);
    for (uint64_t id = 1; id <= N; id++)
        sim_member_clock(sim_member(w->sim, id), 0, -20000000, 1000000);
    world_run(w, 4000);
    const struct core_event align = {.type = CORE_EV_ALIGN_TIME};
    assert_int_equal(world_wait(w, world_post(w, leader(), align), 10000), REPLOG_OK);
    world_run(w, 10000);
    assert_in_range(lag_at(4, 4), 1, 400);
    cut(NEAR, FAR, true);
    world_run(w, 40000);
    cut(NEAR, FAR, false);
    AWAIT(lag_at(4, 4) < 400 && lag_at(5, 5) < 400);
}

static void truncate_all(void) {
    uint64_t upto = world_snapshot(w, leader()).commit_seq;
    assert_int_equal(world_wait(w, world_ask(w, leader(), CORE_EV_TRUNCATE, upto, false), 12000),
                     REPLOG_OK);
}

static void standbys_are_released_for_a_full_disk_and_copy_in_turn(void **state) {
    static char value[4000];
    (void)state;
    memset(value, 'v', sizeof value - 1);
    cut(NEAR, FAR, true);
    for (int i = 0; i < 100; i++)
        world_wait(w, world_append(w, leader(), "key", value, 1, ACK_QUORUM, 0, 0, 0), 1000);
    truncate_all();
    assert_false(is_released(4));
    assert_int_equal(world_snapshot(w, leader()).first_seq < 30, true);
    for (uint64_t id = 4; id <= N; id++) sim_member(w->sim, id)->released_us = UINT64_MAX / 2;
    w->sim->unchecked = true; /* they would not expect the release */
    struct core_event space = {.type = CORE_EV_RESEED, .reseed.spare_bytes = 1000};
    for (int i = 0; i < 300; i++, world_run(w, 10)) sim_node_post(w->sim, leader(), &space);
    assert_true(is_released(4) && is_released(5) && is_released(6));
    AWAIT(world_snapshot(w, leader()).first_seq > 100);
    cut(NEAR, FAR, false);
    for (unsigned n_current = 0, ms = 0; n_current < 3; ms += 5, world_run(w, 5)) {
        unsigned n_without_store = n_current = 0;
        for (uint64_t id = 4; id <= N; id++) {
            n_without_store += !runs(id) || world_snapshot(w, id).is_seeding;
            n_current += runs(id) && world_snapshot(w, id).applied_seq > 100;
        }
        assert_in_range(n_without_store, 0, 1);
        assert_in_range(ms, 0, 90000);
    }
    world_check_logs(w);
}

/* ---- The switch */

static void switch_to(uint32_t region, enum member_change kind) {
    assert_int_equal(change(kind, (uint64_t)__builtin_ctz(region)), REPLOG_OK);
    AWAIT((region >> leader() & 1) && with_role(leader(), MEMBER_VOTER) == region);
}

static void a_switch_exchanges_the_regions_and_copies_nothing(void **state) {
    (void)state;
    const uint64_t cluster_id = cluster_of(1);
    switch_to(FAR, MEMBER_SWITCH);
    append(3, ACK_ALL);
    assert_int_equal(with_role(leader(), MEMBER_LEARNER), NEAR);
    assert_true(world_settle(w, 5000) && world_snapshot(w, 1).topics.is_standby);
    const struct core_change again = {MEMBER_SWITCH, 4,
                                      .incarnation = sim_member(w->sim, 4)->incarnation};
    assert_int_equal(world_wait(w, world_change(w, leader(), &again), 1000), REPLOG_OK);
    assert_int_equal(with_role(leader(), MEMBER_VOTER), FAR);
    switch_to(NEAR, MEMBER_SWITCH);
    for (uint64_t id = 1; id <= N; id++) {
        assert_int_equal(cluster_of(id), cluster_id);
        assert_int_equal(sim_node_life(w->sim, id), 1);
    }
}

static void a_switch_does_not_begin_without_its_standbys(void **state) {
    (void)state;
    cut(NEAR, FAR, true); /* at first, they still count as online */
    assert_int_equal(change(MEMBER_SWITCH, 4), REPLOG_FAILED_PRECONDITION);
    append(1, ACK_QUORUM);
}

static void a_switch_to_fewer_voters_needs_its_own_command(void **state) {
    (void)state;
    begin_with(1, 2);
    assert_int_equal(change(MEMBER_SWITCH, 4), REPLOG_FAILED_PRECONDITION);
    assert_int_equal(change(MEMBER_PROMOTE, 4), REPLOG_FAILED_PRECONDITION);
    switch_to(1 << 4, MEMBER_SWITCH_TO_FEWER);
    switch_to(NEAR, MEMBER_SWITCH);
}

/* ---- The promotion */

static uint64_t ask_to_promote(uint64_t id, bool founds) {
    return world_post(w, id,
                      (struct core_event){.type = CORE_EV_PROMOTE, .promote.founds = founds});
}

/* Waits for an answer, or for the end of the process. */
static const struct world_request *promote_at(uint64_t id, bool founds) {
    const uint64_t life = sim_node_life(w->sim, id);
    const struct world_request *r = world_request(w, ask_to_promote(id, founds));
    AWAIT(r->done || !runs(id) || sim_node_life(w->sim, id) != life);
    return r;
}

/* Acts like the command. Returns false if it is refused. */
static bool promote(uint64_t id) {
    for (int i = 0; i < 20; i++) {
        AWAIT(runs(id));
        const struct world_request *r = promote_at(id, true);
        if (!r->done || r->status == REPLOG_DEADLINE_EXCEEDED) continue;
        if (r->status || r->reply.promote.is_done) return !r->status;
        id = r->reply.promote.founder;
    }
    fail_msg("the promotion does not end");
    return false;
}

/* Waits until these members serve a new cluster, and returns its leader. */
static uint64_t await_cluster(uint32_t members, uint64_t old_id) {
    uint64_t id = 0;
    for (unsigned n_serving = 0, ms = 0; n_serving != (unsigned)__builtin_popcount(members) || !id;
         ms += 20, world_run(w, 20)) {
        assert_in_range(ms, 0, 40000);
        n_serving = 0;
        id = 0;
        for (uint64_t k = 1; k <= N; k++) {
            if (!(members >> k & 1) || !runs(k) || cluster_of(k) == old_id) continue;
            const struct replica_view v = world_snapshot(w, k);
            n_serving += v.leader && with_role(k, MEMBER_VOTER) == members;
            if (v.ready) id = k;
        }
    }
    return id;
}

static void lose_the_voters(void) {
    append(5, ACK_QUORUM);
    world_run(w, 500);
    crash(NEAR);
    world_run(w, 4000);
}

static void a_promotion_keeps_the_newest_log_and_copies_nothing(void **state) {
    (void)state;
    const uint64_t old_id = cluster_of(1);
    cut(NEAR, 1 << 4, true);
    append(5, ACK_QUORUM);
    world_run(w, 500);
    cut(NEAR, 1 << 5, true);
    lose_the_voters();
    const struct wal_pos end = wal_tail(sim_node_wal(w->sim, 6));
    const struct promote_plan *plan = &promote_at(4, false)->reply.promote;
    assert_true(plan->founder == 6 && plan->last_seq == end.seq && plan->n_members == 3);
    assert_true(promote(4));
    append(1, ACK_ALL);
    await_cluster(FAR, old_id);
    for (int restarts = 0; restarts < 2; restarts++, crash(FAR), start(FAR)) {
        assert_true(world_settle(w, 10000));
        for (uint64_t id = 4; id <= N; id++) {
            struct wal_pos pos;
            assert_int_equal(wal_pos_at(sim_node_wal(w->sim, id), end.seq, &pos, NULL), REPLOG_OK);
            assert_int_equal(pos.chain, end.chain);
            assert_int_equal(with_role(id, MEMBER_VOTER), FAR);
        }
    }
}

static void a_promotion_is_refused_while_the_voters_answer(void **state) {
    (void)state;
    assert_true(promote_at(4, false)->reply.promote.old_cluster_runs);
    assert_false(promote(4));
    cut(NEAR, NEAR, true); /* they answer, but have no leader */
    world_run(w, 5000);
    assert_false(promote(4));
    cut(NEAR, NEAR, false);
    cut(NEAR, FAR & ~(1 << 6), true); /* only one standby sees them */
    world_run(w, 5000);
    assert_false(promote(4));
    world_heal(w);
    assert_true(world_settle(w, 10000));
}

static void a_promotion_needs_a_majority_of_the_standbys(void **state) {
    (void)state;
    const uint64_t old_id = cluster_of(1);
    lose_the_voters();
    crash(1 << 5 | 1 << 6);
    assert_false(promote(4));
    start(1 << 5);
    assert_true(promote(4));
    await_cluster(1 << 4 | 1 << 5, old_id);
    start(1 << 6);
    AWAIT(world_snapshot(w, 6).successor_id == cluster_of(4));
    assert_false(promote(6));
}

/* Standby 5 has promised itself to 4, which then fails before it has founded a cluster. */
static void interrupt_a_promotion(void) {
    lose_the_voters();
    crash(1 << 6);
    (void)ask_to_promote(4, true);
    for (int i = 0; i < 5000 && !wal_promotion(sim_node_wal(w->sim, 5)).founder; i++)
        world_run(w, 1);
    assert_int_equal(wal_promotion(sim_node_wal(w->sim, 5)).founder,
                     sim_member(w->sim, 4)->incarnation);
    crash(1 << 4);
    world_run(w, 100);
}

static void a_promise_outlasts_a_restart_and_binds_to_one_founder(void **state) {
    (void)state;
    const uint64_t old_id = cluster_of(1);
    interrupt_a_promotion();
    crash(1 << 5);
    start(1 << 5 | 1 << 6);
    assert_false(promote(6));
    start(1 << 4);
    assert_true(promote(6));
    await_cluster(FAR, old_id);
}

static void a_promised_standby_ignores_the_old_cluster(void **state) {
    (void)state;
    interrupt_a_promotion();
    const uint64_t last_seq = world_snapshot(w, 5).last_seq;
    start(NEAR);
    append(5, ACK_QUORUM);
    world_run(w, 3000);
    assert_true(world_snapshot(w, 5).is_promised);
    assert_int_equal(world_snapshot(w, 5).last_seq, last_seq);
}

static void a_founder_waits_for_durable_promises(void **state) {
    (void)state;
    lose_the_voters();
    crash(1 << 6);
    sim_io_hold(sim_member(w->sim, 5), WORKER_WRITE, true);
    assert_int_equal(promote_at(4, true)->status, REPLOG_DEADLINE_EXCEEDED);
    assert_int_equal(wal_promotion(sim_node_wal(w->sim, 4)).predecessor_id, 0);
}

/* With both removals, 4 alone and 5 with 6 would each be a majority of their lists. */
static void standbys_that_are_cut_off_cannot_be_outnumbered(void **state) {
    (void)state;
    cut(NEAR | 1 << 4, 1 << 5 | 1 << 6, true);
    world_run(w, 3000);
    assert_int_equal(change(MEMBER_REMOVE, 6), REPLOG_FAILED_PRECONDITION);
    cut(NEAR | 1 << 4, 1 << 5, false);
    world_run(w, 3000);
    assert_int_equal(change(MEMBER_REMOVE, 6), REPLOG_OK);
    crash(1 << 5);
    world_run(w, 3000);
    assert_int_equal(change(MEMBER_REMOVE, 5), REPLOG_FAILED_PRECONDITION);
    assert_int_equal(change(MEMBER_REMOVE_LOST, 5), REPLOG_OK);
}

/* With 5 and 6 in its list, they could be promoted without 4, and 4 without them. */
static void new_standbys_count_only_once_the_others_know_them(void **state) {
    (void)state;
    begin_with(1, 3);
    cut(NEAR, 1 << 4, true);
    assert_int_equal(change(MEMBER_ADD_STANDBY, 5), REPLOG_OK);
    assert_int_equal(change(MEMBER_ADD_STANDBY, 6), REPLOG_OK);
    world_run(w, 10000);
    assert_int_equal(with_role(leader(), MEMBER_LEARNER), 1 << 4);
    world_heal(w);
    AWAIT(with_role(leader(), MEMBER_LEARNER) == FAR);
}

static void a_removed_standby_is_not_promoted(void **state) {
    (void)state;
    begin_with(1, 4);
    assert_int_equal(change(MEMBER_REMOVE, 4), REPLOG_OK);
    AWAIT(world_snapshot(w, 4).is_removed);
    lose_the_voters();
    assert_false(promote(4));
}

static void old_members_stop_and_return_as_standbys(void **state) {
    (void)state;
    const uint64_t old_id = cluster_of(1);
    cut(NEAR, FAR, true);
    append(5, ACK_QUORUM);
    assert_true(promote(5));
    const uint64_t id = await_cluster(FAR, old_id);
    world_heal(w);
    for (uint64_t k = 1; k <= 3; k++) AWAIT(world_snapshot(w, k).successor_id == cluster_of(id));
    AWAIT(leader() >= 4 && !world_snapshot(w, 1).ready && !world_snapshot(w, 2).ready &&
          !world_snapshot(w, 3).ready);
    crash(NEAR);
    world_wipe(w, 1);
    w->options->join = (struct config){.n_members = 1};
    (void)snprintf(w->options->join.members[0].address, CONFIG_MAX_ADDRESS, "node4:7400");
    start(1 << 1);
    world_run(w, 3000);
    assert_int_equal(change(MEMBER_ADD_STANDBY, 1), REPLOG_OK);
    AWAIT(with_role(leader(), MEMBER_LEARNER) == 1 << 1);
}

/* ---- Random rounds */

static uint64_t draw(uint64_t low, uint64_t high) {
    return rng_between(&w->rng, low, high);
}

static void replace_a_standby(uint64_t at) {
    const uint64_t id = draw(1, N);
    const struct replica_view v = world_snapshot(w, at);
    const struct config_member *m = config_find(&v.config, id);
    struct sim_member *member = sim_member(w->sim, id);
    if (m) {
        /* The removal of the last standby would end the set, and a later set is another one. */
        if (config_is_standby(m) && __builtin_popcount(config_standby_set(&v.config)) > 1)
            world_change(w, at, &(struct core_change){MEMBER_REMOVE, .id = id});
    } else if (runs(id) && !cluster_of(id)) {
        world_change(w, at, &(struct core_change){MEMBER_ADD_STANDBY, .id = id});
    } else if (v.config_seq <= v.commit_seq && runs(id) && world_snapshot(w, id).is_removed) {
        world_crash(w, id);
        world_wipe(w, id);
        sim_member_start(member);
    }
}

/* One step of clients, faults and an operator. */
static void stir(void) {
    const struct sim_member *m = sim_member_leader(w->sim);
    const uint64_t at = m ? m->id : 0, id = draw(1, N), dice = draw(1, 100);
    for (uint64_t n = at ? draw(0, 4) : 0; n > 0; n--)
        world_append(w, at, "key", "value", 1, ACK_QUORUM, 0, 0, 0);
    if (dice <= 4) world_crash(w, id);
    if (dice > 4 && dice <= 40) start(1u << id);
    if (dice == 41) cut(NEAR, FAR, true);
    if (dice > 41 && dice <= 44) cut(1u << id, (uint32_t)draw(0, 127), true);
    if (dice > 44 && dice <= 56) world_heal(w);
    /* Only a repeated request begins a switch. */
    for (int i = 0; dice > 56 && dice <= 80 && i < 2 && at; i++) {
        if (i) world_run(w, 60);
        if (runs(at)) world_change(w, at, &(struct core_change){MEMBER_SWITCH_TO_FEWER, .id = id});
    }
    if (dice > 80 && dice <= 86 && at) replace_a_standby(at);
    world_run(w, draw(1, 200));
}

/* Operators promote at random members of one region, whose links and processes fail. */
static void promote_at_random(uint32_t region) {
    for (int step = 0; step < 150; step++, world_run(w, draw(1, 150))) {
        const uint64_t id = draw(1, N), dice = draw(1, 100);
        if (!(region >> id & 1)) continue;
        if (dice <= 30 && runs(id)) (void)ask_to_promote(id, true);
        if (dice > 30 && dice <= 35) world_crash(w, id);
        if (dice > 35 && dice <= 70) start(1u << id);
        if (dice > 70 && dice <= 76) cut(1u << id, region & (uint32_t)draw(0, 127), true);
        if (dice > 76 && dice <= 90) cut(region, region, false);
    }
}

/* Returns true if the round has ended with a new cluster. */
static bool run_round(uint64_t seed) {
    begin_with(3, seed);
    const uint64_t old_id = cluster_of(1);
    for (uint64_t n = draw(50, 300); n > 0; n--) stir();
    const struct sim_member *m = sim_member_leader(w->sim);
    const uint32_t region = m && (FAR >> m->id & 1) ? NEAR : FAR, lost = (NEAR | FAR) & ~region;
    cut(NEAR, FAR, true);
    if (seed % 2) crash(lost);
    start(region);
    world_run(w, 200);
    struct wal_pos committed[N + 1] = {0};
    for (uint64_t id = 1; id <= N; id++)
        if (region >> id & 1)
            (void)wal_pos_at(sim_node_wal(w->sim, id), sim_node_commit(w->sim, id), &committed[id],
                             NULL);
    promote_at_random(region);
    cut(region, region, false);
    for (uint64_t id = 1; id <= N; id++) {
        start(region);
        if (region >> id & 1) (void)promote(id);
    }
    world_run(w, 8000);
    uint32_t members = 0;
    for (uint64_t id = 1; id <= N; id++)
        if (runs(id) && wal_promotion(sim_node_wal(w->sim, id)).predecessor_id) members |= 1u << id;
    if (members) {
        const uint64_t at = await_cluster(members, old_id);
        uint64_t token = world_append(w, at, "key", "value", 1, ACK_ALL, 0, 0, 0);
        assert_int_equal(world_wait(w, token, 5000), REPLOG_OK);
        for (uint64_t id = 1; id <= N; id++) {
            struct wal_pos pos = {0};
            (void)wal_pos_at(sim_node_wal(w->sim, at), committed[id].seq, &pos, NULL);
            if (members >> id & 1) assert_int_equal(pos.chain, committed[id].chain);
        }
    }
    finish(NULL);
    return members != 0;
}

static void switches_and_promotions_keep_their_rules_under_random_faults(void **state) {
    char *seeds = getenv("STANDBY_SEEDS");
    uint64_t first = seeds ? strtoull(seeds, &seeds, 10) : 1, n_promoted = 0;
    uint64_t last = !seeds ? 12 : *seeds ? strtoull(seeds + 2, NULL, 10) : first;
    (void)state;
    for (uint64_t seed = first; seed <= last; seed++) {
        if (seeds) print_message("seed %" PRIu64 "\n", seed);
        n_promoted += run_round(seed);
    }
    print_message("%" PRIu64 " rounds have ended with a new cluster\n", n_promoted);
    assert_true(seeds || n_promoted > 6);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, finish)
    const struct CMUnitTest tests[] = {
        TEST(no_append_waits_for_a_standby),
        TEST(a_slow_store_of_a_standby_sets_no_pace),
        TEST(the_lag_covers_what_a_standby_lacks),
        TEST(late_messages_do_not_shorten_the_lag),
        TEST(a_slowed_time_is_no_lag),
        TEST(standbys_are_released_for_a_full_disk_and_copy_in_turn),
        TEST(a_switch_exchanges_the_regions_and_copies_nothing),
        TEST(a_switch_does_not_begin_without_its_standbys),
        cmocka_unit_test_teardown(a_switch_to_fewer_voters_needs_its_own_command, finish),
        TEST(a_promotion_keeps_the_newest_log_and_copies_nothing),
        TEST(a_promotion_is_refused_while_the_voters_answer),
        TEST(a_promotion_needs_a_majority_of_the_standbys),
        TEST(a_promise_outlasts_a_restart_and_binds_to_one_founder),
        TEST(a_promised_standby_ignores_the_old_cluster),
        TEST(a_founder_waits_for_durable_promises),
        TEST(standbys_that_are_cut_off_cannot_be_outnumbered),
        cmocka_unit_test_teardown(new_standbys_count_only_once_the_others_know_them, finish),
        cmocka_unit_test_teardown(a_removed_standby_is_not_promoted, finish),
        TEST(old_members_stop_and_return_as_standbys),
        cmocka_unit_test_teardown(switches_and_promotions_keep_their_rules_under_random_faults,
                                  finish),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
