/* Elections. Sections and figures are those of the Raft paper (README.md). The rules that the
 * CHECKs name are those of "What must always hold" in docs/internals/architecture.md. */
#include "raft/raft_impl.h"

#include "base/check.h"
#include "base/clock.h"

enum {
    FAST_PREVOTES = 6,
    MAX_SAVE_TIMES = 32, /* limit of the time for which a slow disk is allowed, in election_ms: a
                            vote takes several syncs */
    MAX_PATIENCE = 4,    /* elections last for at most 2^4 times the usual time */
    LATE_ELECTIONS = 10  /* an incomplete member campaigns only if there was no leader for so many
                           times election_ms */
};

void raft_reset_election_timer(struct raft *r) {
    uint64_t election_ms = r->config.election_ms;
    r->election_due_ms =
        r->now_ms + (rng_between(&r->rng, election_ms, 2 * election_ms - 1) << r->patience);
    uint64_t late_ms = r->leader_contact_ms + LATE_ELECTIONS * election_ms;
    if (r->is_incomplete && r->election_due_ms < late_ms) r->election_due_ms = late_ms;
}

static bool is_slow(const struct raft *r, uint64_t save_ms) {
    return save_ms >= r->config.election_ms / 4;
}

/* Gives an election more time if this member's disk is slow: each vote waits for a disk, and the
 * others are probably as slow. They began to save their votes at about the same time, so they need
 * little more. Without this, the members would begin a new term before the votes of the last one
 * arrive, and never elect a leader. Disks of usual speed change nothing. A member that has not
 * voted does not wait: it may be the only one that can win. */
static void allow_for_disk(struct raft *r) {
    uint64_t save_ms = r->vote_save_ms, limit_ms = MAX_SAVE_TIMES * (uint64_t)r->config.election_ms;
    if (r->vote == 0 || !is_slow(r, save_ms)) return;
    if (save_ms > limit_ms) save_ms = limit_ms;
    uint64_t due_ms = r->now_ms + rng_between(&r->rng, save_ms, 2 * save_ms);
    if (r->election_due_ms < due_ms) r->election_due_ms = due_ms;
}

/* Shortens the time to the next pre-vote. */
static void prevote_soon(struct raft *r) {
    if (r->is_incomplete) return;
    uint64_t heartbeat_ms = r->config.heartbeat_ms;
    uint64_t due_ms = r->now_ms + rng_between(&r->rng, heartbeat_ms / 4, 2 * heartbeat_ms);
    if (due_ms < r->election_due_ms) r->election_due_ms = due_ms;
}

/* The connection to the leader normally breaks because the leader's process has ended. If it has
 * not, early pre-votes are harmless: the other members still receive heartbeats, and reject
 * them. */
void raft_leader_lost(struct raft *r) {
    r->fast_prevotes = FAST_PREVOTES;
    prevote_soon(r);
}

void raft_announce_role(struct raft *r, struct raft_effects *fx) {
    if (r->role == r->announced_role && r->term == r->announced_term &&
        r->leader == r->announced_leader)
        return;
    struct raft_effect *effect = raft_fx_push(fx, RAFT_FX_ANNOUNCE);
    effect->announce.role = r->announced_role = r->role;
    effect->announce.term = r->announced_term = r->term;
    effect->announce.leader = r->announced_leader = r->leader;
}

static bool request_is_done(const struct raft *r) {
    return r->saved_term == r->requested_term && r->saved_vote == r->requested_vote;
}

/* Term and vote are persistent state, which is saved before any reply (figure 2). */
void raft_save_vote(struct raft *r, struct raft_effects *fx) {
    if (r->term == r->requested_term && r->vote == r->requested_vote) return;
    /* Rule 2: a second vote in a term could give it two leaders. */
    CHECK(r->term != r->requested_term || r->requested_vote == 0);
    if (request_is_done(r)) r->vote_since_ms = r->now_ms;
    struct raft_effect *effect = raft_fx_push(fx, RAFT_FX_SAVE_VOTE);
    effect->save_vote.term = r->requested_term = r->term;
    effect->save_vote.vote = r->requested_vote = r->vote;
}

uint64_t raft_saving_ms(const struct raft *r) {
    return request_is_done(r) ? 0 : r->now_ms - r->vote_since_ms;
}

bool raft_vote_is_saved(const struct raft *r) {
    return r->saved_term == r->term && r->saved_vote == r->vote;
}

