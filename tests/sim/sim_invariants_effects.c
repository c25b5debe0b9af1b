/* sim_invariants_effects.c: the conditions under which the core may return each effect. */
#include <string.h>

#include "replica/replica.h"
#include "sim_invariants_impl.h"

/* Checks that the blocks begin after `seq`, and returns their last seq. */
static uint64_t check_blocks(const struct blob_slice *blocks, uint64_t seq) {
    struct block_header h;
    for (size_t at = 0; at < blocks->size_bytes; at += h.length) {
        const uint8_t *bytes = blocks->blob->data + blocks->offset + at;
        ALWAYS("effects carry whole blocks",
               block_peek(bytes, blocks->size_bytes - at, &h, NULL) == REPLOG_OK);
        EQUAL("blocks are passed on without a gap", h.first_seq, seq + 1);
        seq = block_last_seq(&h);
    }
    return seq;
}

/* ---- Messages and replies */

static void check_message(const struct raft *r, const struct peer_msg *msg) {
    const struct raft_msg *m = &msg->raft;
    if (m->type == RAFT_PREVOTE || m->type == RAFT_PREVOTE_REPLY) return;
    ORDERED("a message waits until its term is durable", m->term, r->saved_term);
    ORDERED("a message reports only known commits", m->commit_seq, r->commit);
    if (m->type == RAFT_VOTE_REPLY && m->ok)
        EQUAL("a granted vote is durable", r->saved_vote, m->to);
    if (m->type == RAFT_APPEND_REPLY && m->ok)
        ORDERED("a follower acknowledges only durable records that match", m->durable_seq,
                min_u64(m->match_seq, r->persisted));
    if (msg->blocks.size_bytes == 0) return;
    int i = raft_member_index(r, m->to);
    uint64_t last_seq = check_blocks(&msg->blocks, m->seq);
    ALWAYS("only a leader sends blocks, and only to members", r->role == RAFT_LEADER && i >= 0);
    ORDERED("a learner receives only committed blocks", last_seq,
            r->peers[i].learner ? r->commit : r->log.last_seq);
}

static void check_success(const struct core *c, const struct replica_reply *reply) {
    const struct raft *r = c->raft;
    const struct replica_request *request; /* the run loop uses its address as the token */
    memcpy(&request, &reply->token, sizeof request);
    const struct core_event *ev = &request->event.ev;
    if (ev->type == CORE_EV_APPEND) {
        bool needs_commit = ev->append.ack != ACK_LEADER || reply->append.rejected.condition;
        ORDERED("an acknowledged append has reached its ack level", 1, reply->append.first_seq,
                reply->append.last_seq, needs_commit ? r->commit : r->persisted);
        /* The reply to a repeated batch of Kafka's protocol has no time, and the current term. */
        bool is_repeat = ev->append.batch && !reply->append.time_us;
        if (reply->append.last_seq > r->log.base_seq && !is_repeat)
            EQUAL("an acknowledged append is in the log", raft_term_at(r, reply->append.last_seq),
                  reply->append.term);
    }
    if (ev->type == CORE_EV_CANCEL_TIMER)
        ORDERED("an acknowledged cancellation is committed", ev->cancel_timer.seq + 1,
                reply->append.last_seq, r->commit);
    if (ev->type == CORE_EV_OPEN_SESSION)
        ORDERED("an opened session is committed", reply->open_session.session, r->commit);
    if (ev->type == CORE_EV_READ_INDEX)
        ORDERED("a read waits for its index", reply->read_index.seq,
                ev->read_index.wait_applied ? c->replay.applied_seq : r->commit);
}

/* ---- Workers that have one task at a time */

static bool *task_of_effect(struct outstanding *open, const struct core_effect *e) {
    switch (e->type) {
    case CORE_FX_FLUSH:
        return &open->flush;
    case CORE_FX_TRIM_HEAD:
        return &open->trim;
    case CORE_FX_SEED:
        return &open->seed;
    case CORE_FX_SEARCH:
        return &open->search[e->search.kind];
    case CORE_FX_FETCH:
        return &open->fetch[e->fetch.slot];
    default:
        return NULL;
    }
}

static void note_event(struct outstanding *open, const struct core_event *ev) {
    if (ev->type >= CORE_EV_APPEND && ev->type < CORE_EV_TRANSFER) open->n_requests++;
    if (ev->type == CORE_EV_FLUSHED) open->flush = false;
    if (ev->type == CORE_EV_HEAD_TRIMMED) open->trim = false;
    if (ev->type == CORE_EV_SEEDED) open->seed = false;
    if (ev->type == CORE_EV_SEARCHED) open->search[ev->searched] = false;
    if (ev->type == CORE_EV_FETCHED) open->fetch[ev->fetched] = false;
}

