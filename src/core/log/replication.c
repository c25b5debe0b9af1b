/* Sends a leader's blocks to its followers: from memory, or, if a follower lags too far, from
 * segment files, which a worker reads (FEED). */
#include "core/log/replication.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "base/logger.h"
#include "core/common/effects.h"
#include "core/common/members.h"
#include "core/common/queries.h"
#include "core/common/upcalls.h"
#include "core/log/leadership.h"
#include "core/log/local_log.h"
#include "wal/repair.h"

enum {
    GATHER_MESSAGES = 2,     /* blocks are gathered while at least this number of messages is
                                unacknowledged */
    GATHER_BYTES = 64 << 10, /* gathered blocks are sent at once when they reach this total size */
    GATHER_MS = 2,           /* maximum delay, counted from the last message */
    BUSY_MS = 200,           /* time after an append in which a new member must not take all time */
    /* The new member then gets blocks from files in one of COPY_SLICES slices of this length. */
    COPY_SLICE_MS = 50,
    COPY_SLICES = 3,
    /* A follower has a much faster disk if it completes three writes during one write of the
     * leader, or the same write in a third of the time. */
    MUCH_FASTER = 3,
    LAST_STALLS = 5, /* after 5 times stall_ms one write is sufficient: there may be no others */
    HEARTBEAT_DELAY_MS = 2 /* delay of a message that only carries a commit seq, because the next
                                blocks carry it as well */
};

/* ---- Streams */

void replication_start(struct core *c, uint64_t peer, uint64_t match_seq, bool committed_only) {
    struct core_peer *p = core_find_peer(c, peer);
    CHECK(p != NULL);
    struct replication *r = &p->replication;
    r->streaming = true;
    r->committed_only = committed_only;
    r->next_seq = match_seq + 1;
    r->acked_seq = match_seq;
    window_clear(&r->inflight);
    link_flow_start(&r->flow);
    r->read_pending = false;
    r->ticket++;
}

void replication_stop(struct core *c, uint64_t peer) {
    struct core_peer *p = core_find_peer(c, peer);
    if (p) p->replication.streaming = false;
}

void replication_reset(struct core_peer *p) {
    p->replication.streaming = false;
    p->replication.heartbeat_delayed = false;
    p->replication.probed = (struct wal_pos){0};
}

/* Counts a write that the follower has completed, and this leader has not. */
static void count_overtake(const struct core *c, struct replication *r, uint64_t seq) {
    uint64_t since_ms = c->log.write_since_ms;
    if (seq <= r->acked_seq) return;
    r->acked_seq = seq;
    if (seq <= raft_persisted(c->raft)) return;
    if (r->overtakes_ms != since_ms) r->n_overtakes = 0;
    if (r->n_overtakes++ == 0) r->overtook_ms = c->now_ms;
    r->overtakes_ms = since_ms;
}

void replication_acked(struct core *c, uint64_t peer, uint64_t seq) {
    struct core_peer *p = core_find_peer(c, peer);
    if (!p) return;
    window_acked(&p->replication.inflight, seq);
    count_overtake(c, &p->replication, seq);
}

void replication_answered(struct core *c, struct core_peer *p, const struct raft_msg *reply) {
    if (p->replication.streaming && reply->term == raft_term(c->raft))
        link_flow_answered(&p->replication.flow, reply->round, reply->durable_seq,
                           c->options.peer_window_bytes, c->now_ms);
}

uint64_t replication_quorum_bytes(struct core *c) {
    const struct config *config = &c->members.current.config;
    uint64_t limits[RAFT_MAX_MEMBERS], best = 0;
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct core_peer *p = core_find_peer(c, config->members[i].incarnation);
        limits[i] = p && p->replication.streaming ? p->replication.flow.limit_bytes : 0;
        if (config->members[i].incarnation == c->bootstrap.incarnation ||
            limits[i] >= c->options.peer_window_bytes)
            limits[i] = UINT64_MAX;
    }
    for (uint32_t i = 0; i < config->n_members; i++) {
        uint32_t reach = 0;
        for (uint32_t k = 0; k < config->n_members; k++)
            reach |= (uint32_t)(limits[k] >= limits[i]) << k;
        if (limits[i] > best && members_are_quorum(c, reach)) best = limits[i];
    }
    return best ? best : UINT64_MAX;
}

