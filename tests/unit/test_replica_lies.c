/* Tests false but well-formed messages of a member. The receiver must refuse the stream, and name
 * the member and the reason. Nothing of the message may reach the log, and the cluster must
 * continue to work. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "replica_liar.h"
#include "sim_rpc.h"
#include "wire/peers/peer.h"

/* A leader, a lying follower, and a follower that receives the lies. All have the same log. */
struct stage {
    struct world *w;
    uint64_t leader, liar, listener, term;
    struct wal_pos tail; /* of all logs */
};

static struct wal_pos tail_of(const struct stage *s, uint64_t id) {
    return wal_tail(sim_node_wal(s->w->sim, id));
}

static void fill(struct stage *s, unsigned n) {
    for (unsigned i = 0; i < n; i++) {
        uint64_t t = world_append(s->w, s->leader, "key", "value", 1 + i % 4, ACK_ALL, 0, 0, 0);
        assert_int_equal(world_wait(s->w, t, 3000), REPLOG_OK);
    }
    assert_true(world_settle(s->w, 5000));
    s->tail = tail_of(s, s->leader);
}

static void look(struct stage *s) {
    s->leader = world_leader(s->w, 10000);
    assert_true(s->leader > 0);
    s->liar = s->leader % 3 + 1;
    s->listener = s->liar % 3 + 1;
    s->term = world_snapshot(s->w, s->leader).term;
}

static void set_stage(struct stage *s) {
    *s = (struct stage){.w = world_new(3, 77)};
    world_start_all(s->w);
    look(s);
    fill(s, 12);
}

/* Checks that no log was affected, and that the cluster accepts appends. */
static void check_stage(struct stage *s) {
    struct world *w = s->w;
    for (uint64_t id = 1; id <= 3; id++) {
        assert_false(liar_is_in_the_log(w, id));
    }
    look(s);
    uint64_t t = world_append(w, s->leader, "key", "after", 3, ACK_ALL, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 10000), REPLOG_OK);
    assert_true(world_settle(w, 10000));
    world_check_logs(w);
    for (uint64_t id = 1; id <= 3; id++) assert_false(liar_is_in_the_log(w, id));
}

/* Sends a false message. It must be refused with the sender's name and `why`, and the receiver's
 * log must not change. */
static void lie(struct stage *s, uint64_t from, uint64_t to, struct peer_msg msg, const char *why) {
    char name[32];
    /* the stream reconnects some time after a refusal */
    for (int i = 0; i < 300 && !world_hears(s->w, to, from); i++) world_run(s->w, 10);
    struct wal_pos before = tail_of(s, to);
    world_refused(s->w)[0] = 0;
    assert_true(liar_say(s->w, from, to, msg));
    world_run(s->w, 5);
    snprintf(name, sizeof name, "member %d", (int)from);
    if (!strstr(world_refused(s->w), name) || !strstr(world_refused(s->w), why))
        fail_msg("not refused by name (\"%s\", %s): \"%s\"", name, why, world_refused(s->w));
    struct wal_pos after = tail_of(s, to);
    assert_true(after.seq >= before.seq);
    if (after.seq == before.seq) assert_int_equal(after.chain, before.chain);
    assert_int_equal(world_snapshot(s->w, to).term, s->term);
    check_stage(s);
}

static struct peer_msg blocks_after(const struct stage *s, struct wal_pos prev, uint64_t term,
                                    unsigned n_records) {
    struct buffer out = {0};
    liar_block(&out, prev, term, n_records);
    return liar_append(s->term, prev, s->tail.seq, &out);
}

/* ---- Wrong leaders */

static void a_second_leader_of_the_term(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct buffer none = {0};
    lie(&s, s.liar, s.listener, liar_append(s.term, s.tail, s.tail.seq, &none), "leader");
    lie(&s, s.liar, s.listener, blocks_after(&s, s.tail, s.term, 1), "leader");
    world_free(s.w);
}