bool raft_leader_is_alive(const struct raft *r) {
    /* A leader steps down when it loses contact to a majority, so this one is alive. */
    if (r->role == RAFT_LEADER) return true;
    if (r->fast_prevotes > 0) return false;
    return r->leader != 0 && r->now_ms - r->leader_contact_ms < r->config.election_ms;
}

/* Returns true if the candidate's log ends in a later term, or in the same term and is no shorter.
 * This election restriction gives each leader all committed records (5.4.1). */
static bool is_up_to_date(const struct raft *r, const struct raft_msg *candidate) {
    uint64_t last_term = raft_log_last_term(&r->log);
    if (candidate->seq_term != last_term) return candidate->seq_term > last_term;
    return candidate->seq >= r->log.last_seq;
}

void raft_become_follower(struct raft *r, uint64_t leader, struct raft_effects *fx) {
    if (r->role == RAFT_LEADER) {
        raft_stop_leading(r, fx);
        raft_reset_election_timer(r);
    }
    if (leader != r->leader) {
        /* every later leader has all committed blocks */
        r->matched = r->commit;
        r->leader_round = 0;
    }
    r->role = RAFT_FOLLOWER;
    r->leader = leader;
    raft_announce_role(r, fx);
}

void raft_election_ended(struct raft *r) {
    r->patience = 0;
    r->is_leaderless = false;
}

/* If the last term had no leader, votes did not arrive in time: disks or links may be slow, or
 * several members campaigned at once. Each such term doubles the time that all members leave to the
 * next election. */
static void begin_term(struct raft *r, uint64_t term) {
    if (r->is_leaderless && r->patience < MAX_PATIENCE) r->patience++;
    r->is_leaderless = true;
    r->term = term;
}

void raft_raise_term(struct raft *r, uint64_t term, struct raft_effects *fx) {
    begin_term(r, term);
    r->vote = 0;
    r->n_held = 0; /* the messages belong to an older term */
    raft_become_follower(r, 0, fx);
}

static void request_votes(struct raft *r, enum raft_msg_type type, uint64_t term, bool transfer,
                          struct raft_effects *fx) {
    uint32_t others = raft_all_voters(r) & ~raft_self(r);
    for (unsigned i = 0; i < r->current.members.n; i++) {
        if (!(others >> i & 1)) continue;
        struct raft_msg msg = raft_msg_to(r, type, r->current.members.ids[i]);
        msg.term = term;
        msg.seq = r->log.last_seq;
        msg.seq_term = raft_log_last_term(&r->log);
        msg.transfer = transfer;
        raft_send(r, &msg, fx);
    }
}

/* Returns true if a majority has voted for this member (5.2); in a change, one of each set (6). */
static bool has_won(const struct raft *r) {
    return raft_is_quorum(r, r->votes);
}

/* Ignores members that are not in force. Votes of learners are noted, but do not count. */
static void add_vote(struct raft *r, uint64_t from) {
    int i = raft_member_index(r, from);
    if (i >= 0) r->votes |= 1u << i;
}

/* Only voters campaign, according to the members in force here. That includes old voters, because
 * the others may have shorter logs. */
static bool may_campaign(const struct raft *r) {
    return (raft_all_voters(r) & raft_self(r)) != 0;
}

void raft_campaign(struct raft *r, bool transfer, struct raft_effects *fx) {
    begin_term(r, r->term + 1);
    r->vote = r->config.self;
    r->n_held = 0;
    r->role = RAFT_CANDIDATE;
    r->leader = 0;
    r->votes = 0; /* the candidate's own vote counts once it is durable */
    raft_reset_election_timer(r);
    raft_announce_role(r, fx);
    raft_save_vote(r, fx);
    request_votes(r, RAFT_VOTE, r->term, transfer, fx);
}

static void pre_campaign(struct raft *r, struct raft_effects *fx) {
    r->votes = raft_self(r);
    if (has_won(r)) { /* the only voter */
        raft_campaign(r, false, fx);
        return;
    }
    r->role = RAFT_PRECANDIDATE;
    r->leader = 0;
    r->has_yielded = false;
    raft_reset_election_timer(r);
    if (r->fast_prevotes > 0 && --r->fast_prevotes > 0) prevote_soon(r);
    raft_announce_role(r, fx);
    request_votes(r, RAFT_PREVOTE, r->term + 1, false, fx);
}

/* Returns true if a new term would not help, because the vote for this one waits for the disk. */
static bool waits_for_disk(const struct raft *r) {
    if (raft_vote_is_saved(r)) return false;
    return r->role == RAFT_CANDIDATE || is_slow(r, r->now_ms - r->vote_since_ms);
}

