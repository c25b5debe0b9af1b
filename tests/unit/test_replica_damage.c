/* Tests the order in which members replace damaged stores that have named logs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "replica/damage.h"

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

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_voter_stays_if_all_find_damage_at_once),
        cmocka_unit_test(a_member_with_a_gap_is_no_source),
        cmocka_unit_test(the_leader_goes_last_and_nobody_goes_without_one)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