/* After a vote was lost, two logs can have other records with the same seqs and terms. */
static void a_heartbeat_with_another_chain_at_the_same_term(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct buffer none = {0};
    struct peer_msg msg = liar_append(s.term, s.tail, s.tail.seq, &none);
    msg.chain = s.tail.chain + 1;
    assert_true(liar_say(s.w, s.leader, s.listener, msg));
    world_run(s.w, 5);
    assert_non_null(strstr(world_refused(s.w), "has other records up to seq"));
    assert_true(world_snapshot(s.w, s.listener).has_diverged);
    check_stage(&s);
    assert_false(world_snapshot(s.w, s.listener).has_diverged); /* it has committed more */
    world_free(s.w);
}

static void a_second_leader_to_the_leader_itself(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct buffer none = {0};
    lie(&s, s.liar, s.leader, liar_append(s.term, s.tail, s.tail.seq, &none), "leader");
    lie(&s, s.liar, s.leader, blocks_after(&s, s.tail, s.term, 3), "leader");
    world_free(s.w);
}

/* ---- Terms */

static void a_term_from_the_future(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    static const enum raft_msg_type types[] = {
        RAFT_APPEND,       RAFT_VOTE,    RAFT_VOTE_REPLY, RAFT_PREVOTE_REPLY,
        RAFT_APPEND_REPLY, RAFT_PREVOTE, RAFT_TIMEOUT_NOW};
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        struct peer_msg msg = {.kind = PEER_RAFT};
        msg.raft.type = types[i];
        msg.raft.term = i % 2 ? UINT64_MAX : UINT64_MAX / 2;
        msg.raft.transfer = true;
        lie(&s, s.liar, i % 3 ? s.listener : s.leader, msg, "term");
    }
    world_free(s.w);
}

static void a_candidate_whose_log_ends_in_a_later_term(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    for (int i = 0; i < 2; i++) {
        struct peer_msg msg = {.kind = PEER_RAFT};
        msg.raft.type = i ? RAFT_VOTE : RAFT_PREVOTE;
        msg.raft.term = s.term + 1;
        msg.raft.seq = s.tail.seq + 100;
        msg.raft.seq_term = s.term + 7;
        lie(&s, s.liar, s.listener, msg, "term");
    }
    world_free(s.w);
}

static void a_block_of_a_later_term_than_its_leader(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    lie(&s, s.leader, s.listener, blocks_after(&s, s.tail, s.term + 1, 1), "term");
    world_free(s.w);
}

static void terms_that_fall(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    world_crash(s.w, s.leader); /* another term */
    world_run(s.w, 100);
    world_start(s.w, s.leader);
    look(&s);
    fill(&s, 3);
    assert_true(s.tail.term > 1);
    struct buffer out = {0};
    struct wal_pos pos = liar_block(&out, s.tail, s.term, 1);
    liar_block(&out, pos, s.term - 1, 1);
    lie(&s, s.leader, s.listener, liar_append(s.term, s.tail, s.tail.seq, &out), "term");
    lie(&s, s.leader, s.listener, blocks_after(&s, s.tail, s.term - 1, 1), "term");
    lie(&s, s.leader, s.listener, blocks_after(&s, s.tail, 0, 1), "term");
    world_free(s.w);
}

/* ---- Invalid blocks */

static struct peer_msg with_bytes(const struct stage *s, const void *data, size_t n) {
    struct buffer out = {0};
    buffer_append(&out, data, n);
    return liar_append(s->term, s->tail, s->tail.seq, &out);
}

static void what_is_no_block(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct buffer whole = {0};
    liar_block(&whole, s.tail, s.term, 2);
    lie(&s, s.leader, s.listener, with_bytes(&s, "these are no blocks", 19), "block");
    lie(&s, s.leader, s.listener, with_bytes(&s, whole.data, whole.size_bytes - 1), "block");
    whole.data[90] ^= 1; /* changes a record, but not the hash */
    lie(&s, s.leader, s.listener, with_bytes(&s, whole.data, whole.size_bytes), "hash");
    buffer_free(&whole);
    world_free(s.w);
}

static void seqs_with_a_gap(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct wal_pos ahead = s.tail;
    ahead.seq += 5;
    struct buffer out = {0};
    liar_block(&out, ahead, s.term, 1); /* but the message claims that the blocks follow the tail */
    lie(&s, s.leader, s.listener, liar_append(s.term, s.tail, s.tail.seq, &out), "seq");
    struct wal_pos pos = liar_block(&out, s.tail, s.term, 2);
    pos.seq++;
    liar_block(&out, pos, s.term, 1);
    lie(&s, s.leader, s.listener, liar_append(s.term, s.tail, s.tail.seq, &out), "seq");
    world_free(s.w);
}

