/* raft.h: the consensus core, a pure state machine. raft_step takes one event and returns the
 * effects that the caller must carry out. The core does no I/O, has no clock and no threads, and
 * holds no entries: it stores only the positions and terms of the log.
 *
 * README.md in this directory describes how a caller uses it, and the differences from the
 * published Raft algorithm.
 *
 * A seq numbers a record. An entry is a block of records, and a position is the end of a block: the
 * seq of its last record, with its term. */
#ifndef RAFT_RAFT_H
#define RAFT_RAFT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/term_runs.h"

struct raft;

enum { RAFT_MAX_MEMBERS = 16 }; /* 15 members, and one more that replaces one of them */

/* The members of the cluster, as a CONFIG record lists them. In a set, bit i stands for ids[i].
 * While the voters change, every decision needs a majority of both sets. A member in neither set is
 * a learner: its vote does not count, and it receives only committed blocks. */
struct raft_members {
    uint64_t ids[RAFT_MAX_MEMBERS]; /* in ascending order, not 0 */
    unsigned n;
    uint32_t voters;
    uint32_t old_voters; /* the voters before the change in progress; 0: there is no change */
};

struct raft_members_at {
    uint64_t seq; /* end of the block with the CONFIG */
    struct raft_members members;
};

struct raft_entry { /* one block */
    uint64_t first_seq, last_seq, term;
    const struct raft_members *members; /* the last CONFIG in the block, which must be valid; NULL:
                                           none. Borrowed */
};

struct raft_config {
    uint64_t self;
    uint32_t heartbeat_ms; /* maximum time between two messages of a leader */
    uint32_t election_ms;  /* timeouts are random values in [election_ms, 2 * election_ms) */
    uint64_t seed;         /* for the random timeouts */
};

/* The state on disk when the process starts. The whole log is durable at that time. */
struct raft_start {
    uint64_t term, voted_for;
    uint64_t base_seq, base_term; /* the position before the first record, which is committed */
    uint64_t last_seq;            /* equals base_seq if the log is empty */
    const struct term_run *runs;  /* terms of base_seq + 1 .. last_seq; copied */
    size_t n_runs;
    uint64_t commit_seq; /* known to be committed, for example the applied seq of the store */
    /* The newest CONFIG in the log, preceded by the one before it unless that is unknown. Copied.
     * If there is none, this member follows any leader and does not campaign. */
    const struct raft_members_at *members;
    size_t n_members;
    uint64_t now_ms;
    bool is_incomplete; /* this member could lead, but not serve. Until COMPLETE, it campaigns only
                           if no other member leads for a long time */
};

enum raft_msg_type {
    RAFT_PREVOTE,
    RAFT_PREVOTE_REPLY,
    RAFT_VOTE,
    RAFT_VOTE_REPLY,
    RAFT_APPEND,
    RAFT_APPEND_REPLY,
    RAFT_TIMEOUT_NOW
};

struct raft_msg {
    enum raft_msg_type type;
    uint64_t from, to, term;
    /* A position in the sender's log.
     *   PREVOTE, VOTE    its end
     *   APPEND           the position before the entries; without entries (heartbeat, probe) the
     *                    position up to which the follower should have the log
     *   APPEND_REPLY     only if it rejects: a position at or below the one in the APPEND. No
     *                    higher position can match */
    uint64_t seq, seq_term;
    /* APPEND_REPLY, only if it accepts */
    uint64_t durable_seq; /* the log matches the leader's and is durable up to here */
    uint64_t match_seq;   /* the log matches the leader's up to here, durable or not */
    uint64_t commit_seq;  /* APPEND, APPEND_REPLY: last seq that the sender knows to be committed */
    /* APPEND: number of the leader's round, which the reply repeats. With the replies of a
     * majority, the leader proves that it still leads (check-quorum, read index). A follower does
     * not reply to a heartbeat that matches its log if it has already received that round. */
    uint64_t round;
    bool ok;       /* in replies: true if the vote was granted or the append accepted */
    bool transfer; /* PREVOTE, VOTE: the leader requested this election */
    /* APPEND that was received: the blocks of the message, which follow position (seq, seq_term).
     * Borrowed. */
    const struct raft_entry *entries;
    size_t n_entries;
};