/* If all disks are equally slow, a follower may still be the first to complete a write, because it
 * has begun earlier. So one write proves something only if the leader's disk was idle before. */
static bool is_much_faster(const struct core *c, const struct replication *r, uint64_t busy_ms) {
    uint64_t since_ms = c->log.write_since_ms;
    if (r->n_overtakes == 0 || r->overtakes_ms != since_ms) return false;
    if (r->n_overtakes >= MUCH_FASTER) return true;
    if (c->log.began_idle && busy_ms >= MUCH_FASTER * (r->overtook_ms - since_ms)) return true;
    return busy_ms >= (uint64_t)LAST_STALLS * c->options.stall_ms;
}

const struct core_peer *replication_faster_voter(const struct core *c, uint64_t busy_ms) {
    for (unsigned i = 0; i < c->n_peers; i++) {
        const struct core_peer *p = &c->peers[i];
        const struct replication *r = &p->replication;
        if (is_much_faster(c, r, busy_ms) && !p->report.space_low && leadership_is_possible(c, p))
            return p;
    }
    return NULL;
}

/* Makes the raft core probe the follower, to find the position from which to continue. */
static void restart(struct core *c, const struct core_peer *p, struct core_effects *fx) {
    consensus_step(
        c, (struct raft_event){.type = RAFT_EV_DISCONNECTED, .disconnected.peer = p->incarnation},
        fx);
}

/* ---- Heartbeats */

/* Returns the chain value for a probe, or 0. Equal terms prove equal logs only if no vote was lost,
 * so the follower compares the chain, too. The blocks of a stream contain the chain value
 * themselves. */
static uint64_t probe_chain(const struct core *c, struct replication *r, const struct raft_msg *m) {
    struct wal_pos pos;
    if (r->probed.seq == m->seq && r->probed.term == m->seq_term) return r->probed.chain;
    if (!local_log_find(c, m->seq, &pos)) return 0;
    r->probed = (struct wal_pos){m->seq, m->seq_term, pos.chain};
    return pos.chain;
}

/* Returns the chain value for a follower's reply, or 0. A follower reports its committed records as
 * matching, although no probe may have reached them. The leader therefore compares their chain. */
static uint64_t committed_chain(const struct core *c, const struct raft_msg *m) {
    struct wal_pos pos;
    bool is_claim = m->ok && m->match_seq == m->commit_seq;
    return is_claim && local_log_find(c, m->match_seq, &pos) ? pos.chain : 0;
}

void replication_send(struct core *c, const struct raft_msg *msg, struct core_effects *fx) {
    struct core_peer *p = core_find_peer(c, msg->to);
    if (!p) return;
    struct replication *r = &p->replication;
    if (msg->type == RAFT_APPEND && r->streaming) {
        /* delays the heartbeat, because the next blocks carry the commit seq and the round as
         * well */
        if (!r->heartbeat_delayed) r->delayed_since_ms = c->now_ms;
        r->heartbeat = *msg;
        r->heartbeat_delayed = true;
        return;
    }
    struct peer_msg out = {.kind = PEER_RAFT, .raft = *msg};
    if (msg->type == RAFT_APPEND) out.chain = probe_chain(c, r, msg);
    if (msg->type == RAFT_APPEND_REPLY) out.chain = committed_chain(c, msg);
    fx_send(c, fx, p, &out);
}

static void note_round(const struct core *c, struct replication *r, uint64_t round) {
    if (round > r->sent_round) link_flow_asked(&r->flow, round, r->inflight.bytes, c->now_ms);
    r->sent_round = round;
}

static void send_heartbeat(struct core *c, struct core_peer *p, struct core_effects *fx) {
    struct replication *r = &p->replication;
    if (!r->heartbeat_delayed) return;
    bool only_commit = r->heartbeat.round == r->sent_round;
    if (only_commit && c->now_ms - r->delayed_since_ms < HEARTBEAT_DELAY_MS) return;
    r->heartbeat_delayed = false;
    note_round(c, r, r->heartbeat.round);
    struct peer_msg msg = {.kind = PEER_RAFT, .raft = r->heartbeat};
    fx_send(c, fx, p, &msg);
}