static void seqs_at_the_end_of_numbers(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct wal_pos end = s.tail;
    end.seq = UINT64_MAX - 2;
    lie(&s, s.leader, s.listener, blocks_after(&s, end, s.term, 1), "seq");
    world_free(s.w);
}

static void a_chain_that_breaks_within_the_message(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct buffer out = {0};
    struct wal_pos pos = liar_block(&out, s.tail, s.term, 2);
    pos.chain ^= 1;
    liar_block(&out, pos, s.term, 1);
    lie(&s, s.leader, s.listener, liar_append(s.term, s.tail, s.tail.seq, &out), "chain");
    world_free(s.w);
}

static void a_chain_that_does_not_continue_ours(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct wal_pos other = s.tail;
    other.chain ^= 1;
    lie(&s, s.leader, s.listener, blocks_after(&s, other, s.term, 1), "chain");
    world_free(s.w);
}

static void markers_that_say_nothing(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct buffer out = {0};
    struct slice value = {(const uint8_t *)LIE_VALUE, sizeof LIE_VALUE - 1};
    liar_marker(&out, s.tail, s.term, REPLOG_OP_CHECKPOINT, value);
    lie(&s, s.leader, s.listener, liar_append(s.term, s.tail, s.tail.seq, &out), "CHECKPOINT");
    liar_marker(&out, s.tail, s.term, REPLOG_OP_CONFIG, value);
    lie(&s, s.leader, s.listener, liar_append(s.term, s.tail, s.tail.seq, &out), "CONFIG");
    for (replog_op op = REPLOG_OP_SESSION; op <= REPLOG_OP_REJECTED; op++) {
        liar_marker(&out, s.tail, s.term, op, value);
        lie(&s, s.leader, s.listener, liar_append(s.term, s.tail, s.tail.seq, &out), "malformed");
    }
    world_free(s.w);
}

/* ---- Conflicts with committed blocks */

/* Returns the start of the n-th block from the end of the listener's log, which is the end of the
 * block before it. */
static struct wal_pos below_block(const struct stage *s, unsigned from_end,
                                  struct block_header *block) {
    struct wal *wal = sim_node_wal(s->w->sim, s->listener);
    struct wal_pos pos = wal_tail(wal);
    struct wal_reader *reader;
    const uint8_t *bytes;
    replog_error err;
    uint64_t seq = pos.seq;
    for (unsigned i = 0; i <= from_end; i++) {
        assert_int_equal(wal_reader_open(wal, seq, &reader, &err), REPLOG_OK);
        assert_int_equal(wal_reader_next(reader, UINT64_MAX, block, &bytes, &err), REPLOG_OK);
        wal_reader_close(reader);
        seq = block->first_seq - 1;
    }
    assert_int_equal(wal_pos_at(wal, seq, &pos, &err), REPLOG_OK);
    return pos;
}

/* The first block of a new term conflicts with a committed one. */
static void what_is_committed_written_over(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct block_header h;
    struct wal_pos prev = below_block(&s, 3, &h);
    struct buffer out = {0};
    liar_block(&out, prev, s.term + 1, 1);
    lie(&s, s.liar, s.listener, liar_append(s.term + 1, prev, s.tail.seq, &out), "committed");
    world_free(s.w);
}

/* A block has the same term and start as a committed one, but another length. */
static void a_committed_block_of_another_length(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct block_header h;
    struct wal_pos prev = below_block(&s, 0, &h);
    struct buffer out = {0};
    liar_block(&out, prev, s.term, 40);
    lie(&s, s.leader, s.listener, liar_append(s.term, prev, s.tail.seq, &out), "committed");
    world_free(s.w);
}

static void another_term_where_something_is_committed(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct buffer none = {0};
    struct wal_pos pos = s.tail;
    pos.seq -= 2;
    pos.term += 1;
    lie(&s, s.liar, s.listener, liar_append(s.term + 1, pos, pos.seq, &none), "committed");
    world_free(s.w);
}

