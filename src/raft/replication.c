/* A leader either probes a peer or streams to it. A probe is an empty APPEND at a position. There
 * is one at a time, repeated with every heartbeat. A rejection is followed at once by the next
 * probe, at a lower position; the first one that matches starts the stream. During a stream,
 * heartbeats carry the position of the last block sent: if a message was lost, the peer rejects the
 * heartbeat and is probed again. Sections, figures and rules are cited as in election.c. */
#include "raft/raft_impl.h"

#include <string.h>

#include "base/check.h"
#include "base/clock.h"

static uint64_t max_u64(uint64_t a, uint64_t b) {
    return a > b ? a : b;
}
static uint64_t min_u64(uint64_t a, uint64_t b) {
    return a < b ? a : b;
}

/* ---- Leader: heartbeats and probes */
static void send_heartbeat(struct raft *r, struct peer *p, struct raft_effects *fx) {
    uint64_t seq = max_u64(p->streaming ? p->sent : p->probe_seq, r->log.base_seq);
    if (!p->streaming) {
        p->probe_seq = seq;
        p->probe_round = r->round;
    }
    struct raft_msg msg = raft_append_header(r, p->id, seq);
    raft_send(r, &msg, fx);
}

static void send_timeout_now(struct raft *r, struct raft_effects *fx) {
    int i = raft_member_index(r, r->transfer_to);
    if (i < 0 || r->peers[i].match != r->log.last_seq) return;
    struct raft_msg msg = raft_msg_to(r, RAFT_TIMEOUT_NOW, r->transfer_to);
    raft_send(r, &msg, fx);
}

void raft_broadcast_round(struct raft *r, struct raft_effects *fx) {
    r->round++;
    raft_reads_round_started(r);
    for (unsigned i = 0; i < r->current.members.n; i++) {
        if (i != r->self_index) send_heartbeat(r, &r->peers[i], fx);
    }
}

static struct peer new_peer(const struct raft *r, unsigned i) {
    return (struct peer){.id = r->current.members.ids[i],
                         .probe_seq = r->log.last_seq,
                         .reply_ms = r->now_ms,
                         .learner = !(raft_all_voters(r) >> i & 1)};
}

void raft_start_leading(struct raft *r, struct raft_effects *fx) {
    r->heartbeat_due_ms = r->now_ms + r->config.heartbeat_ms;
    r->transfer_to = 0;
    for (unsigned i = 0; i < r->current.members.n; i++) r->peers[i] = new_peer(r, i);
    raft_broadcast_round(r, fx);
}

static void stop_stream(struct peer *p, struct raft_effects *fx) {
    if (!p->streaming) return;
    p->streaming = false;
    raft_fx_push(fx, RAFT_FX_STOP_STREAM)->stop_stream.peer = p->id;
}

void raft_stop_leading(struct raft *r, struct raft_effects *fx) {
    for (unsigned i = 0; i < r->current.members.n; i++) stop_stream(&r->peers[i], fx);
    raft_reads_fail(r, fx);
    r->transfer_to = 0;
}

static bool reaches_quorum(const struct raft *r) {
    uint64_t patience_ms = r->config.election_ms + r->config.election_ms / 2;
    uint32_t reached = raft_self(r);
    for (unsigned i = 0; i < r->current.members.n; i++) {
        if (r->now_ms - r->peers[i].reply_ms <= patience_ms) reached |= 1u << i;
    }
    return raft_is_quorum(r, reached);
}

/* Ends a change of voters once it is committed. A leader that the change removes transfers
 * leadership first. It tries any of the new voters, because one of them may never campaign. */
static void end_change(struct raft *r, struct raft_effects *fx) {
    const struct raft_members *m = &r->current.members;
    if (m->old_voters == 0 || r->current.seq > r->commit || !raft_ready(r)) return;
    if (r->transfer_to != 0) return;
    if (m->voters & raft_self(r)) {
        raft_fx_push(fx, RAFT_FX_END_CHANGE);
        return;
    }
    uint64_t i = rng_between(&r->rng, 0, m->n - 1);
    if (raft_silence_ms(r, m->ids[i]) < r->config.election_ms) raft_on_transfer(r, m->ids[i], fx);
}

