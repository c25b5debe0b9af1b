/* test_raft_members.c: scripted scenarios in which the members of the cluster change. raft_world.c
 * ends each change when the core requests it.
 *
 * Break one of these rules in the core, and the named test must fail. "random" is random_changes in
 * test_raft_random.c.
 *   both sets of voters commit, elect and confirm reads    both_sets_decide, random
 *   a CONFIG waits until the last one is committed         refused_changes, random
 *   a leader does not remove itself                        refused_changes
 *   the newest CONFIG is in force after a restart          restart_in_each_phase, random
 *   a truncated CONFIG is not in force                     restart_in_each_phase, random
 *   learners receive only committed blocks                 learner_is_not_ahead, random
 *   a promotion restarts the stream                        replace_a_member, random
 *   learners vote                                          learner_votes, random
 *   learners do not campaign                               replace_a_dead_member, random
 *   a member that is being removed can win                 leader_that_leaves, random
 *   it then transfers leadership                           leader_that_leaves, random
 *   no leadership is transferred to a learner              member_without_config
 *   members that are not in force get answers              member_without_config, random
 *   progress belongs to an id, not to a position           progress_follows_the_id, random
 *   a lone voter sends its log to learners                 grow_and_shrink, random
 *   blocks that a member has lost do not count             old_disk_does_not_count */
#include "raft_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <cmocka.h>

static struct raft *core(struct world *w, uint64_t id) {
    return w->members[id].raft;
}

/* Checks that the leader can still commit. */
static void expect_progress(struct world *w) {
    uint64_t leader = only_leader(w);
    assert_int_not_equal(leader, 0);
    append(w, leader, 1);
    run_ms(w, 200);
    expect_commit(w, leader, raft_last(core(w, leader)));
}

/* Waits for a new leader after a loss. */
static void expect_recovery(struct world *w) {
    run_ms(w, 6000);
    expect_progress(w);
}

/* ---- Changes of every kind */
static void replace_a_member(void **state) {
    (void)state;
    struct world *w = world_with_learners(4, 3, 1, true);
    elect(w, 1);
    world_say(w, "4 is a learner: it receives a block only after it is committed.");
    append(w, 1, 1);
    deliver_all(w);
    expect_commit(w, 4, 2);
    world_say(w, "4 replaces 3. The first CONFIG needs a majority of 1 2 3 and of 1 2 4.");
    assert_true(change(w, 1, "1 2 4", ""));
    expect_members(w, 1, "1 2 3 > 1 2 4");
    deliver_all(w);
    world_say(w, "Once it is committed, the second CONFIG removes 3, which may not learn of it.");
    run_ms(w, WORLD_HEARTBEAT_MS);
    expect_members(w, 1, "1 2 4");
    expect_members(w, 4, "1 2 4");
    expect_members(w, 3, "1 2 3 > 1 2 4");
    world_say(w, "1 and 4 are a majority.");
    crash(w, 2);
    append(w, 1, 1);
    deliver_all(w);
    expect_commit(w, 1, 5);
    world_end(w, "replace_a_member");
}

static void replace_a_dead_member(void **state) {
    (void)state;
    struct world *w = world_with_learners(5, 3, 2, false);
    elect(w, 1);
    lose_member(w, 3);
    assert_true(change(w, 1, "1 2 4", "5"));
    run_ms(w, 300);
    expect_members(w, 4, "1 2 4, learners 5");
    lose_member(w, 1); /* 4 is a full member */
    expect_recovery(w);
    assert_true(change(w, only_leader(w), "2 4 5", ""));
    run_ms(w, 300);
    expect_members(w, 5, "2 4 5");
    lose_member(w, 2);
    expect_recovery(w);
    world_free(w);
}

