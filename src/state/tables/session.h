/* session.h: client sessions, for exactly-once appends. A SESSION record opens a session; its seq
 * is the id. The client numbers its appends 1, 2, 3, ... For each session, the table keeps the last
 * number in the log, and the results that the client may still request by a retry.
 *
 * A session may have a name. Opening the same name again ends the old session, and the new one
 * continues its numbers. So of two processes with one name, only the later process can append.
 * Sessions with a name are never evicted.
 *
 * A session may have an owner (control_record.h). Each owner has names of its own, and so have the
 * sessions without one.
 *
 * Sessions without a name are limited, and so is the sum of their results. A record that exceeds a
 * limit evicts the session that is unused for the longest time. To make room for a result, only
 * sessions with results count. The victim follows from the log alone, and not from the commit seq.
 *
 * Each owner has a share of both limits. An owner that has its share evicts only its own sessions.
 * All other records evict from the owner that exceeds its share the most, if any owner exceeds it.
 *
 * A replica has two tables. The core's table covers the whole log: a leader checks new appends with
 * it, and a truncation of the tail undoes its changes. The applier's table covers the log up to the
 * applied seq, and is saved in the store.
 *
 * Not thread-safe. */
#ifndef STATE_TABLES_SESSION_H
#define STATE_TABLES_SESSION_H

#include "base/bytes.h"
#include "replog/status.h"
#include "record/block.h"
#include "record/control_record.h"
#include "record/levels.h"

enum { SESSION_WINDOW = REPLOG_MAX_INFLIGHT };
enum { SESSION_SHARES = 8 }; /* an owner's share is a limit divided by this, and rounded up */

struct session_table;
/* The hash of an append's block, and the fields of its header that a retry does not bring. With
 * these fields, block_seal gives a retry the same hash. For a rejected append, `hash` is the
 * content in its REJECTED record. Tables keep proofs from LEVEL_PROOFS on; hash 0: there is no
 * proof. */
struct session_proof {
    uint64_t hash, prev_chain, timestamp_us, acked_below;
};
struct session_answer {
    uint64_t first_seq, last_seq, term;
    struct session_proof proof;
};
static inline struct session_proof session_proof_of(const struct block_header *h) {
    return (struct session_proof){h->hash, h->prev_chain, h->timestamp_us, h->acked_below};
}

/* Returns a table for at most max_sessions, or NULL if out of memory. 0: the limit follows the
 * feature level of the cluster (session_set_level), and is that of level 1 first. */
struct session_table *session_table_new(size_t max_sessions);
/* Sets the rules of the feature level that is in force from here on. */
void session_set_level(struct session_table *t, uint32_t level);
void session_table_free(struct session_table *t);
/* Copies a table without uncommitted blocks. */
struct session_table *session_table_copy(const struct session_table *t);
size_t session_table_count(const struct session_table *t);

/* The limits for all sessions without a name together. */
struct session_limits {
    size_t sessions, results;
};
struct session_limits session_table_limits(const struct session_table *t);
/* Return true if the feature level spares sessions in use, and a new session without a name, or the
 * next append of `session`, would evict a session that was opened or appended to after idle_seq. An
 * owner above its share is not spared for others. After session_decode, call them only for a copy
 * of the table, because copying sorts the lists. */
bool session_open_must_wait(const struct session_table *t, struct session_owner owner,
                            uint64_t idle_seq);
bool session_append_must_wait(const struct session_table *t, uint64_t session, uint64_t acked_below,
                              uint64_t idle_seq);
/* Returns an idle_seq for a member that has just started, and does not know when sessions were
 * used: the oldest sessions count as idle, up to a sixteenth of the limit. Valid like the functions
 * above. */
uint64_t session_guess_idle_seq(const struct session_table *t);

