/* Tests that false messages of a member reach none of the CHECKs for the five rules of
 * docs/internals/architecture.md. Deliberate bugs prove that these CHECKs can fail. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "replica_liar.h"
#include "wire/peers/peer.h"

static struct world *start(uint64_t *leader) {
    struct world *w = world_new(3, 77);
    world_start_all(w);
    *leader = world_leader(w, 10000);
    assert_true(*leader > 0);
    assert_true(world_settle(w, 5000));
    return w;
}

static void a_directory_without_a_cluster_gets_no_vote(void **state) {
    (void)state;
    uint64_t leader;
    struct world *w = start(&leader);
    uint64_t liar = leader % 3 + 1, voter = liar % 3 + 1;
    struct replica_view view = world_snapshot(w, leader);
    struct wal_pos tail = wal_tail(sim_node_wal(w->sim, voter));
    struct peer_hello hello = {.from = liar,
                               .to = voter,
                               .incarnation = config_find(&view.config, liar)->incarnation,
                               .bootstrap = WAL_EMPTY,
                               .version = PEER_VERSION,
                               .level = LEVEL_LAST};
    struct raft_msg vote = {.type = RAFT_VOTE,
                            .term = view.term + 1,
                            .seq = tail.seq,
                            .seq_term = tail.term,
                            .transfer = true};
    assert_true(liar_say(w, liar, voter, (struct peer_msg){.kind = PEER_HELLO, .hello = hello}));
    world_run(w, 5);
    assert_true(liar_say(w, liar, voter, (struct peer_msg){.kind = PEER_RAFT, .raft = vote}));
    world_run(w, 5);
    assert_int_equal(world_snapshot(w, voter).term, view.term);
    world_free(w);
}

/* Appends a CARRY that claims far more records than precede it. Returns its position. */
static struct wal_pos add_false_carry(struct buffer *out, struct wal_pos prev) {
    uint8_t value[CARRY_HEADER_BYTES];
    struct block_builder b;
    struct block_header h = {
        .first_seq = prev.seq + 1, .term = prev.term, .prev_chain = prev.chain};
    carry_record_encode(&(struct carry_record){.upto_seq = prev.seq + 1000000}, value);
    block_begin(&b);
    block_add_control(&b, REPLOG_OP_CARRY, (struct slice){value, sizeof value});
    block_set_log(&b, slice_of_text(""));
    struct blob *blob = block_finish(&b, &h.n_records, &h.flags);
    h.length = (uint32_t)blob->size_bytes;
    block_seal(blob->data, &h);
    buffer_append(out, blob->data, blob->size_bytes);
    blob_unref(blob);
    return (struct wal_pos){h.first_seq, h.term, h.hash};
}

static void a_false_carry_trims_nothing_beyond_the_checkpoint(void **state) {
    (void)state;
    uint64_t leader;
    struct world *w = start(&leader);
    uint64_t follower = leader % 3 + 1;
    struct wal *wal = sim_node_wal(w->sim, follower);
    struct wal_pos end = wal_tail(wal);
    struct buffer out = {0};
    world_mute(w, follower, leader, true); /* or the leader would notice the false blocks */
    struct wal_pos carry = add_false_carry(&out, end);
    struct peer_msg msg = liar_append(end.term, end, carry.seq, &out);
    msg.flush_seq = carry.seq;
    assert_true(liar_say(w, leader, follower, msg));
    world_run(w, 100);
    end = carry;
    for (int i = 0; i < 6; i++) { /* several segments, which stay uncommitted */
        struct wal_pos prev = end;
        end = liar_block(&out, prev, prev.term, 3000);
        assert_true(liar_say(w, leader, follower, liar_append(end.term, prev, carry.seq, &out)));
        world_run(w, 20);
    }
    msg = liar_append(end.term, end, carry.seq, &out);
    msg.safe_seq = carry.seq;
    assert_true(liar_say(w, leader, follower, msg));
    world_run(w, 100);
    assert_int_equal(wal_tail(wal).seq, end.seq);
    assert_true(wal_first_seq(wal) <= carry.seq + 1);
    world_free(w);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_directory_without_a_cluster_gets_no_vote),
        cmocka_unit_test(a_false_carry_trims_nothing_beyond_the_checkpoint),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