static void grow_and_shrink(void **state) {
    (void)state;
    struct world *w = world_with_learners(5, 1, 3, false);
    elect(w, 1); /* the only voter sends the log to the learners */
    append(w, 1, 3);
    run_ms(w, 200);
    for (uint64_t id = 1; id <= 5; id++) expect_commit(w, id, 4);
    assert_true(change(w, 1, "1 2 3", "4 5"));
    run_ms(w, 300);
    expect_members(w, 3, "1 2 3, learners 4 5");
    assert_true(change(w, 1, "1 2 3 4 5", ""));
    run_ms(w, 300);
    expect_members(w, 5, "1 2 3 4 5");
    crash(w, 4);
    crash(w, 5);
    expect_progress(w);
    assert_true(change(w, 1, "1 2 3", ""));
    run_ms(w, 300);
    expect_members(w, 2, "1 2 3");
    crash(w, 2);
    expect_progress(w);
    world_free(w);
}

/* The others are removed while reads wait for their replies. */
static void shrink_to_one(void **state) {
    (void)state;
    struct world *w = world_new(3, 14, false);
    elect(w, 1);
    assert_true(change(w, 1, "1", ""));
    deliver_all(w);
    for (int i = 0; i < 3; i++) ask_read(w, 1);
    pass_ms(w, WORLD_HEARTBEAT_MS);
    tick(w, 1);
    expect_members(w, 1, "1");
    assert_int_equal(w->reads_ok, 0);
    run_ms(w, 200);
    assert_int_equal(w->reads_ok, 3);
    expect_progress(w);
    run_ms(w, 3000);
    /* two new voters that were no learners: the leader waits for their first reply */
    assert_true(change(w, 1, "1 2 3", ""));
    tick(w, 1);
    expect_leader(w, 1);
    run_ms(w, 300);
    expect_members(w, 3, "1 2 3");
    expect_progress(w);
    world_free(w);
}

/* The state of a member belongs to its id. Here the others move to lower positions of the list. */
static void progress_follows_the_id(void **state) {
    (void)state;
    struct world *w = world_new(5, 4, false);
    elect(w, 3);
    crash(w, 5);
    append(w, 3, 4);
    run_ms(w, 2000);
    assert_true(change(w, 3, "2 3 5", ""));
    deliver_all(w);
    pass_ms(w, WORLD_HEARTBEAT_MS);
    tick(w, 3);
    expect_members(w, 3, "2 3 5");
    assert_int_equal(raft_match(core(w, 3), 1), 0);
    assert_int_equal(raft_match(core(w, 3), 2), 6);
    assert_int_equal(raft_match(core(w, 3), 5), 1);
    assert_true(raft_silence_ms(core(w, 3), 2) < 1000);
    assert_true(raft_silence_ms(core(w, 3), 5) > 1000);
    world_free(w);
}

/* ---- Both sets of voters decide */
static void both_sets_decide(void **state) {
    (void)state;
    for (int lost = 0; lost < 2; lost++) {
        struct world *w = world_with_learners(5, 3, 5, false);
        const uint64_t absent[2][2] = {{2, 3}, {4, 5}}; /* one set keeps all its members */
        elect(w, 1);
        run_ms(w, 200);
        for (int i = 0; i < 2; i++) isolate(w, absent[lost][i], true);
        assert_true(change(w, 1, "1 4 5", ""));
        ask_read(w, 1);
        run_ms(w, 200);
        expect_commit(w, 1, 1);
        assert_int_equal(w->reads_ok, 0);
        run_ms(w, 2000); /* check-quorum */
        assert_int_equal(only_leader(w), 0);
        run_ms(w, 6000);
        assert_int_equal(only_leader(w), 0); /* nobody is elected */
        isolate(w, absent[lost][0], false);
        expect_recovery(w);
        run_ms(w, 5000);
        expect_members(w, 1, "1 4 5");
        world_free(w);
    }
}

/* ---- Leaders change during a change */

/* Member 1 appends the CONFIG that promotes 4, and is cut off. Member 2 leads, and its first blocks
 * reach only the learner. If they were uncommitted, 4 would have a newer log than 1 and 3, and
 * nobody could win after 2 is lost. */
