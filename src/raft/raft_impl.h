/* raft_impl.h: internal declarations of raft/. Other modules must not include it.
 *   raft.c         construction, dispatch, time, queries, effects
 *   members.c      the members in force, quorums
 *   election.c     terms, votes, campaigns
 *   replication.c  matching logs, streams, acknowledgement, commit, transfer
 *   reads.c        read index
 *   raft_log.c     positions and terms of the log */
#ifndef RAFT_RAFT_IMPL_H
#define RAFT_RAFT_IMPL_H

#include "raft/raft.h"

enum { RAFT_MAX_READS = 1024, RAFT_MAX_HELD = 4 * RAFT_MAX_MEMBERS };

/* ---- Positions and terms of the log (raft_log.c). A position is the end of a block. */
struct position {
    uint64_t seq, term;
};

struct raft_log {
    struct term_runs runs; /* of base_seq + 1 .. last_seq */
    uint64_t base_seq, base_term, last_seq;
};

/* Returns false if out of memory. Ignores runs that end at or below the base. */
bool raft_log_init(struct raft_log *log, const struct raft_start *start);
void raft_log_free(struct raft_log *log);
/* Appends an entry. It must follow the last one, and its term must not be lower. */
void raft_log_append(struct raft_log *log, const struct raft_entry *entry);
void raft_log_truncate_tail(struct raft_log *log, uint64_t seq);
void raft_log_set_base(struct raft_log *log, uint64_t base_seq, uint64_t base_term);
/* Returns the term at seq, 0 outside [base_seq, last_seq]. */
uint64_t raft_log_term_at(const struct raft_log *log, uint64_t seq);
uint64_t raft_log_last_term(const struct raft_log *log);
/* Returns the position that a follower reports after `probe` did not match: the highest one at or
 * below probe.seq whose term is at most probe.term. No position above it can match. */
struct position raft_log_reject_hint(const struct raft_log *log, struct position probe);
/* Returns the seq that a leader probes after a rejection with that hint. It is the end of a block
 * of this log, and lower than the previous probe unless that was at the base. */
uint64_t raft_log_next_probe(const struct raft_log *log, struct position hint);

/* ---- State */

/* Another member, as seen by the leader. */
struct peer {
    uint64_t id;
    uint64_t match;        /* the peer's log matches and is durable up to here */
    uint64_t sent;         /* while streaming: last seq that was sent */
    uint64_t probe_seq;    /* while probing: position of the last probe */
    uint64_t probe_round;  /* round of the last probe; rejections of other rounds are ignored */
    uint64_t stream_round; /* round in which the stream started; rejections of older rounds are
                              ignored */
    uint64_t acked_round;  /* highest round that the peer has answered in this term */
    uint64_t reply_ms;     /* time of its last reply; of the start if it has not replied */
    bool replied, streaming;
    bool learner; /* receives only committed blocks */
};

struct raft_read {
    uint64_t context, seq;
    uint64_t round; /* round that a quorum must answer; 0: no round has started since the
                       request */
};

struct raft {
    struct raft_config config;
    struct raft_members_at current;  /* the members in force */
    struct raft_members_at previous; /* in force again if the tail with `current` is truncated. Its
                                        CONFIG is committed */
    unsigned self_index; /* in the members in force; RAFT_MAX_MEMBERS, which no set contains, if
                            this member is not listed */
    uint64_t rng, now_ms;
    bool is_incomplete, dead; /* dead: a FATAL effect was returned */

    uint64_t term, vote;
    uint64_t requested_term, requested_vote; /* values of the last SAVE_VOTE */
    uint64_t saved_term, saved_vote;         /* durable values */
    uint64_t vote_since_ms;                  /* time since which a vote has been waiting */
    uint64_t vote_save_ms;                   /* how long the last one took */
    struct raft_msg held[RAFT_MAX_HELD];     /* messages that wait until (term, vote) is durable, in
                                                the order of recipient and type */
    unsigned n_held;

    enum raft_role role;
    uint64_t leader;
    enum raft_role announced_role; /* values of the last ANNOUNCE */
    uint64_t announced_term, announced_leader;
    uint32_t votes; /* of a candidate or precandidate: the members that granted their vote */
    uint64_t election_due_ms;
    bool is_leaderless; /* no leader of this term is known yet */
    unsigned patience;  /* number of the last terms without a leader, up to a limit */
    bool has_yielded;   /* to another member's pre-vote, since this one's last */

    struct raft_log log;
    uint64_t commit, persisted, epoch;

    /* follower */
    uint64_t matched;           /* the log matches the leader's up to here, durable or not */
    uint64_t leader_contact_ms; /* time of the last leader's last message, or of the start */
    uint64_t current_until_ms;  /* see raft_is_current */
    uint64_t leader_round;      /* highest round received from the leader */
    unsigned fast_prevotes;     /* number of early pre-votes still to be sent after the connection
                                   to the leader broke */

    /* leader */
    struct peer peers[RAFT_MAX_MEMBERS]; /* in the order of the members in force */
    uint64_t round, heartbeat_due_ms;
    uint64_t transfer_to, transfer_due_ms;
    struct raft_read reads[RAFT_MAX_READS]; /* a ring, oldest at reads_head */
    size_t reads_head, n_reads;
    uint64_t read_round; /* round that reads wait for; 0: none */
};