void raft_election_tick(struct raft *r, struct raft_effects *fx) {
    if (r->now_ms < r->election_due_ms) return;
    if (!may_campaign(r)) {
        raft_become_follower(r, 0, fx);
        raft_reset_election_timer(r);
    } else if (waits_for_disk(r)) {
        raft_reset_election_timer(r);
    } else {
        pre_campaign(r, fx);
    }
}

static void become_leader(struct raft *r, struct raft_effects *fx) {
    CHECK(raft_vote_is_saved(r) && r->vote == r->config.self); /* rule 2: one leader in a term */
    r->role = RAFT_LEADER;
    r->leader = r->config.self;
    raft_election_ended(r);
    raft_announce_role(r, fx);
    raft_fx_push(fx, RAFT_FX_LEAD);
    raft_start_leading(r, fx);
}

static void release_held(struct raft *r, struct raft_effects *fx) {
    for (unsigned i = 0; i < r->n_held; i++) raft_send(r, &r->held[i], fx);
    r->n_held = 0;
}

void raft_on_vote_saved(struct raft *r, uint64_t term, uint64_t vote, struct raft_effects *fx) {
    if (term < r->saved_term || (term == r->saved_term && vote == 0)) return;
    r->saved_term = term;
    r->saved_vote = vote;
    if (!raft_vote_is_saved(r)) return;
    r->vote_save_ms = r->now_ms - r->vote_since_ms;
    allow_for_disk(r);
    release_held(r, fx);
    if (r->role != RAFT_CANDIDATE) return;
    r->votes |= raft_self(r);
    if (has_won(r)) become_leader(r, fx);
}

/* If elections fail, members campaign one after the other. Each one gives way only once before its
 * own turn. Otherwise a member that cannot win, because it lacks connections, would stop the
 * others. */
static void give_way(struct raft *r) {
    if (r->patience == 0 || r->has_yielded) return;
    r->has_yielded = true;
    raft_reset_election_timer(r);
}

void raft_on_prevote(struct raft *r, const struct raft_msg *m, struct raft_effects *fx) {
    struct raft_msg reply = raft_msg_to(r, RAFT_PREVOTE_REPLY, m->from);
    reply.ok =
        m->term > r->term && is_up_to_date(r, m) && (m->transfer || !raft_leader_is_alive(r));
    if (reply.ok) reply.term = m->term; /* a rejection carries the current term */
    if (reply.ok) give_way(r);
    raft_send(r, &reply, fx);
}

void raft_on_prevote_reply(struct raft *r, const struct raft_msg *m, struct raft_effects *fx) {
    if (r->role != RAFT_PRECANDIDATE || !m->ok || m->term != r->term + 1) return;
    add_vote(r, m->from);
    if (has_won(r)) raft_campaign(r, false, fx);
}

/* Grants at most one vote in a term (5.2; figure 2, RequestVote). Rejects the vote if the term of
 * the message differs from r->term. In that case the message is outdated, or its term was not
 * adopted because the leader is alive. */
void raft_on_vote(struct raft *r, const struct raft_msg *m, struct raft_effects *fx) {
    struct raft_msg reply = raft_msg_to(r, RAFT_VOTE_REPLY, m->from);
    reply.ok = m->term == r->term && r->leader == 0 && (r->vote == 0 || r->vote == m->from) &&
               is_up_to_date(r, m);
    if (reply.ok) {
        r->vote = m->from;
        raft_become_follower(r, 0, fx);
        raft_reset_election_timer(r);
    }
    raft_save_vote(r, fx);
    raft_send(r, &reply, fx);
}

void raft_on_vote_reply(struct raft *r, const struct raft_msg *m, struct raft_effects *fx) {
    if (r->role != RAFT_CANDIDATE || !m->ok || !raft_vote_is_saved(r)) return;
    add_vote(r, m->from);
    if (has_won(r)) become_leader(r, fx);
}

void raft_on_timeout_now(struct raft *r, const struct raft_msg *m, struct raft_effects *fx) {
    if (r->role == RAFT_FOLLOWER && r->leader == m->from && !r->is_incomplete && may_campaign(r))
        raft_campaign(r, true, fx);
}

void raft_on_step_down(struct raft *r, struct raft_effects *fx) {
    if (r->role != RAFT_LEADER) return;
    raft_become_follower(r, 0, fx);
    r->election_due_ms += 2 * (uint64_t)r->config.election_ms; /* let the others campaign first */
}