/* ---- Blocks */

static void send_blocks(struct core *c, struct core_peer *p, struct blob_slice blocks,
                        uint64_t last_seq, struct core_effects *fx) {
    struct replication *r = &p->replication;
    struct peer_msg msg = {.kind = PEER_RAFT, .blocks = blocks};
    msg.raft = raft_append_header(c->raft, p->incarnation, r->next_seq - 1);
    /* Rule 5 of architecture.md: a slow follower holds no more than its window in memory. */
    CHECK(window_open(&r->inflight, c->options.peer_window_bytes));
    window_add(&r->inflight, last_seq, blocks.size_bytes);
    note_round(c, r, msg.raft.round);
    link_flow_sent(&r->flow, last_seq, r->inflight.bytes, c->now_ms);
    r->copied_bytes += blocks.size_bytes;
    r->sent_ms = c->now_ms;
    r->next_seq = last_seq + 1;
    r->heartbeat_delayed = false;
    fx_send(c, fx, p, &msg);
    consensus_step(c, (struct raft_event){.type = RAFT_EV_SENT, .sent = {p->incarnation, last_seq}},
                   fx);
}

/* Returns true if blocks should wait for more. Each message costs a follower a write, a sync and
 * some thread switches, so a few large messages are cheaper. Two messages are sent without a delay,
 * so that one can be transferred while the other is written. After GATHER_MS, blocks are sent in
 * any case, because acknowledgements over a long distance take much longer. */
static bool should_gather(const struct core *c, const struct replication *r) {
    return r->inflight.n >= GATHER_MESSAGES && c->now_ms - r->sent_ms < GATHER_MS &&
           !tail_has_bytes_above(&c->log.tail, r->next_seq - 1, GATHER_BYTES);
}

/* Returns the last seq that may be sent. A learner receives only committed blocks: with uncommitted
 * blocks, its log could be newer than that of every voter, and the voters could not elect a leader
 * without the learner. */
static uint64_t last_allowed(const struct core *c, const struct replication *r) {
    return r->committed_only ? raft_commit(c->raft) : UINT64_MAX;
}

/* Returns the size of one message. A follower must receive several within an election timeout. */
static uint32_t message_bytes(const struct replication *r) {
    uint64_t bytes = r->flow.limit_bytes / 4;
    return bytes < PEER_MAX_BLOCK_BYTES ? (uint32_t)bytes : PEER_MAX_BLOCK_BYTES;
}

static void request_read(struct core *c, struct core_peer *p, struct core_effects *fx) {
    struct replication *r = &p->replication;
    struct core_effect *e = fx_add(fx, CORE_FX_FEED);
    e->feed.peer = p->incarnation;
    e->feed.ticket = ++r->ticket;
    e->feed.seq = r->next_seq;
    uint64_t persisted_seq = raft_persisted(c->raft), limit_seq = last_allowed(c, r);
    e->feed.limit_seq = persisted_seq < limit_seq ? persisted_seq : limit_seq;
    e->feed.max_bytes = message_bytes(r);
    r->read_pending = true;
}

/* Returns true if a new member has to wait while clients append: copying a whole log would take
 * most of the leader's time. The member still receives more than the clients append, and catches
 * up. */
static bool must_rest(const struct core *c, struct replication *r) {
    uint64_t slice = c->now_ms / COPY_SLICE_MS, cycle = slice / COPY_SLICES;
    if (!r->committed_only || c->now_ms - c->admission.busy_ms >= BUSY_MS) return false;
    if (r->copy_cycle != cycle) {
        r->copy_cycle = cycle;
        r->copied_bytes = 0;
        r->appended_bytes = c->log.appended_bytes;
    }
    uint64_t appended_bytes = c->log.appended_bytes - r->appended_bytes;
    return slice % COPY_SLICES != 0 && r->copied_bytes > 2 * appended_bytes;
}