/* ---- raft.c */

/* Appends an effect; the caller sets the fields of its type. */
struct raft_effect *raft_fx_push(struct raft_effects *fx, enum raft_effect_type type);
struct raft_msg raft_msg_to(const struct raft *r, enum raft_msg_type type, uint64_t to);
/* Sends a message, or holds it back until the term and vote that it depends on are durable. */
void raft_send(struct raft *r, const struct raft_msg *msg, struct raft_effects *fx);
/* Adds the effect FATAL. Later steps do nothing. `text` must be static. */
void raft_fail(struct raft *r, const char *text, struct raft_effects *fx);

/* ---- members.c. Bit i of a set and element i of an array stand for member i of those in force. */

void raft_start_members(struct raft *r, const struct raft_start *start);
/* Puts the members of a new CONFIG in force. Returns false if they are in force already. */
bool raft_add_members(struct raft *r, uint64_t seq, const struct raft_members *members);
/* Restores the previous members if the log above seq, which is truncated, has the CONFIG. */
void raft_members_truncate_tail(struct raft *r, uint64_t seq);
static inline int raft_member_index(const struct raft *r, uint64_t id) {
    return raft_members_find(&r->current.members, id);
}
static inline uint32_t raft_self(const struct raft *r) {
    return 1u << r->self_index;
}
static inline uint32_t raft_all_voters(const struct raft *r) {
    return r->current.members.voters | r->current.members.old_voters;
}
static inline unsigned raft_majority(unsigned n_voters) {
    return n_voters / 2 + 1;
}
/* Returns the largest value that a quorum has reached. */
uint64_t raft_quorum_value(const struct raft *r, const uint64_t *values);

/* ---- election.c */

void raft_reset_election_timer(struct raft *r);
/* Shortens the wait for an election after the connection to the leader broke. */
void raft_leader_lost(struct raft *r);
/* Adds the effect ANNOUNCE if role, term or leader changed. */
void raft_announce_role(struct raft *r, struct raft_effects *fx);
/* Adds the effect SAVE_VOTE if term or vote changed. */
void raft_save_vote(struct raft *r, struct raft_effects *fx);
bool raft_vote_is_saved(const struct raft *r);
bool raft_leader_is_alive(const struct raft *r);
/* Notes that this term has a leader. */
void raft_election_ended(struct raft *r);
void raft_raise_term(struct raft *r, uint64_t term, struct raft_effects *fx);
/* Becomes or stays a follower in this term. leader 0: unknown. */
void raft_become_follower(struct raft *r, uint64_t leader, struct raft_effects *fx);
void raft_election_tick(struct raft *r, struct raft_effects *fx);
/* Starts an election. `transfer`: the leader has requested it. */
void raft_campaign(struct raft *r, bool transfer, struct raft_effects *fx);
void raft_on_vote_saved(struct raft *r, uint64_t term, uint64_t vote, struct raft_effects *fx);
void raft_on_prevote(struct raft *r, const struct raft_msg *m, struct raft_effects *fx);
void raft_on_prevote_reply(struct raft *r, const struct raft_msg *m, struct raft_effects *fx);
void raft_on_vote(struct raft *r, const struct raft_msg *m, struct raft_effects *fx);
void raft_on_vote_reply(struct raft *r, const struct raft_msg *m, struct raft_effects *fx);
void raft_on_timeout_now(struct raft *r, const struct raft_msg *m, struct raft_effects *fx);
void raft_on_step_down(struct raft *r, struct raft_effects *fx);

/* ---- replication.c */

void raft_start_leading(struct raft *r, struct raft_effects *fx);
void raft_stop_leading(struct raft *r, struct raft_effects *fx);
void raft_leader_tick(struct raft *r, struct raft_effects *fx);
/* Starts a new round: sends an empty APPEND to every peer. */
void raft_broadcast_round(struct raft *r, struct raft_effects *fx);
void raft_on_receiving(struct raft *r, struct raft_effects *fx);
void raft_on_append(struct raft *r, const struct raft_msg *m, struct raft_effects *fx);
void raft_reject_append(struct raft *r, const struct raft_msg *m, struct raft_effects *fx);
void raft_on_append_reply(struct raft *r, const struct raft_msg *m, struct raft_effects *fx);
void raft_on_appended(struct raft *r, const struct raft_entry *entry, struct raft_effects *fx);
void raft_on_persisted(struct raft *r, uint64_t seq, uint64_t epoch, struct raft_effects *fx);
void raft_on_sent(struct raft *r, uint64_t peer, uint64_t seq);
void raft_on_disconnected(struct raft *r, uint64_t peer, struct raft_effects *fx);
void raft_on_transfer(struct raft *r, uint64_t peer, struct raft_effects *fx);

/* ---- reads.c */

void raft_on_read(struct raft *r, uint64_t context, struct raft_effects *fx);
/* Assigns the new round to all reads that wait for one. */
void raft_reads_round_started(struct raft *r);
/* Answers the reads whose round a quorum has answered. */
void raft_reads_confirm(struct raft *r, struct raft_effects *fx);
void raft_reads_fail(struct raft *r, struct raft_effects *fx);

#endif
