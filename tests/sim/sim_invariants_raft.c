/* sim_invariants_raft.c: the invariants of the raft core, and of the members that it counts. */
#include "sim_invariants_impl.h"

static bool has_majority(uint32_t voters, uint32_t set) {
    return 2 * __builtin_popcount(voters & set) > __builtin_popcount(voters);
}

/* Does not call raft_is_quorum, which is under test. */
static bool is_quorum(const struct raft_members *m, uint32_t set) {
    return has_majority(m->voters, set) && (!m->old_voters || has_majority(m->old_voters, set));
}

static void check_vote(const struct raft *r, const struct core_before *before) {
    bool is_saved = r->saved_term == r->term && r->saved_vote == r->vote;
    ORDERED("the term never falls", before->term, r->term);
    ORDERED("the saved term follows the term", before->saved_term, r->saved_term, r->requested_term,
            r->term);
    if (r->term == before->term && before->vote)
        EQUAL("a vote lasts for its term", r->vote, before->vote);
    if (r->term == before->term && before->leader && r->leader)
        EQUAL("a term has one leader", r->leader, before->leader);
    if (is_saved) EQUAL("messages wait only for an unsaved vote", r->n_held, 0);
    for (unsigned i = 0; i < r->n_held; i++)
        EQUAL("held messages belong to the present term", r->held[i].term, r->term);
    if (r->role == RAFT_LEADER) ALWAYS("a leader has saved its vote", is_saved);
    if (r->role == RAFT_LEADER || r->role == RAFT_CANDIDATE)
        EQUAL("a candidate or leader has voted for itself", r->vote, r->config.self);
}

static void check_role(const struct raft *r) {
    EQUAL("only a leader names itself as the leader", r->role == RAFT_LEADER,
          r->leader == r->config.self);
    if (r->role != RAFT_FOLLOWER)
        ALWAYS("only voters campaign and lead", raft_all_voters(r) & raft_self(r));
    if (r->role == RAFT_PRECANDIDATE || r->role == RAFT_CANDIDATE)
        EQUAL("a member that campaigns follows no leader", r->leader, 0);
    if (r->role == RAFT_LEADER) return;
    ALWAYS("only a leader confirms reads or transfers leadership",
           !r->n_reads && !r->read_round && !r->transfer_to);
    if (r->leader)
        ORDERED("a follower commits only records that match the leader's", r->commit, r->matched,
                r->log.last_seq);
}

static void check_positions(const struct raft *r, const struct core_before *before) {
    ORDERED("only committed records are trimmed", before->base_seq, r->log.base_seq, r->commit);
    ORDERED("the commit seq rises within the log", before->commit_seq, r->commit, r->log.last_seq);
    ORDERED("the durable seq lies in the log", r->log.base_seq, r->persisted, r->log.last_seq);
    ORDERED("the round never falls", before->round, r->round);
    ORDERED("the CONFIGs lie in the log, in order", r->previous.seq, r->current.seq,
            r->log.last_seq);
    if (r->epoch != before->epoch) {
        EQUAL("a truncation begins the next epoch", r->epoch, before->epoch + 1);
        return;
    }
    ORDERED("only a truncation shortens the log", before->last_seq, r->log.last_seq);
    ORDERED("only a truncation lowers the durable seq", before->persisted_seq, r->persisted);
}

static void check_followers(const struct raft *r) {
    for (unsigned i = 0; i < r->current.members.n; i++) {
        const struct peer *p = &r->peers[i];
        if (i == r->self_index) continue;
        EQUAL("progress belongs to a directory", p->id, r->current.members.ids[i]);
        EQUAL("a member without a vote is a learner", p->learner, !(raft_all_voters(r) >> i & 1));
        ORDERED("the progress of a follower lies in the leader's log",
                max_u64(p->match, p->streaming ? p->sent : p->probe_seq), r->log.last_seq);
        ORDERED("a follower answers only rounds that have begun", p->acked_round, r->round);
    }
}

static void check_new_commit(const struct raft *r, const struct core_before *before) {
    uint32_t durable = 0;
    EQUAL("a leader commits only by a record of its term", raft_term_at(r, r->commit), r->term);
    if (r->current.seq > before->last_seq) return; /* the step has also replaced the voters */
    for (unsigned i = 0; i < r->current.members.n; i++)
        if ((i == r->self_index ? r->persisted : r->peers[i].match) >= r->commit)
            durable |= 1u << i;
    ALWAYS("a commit needs a durable quorum", is_quorum(&r->current.members, durable));
}

static void check_leader(const struct raft *r, const struct core_before *before) {
    if (before->role != RAFT_LEADER)
        ALWAYS("a new leader has the votes of a quorum", is_quorum(&r->current.members, r->votes));
    if (r->commit > before->commit_seq) check_new_commit(r, before);
    check_followers(r);
    if (r->n_reads == 0) return;
    const struct raft_read *oldest = &r->reads[r->reads_head];
    const struct raft_read *newest = &r->reads[(r->reads_head + r->n_reads - 1) % RAFT_MAX_READS];
    ALWAYS("only a ready leader confirms reads", raft_ready(r) && r->n_reads <= RAFT_MAX_READS);
    ORDERED("a read index is a commit seq", oldest->seq, newest->seq, r->commit);
    ORDERED("a round runs while reads wait", 1, oldest->round, r->read_round, r->round);
}

void invariants_raft(const struct raft *r, const struct core_before *before) {
    check_vote(r, before);
    check_role(r);
    check_positions(r, before);
    if (r->role == RAFT_LEADER) check_leader(r, before);
}

size_t invariants_members(const struct core *c) {
    const struct config *config = &c->members.current.config;
    const struct raft_members *counted = &c->raft->current.members;
    if (counted->n == 0) return 0; /* a new member whose log has no CONFIG yet */
    ALWAYS("the members are distinct, and include a voter", raft_members_are_valid(counted));
    EQUAL("the newest CONFIG is in force", counted->n, config->n_members);
    for (const struct config_member *m = config->members; m < config->members + counted->n; m++) {
        int i = raft_members_find(counted, m->incarnation);
        ALWAYS("the newest CONFIG is in force", i >= 0);
        EQUAL("the CONFIG names the voters", (bool)(counted->voters >> i & 1),
              m->role == MEMBER_VOTER || m->role == MEMBER_INCOMING);
        EQUAL("outgoing voters count during a change", (bool)(raft_all_voters(c->raft) >> i & 1),
              config_votes(m));
    }
    ORDERED("the CONFIGs lie in the log, in order", c->members.previous.seq, c->members.current.seq,
            c->raft->log.last_seq);
    if (raft_ready(c->raft))
        ORDERED("only the newest CONFIG is uncommitted", c->members.previous.seq, c->raft->commit);
    return counted->n;
}