/* Leaves uncommitted blocks of several records in the listener's log: the leader can send to it,
 * but does not receive any answers. */
static void leave_uncommitted(struct stage *s) {
    struct world *w = s->w;
    world_cut_link(w, s->listener, s->leader, true);
    world_cut_link(w, s->liar, s->leader, true);
    world_cut_link(w, s->leader, s->liar, true);
    world_run(w, 60);
    uint64_t commit = world_snapshot(w, s->listener).commit_seq;
    for (int i = 0; i < 3; i++)
        world_append(w, s->leader, "key", "uncommitted", 5, ACK_QUORUM, 0, 0, 0);
    world_run(w, 60);
    s->tail = tail_of(s, s->listener);
    assert_true(s->tail.seq > commit + 10);
    assert_int_equal(world_snapshot(w, s->listener).commit_seq, commit);
}

static void heal(struct stage *s) {
    world_heal(s->w);
    world_run(s->w, 3000);
}

/* A block of a new term follows a position in the middle of an existing block. */
static void a_position_within_a_block(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    leave_uncommitted(&s);
    struct block_header h;
    struct wal_pos prev = below_block(&s, 1, &h);
    prev.seq += 2;
    prev.term = h.term;
    struct buffer out = {0};
    struct wal_pos before = tail_of(&s, s.listener);
    liar_block(&out, prev, s.term + 1, 1);
    world_refused(s.w)[0] = 0;
    assert_true(liar_say(s.w, s.liar, s.listener, liar_append(s.term + 1, prev, prev.seq, &out)));
    world_run(s.w, 30);
    assert_non_null(strstr(world_refused(s.w), "block"));
    assert_int_equal(tail_of(&s, s.listener).chain, before.chain); /* nothing was truncated */
    heal(&s);
    check_stage(&s);
    world_free(s.w);
}

/* A block with a wrong previous chain would replace the tail. The error must be found before the
 * tail is truncated. */
static void a_wrong_chain_cuts_nothing(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    leave_uncommitted(&s);
    struct block_header h;
    struct wal_pos prev = below_block(&s, 1, &h);
    prev.chain ^= 4;
    struct buffer out = {0};
    struct wal_pos before = tail_of(&s, s.listener);
    liar_block(&out, prev, s.term + 1, 1);
    world_refused(s.w)[0] = 0;
    assert_true(liar_say(s.w, s.liar, s.listener, liar_append(s.term + 1, prev, prev.seq, &out)));
    world_run(s.w, 30);
    assert_non_null(strstr(world_refused(s.w), "chain"));
    assert_int_equal(tail_of(&s, s.listener).chain, before.chain);
    heal(&s);
    check_stage(&s);
    world_free(s.w);
}

/* The log starts above seq 1. Blocks from before its start continue into it with a term that is too
 * low. */
static void terms_that_fall_at_the_edge_of_truncation(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    for (int i = 0; i < 2; i++) { /* make the log start in a term above 1 */
        uint64_t was = s.leader;
        world_crash(s.w, was);
        world_run(s.w, 100);
        world_start(s.w, was);
        look(&s);
        fill(&s, 3);
    }
    uint64_t t = world_ask(s.w, s.leader, CORE_EV_TRUNCATE, s.tail.seq, false);
    assert_int_equal(world_wait(s.w, t, 12000), REPLOG_OK);
    assert_true(world_settle(s.w, 5000));
    world_run(s.w, 500);
    struct wal_pos base = wal_base(sim_node_wal(s.w->sim, s.listener));
    assert_true(base.seq > 0 && base.term > 1);
    s.tail = tail_of(&s, s.listener);
    struct wal_pos below = {base.seq, 0, base.chain};
    struct buffer out = {0};
    liar_block(&out, below, 1, 1);
    lie(&s, s.liar, s.listener, liar_append(s.term + 1, below, base.seq, &out), "term");
    world_free(s.w);
}

/* ---- False answers to the leader */