/* Sends the blocks that the follower's window allows. */
static void send_next(struct core *c, struct core_peer *p, struct core_effects *fx) {
    struct replication *r = &p->replication;
    const struct tail *tail = &c->log.tail;
    uint64_t window_bytes = link_flow_window(&r->flow, c->now_ms);
    if (window_bytes > c->options.peer_window_bytes) window_bytes = c->options.peer_window_bytes;
    r->gathering = false;
    while (r->streaming && p->link.up && !r->read_pending &&
           window_open(&r->inflight, window_bytes)) {
        struct blob_slice blocks;
        uint64_t last_seq;
        bool in_memory = r->next_seq > tail->base.seq && r->next_seq <= tail_end(tail).seq;
        r->gathering = in_memory && should_gather(c, r);
        if (r->gathering) break;
        if (r->next_seq > last_allowed(c, r)) break;
        if (tail_slice(tail, r->next_seq, last_allowed(c, r), message_bytes(r), &blocks,
                       &last_seq)) {
            send_blocks(c, p, blocks, last_seq, fx);
            continue;
        }
        if (r->next_seq > tail->base.seq || r->next_seq > raft_persisted(c->raft)) break;
        if (r->next_seq <= c->log.base.seq) {
            /* These blocks were trimmed after the stream began. The follower's store contains all
             * records up to the base, so a probe at the base will match. */
            log_event(c->options.log, LOG_INFO, "peer_needs_trimmed_seq", log_u64("peer", p->id),
                      log_u64("seq", r->next_seq));
            restart(c, p, fx);
            break;
        }
        if (must_rest(c, r) ||
            (wal_has_lost_blocks(c->wal) && wal_damaged_seq(c->wal) == r->next_seq))
            break;
        request_read(c, p, fx);
    }
}

void replication_pump(struct core *c, struct core_effects *fx) {
    if (!core_is_leader(c)) return;
    for (unsigned i = 0; i < c->n_peers; i++) {
        send_next(c, &c->peers[i], fx);
        send_heartbeat(c, &c->peers[i], fx);
    }
}

bool replication_has_delayed(const struct core *c) {
    for (unsigned i = 0; i < c->n_peers; i++)
        if (c->peers[i].replication.heartbeat_delayed || c->peers[i].replication.gathering)
            return true;
    return false;
}

/* ---- Blocks from files */

/* Returns the last seq of blocks that begin at first_seq, 0 if no block begins there. */
static uint64_t last_seq_of(const struct blob_slice *blocks, uint64_t first_seq) {
    struct block_header h;
    uint64_t last_seq = 0;
    for (size_t at = 0; blocks->blob && at < blocks->size_bytes; at += h.length) {
        const uint8_t *data = blocks->blob->data + blocks->offset + at;
        replog_error err;
        if (block_peek(data, blocks->size_bytes - at, &h, &err) != REPLOG_OK) break;
        if (at == 0 && h.first_seq != first_seq) break;
        last_seq = block_last_seq(&h);
    }
    return last_seq;
}

void replication_fed(struct core *c, const struct core_event *event, struct core_effects *fx) {
    struct core_peer *p = core_find_peer(c, event->fed.peer);
    if (!p || !p->replication.read_pending || event->fed.ticket != p->replication.ticket) return;
    p->replication.read_pending = false;
    if (!core_is_leader(c) || !p->replication.streaming) return;
    /* Another member may have the blocks. If none has, each leader would step down in turn. */
    if (event->fed.is_damaged && !wal_has_lost_blocks(c->wal)) {
        log_event(c->options.log, LOG_ERROR, "stepping_down", log_text("reason", "log_damaged"),
                  log_text("error", event->fed.error));
        consensus_step(c, (struct raft_event){.type = RAFT_EV_STEP_DOWN}, fx);
        return;
    }
    uint64_t last_seq = last_seq_of(&event->fed.blocks, p->replication.next_seq);
    if (last_seq == 0) {
        log_problem(c->options.log, LOG_WARN, "peer_feed_failed",
                    log_object(log_u64("peer", p->id)), log_u64("seq", p->replication.next_seq),
                    log_text("error", event->fed.error ? event->fed.error : "nothing read"));
        restart(c, p, fx);
        return;
    }
    blob_ref(event->fed.blocks.blob);
    send_blocks(c, p, event->fed.blocks, last_seq, fx);
}
