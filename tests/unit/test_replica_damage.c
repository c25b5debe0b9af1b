/* Tests which damaged stores are replaced, and in which order if they have named logs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "base/error.h"
#include "replica/damage.h"
#include "replica_world.h"

enum { MEMBERS = 4, LEARNER = 4, BASE_SEQ = 100 };

static bool has(unsigned set, uint64_t id) {
    return set >> (id - 1) & 1;
}

/* Each incarnation equals the id. Bit id - 1 of a set stands for a member. */
static enum damage_turn turn_of(uint64_t own, uint64_t leader, unsigned complete, unsigned online) {
    struct replica_view v = {.leader_incarnation = leader,
                             .is_seeding = !has(complete, own),
                             .config.n_members = MEMBERS,
                             .n_peers = MEMBERS};
    for (uint64_t id = 1; id <= MEMBERS; id++) {
        v.config.members[id - 1].role = id == LEARNER ? MEMBER_LEARNER : MEMBER_VOTER;
        v.peers[id - 1] = (struct replica_member){.incarnation = id,
                                                  .online = has(online, id),
                                                  .applied_seq = has(complete, id) ? BASE_SEQ : 0};
    }
    return damage_store_turn(&v, own, BASE_SEQ);
}

/* Includes leaders whose own store is being filled. */
static void one_voter_stays_if_all_find_damage_at_once(void **state) {
    (void)state;
    for (unsigned sets = 0; sets < 1u << 2 * MEMBERS; sets++) {
        unsigned complete = sets >> MEMBERS, online = sets & ((1u << MEMBERS) - 1);
        for (uint64_t leader = 1; leader < LEARNER; leader++) {
            unsigned n[DAMAGE_REPLACE_NOW + 1] = {0}, n_stores = 0;
            for (uint64_t id = 1; id < LEARNER; id++) {
                if (!has(complete & online, id)) continue;
                n[turn_of(id, leader, complete, online)]++;
                n_stores++;
            }
            assert_int_equal(n[DAMAGE_KEEP], n_stores == 1);
            assert_int_equal(n[DAMAGE_REPLACE_LAST], n_stores > 1);
        }
    }
}

static void the_leader_goes_last_and_nobody_goes_without_one(void **state) {
    (void)state;
    for (uint64_t id = 1; id <= MEMBERS; id++) {
        assert_int_equal(turn_of(id, 2, 0xf, 0xf),
                         id == 2 ? DAMAGE_REPLACE_LAST : DAMAGE_REPLACE_NOW);
        assert_int_equal(turn_of(id, 0, 0xf, 0xf), DAMAGE_KEEP);
    }
    assert_int_equal(turn_of(1, 0, 0, 0x1), DAMAGE_REPLACE_NOW); /* it has nothing to keep */
}

static void a_member_with_a_gap_is_no_source(void **state) {
    (void)state;
    struct replica_view v = {.leader_incarnation = 1, .config.n_members = 2, .n_peers = 2};
    for (unsigned i = 0; i < 2; i++) {
        v.config.members[i].role = MEMBER_VOTER;
        v.peers[i] =
            (struct replica_member){.incarnation = i + 1, .online = true, .applied_seq = BASE_SEQ};
    }
    assert_int_equal(damage_store_turn(&v, 2, BASE_SEQ), DAMAGE_REPLACE_NOW);
    assert_false(damage_leader_is_whole(&v)); /* like one of version 0.4 */
    v.peers[0].wholeness = WHOLENESS_GAP;
    assert_int_equal(damage_store_turn(&v, 2, BASE_SEQ), DAMAGE_KEEP);
}

static bool is_replaced_after(replog_cause cause, const char *text) {
    replog_error err;
    struct world *w = world_new(3, 1);
    world_start_all(w);
    uint64_t leader = world_leader(w, 10000);
    world_fill(w, 20, 100);
    uint64_t token = world_ask(w, leader, CORE_EV_TRUNCATE, 10, false);
    assert_int_equal(world_wait(w, token, 10000), REPLOG_OK);
    world_run(w, 2000);
    w->sim->unchecked = true; /* the simulator has not caused this damage */
    struct sim_member *m = sim_member(w->sim, leader);
    struct sim_scope scope = sim_member_enter(m);
    (void)error_caused(&err, REPLOG_DATA_LOSS, cause, "%s", text);
    replica_report_store_damage(m->replica, &err);
    bool is_replaced = replica_must_reopen(m->replica);
    sim_member_leave(scope);
    world_free(w);
    return is_replaced;
}

static void the_cause_decides_about_a_store_and_the_text_does_not(void **state) {
    (void)state;
    assert_false(is_replaced_after(CAUSE_STORE_GAP, "scan: the store lacks seq 1 to 2"));
    assert_false(is_replaced_after(CAUSE_RUN_DAMAGED, "other words"));
    assert_true(is_replaced_after(REPLOG_CAUSE_NONE, "the store lacks a table"));
    assert_true(is_replaced_after(REPLOG_CAUSE_NONE, "store: /data/the run at offset/7.sst"));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_cause_decides_about_a_store_and_the_text_does_not),
        cmocka_unit_test(one_voter_stays_if_all_find_damage_at_once),
        cmocka_unit_test(a_member_with_a_gap_is_no_source),
        cmocka_unit_test(the_leader_goes_last_and_nobody_goes_without_one)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