static struct peer_msg accepted(const struct stage *s, uint64_t seq) {
    struct peer_msg msg = {.kind = PEER_RAFT};
    msg.raft.type = RAFT_APPEND_REPLY;
    msg.raft.term = s->term;
    msg.raft.ok = true;
    msg.raft.durable_seq = msg.raft.match_seq = seq;
    msg.raft.commit_seq = s->tail.seq;
    msg.raft.round = 1;
    return msg;
}

static void a_follower_that_holds_what_is_not_written(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    lie(&s, s.liar, s.leader, accepted(&s, s.tail.seq + 1), "seq");
    struct peer_msg msg = accepted(&s, s.tail.seq);
    msg.raft.match_seq = UINT64_MAX;
    lie(&s, s.liar, s.leader, msg, "seq");
    msg = accepted(&s, s.tail.seq);
    msg.raft.commit_seq = s.tail.seq + 50;
    lie(&s, s.liar, s.leader, msg, "seq");
    world_free(s.w);
}

static void a_checkpoint_of_what_is_not_applied(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct peer_msg msg = accepted(&s, s.tail.seq);
    msg.applied_seq = s.tail.seq;
    msg.checkpoint_seq = s.tail.seq + 1;
    lie(&s, s.liar, s.leader, msg, "checkpoint");
    msg = accepted(&s, s.tail.seq);
    msg.applied_seq = msg.checkpoint_seq = s.tail.seq + 1000;
    lie(&s, s.liar, s.leader, msg, "applied");
    world_free(s.w);
}

/* A member whose log has diverged is refused again and again. Its hellos keep it online. */
static void a_checkpoint_does_not_wait_for_a_refused_member(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    world_mute(s.w, s.leader, s.liar, true); /* it never receives the request to flush */
    uint64_t t = world_ask(s.w, s.leader, CORE_EV_CHECKPOINT, 0, false);
    assert_int_equal(world_wait(s.w, t, 100), REPLOG_UNKNOWN);
    assert_true(liar_say(s.w, s.liar, s.leader, accepted(&s, s.tail.seq + 1)));
    assert_int_equal(world_wait(s.w, t, 100), REPLOG_OK);
    assert_true(world_request(s.w, t)->reply.checkpoint.safe_seq < s.tail.seq);
    world_free(s.w);
}

/* ---- Truncation */

static void a_checkpoint_record_above_the_commit(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct buffer none = {0};
    struct peer_msg msg = liar_append(s.term, s.tail, s.tail.seq, &none);
    msg.safe_seq = s.tail.seq + 1;
    lie(&s, s.leader, s.listener, msg, "safe");
    msg = liar_append(s.term, s.tail, s.tail.seq, &none);
    msg.drop_upto = UINT64_MAX;
    lie(&s, s.leader, s.listener, msg, "drop");
    world_free(s.w);
}

/* ---- Reads */

/* A follower waits for the leader's answer to a read index. It must ignore an answer of another
 * member. */
static void a_read_index_from_somebody_else(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    uint64_t t = world_ask(s.w, s.listener, CORE_EV_READ_INDEX, 0, false);
    assert_int_equal(world_wait(s.w, t, 5000), REPLOG_OK);
    uint64_t last_context = sim_member(s.w->sim, s.listener)->read_context;
    t = world_ask(s.w, s.listener, CORE_EV_READ_INDEX, 0, false);
    for (uint64_t context = last_context + 1; context < last_context + 40; context++) {
        struct peer_msg msg = {
            .kind = PEER_READ_ANSWER, .context = context, .read_index = {true, 1}};
        if (!liar_say(s.w, s.liar, s.listener, msg)) break;
    }
    assert_int_equal(world_wait(s.w, t, 5000), REPLOG_OK);
    assert_true(world_request(s.w, t)->reply.read_index.seq >= s.tail.seq);
    check_stage(&s);
    world_free(s.w);
}

/* ---- Windows */

enum { WINDOW_MESSAGE_BYTES = 1 << 20, WINDOW_MESSAGES = 600 };