void raft_leader_tick(struct raft *r, struct raft_effects *fx) {
    if (!reaches_quorum(r)) {
        raft_become_follower(r, 0, fx);
        return;
    }
    if (r->transfer_to != 0 && r->now_ms >= r->transfer_due_ms) r->transfer_to = 0;
    if (r->now_ms < r->heartbeat_due_ms) return;
    r->heartbeat_due_ms = r->now_ms + r->config.heartbeat_ms;
    raft_broadcast_round(r, fx);
    raft_reads_confirm(r, fx); /* if this is the only voter since a change, no reply does it */
    send_timeout_now(r, fx);
    end_change(r, fx);
}

/* ---- Leader: commit */

static bool is_durable_on_quorum(const struct raft *r, uint64_t seq) {
    uint32_t members = 0;
    for (unsigned i = 0; i < r->current.members.n; i++)
        if ((i == r->self_index ? r->persisted : r->peers[i].match) >= seq) members |= 1u << i;
    return raft_is_quorum(r, members);
}

/* Commits the blocks that are durable on a quorum (5.3; figure 2, last rule for leaders). Only
 * blocks of the leader's own term are counted in this way; committing one also commits all blocks
 * before it. An older block on a majority may still be overwritten by a log that ends in a higher
 * term (5.4.2, figure 8). `reached` is the seq that has just become durable on a member. */
static void advance_commit(struct raft *r, uint64_t reached, struct raft_effects *fx) {
    if (reached <= r->commit) return;
    uint64_t matches[RAFT_MAX_MEMBERS];
    for (unsigned i = 0; i < r->current.members.n; i++) {
        matches[i] = i == r->self_index ? r->persisted : r->peers[i].match;
    }
    uint64_t seq = raft_quorum_value(r, matches);
    if (seq <= r->commit) return;
    if (raft_log_term_at(&r->log, seq) != r->term) return;
    /* Rule 1: a committed record survives the loss of any minority, and any later election. */
    CHECK(is_durable_on_quorum(r, seq) && raft_log_term_at(&r->log, seq) == r->term);
    r->commit = seq;
    raft_fx_push(fx, RAFT_FX_COMMIT)->commit.seq = seq;
    for (unsigned i = 0; i < r->current.members.n; i++) {
        struct peer *p = &r->peers[i];
        /* If blocks remain to be sent, these will carry the commit seq. */
        uint64_t end = p->learner ? seq : r->log.last_seq;
        if (p->streaming && p->sent >= end) send_heartbeat(r, p, fx);
    }
}

/* Stops a stream. The next heartbeat probes the peer, whose reply starts a new stream. */
static void restart_stream(struct peer *p, struct raft_effects *fx) {
    if (!p->streaming) return;
    stop_stream(p, fx);
    p->probe_seq = p->match; /* this position matches; the reply reports the end of the match */
}

/* Puts the members of a new CONFIG in force. The state of a peer follows its id. */
static void change_members(struct raft *r, const struct raft_entry *entry,
                           struct raft_effects *fx) {
    CHECK(raft_may_append_members(r, entry->members));
    const struct raft_members old = r->current.members;
    struct peer peers[RAFT_MAX_MEMBERS];
    memcpy(peers, r->peers, sizeof peers);
    if (!raft_add_members(r, entry->last_seq, entry->members)) return;
    for (unsigned i = 0; i < old.n; i++) {
        if (raft_member_index(r, old.ids[i]) < 0) stop_stream(&peers[i], fx);
    }
    for (unsigned i = 0; i < r->current.members.n; i++) {
        int before = raft_members_find(&old, r->current.members.ids[i]);
        struct peer peer = new_peer(r, i);
        bool learner = peer.learner;
        if (before >= 0) peer = peers[before];
        if (peer.learner != learner) restart_stream(&peer, fx);
        peer.learner = learner;
        r->peers[i] = peer;
    }
    raft_broadcast_round(r, fx);
}

void raft_on_appended(struct raft *r, const struct raft_entry *entry, struct raft_effects *fx) {
    CHECK(r->role == RAFT_LEADER && entry->term == r->term); /* rule 2: one writer in a term */
    if (entry->members) change_members(r, entry, fx);
    raft_log_append(&r->log, entry);
}