enum raft_event_type {
    RAFT_EV_TICK,         /* time has passed; needed at least every heartbeat_ms / 2 */
    RAFT_EV_MESSAGE,      /* a message arrived */
    RAFT_EV_APPENDED,     /* this leader appended a block to its log */
    RAFT_EV_PERSISTED,    /* the log is durable up to seq. epoch: that of the write, or of the
                             completed TRUNCATE_TAIL */
    RAFT_EV_VOTE_SAVED,   /* SAVE_VOTE is completed */
    RAFT_EV_SENT,         /* blocks up to seq were sent to the peer. An APPEND sent later must not
                             overtake them */
    RAFT_EV_DISCONNECTED, /* the connection to the peer broke; messages may be lost */
    RAFT_EV_RECEIVING,    /* a long message of the leader is arriving, which delays heartbeats */
    RAFT_EV_TRANSFER,     /* transfer leadership to the peer, a voter; 0: to the voter with the
                             longest log */
    RAFT_EV_READ,         /* a client needs a read index; the result is READ_OK or READ_FAIL,
                             perhaps in a later step */
    RAFT_EV_STEP_DOWN,    /* step down, for example because the disk stalls */
    RAFT_EV_COMPLETE      /* from now on this member can serve as a leader */
};

struct raft_event {
    enum raft_event_type type;
    uint64_t now_ms; /* current time, set for every type. The core ignores a time that is earlier
                        than the last one */
    union {
        const struct raft_msg *message; /* borrowed */
        struct raft_entry appended;
        struct {
            uint64_t seq, epoch;
        } persisted;
        struct {
            uint64_t term, vote;
        } vote_saved;
        struct {
            uint64_t peer, seq;
        } sent;
        struct {
            uint64_t peer;
        } disconnected, transfer;
        struct {
            uint64_t context; /* returned with READ_OK or READ_FAIL */
        } read;
    };
};

enum raft_role { RAFT_FOLLOWER, RAFT_PRECANDIDATE, RAFT_CANDIDATE, RAFT_LEADER };
/* Returns "follower", "precandidate", "candidate" or "leader", for logs, JSON and metrics. */
const char *raft_role_name(enum raft_role role);

enum raft_effect_type {
    RAFT_FX_SEND,          /* send this message. It never has entries: blocks are sent by streams */
    RAFT_FX_SAVE_VOTE,     /* make term and vote durable, then report VOTE_SAVED */
    RAFT_FX_ANNOUNCE,      /* role, term or leader changed; leader 0: unknown */
    RAFT_FX_LEAD,          /* this member became leader: append a TERM record at once */
    RAFT_FX_START_STREAM,  /* the peer's log matches up to match_seq: send it all blocks after that,
                              and each new one, with headers from raft_append_header. If
                              committed_only is set, send a block only after its COMMIT. Restarts a
                              stream that exists */
    RAFT_FX_STOP_STREAM,   /* send no more blocks to the peer */
    RAFT_FX_LOST,          /* the peer lacks blocks that it has acknowledged as durable */
    RAFT_FX_ACKED,         /* the peer's log matches and is durable up to seq. During a stream,
                              repeated even if seq is unchanged. seq may decrease, because replies
                              can be reordered */
    RAFT_FX_END_CHANGE,    /* the members in force have old voters, and are committed: append a
                              CONFIG without the old voters. Repeated until that is done */
    RAFT_FX_TRUNCATE_TAIL, /* drop all records above keep_seq. Later writes have the new epoch. Once
                              this is durable, report PERSISTED with keep_seq and epoch */
    RAFT_FX_ACCEPT,        /* append entries[first] to entries[end - 1] of the current message. The
                              leader gets its reply when they are PERSISTED */
    RAFT_FX_COMMIT,        /* all records up to seq are committed */
    RAFT_FX_READ_OK,       /* reads at seq are linearizable */
    RAFT_FX_READ_FAIL,     /* this member is not the leader, not raft_ready, or too many reads
                              wait */
    RAFT_FX_FATAL          /* an invariant is broken: stop. Later steps do nothing */
};

struct raft_effect {
    enum raft_effect_type type;
    union {
        struct raft_msg send;
        struct {
            uint64_t term, vote;
        } save_vote;
        struct {
            enum raft_role role;
            uint64_t term, leader;
        } announce;
        struct {
            uint64_t peer, match_seq;
            bool committed_only;
        } start_stream;
        struct {
            uint64_t peer;
        } stop_stream;
        struct {
            uint64_t peer, seq;
        } acked;
        struct {
            uint64_t peer, had_seq, has_seq;
        } lost;
        struct {
            uint64_t keep_seq, epoch;
        } truncate_tail;
        struct {
            size_t first, end;
        } accept;
        struct {
            uint64_t seq;
        } commit;
        struct {
            uint64_t context, seq;
        } read_ok;
        struct {
            uint64_t context;
        } read_fail;
        struct {
            const char *text; /* static */
        } fatal;
    };
};