/* Returns a message of at least 1 MiB with valid blocks after *pos. Sets *pos to their end. */
static struct peer_msg much(const struct stage *s, struct wal_pos *pos) {
    static const char value[4000] = "more and more";
    struct buffer out = {0};
    struct wal_pos prev = *pos;
    while (out.size_bytes < WINDOW_MESSAGE_BYTES) {
        struct block_builder b;
        struct block_header h = {
            .first_seq = pos->seq + 1, .term = s->term, .prev_chain = pos->chain};
        block_begin(&b);
        for (int i = 0; i < 100; i++)
            block_add(&b, REPLOG_OP_PUT, (struct slice){0},
                      (struct slice){(const uint8_t *)value, sizeof value}, NULL);
        block_add_control(&b, REPLOG_OP_COMMIT, (struct slice){0});
        struct blob *blob = block_finish(&b, &h.n_records, &h.flags);
        assert_non_null(blob);
        h.length = (uint32_t)blob->size_bytes;
        block_seal(blob->data, &h);
        buffer_append(&out, blob->data, blob->size_bytes);
        blob_unref(blob);
        *pos = (struct wal_pos){block_last_seq(&h), s->term, h.hash};
    }
    return liar_append(s->term, prev, s->tail.seq, &out);
}

/* A leader keeps sending although the receiver has reported nothing as durable. The receiver must
 * refuse the stream before it runs out of memory, and must not log anything beyond the limit. The
 * earlier messages are valid blocks of the current leader, within its window. They are logged, and
 * stay until another leader commits or replaces them, like any uncommitted tail. */
static void a_window_that_is_not_honoured(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct world *w = s.w;
    const uint64_t liar = s.leader, listener = s.listener;
    static struct wal_pos ends[WINDOW_MESSAGES + 1]; /* end of each message that was sent */
    world_disk_delay(w, listener, 60000);
    /* otherwise the leader would notice answers about blocks that it never wrote */
    world_mute(w, listener, liar, true);
    world_run(w, 5);
    world_refused(w)[0] = 0;
    struct wal_pos pos = ends[0] = s.tail;
    uint64_t most = 0;
    unsigned said = 0;
    while (said < WINDOW_MESSAGES && !world_refused(w)[0]) {
        if (!liar_say(w, liar, listener, much(&s, &pos))) break;
        ends[++said] = pos;
        do world_run(w, 1);
        while (world_queued_bytes(w, liar, listener) > 0);
        uint64_t held = world_snapshot(w, listener).tail_bytes;
        if (held > most) most = held;
    }
    char name[32];
    snprintf(name, sizeof name, "member %d", (int)liar);
    if (!strstr(world_refused(w), name) || !strstr(world_refused(w), "flow control"))
        fail_msg("not refused after %u MiB (%llu held): \"%s\"", said, (unsigned long long)most,
                 world_refused(w));
    assert_true(most > (uint64_t)256 << 20); /* the largest configurable window */
    assert_true(most < (uint64_t)300 << 20);

    /* The listener has closed the stream. The sender notices this only when it receives something
     * again, and all messages until then are ignored. */
    bool open = true;
    for (int i = 0; i < 20 && open; i++) {
        if (i == 10) world_mute(w, listener, liar, false);
        struct wal_pos behind = pos;
        open = liar_say(w, liar, listener, much(&s, &behind));
        if (open) world_run(w, 1);
    }
    assert_false(open);
    world_isolate(w, listener, true);
    world_run(w, 5);
    struct replica_view v = world_snapshot(w, listener);
    assert_int_equal(v.term, s.term);
    assert_int_equal(v.commit_seq, s.tail.seq);
    unsigned taken = 0;
    while (taken < said && ends[taken].seq < v.last_seq) taken++;
    assert_int_equal(ends[taken].seq, v.last_seq); /* only whole messages */
    assert_true(taken < said);                     /* without the refused one */

    /* With the normal speed of the disk again, exactly the accepted messages are written. */
    world_disk_delay(w, listener, 0);
    for (int i = 0; i < 2000 && world_snapshot(w, listener).durable_seq < v.last_seq; i++)
        world_run(w, 100);
    world_run(w, 1000);
    struct wal_pos written = tail_of(&s, listener);
    assert_int_equal(written.seq, ends[taken].seq);
    assert_int_equal(written.chain, ends[taken].chain);

    /* The other members continue in a new term. The old leader could not lead the listener, which
     * has blocks that are not in the leader's own log. The listener then follows the new leader. */
    world_crash(w, liar);
    world_run(w, 100);
    world_start(w, liar);
    s.leader = world_leader(w, 10000);
    assert_true(s.leader != 0 && s.leader != listener);
    uint64_t t = world_append(w, s.leader, "key", "without it", 2, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, t, 10000), REPLOG_OK);
    world_refused(w)[0] = 0;
    heal(&s);
    check_stage(&s); /* all members agree and accept appends */
    assert_string_equal(world_refused(w), "");
    for (uint64_t id = 1; id <= 3; id++) assert_true(tail_of(&s, id).seq < ends[taken].seq);
    world_free(w);
}

