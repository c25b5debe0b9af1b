/* control_record.h: encodes and decodes the values of control records. These are written by replog
 * itself, unlike a user's PUT and DELETE.
 *
 *   CHECKPOINT    safe_seq (8), drop_upto (8)
 *   CONFIG        the members of the cluster (config.h)
 *   COMMIT, TERM  no value
 *   SESSION       opens an anonymous session: no value
 *                 opens a session with a name: 1 (1), name
 *                 closes a session: 2 (1), its id (8)
 *                 opens a session with an owner, from LEVEL_LOGS on: 3 (1), owner (16), name or
 *                 nothing. The records of such a session are in internal blocks (block.h)
 *   CONSUMER      enum consumer_change (1), enum consumer_flag (1), next_seq (8), limits (8), name.
 *                 The limits are hold_limit_bytes, or if it is shared: lease_ms (4), attempts (4).
 *                 With CONSUMER_POLICY, a policy (job_policy.h) precedes the name
 *   REJECTED      number of the condition that did not hold, from 1 (4), actual seq (8), and from
 *                 LEVEL_PROOFS on a hash of the append (8). The header of its block has the session
 *                 and the number of the append
 *   LOG, CARRY    see log_record.h
 *   WORK          see work_record.h
 *
 * All integers are little-endian. */
#ifndef RECORD_CONTROL_RECORD_H
#define RECORD_CONTROL_RECORD_H

#include "base/bytes.h"
#include "replog/status.h"
#include "record/block.h"
#include "record/config.h"
#include "record/job_letters.h"
#include "record/job_policy.h"

struct checkpoint_record {
    uint64_t safe_seq;  /* every member's store (without a cluster: the user's store) is durable up
                           to here */
    uint64_t drop_upto; /* users have requested that the log be dropped up to here; 0: no request */
};

void checkpoint_encode(const struct checkpoint_record *checkpoint, uint8_t out[16]);
/* Returns DATA_LOSS if the length is wrong. */
replog_status checkpoint_decode(struct slice value, struct checkpoint_record *checkpoint,
                                replog_error *err);

/* Returns true if a log, a consumer or a session may have that name: 1 to REPLOG_MAX_NAME_BYTES
 * letters, digits, and characters of ".-_:/@+=#". */
bool name_is_valid(struct slice name);

/* Identifies the only caller that may use a session. All zero: the session has no owner, and
 * all callers without one may use it. */
struct session_owner {
    uint64_t high, low;
};
static inline bool session_owner_is_set(struct session_owner owner) {
    return owner.high || owner.low;
}
static inline bool session_owner_equals(struct session_owner a, struct session_owner b) {
    return a.high == b.high && a.low == b.low;
}

enum session_change { SESSION_OPENS = 1, SESSION_CLOSES = 2 };
struct session_record {
    enum session_change change;
    struct slice name;          /* SESSION_OPENS; empty: anonymous. Points into the decoded value */
    uint64_t session;           /* SESSION_CLOSES */
    struct session_owner owner; /* SESSION_OPENS */
};
void session_record_encode(const struct session_record *record, struct buffer *out);
/* Returns DATA_LOSS if the value is malformed, like the functions below. */
replog_status session_record_decode(struct slice value, struct session_record *record,
                                    replog_error *err);

/* A named position in the log. */
struct consumer {
    char name[REPLOG_MAX_NAME_BYTES + 1];
    uint64_t next_seq;         /* the first record that it has not processed */
    uint64_t hold_limit_bytes; /* it is given up when it holds back more log than this; 0: never */
    bool holds;                /* truncation waits for it */
    bool is_given_up;          /* truncation does not wait for it any more */
    /* A shared consumer holds without a limit, and next_seq is its first
     * unfinished job. */
    bool is_shared, is_ordered;
    uint32_t lease_ms, attempts; /* in a CREATE, 0 means the default, or any if it exists */
    struct job_policy policy;    /* likewise */
    /* Of the record that has created it, or of its last seek; 0: unknown. Not in the value of a
     * record: whoever applies one sets it. */
    uint64_t placed_seq;
    struct job_letters letters; /* only WORK records change them */
};
/* Returns a seq that no open or parked job of a shared consumer precedes. */
static inline uint64_t consumer_first_job_seq(const struct consumer *c) {
    return c->letters.high_seq ? min_u64(c->next_seq, c->letters.low_seq) : c->next_seq;
}
enum consumer_flag {
    CONSUMER_HOLDS = 1,
    CONSUMER_GIVEN_UP = 2, /* only in the store */
    CONSUMER_SHARED = 4,
    CONSUMER_ORDERED = 8,
    CONSUMER_POLICY = 16
};
/* Converts the settings of a consumer to their form in records and in the store, or back. */
uint8_t consumer_flags(const struct consumer *c);
uint64_t consumer_limits(const struct consumer *c);
void consumer_set(struct consumer *c, uint8_t flags, uint64_t limits);

enum consumer_change {
    CONSUMER_CREATE = 1, /* next_seq 0: at the first record in the log */
    CONSUMER_MOVE = 2,   /* forward only. Of a shared consumer only with is_shared: by the leader */
    CONSUMER_SEEK = 3,   /* in any direction */
    CONSUMER_DELETE = 4,
    CONSUMER_GIVE_UP = 5, /* by the leader: it holds back too much */
    CONSUMER_SET = 6      /* the settings in policy.changed; it is_shared and holds */
};
struct consumer_record {
    enum consumer_change change;
    struct consumer consumer; /* CREATE uses all fields but is_given_up, MOVE and SEEK name and
                                 next_seq, the others the name */
};
void consumer_record_encode(const struct consumer_record *record, struct buffer *out);
replog_status consumer_record_decode(struct slice value, struct consumer_record *record,
                                     replog_error *err);

/* Other reasons for a REJECTED record. They take the place of a condition. */
enum {
    REJECTED_NO_LOG = 1000, /* the log of the append does not exist */
    /* A condition on a key or a TTL in a log with no_kv, or with transactions. With an
     * actual_seq, which is the log's limit for a value: the append is too large. */
    REJECTED_NO_KV = 1001,
    REJECTED_NO_LEASE = 1002 /* the lease of its job has ended */
};
struct rejected_record {
    uint32_t condition; /* the first one that did not hold, from 1 */
    uint64_t actual_seq;
    uint64_t content; /* hash of the records and conditions of the append; 0: unknown */
};
void rejected_record_encode(const struct rejected_record *record, struct buffer *out);
replog_status rejected_record_decode(struct slice value, struct rejected_record *record,
                                     replog_error *err);

/* Finds the last CONFIG in a block. Returns false if there is none. */
bool config_find_in_block(const uint8_t *bytes, const struct block_header *h,
                          struct config *config);

#endif