/* Effects, to be carried out in this order. A zero-initialised list is empty. */
struct raft_effects {
    struct raft_effect *items;
    size_t n, capacity;
};
void raft_effects_free(struct raft_effects *fx);

/* Creates a core. Copies the arguments, and returns NULL if out of memory. The epoch starts at 1.
 * The caller must check that `start` is consistent: commit_seq <= last_seq (below base_seq it
 * counts as base_seq), runs that cover base_seq + 1 .. last_seq (the first one may begin below),
 * heartbeat_ms < election_ms, members that are valid. */
struct raft *raft_new(const struct raft_config *config, const struct raft_start *start);
void raft_free(struct raft *r);

/* Processes one event, and replaces the content of *fx with its effects. Ignores messages that are
 * malformed or not for this member. The caller must check that the sender belongs to the cluster:
 * the core also answers members that it does not know. Ends the process if out of memory. */
void raft_step(struct raft *r, const struct raft_event *event, struct raft_effects *fx);

/* ---- Queries */
enum raft_role raft_role(const struct raft *r);
uint64_t raft_term(const struct raft *r);
uint64_t raft_leader(const struct raft *r); /* 0: unknown */
uint64_t raft_commit(const struct raft *r);
enum { RAFT_CURRENT_MS = 2000 };
/* Returns true if this follower had all records that its leader reported as committed, either in
 * the last sign of the leader's life or up to RAFT_CURRENT_MS before it. For monitoring only. */
bool raft_is_current(const struct raft *r);
uint64_t raft_last(const struct raft *r);      /* last seq of the log; perhaps not durable yet */
uint64_t raft_persisted(const struct raft *r); /* last durable seq of this member's log */
uint64_t raft_epoch(const struct raft *r);
/* Returns the seq up to which the log of a member matches this log and is durable. Returns 0 for
 * other members unless this member leads. Decreases if the peer has lost blocks. */
uint64_t raft_match(const struct raft *r, uint64_t peer);
/* Returns true if this leader has committed an entry of its own term. It must not serve reads or
 * admit appends before that. */
bool raft_ready(const struct raft *r);
/* Returns the member to which leadership is being transferred, 0 if there is none. Do not admit
 * appends during a transfer. A transfer is abandoned after election_ms. */
uint64_t raft_transferring(const struct raft *r);
/* Returns how long this member has waited for VOTE_SAVED, 0 if it does not wait. */
uint64_t raft_saving_ms(const struct raft *r);
/* Returns the milliseconds since the last message from the peer: on a leader, since its last reply;
 * on a follower, since the leader's last message. Returns UINT64_MAX if there was none in this
 * term, and 0 for this member. */
uint64_t raft_silence_ms(const struct raft *r, uint64_t peer);
/* Returns the term at seq, base_term at base_seq, 0 outside the log. */
uint64_t raft_term_at(const struct raft *r, uint64_t seq);
/* Reports that the head of the log was trimmed up to base_seq, which is a committed position. */
void raft_set_base(struct raft *r, uint64_t base_seq, uint64_t base_term);
/* Returns the APPEND message for blocks after position `prev_seq` (at or above the base). Call it
 * when the message is sent: it contains the current commit seq and round. */
struct raft_msg raft_append_header(const struct raft *r, uint64_t peer, uint64_t prev_seq);

/* ---- Members */

/* Returns true if the ids ascend, the sets contain only listed members, and somebody votes. Check a
 * CONFIG with this when it is decoded. */
bool raft_members_are_valid(const struct raft_members *members);
/* Returns the index of a member, -1 if it is not listed. */
int raft_members_find(const struct raft_members *members, uint64_t id);
/* Returns the members in force: those of the newest CONFIG in the log, committed or not. */
const struct raft_members *raft_current_members(const struct raft *r);
/* Returns true if these members can decide: they are a majority of the voters, and during a change
 * also of the old voters. `members` is a set of indexes in the members in force. */
bool raft_is_quorum(const struct raft *r, uint32_t members);
/* Returns true if this leader may append a CONFIG with these members now. It must not append
 * another one. A CONFIG that repeats the members in force is always allowed. Any other one requires
 * that the last CONFIG and a block of this term are committed, and that this leader votes in it.
 * It either begins a change, with the current voters as old_voters, or it has the current voters
 * and no old_voters. The latter ends a change, or changes only learners. */
bool raft_may_append_members(const struct raft *r, const struct raft_members *next);

#endif