void raft_on_sent(struct raft *r, uint64_t peer, uint64_t seq) {
    int i = raft_member_index(r, peer);
    if (i < 0 || r->role != RAFT_LEADER || !r->peers[i].streaming) return;
    r->peers[i].sent = max_u64(r->peers[i].sent, min_u64(seq, r->log.last_seq));
}

void raft_on_disconnected(struct raft *r, uint64_t peer, struct raft_effects *fx) {
    int i = raft_member_index(r, peer);
    if (r->role == RAFT_FOLLOWER && peer != 0 && peer == r->leader) raft_leader_lost(r);
    if (i >= 0 && r->role == RAFT_LEADER) restart_stream(&r->peers[i], fx);
}

/* ---- Leader: replies */
static void start_stream(struct raft *r, struct peer *p, uint64_t matched,
                         struct raft_effects *fx) {
    p->streaming = true;
    p->sent = matched;
    p->stream_round = ++r->round;
    struct raft_effect *effect = raft_fx_push(fx, RAFT_FX_START_STREAM);
    effect->start_stream.peer = p->id;
    effect->start_stream.match_seq = matched;
    effect->start_stream.committed_only = p->learner;
}

static void on_rejected(struct raft *r, struct peer *p, const struct raft_msg *m,
                        struct raft_effects *fx) {
    bool current = p->streaming ? m->round >= p->stream_round : m->round == p->probe_round;
    if (!current) return;
    uint64_t probed = p->streaming ? UINT64_MAX : p->probe_seq;
    uint64_t next =
        raft_log_next_probe(&r->log, (struct position){.seq = m->seq, .term = m->seq_term});
    /* No position above `next` matches. A peer that has acknowledged more has lost it, for example
     * because an old copy of its disk was put back. Its acknowledgement must not count any more. */
    if (next < p->match) {
        struct raft_effect *effect = raft_fx_push(fx, RAFT_FX_LOST);
        effect->lost.peer = p->id;
        effect->lost.had_seq = p->match;
        effect->lost.has_seq = next;
    }
    p->match = min_u64(p->match, next);
    if (m->commit_seq <= r->log.last_seq) next = max_u64(next, m->commit_seq);
    stop_stream(p, fx);
    p->probe_seq = next;
    if (next >= probed) return; /* no progress: retry with the next heartbeat */
    r->round++;
    send_heartbeat(r, p, fx);
}

static void on_accepted(struct raft *r, struct peer *p, const struct raft_msg *m,
                        struct raft_effects *fx) {
    uint64_t durable = min_u64(m->durable_seq, r->log.last_seq);
    uint64_t matched = min_u64(m->match_seq, r->log.last_seq);
    if (!p->streaming && matched >= p->probe_seq) start_stream(r, p, matched, fx);
    if (p->streaming || durable > p->match) {
        struct raft_effect *effect = raft_fx_push(fx, RAFT_FX_ACKED);
        effect->acked.peer = p->id;
        effect->acked.seq = durable;
    }
    if (durable <= p->match) return;
    p->match = durable;
    advance_commit(r, durable, fx);
    if (r->transfer_to == p->id) send_timeout_now(r, fx);
}

void raft_on_append_reply(struct raft *r, const struct raft_msg *m, struct raft_effects *fx) {
    int i = raft_member_index(r, m->from);
    if (i < 0 || r->role != RAFT_LEADER || m->round > r->round) return;
    struct peer *p = &r->peers[i];
    CHECK(p->id == m->from); /* rule 4: an acknowledgement counts only for its own directory */
    p->replied = true;
    p->reply_ms = r->now_ms;
    p->acked_round = max_u64(p->acked_round, m->round);
    if (m->ok) {
        on_accepted(r, p, m, fx);
    } else {
        on_rejected(r, p, m, fx);
    }
    raft_reads_confirm(r, fx);
}