enum session_verdict {
    SESSION_ADMIT,   /* the next number: append it */
    SESSION_REPEAT,  /* an append with that number is in the log, and *answer is its result */
    SESSION_TAKEN,   /* the number is in the log with other content; only the caller can see that */
    SESSION_FENCED,  /* the session was closed, or lost its name to another process, at *expected */
    SESSION_UNKNOWN, /* no such session. If *expected is not 0, it was evicted at that seq */
    SESSION_GAP,     /* numbers are missing: the next number is *expected */
    SESSION_GONE,    /* a retry whose result was dropped, because the client had acknowledged it */
    SESSION_FULL,    /* the client has not acknowledged SESSION_WINDOW results */
};
/* Returns how to handle an append with that number. */
enum session_verdict session_check(const struct session_table *t, uint64_t session, uint64_t number,
                                   uint64_t acked_below, struct session_answer *answer,
                                   uint64_t *expected);

/* Returns true if the table knows the session, and its owner is not `owner`. The caller must then
 * treat it as SESSION_UNKNOWN, without session_check. */
bool session_is_foreign(const struct session_table *t, uint64_t session,
                        struct session_owner owner);

/* Returns true if the append with that number, which is a SESSION_REPEAT, was rejected because of a
 * condition. *rejected then names the condition. */
bool session_was_rejected(const struct session_table *t, uint64_t session, uint64_t number,
                          struct rejected_record *rejected);

/* Updates the table for a block that was appended or applied: an append, which may have been
 * rejected (NULL: it was not), or a SESSION record at `seq`. Call them for each block in order;
 * blocks that the table already contains are ignored. Return RESOURCE_EXHAUSTED if out of
 * memory. */
replog_status session_append(struct session_table *t, const struct block_header *h,
                             const struct rejected_record *rejected);
/* Does the same for a block that may be packed. Its proof has its content instead of its hash: a
 * repetition may meet another setting of the log, or another version of the codec. */
static inline replog_status session_append_block(struct session_table *t,
                                                 const struct block_header *h, const uint8_t *bytes,
                                                 const struct rejected_record *rejected) {
    if (!(h->flags & BLOCK_PACKED)) return session_append(t, h, rejected);
    struct block_header proven = *h;
    proven.hash = block_packing(bytes).content;
    return session_append(t, &proven, rejected);
}
replog_status session_change(struct session_table *t, uint64_t seq,
                             const struct session_record *record);
/* Sets the seq up to which blocks are committed; it is UINT64_MAX in a new table. The results of
 * later blocks are kept even if the client has acknowledged them, because they may be truncated. */
void session_commit(struct session_table *t, uint64_t commit_seq);
/* Undoes all blocks above keep_seq: they were truncated. */
void session_truncate(struct session_table *t, uint64_t keep_seq);
/* Removes the sessions that have ended or were evicted up to commit_seq. Calls fn (may be NULL)
 * with the id of each. */
void session_remove_ended(struct session_table *t, uint64_t commit_seq,
                          void (*fn)(uint64_t session, void *user), void *user);

/* Removes all sessions without a name, because another cluster has opened them. Sessions with a
 * name stay, but have ended: the next session with that name continues its numbers. Calls fn like
 * session_remove_ended. */
void session_clear(struct session_table *t, void (*fn)(uint64_t session, void *user), void *user);

/* A session with a name. */
struct session_info {
    uint64_t session, last_number,
        last_seq;      /* last_seq: end of its last append; 0: it has made no append */
    struct slice name; /* valid until the next change */
    struct session_owner owner;
};
/* Returns the number of sessions with a name: of all, or of those that have this owner. */
size_t session_count_names(const struct session_table *t);
size_t session_count_names_of(const struct session_table *t, struct session_owner owner);
/* Finds the next session with a name, from *at on, which is 0 at the first call. Considers only
 * SESSION records up to commit_seq. Returns false if no such session is left. */
bool session_next_name(const struct session_table *t, uint64_t commit_seq, size_t *at,
                       struct session_info *info);
/* Finds a session by its id, also one without a name, or by its owner and name. Returns false if
 * the session does not exist, or has ended. */
bool session_find(const struct session_table *t, uint64_t session, struct session_info *info);
bool session_find_name(const struct session_table *t, struct session_owner owner, struct slice name,
                       struct session_info *info);

/* Converts one session to its form in the store, or back. Returns false if there is no such
 * session. */
bool session_encode(const struct session_table *t, uint64_t session, struct buffer *out);
replog_status session_decode(struct session_table *t, uint64_t session, struct slice value,
                             replog_error *err);

#endif