/* ---- Names */

/* Returns the hello that `from` sends to the listener. */
static struct peer_hello hello_of(const struct stage *s, uint64_t from) {
    struct replica_view v = world_snapshot(s->w, s->leader);
    return (struct peer_hello){.from = from,
                               .to = s->listener,
                               .incarnation = config_find(&v.config, from)->incarnation,
                               .cluster_id = v.cluster_id,
                               .map_id = v.cluster_id,
                               .bootstrap = WAL_BOOTSTRAPPED,
                               .version = PEER_VERSION,
                               .level = LEVEL_LAST};
}

static void a_stream_that_changes_its_name(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct peer_msg msg = {.kind = PEER_HELLO, .hello = hello_of(&s, s.leader)};
    lie(&s, s.liar, s.listener, msg, "hello");
    world_free(s.w);
}

static void a_hello_of_somebody_else(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct peer_hello good = hello_of(&s, s.liar);
    struct peer_msg msg = {.kind = PEER_HELLO, .hello = good};
    msg.hello.incarnation ^= 1;
    lie(&s, s.liar, s.listener, msg, "hello");
    msg.hello = good;
    msg.hello.cluster_id ^= 1;
    lie(&s, s.liar, s.listener, msg, "cluster");
    msg.hello = good;
    msg.hello.version = 9;
    lie(&s, s.liar, s.listener, msg, "protocol");
    msg.hello = good;
    msg.hello.bootstrap = 77;
    lie(&s, s.liar, s.listener, msg, "unknown bootstrap state");
    world_free(s.w);
}

static void on_closed(struct rpc_call *call, replog_status status, const char *text) {
    replog_status *end = rpc_call_user(call);
    (void)text;
    *end = status;
}

/* A member that reconnects while the other one is busy: both hellos wait for the same turn. */
static void of_two_hellos_in_one_turn_the_later_one_wins(void **state) {
    (void)state;
    static const struct rpc_handlers handlers = {.closed = on_closed};
    struct stage s;
    set_stage(&s);
    struct rpc_channel *channel = replica_channel(sim_member(s.w->sim, s.liar)->replica,
                                                  sim_member(s.w->sim, s.listener)->incarnation);
    struct peer_msg msg = {.kind = PEER_HELLO, .hello = hello_of(&s, s.liar)};
    struct buffer bytes = {0};
    peer_encode(&bytes, &msg);
    s.w->sim->unchecked = true;
    replog_status ends[2] = {REPLOG_OK, REPLOG_OK}; /* OK: still open */
    struct rpc_call *calls[2];
    for (int i = 0; i < 2; i++) {
        calls[i] = rpc_start(channel, "/replog.v1.Peer/Exchange", 0, &handlers, &ends[i]);
        struct rpc_piece piece = {bytes.data, bytes.size_bytes, NULL};
        assert_int_equal(rpc_send(calls[i], &piece, 1), REPLOG_OK);
    }
    world_run(s.w, 10); /* the member's own stream comes back later */
    assert_int_equal(ends[0], REPLOG_ABORTED);
    assert_int_equal(ends[1], REPLOG_OK);
    assert_true(world_hears(s.w, s.listener, s.liar));
    check_stage(&s);
    for (int i = 0; i < 2; i++) rpc_call_unref(calls[i]);
    buffer_free(&bytes);
    world_free(s.w);
}