static void check_search(const struct core *c, const struct core_search *s) {
    const struct raft *r = c->raft;
    for (unsigned i = 0; s->kind == SEARCH_TRIM_POINTS && i < s->trim.n; i++)
        ALWAYS("compaction reads a store that has the records of all earlier leaders",
               !log_state_compacts(&s->trim.points[i].log) ||
                   raft_term_at(r, c->replay.applied_seq) == r->term);
    if (s->kind != SEARCH_TIMERS) return;
    ALWAYS("only a leader searches timers, for a round of its term",
           r->role == RAFT_LEADER && c->timers.term == r->term && s->timers == c->timers.round);
    ORDERED("timers are searched in a current store", c->timers.wanted_seq, c->replay.applied_seq);
}

static void check_awaited(const struct core *c, const struct outstanding *open) {
    const char *rule = "the core awaits exactly the tasks that it has ordered";
    EQUAL(rule, open->flush, c->checkpoints.flush_pending);
    EQUAL(rule, open->trim, c->checkpoints.trim_ordered != c->checkpoints.trim_done);
    EQUAL(rule, open->seed, c->seeding.is_running);
    EQUAL(rule, open->search[SEARCH_TRIM_POINTS], c->trimmer.n_points > 0);
    EQUAL(rule, open->search[SEARCH_CARRY], c->carry.is_running);
    EQUAL(rule, open->search[SEARCH_SETTLING], c->settler.round != NULL);
    EQUAL(rule, open->search[SEARCH_TIMERS], c->timers.is_searching);
    EQUAL(rule, open->search[SEARCH_PRODUCERS], c->producers.is_loading);
    for (unsigned i = 0; i < JOB_FETCHES; i++)
        EQUAL(rule, open->fetch[i], c->jobs.slots[i].is_used);
}

/* ---- The log and the store */

/* The last seqs that WRITE and APPLY effects have passed to the workers. */
struct passed {
    uint64_t written_seq, ordered_seq;
};

static void check_effect(const struct core *c, const struct core_before *before,
                         const struct core_effect *e, struct passed *passed) {
    const struct raft *r = c->raft;
    switch (e->type) {
    case CORE_FX_WRITE:
        passed->written_seq = check_blocks(&e->write.blocks, passed->written_seq);
        ALWAYS("a write names its end and its epoch",
               e->write.last_seq == passed->written_seq && e->write.epoch == r->epoch);
        break;
    case CORE_FX_TRUNCATE_TAIL:
        ALWAYS("only a follower truncates its log", r->role == RAFT_FOLLOWER);
        ORDERED("a truncation keeps the committed records, and follows the writes",
                before->commit_seq, e->truncate_tail.keep_seq, passed->written_seq);
        passed->written_seq = e->truncate_tail.keep_seq;
        break;
    case CORE_FX_SAVE_VOTE:
        ORDERED("no outdated vote is saved", before->term, e->save_vote.term, r->term);
        break;
    case CORE_FX_TRIM_HEAD:
        ORDERED("trimming waits for the durable store", c->log.base.seq + 1, e->trim_head.upto,
                c->checkpoints.durable_seq);
        for (unsigned i = 0; i < c->holds.n; i++)
            ORDERED("trimming waits for holds", e->trim_head.upto + 1, c->holds.items[i].seq);
        break;
    case CORE_FX_APPLY:
        ALWAYS("a store that is being filled applies nothing", !c->seeding.is_needed);
        ORDERED("each record is applied once", passed->ordered_seq + 1, e->apply.seq,
                c->replay.ordered_seq);
        (void)check_blocks(&e->apply.blocks, passed->ordered_seq);
        passed->ordered_seq = e->apply.seq;
        break;
    case CORE_FX_SEED:
        ALWAYS("only an incomplete store is replaced, by one that the log continues",
               c->seeding.is_needed && e->seed.min_seq >= c->log.base.seq);
        break;
    case CORE_FX_FEED:
        ORDERED("followers are fed from the durable log", c->log.base.seq + 1, e->feed.seq,
                e->feed.limit_seq, r->persisted);
        break;
    case CORE_FX_SEARCH:
        check_search(c, &e->search);
        break;
    case CORE_FX_SEND:
        if (e->send.msg.kind == PEER_RAFT) check_message(r, &e->send.msg);
        break;
    case CORE_FX_REPLY:
        if (e->reply.status == REPLOG_OK) check_success(c, &e->reply);
        break;
    default:
        break;
    }
}

void invariants_effects(const struct core *c, const struct core_before *before,
                        const struct core_event *event, const struct core_effects *fx, size_t first,
                        struct outstanding *open) {
    struct passed passed = {before->write_next - 1, before->ordered_seq};
    if (event) note_event(open, event);
    for (size_t i = first; i < fx->n; i++) {
        const struct core_effect *e = &fx->items[i];
        bool *is_busy = task_of_effect(open, e);
        if (is_busy) {
            ALWAYS("a worker gets a task only after the result of its last one", !*is_busy);
            *is_busy = true;
        }
        if (e->type == CORE_FX_REPLY) {
            ALWAYS("a reply answers a request", e->reply.token && open->n_requests > 0);
            open->n_requests--;
        }
        if (c->raft) check_effect(c, before, e, &passed);
    }
    if (before->write_next)
        EQUAL("a block counts as written only after its WRITE", passed.written_seq + 1,
              c->log.write_next);
    check_awaited(c, open);
}