/* ---- Leader: transfer */
void raft_on_transfer(struct raft *r, uint64_t peer, struct raft_effects *fx) {
    if (r->role != RAFT_LEADER) return;
    const struct peer *target = NULL;
    for (unsigned i = 0; i < r->current.members.n; i++) {
        const struct peer *p = &r->peers[i];
        if (i == r->self_index || (peer != 0 && p->id != peer)) continue;
        if (!(r->current.members.voters >> i & 1)) continue;
        if (peer == 0 && raft_silence_ms(r, p->id) >= r->config.election_ms) continue;
        if (!target || p->match > target->match) target = p;
    }
    if (!target) return;
    r->transfer_to = target->id;
    r->transfer_due_ms = r->now_ms + r->config.election_ms;
    send_timeout_now(r, fx);
}

/* ---- Follower */
static uint64_t durable_match(const struct raft *r) {
    return min_u64(r->persisted, r->matched);
}

static void send_accept(struct raft *r, uint64_t round, struct raft_effects *fx) {
    struct raft_msg reply = raft_msg_to(r, RAFT_APPEND_REPLY, r->leader);
    reply.ok = true;
    reply.durable_seq = durable_match(r);
    CHECK(reply.durable_seq <= r->persisted); /* rule 1: only durable blocks are acknowledged */
    reply.match_seq = r->matched;
    reply.commit_seq = r->commit;
    reply.round = round;
    raft_send(r, &reply, fx);
}

/* The reply repeats a round that was answered, so it confirms no read. */
void raft_on_receiving(struct raft *r, struct raft_effects *fx) {
    if (r->role != RAFT_FOLLOWER || r->leader == 0 || r->fast_prevotes > 0) return;
    r->leader_contact_ms = r->now_ms;
    raft_reset_election_timer(r);
    send_accept(r, r->leader_round, fx);
}

void raft_reject_append(struct raft *r, const struct raft_msg *m, struct raft_effects *fx) {
    struct raft_msg reply = raft_msg_to(r, RAFT_APPEND_REPLY, m->from);
    struct position hint =
        raft_log_reject_hint(&r->log, (struct position){.seq = m->seq, .term = m->seq_term});
    reply.seq = hint.seq;
    reply.seq_term = hint.term;
    reply.commit_seq = r->commit;
    reply.round = m->round;
    raft_send(r, &reply, fx);
}

void raft_on_persisted(struct raft *r, uint64_t seq, uint64_t epoch, struct raft_effects *fx) {
    /* The write was before a truncation of the tail, which may have dropped the block. */
    if (epoch != r->epoch) return;
    uint64_t before = durable_match(r);
    r->persisted = max_u64(r->persisted, min_u64(seq, r->log.last_seq));
    if (r->role == RAFT_LEADER) {
        advance_commit(r, r->persisted, fx);
    } else if (r->leader != 0 && durable_match(r) > before) {
        send_accept(r, r->leader_round, fx);
    }
}

/* Returns true if the blocks follow the message's position in ascending order, with ascending or
 * equal terms. */
static bool entries_are_sound(const struct raft_msg *m) {
    uint64_t seq = m->seq, term = m->seq_term;
    for (size_t i = 0; i < m->n_entries; i++) {
        const struct raft_entry *e = &m->entries[i];
        if (e->first_seq != seq + 1 || e->last_seq < e->first_seq || e->term < term ||
            e->term > m->term || e->term == 0)
            return false;
        seq = e->last_seq;
        term = e->term;
    }
    return true;
}

/* Drops a tail that conflicts with the leader's log (5.3; figure 2, AppendEntries, step 3). */
static void truncate_tail(struct raft *r, uint64_t seq, struct raft_effects *fx) {
    CHECK(r->role == RAFT_FOLLOWER && seq >= r->commit); /* rule 1: committed records stay */
    raft_log_truncate_tail(&r->log, seq);
    raft_members_truncate_tail(r, seq);
    r->persisted = min_u64(r->persisted, seq);
    r->epoch++;
    struct raft_effect *effect = raft_fx_push(fx, RAFT_FX_TRUNCATE_TAIL);
    effect->truncate_tail.keep_seq = seq;
    effect->truncate_tail.epoch = r->epoch;
}

/* Result of comparing a block from the leader with this log. */
enum fate { ENTRY_PRESENT, ENTRY_NEW, ENTRY_CONFLICTS, ENTRY_IMPOSSIBLE };