static void learner_is_not_ahead(void **state) {
    (void)state;
    struct world *w = world_with_learners(4, 3, 6, true);
    elect(w, 1);
    run_ms(w, 100);
    world_say(w, "1 promotes 4, but the CONFIG reaches nobody.");
    isolate(w, 1, true);
    assert_true(change(w, 1, "1 2 4", ""));
    deliver_all(w);
    world_say(w, "2 leads term 2. Its blocks would reach only 4, a learner in its log.");
    w->lose_term = 2;
    elect(w, 2);
    w->lose_term = 0;
    w->cut[2][3] = true;
    lost_connection(w, 2, 4);
    run_ms(w, 200);
    assert_int_equal(raft_last(core(w, 4)), 1);
    world_say(w, "2 is lost. 1 wins with 3 and 4, and its change goes on.");
    lose_member(w, 2);
    isolate(w, 1, false);
    stand(w, 1); /* member 1 learns of term 2 */
    elect(w, 1);
    run_ms(w, 300);
    expect_members(w, 4, "1 2 4");
    expect_progress(w);
    world_end(w, "learner_is_not_ahead");
}

/* A voter can be unaware that it is one. It votes all the same. */
static void learner_votes(void **state) {
    (void)state;
    struct world *w = world_with_learners(4, 3, 7, false);
    elect(w, 1);
    run_ms(w, 100);
    w->cut[1][4] = true;
    assert_true(change(w, 1, "1 2 4", ""));
    run_ms(w, 200);
    expect_members(w, 2, "1 2 4");
    expect_members(w, 4, "1 2 3, learners 4");
    lose_member(w, 1);
    run_ms(w, 8000);
    expect_leader(w, 2); /* 4 gave its vote, and did not campaign */
    expect_members(w, 4, "1 2 4");
    expect_progress(w);
    world_free(w);
}

/* Member 3 is being removed, but has the newest log. It must lead, and transfers leadership. */
static void leader_that_leaves(void **state) {
    (void)state;
    struct world *w = world_with_learners(4, 3, 8, true);
    elect(w, 1);
    run_ms(w, 100);
    world_say(w, "The CONFIG that replaces 3 by 4 reaches only 3, and 1 is lost.");
    w->cut[1][2] = w->cut[1][4] = true;
    assert_true(change(w, 1, "1 2 4", ""));
    deliver_all(w);
    expect_members(w, 3, "1 2 3 > 1 2 4");
    expect_members(w, 2, "1 2 3, learners 4");
    lose_member(w, 1);
    world_say(w, "2 cannot win, because its log is shorter than that of 3.");
    stand(w, 2);
    assert_int_equal(only_leader(w), 0);
    world_say(w, "3 wins, commits the CONFIG, and transfers leadership to a member that stays.");
    elect(w, 3);
    run_ms(w, 1000);
    assert_true(only_leader(w) == 2 || only_leader(w) == 4);
    world_say(w, "The new leader ends the change.");
    run_ms(w, 300);
    expect_members(w, 2, "1 2 4");
    expect_members(w, 4, "1 2 4");
    expect_progress(w);
    world_end(w, "leader_that_leaves");
}

static void truncated_change(void **state) {
    (void)state;
    struct world *w = world_with_learners(5, 3, 9, false);
    elect(w, 1);
    run_ms(w, 100);
    isolate(w, 1, true);
    assert_true(change(w, 1, "1 4 5", ""));
    elect(w, 2);
    assert_true(change(w, 2, "2 3 4", ""));
    isolate(w, 1, false);
    run_ms(w, 100); /* 1 truncates its CONFIG. raft_world.c checks the members after every step */
    run_ms(w, 300);
    expect_members(w, 4, "2 3 4");
    expect_progress(w);
    world_free(w);
}

/* ---- Restarts */

/* Restarts all members in each phase of a change: 0 the first CONFIG is durable only on the leader,
 * 1 it is committed, 2 so is the second one. The CONFIG is at the base of the log or above it. */