static void a_member_that_was_refused_once_names_the_leader(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct buffer none = {0};
    uint64_t refused = s.liar;
    lie(&s, refused, s.listener, liar_append(s.term, s.tail, s.tail.seq, &none), "leader");
    assert_int_not_equal(refused, s.leader);
    assert_true(world_snapshot(s.w, refused).refused[0]);
    uint64_t t = world_append(s.w, refused, "key", "value", 1, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(s.w, t, 1000), REPLOG_UNAVAILABLE);
    assert_non_null(strstr(world_request(s.w, t)->text, "not the leader; the leader is member"));
    world_run(s.w, 6000);
    assert_string_equal(world_snapshot(s.w, refused).refused, "");
    world_free(s.w);
}

/* ---- Unusual but correct messages */

static void what_is_honest_is_not_refused(void **state) {
    (void)state;
    struct stage s;
    set_stage(&s);
    struct buffer none = {0};
    world_refused(s.w)[0] = 0;
    /* a heartbeat after lost blocks, and an old one */
    struct wal_pos ahead = {s.tail.seq + 10, s.term, 0};
    assert_true(liar_say(s.w, s.leader, s.listener, liar_append(s.term, ahead, s.tail.seq, &none)));
    assert_true(liar_say(s.w, s.leader, s.listener, liar_append(s.term, s.tail, 0, &none)));
    /* the leader of an old term */
    struct wal_pos start = {0, 0, 0};
    assert_true(liar_say(s.w, s.liar, s.listener, liar_append(s.term - 1, start, 0, &none)));
    /* a candidate for the next term */
    struct peer_msg msg = {.kind = PEER_RAFT};
    msg.raft.type = RAFT_PREVOTE;
    msg.raft.term = s.term + 1;
    msg.raft.seq = s.tail.seq;
    msg.raft.seq_term = s.tail.term;
    assert_true(liar_say(s.w, s.liar, s.listener, msg));
    world_run(s.w, 20);
    if (world_refused(s.w)[0]) fail_msg("refused: %s", world_refused(s.w));
    check_stage(&s);
    assert_string_equal(world_refused(s.w), "");
    world_free(s.w);
}

int main(int argc, char **argv) {
    if (argc > 1) cmocka_set_test_filter(argv[1]); /* a test name or pattern */
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_second_leader_of_the_term),
        cmocka_unit_test(a_heartbeat_with_another_chain_at_the_same_term),
        cmocka_unit_test(a_second_leader_to_the_leader_itself),
        cmocka_unit_test(a_term_from_the_future),
        cmocka_unit_test(a_candidate_whose_log_ends_in_a_later_term),
        cmocka_unit_test(a_block_of_a_later_term_than_its_leader),
        cmocka_unit_test(terms_that_fall),
        cmocka_unit_test(what_is_no_block),
        cmocka_unit_test(seqs_with_a_gap),
        cmocka_unit_test(seqs_at_the_end_of_numbers),
        cmocka_unit_test(a_chain_that_breaks_within_the_message),
        cmocka_unit_test(a_chain_that_does_not_continue_ours),
        cmocka_unit_test(markers_that_say_nothing),
        cmocka_unit_test(what_is_committed_written_over),
        cmocka_unit_test(a_committed_block_of_another_length),
        cmocka_unit_test(another_term_where_something_is_committed),
        cmocka_unit_test(a_position_within_a_block),
        cmocka_unit_test(a_wrong_chain_cuts_nothing),
        cmocka_unit_test(terms_that_fall_at_the_edge_of_truncation),
        cmocka_unit_test(a_follower_that_holds_what_is_not_written),
        cmocka_unit_test(a_checkpoint_of_what_is_not_applied),
        cmocka_unit_test(a_checkpoint_does_not_wait_for_a_refused_member),
        cmocka_unit_test(a_checkpoint_record_above_the_commit),
        cmocka_unit_test(a_read_index_from_somebody_else),
        cmocka_unit_test(a_window_that_is_not_honoured),
        cmocka_unit_test(a_stream_that_changes_its_name),
        cmocka_unit_test(a_hello_of_somebody_else),
        cmocka_unit_test(of_two_hellos_in_one_turn_the_later_one_wins),
        cmocka_unit_test(a_member_that_was_refused_once_names_the_leader),
        cmocka_unit_test(what_is_honest_is_not_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