static enum fate entry_fate(const struct raft *r, const struct raft_entry *e) {
    if (e->last_seq <= r->log.base_seq) return ENTRY_PRESENT;
    if (e->first_seq <= r->log.base_seq) return ENTRY_IMPOSSIBLE;
    if (e->first_seq > r->log.last_seq) return ENTRY_NEW;
    if (raft_log_term_at(&r->log, e->first_seq) != e->term) return ENTRY_CONFLICTS;
    /* Same position and term: both come from the same leader, so they are the same block. */
    return raft_log_term_at(&r->log, e->last_seq) == e->term ? ENTRY_PRESENT : ENTRY_IMPOSSIBLE;
}

/* Processes blocks that follow a matching position: skips existing blocks, truncates a conflicting
 * tail, and accepts the remaining blocks. Returns false after FATAL. */
static bool take_entries(struct raft *r, const struct raft_msg *m, bool *accepted,
                         struct raft_effects *fx) {
    *accepted = false;
    size_t i = 0;
    enum fate fate = ENTRY_PRESENT;
    while (i < m->n_entries && (fate = entry_fate(r, &m->entries[i])) == ENTRY_PRESENT) i++;
    if (i == m->n_entries) return true;
    if (fate == ENTRY_IMPOSSIBLE) {
        raft_fail(
            r, "a block of the leader has the term and first seq of one here, but another end", fx);
        return false;
    }
    if (fate == ENTRY_CONFLICTS) {
        /* The previous CONFIG is committed, even if the commit seq is lower after a restart. */
        if (m->entries[i].first_seq <= max_u64(r->commit, r->previous.seq)) {
            raft_fail(r, "the leader's log would truncate committed records", fx);
            return false;
        }
        truncate_tail(r, m->entries[i].first_seq - 1, fx);
    }
    struct raft_effect *effect = raft_fx_push(fx, RAFT_FX_ACCEPT);
    effect->accept.first = i;
    effect->accept.end = m->n_entries;
    for (; i < m->n_entries; i++) {
        const struct raft_entry *e = &m->entries[i];
        raft_log_append(&r->log, e);
        if (e->members) raft_add_members(r, e->last_seq, e->members);
    }
    *accepted = true;
    return true;
}

/* Returns true if the consistency check passes (5.3; figure 2, AppendEntries, step 2). */
static bool position_matches(const struct raft *r, const struct raft_msg *m) {
    if (m->seq <= r->log.base_seq) return true; /* committed, so it matches */
    return m->seq <= r->log.last_seq && raft_log_term_at(&r->log, m->seq) == m->seq_term;
}

void raft_on_append(struct raft *r, const struct raft_msg *m, struct raft_effects *fx) {
    if (r->role == RAFT_LEADER || (r->leader != 0 && r->leader != m->from)) {
        raft_fail(r, "two leaders in one term", fx);
        return;
    }
    if (!entries_are_sound(m)) return;
    raft_become_follower(r, m->from, fx);
    r->leader_contact_ms = r->now_ms;
    r->fast_prevotes = 0;
    raft_election_ended(r);
    bool is_new_round = m->round > r->leader_round;
    r->leader_round = max_u64(r->leader_round, m->round);
    raft_reset_election_timer(r);
    if (!position_matches(r, m)) {
        if (m->seq <= r->commit && m->seq_term != 0) {
            raft_fail(r, "the leader's log differs from committed records", fx);
        } else {
            raft_reject_append(r, m, fx);
        }
        return;
    }
    bool accepted;
    if (!take_entries(r, m, &accepted, fx)) return;
    uint64_t end = m->n_entries > 0 ? m->entries[m->n_entries - 1].last_seq : m->seq;
    r->matched = max_u64(r->matched, end);
    /* A follower commits only blocks that match (figure 2, AppendEntries, step 5). */
    uint64_t commit = min_u64(m->commit_seq, r->matched);
    if (commit == m->commit_seq) r->current_until_ms = r->now_ms + RAFT_CURRENT_MS;
    if (commit > r->commit) {
        r->commit = commit;
        raft_fx_push(fx, RAFT_FX_COMMIT)->commit.seq = commit;
    }
    /* The reply to blocks is sent once they are durable, but a new round does not wait for the
     * disk. An empty message with a known round only carries the commit seq, and needs no reply. */
    if (is_new_round || (!accepted && m->n_entries > 0)) send_accept(r, m->round, fx);
}