static void restart_in_each_phase(void **state) {
    (void)state;
    for (unsigned i = 0; i < 12; i++) {
        unsigned phase = i / 2 % 3;
        struct world *w = world_with_learners(5, 3, i, false);
        elect(w, 1);
        run_ms(w, 100);
        if (phase == 0) isolate(w, 1, true);
        assert_true(change(w, 1, "1 4 5", ""));
        deliver_all(w);
        if (phase == 2) run_ms(w, 300);
        expect_members(w, 1, phase == 2 ? "1 4 5" : "1 2 3 > 1 4 5");
        for (uint64_t id = 1; i % 2 == 1 && id <= 5; id++) {
            w->members[id].applied = raft_commit(core(w, id));
            set_base(w, id, w->members[id].applied);
        }
        if (i >= 6) pass_ms(w, 1); /* find_members begins at the applied seq, not at the base */
        for (uint64_t id = 1; id <= 5; id++) crash(w, id);
        for (uint64_t id = 1; id <= 5; id++) restart(w, id);
        expect_members(w, 1, phase == 2 ? "1 4 5" : "1 2 3 > 1 4 5");
        isolate(w, 1, false);
        if (phase == 2) { /* the old majority cannot elect a leader */
            for (uint64_t id = 4; id <= 5; id++) isolate(w, id, true);
            run_ms(w, 6000);
            assert_int_equal(only_leader(w), 0);
            for (uint64_t id = 4; id <= 5; id++) isolate(w, id, false);
        }
        expect_recovery(w);
        expect_progress(w);
        world_free(w);
    }
}

/* ---- Members outside the configuration */
static void removed_member_returns(void **state) {
    (void)state;
    struct world *w = world_with_learners(4, 3, 10, false);
    elect(w, 1);
    run_ms(w, 100);
    crash(w, 3);
    assert_true(change(w, 1, "1 2 4", ""));
    run_ms(w, 300);
    uint64_t term = raft_term(core(w, 1));
    restart(w, 3); /* member 3 still has the old CONFIG, in which it votes */
    expect_members(w, 3, "1 2 3, learners 4");
    run_ms(w, 10000);
    expect_leader(w, 1);
    assert_int_equal(raft_term(core(w, 1)), term);
    assert_int_equal(raft_leader(core(w, 3)), 0);
    expect_progress(w);
    assert_true(change(w, 1, "1 2 4", "3")); /* member 3 is added again, first as a learner */
    run_ms(w, 300);
    assert_true(change(w, 1, "1 2 3 4", ""));
    run_ms(w, 300);
    expect_members(w, 3, "1 2 3 4");
    expect_commit(w, 3, raft_commit(core(w, 1)));
    world_free(w);
}

static void member_without_config(void **state) {
    (void)state;
    struct world *w = world_with_learners(4, 3, 11, false);
    w->members[4].knows_nobody = true;
    crash(w, 4);
    restart(w, 4);
    w->members[4].votes_held = true;
    elect(w, 1);
    w->members[4].votes_held = false;
    deliver_all(w); /* the held reply reaches a member that 4 does not know */
    expect_commit(w, 4, 1);
    expect_members(w, 4, "");
    hand_over(w, 1, 4); /* to a learner */
    assert_int_equal(raft_transferring(core(w, 1)), 0);
    crash(w, 1);
    run_ms(w, 5000);
    assert_int_equal(raft_role(core(w, 4)), RAFT_FOLLOWER);
    restart(w, 1);
    run_ms(w, 300);
    assert_true(change(w, only_leader(w), "1 2 3 4", ""));
    run_ms(w, 300);
    expect_members(w, 4, "1 2 3 4");
    world_free(w);
}

/* ---- Rules */
static void refused_changes(void **state) {
    (void)state;
    struct world *w = world_with_learners(5, 3, 12, false);
    w->lose_term = 1;
    elect(w, 1);
    assert_true(change(w, 1, "1 2 3", "4 5")); /* repeats the members in force */
    assert_false(change(w, 1, "1 2 4", "5"));  /* nothing of this term is committed */
    w->lose_term = 0;
    run_ms(w, 200);
    assert_false(change(w, 2, "1 2 4", "5")); /* does not lead */
    struct raft_members single = {.ids = {1, 2, 3, 4}, .n = 4, .voters = 15};
    assert_false(append_members(w, 1, &single)); /* without the old voters */
    struct raft_members other = {.ids = {1, 2, 3, 4}, .n = 4, .voters = 15, .old_voters = 3};
    assert_false(append_members(w, 1, &other));
    assert_true(change(w, 1, "1 2 3", "4"));
    assert_false(change(w, 1, "1 2 4", "")); /* the last CONFIG is not committed */
    deliver_all(w);
    assert_true(change(w, 1, "1 2 4", ""));
    deliver_all(w);
    assert_false(change(w, 1, "1 2 3", "")); /* ends with other voters */
    run_ms(w, 200);
    expect_members(w, 1, "1 2 4");
    world_free(w);
}

static void valid_members(void **state) {
    (void)state;
    struct raft_members m = {.ids = {1, 5, 7}, .n = 3, .voters = 5, .old_voters = 6};
    assert_true(raft_members_are_valid(&m));
    m.voters = 0;
    assert_false(raft_members_are_valid(&m));
    m.voters = 8;
    assert_false(raft_members_are_valid(&m));
    m.voters = 1;
    m.ids[1] = 1;
    assert_false(raft_members_are_valid(&m));
    m = (struct raft_members){.n = RAFT_MAX_MEMBERS, .voters = (1u << RAFT_MAX_MEMBERS) - 1};
    assert_false(raft_members_are_valid(&m));
    for (unsigned i = 0; i < RAFT_MAX_MEMBERS; i++) m.ids[i] = i + 1;
    assert_true(raft_members_are_valid(&m));
    m.n++;
    assert_false(raft_members_are_valid(&m));
}

/* ---- Lost blocks */

/* An old copy of a member's disk is put back. What it has acknowledged before must not count. */
static void old_disk_does_not_count(void **state) {
    (void)state;
    struct world *w = world_new(5, 13, false);
    elect(w, 1);
    append(w, 1, 1);
    deliver_all(w);
    for (uint64_t id = 3; id <= 5; id++) isolate(w, id, true);
    append(w, 1, 1);
    deliver_all(w); /* durable on 1 and 2 */
    assert_int_equal(raft_match(core(w, 1), 2), 3);
    crash(w, 2);
    w->members[2].disk.n--;
    restart(w, 2);
    w->members[2].disk_held = true; /* member 2 receives the block again, but does not write it */
    pass_ms(w, WORLD_HEARTBEAT_MS);
    tick(w, 1);
    deliver_all(w);
    assert_int_equal(raft_match(core(w, 1), 2), 2);
    isolate(w, 3, false);
    run_ms(w, 200); /* durable on 1 and 3: not a majority */
    assert_int_equal(raft_match(core(w, 1), 3), 3);
    expect_commit(w, 1, 2);
    w->members[2].disk_held = false;
    run_ms(w, 200);
    expect_commit(w, 1, 3);
    world_free(w);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(replace_a_member),        cmocka_unit_test(replace_a_dead_member),
        cmocka_unit_test(grow_and_shrink),         cmocka_unit_test(shrink_to_one),
        cmocka_unit_test(progress_follows_the_id), cmocka_unit_test(both_sets_decide),
        cmocka_unit_test(learner_is_not_ahead),    cmocka_unit_test(learner_votes),
        cmocka_unit_test(leader_that_leaves),      cmocka_unit_test(truncated_change),
        cmocka_unit_test(restart_in_each_phase),   cmocka_unit_test(removed_member_returns),
        cmocka_unit_test(member_without_config),   cmocka_unit_test(refused_changes),
        cmocka_unit_test(valid_members),           cmocka_unit_test(old_disk_does_not_count),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
