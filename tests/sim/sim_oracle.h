/* sim_oracle.h: compares the answers that clients get with the committed log.
 *
 * The oracle makes up the content of every append, and so recognises each record. It learns of
 * committed blocks from sim_watch, in order; of requests and answers from the clients; and of the
 * members' replies from their services. An answer about a part of the log that is not known yet is
 * checked later. The guarantees are those of replog/client.h and docs/use/.
 *
 * Encapsulates the models of the log, of the store, and of sessions. */
#ifndef SIM_ORACLE_H
#define SIM_ORACLE_H

#include "replog/client.h"
#include "sim.h"

/* Starts the oracle. `retains`: members truncate the log by themselves. */
void sim_oracle_begin(struct sim *sim, bool retains);
void sim_oracle_end(struct sim *sim);

/* ---- Appends */

/* Identifies a sequence of appends: those of one thread in one lane must be logged in the order in
 * which they were submitted. */
enum { SIM_LANE_THREADS = 3 };
struct sim_lane {
    unsigned who;
    uint64_t life;
    bool all; /* appends with ACK ALL have a session of their own */
    unsigned thread;
};

/* A lease of the shared consumer of a log (sim_oracle_jobs.h). */
struct sim_job {
    unsigned log;
    uint64_t seq, token;
};

enum { SIM_ANY_KEY = UINT32_MAX >> 1 };
struct sim_append {
    struct sim_lane lane;
    enum replog_ack ack;
    bool numbered; /* appended exactly once: in a session, and not with ACK LEADER */
    bool single;
    /* One record of a producer. Its batch may also have the appends with the next numbers: the
     * oracle then raises n_records of the first one. */
    bool is_produced;
    unsigned log;             /* see sim_oracle_logs.h */
    uint64_t session, number; /* 0: the client library chooses them */
    /* Its condition: the last record that wrote this key has this seq. For SIM_ANY_KEY: the last
     * PUT or DELETE. */
    bool has_condition;
    unsigned condition_key;
    unsigned condition_log; /* 0: `log` */
    uint64_t condition_seq;
    struct sim_job job; /* which it finishes; seq 0: none */
    uint32_t n_records;
    uint32_t value_min, value_max; /* bytes of a value; the first one has at least 16 */
    unsigned percent_keyed, percent_deletes;
    bool has_extras;
    uint32_t most_ttl_ms;     /* 0: no record has a TTL */
    uint64_t delay_ms, at_ms; /* both 0: its records enter their log at once */
    uint32_t n_further;       /* parts of its batch, which have the next numbers */
    bool is_expiry;           /* a leader has made it: the DELETE of expired_key */
    unsigned expired_key;
    /* A batch of Kafka's protocol: each record has a time soon after this one. 0: it is none. */
    uint64_t batch_ms;
    uint32_t follows; /* the number of the batch that must be logged before it, plus 1; 0: none */
    uint32_t attempt; /* see sim_oracle_txns.h; 0: it is not transactional */
};
/* Makes up an append, and returns its number. The appends of a lane must be made up in the order in
 * which they are submitted. */
uint32_t sim_oracle_append(struct sim *sim, const struct sim_append *append);
/* Does the same for records without an answer of their own, such as a further part of a batch. */
uint32_t sim_oracle_part(struct sim *sim, const struct sim_append *part);
/* Returns the plan of an append, which is valid until the thread waits or makes up another one. */
const struct sim_append *sim_oracle_plan(struct sim *sim, uint32_t append);
/* Adds the records of an append without extras and parts to an empty batch. */
void sim_oracle_fill(struct sim *sim, uint32_t append, replog_batch *batch);
/* Returns one record of the append. Its key and value are valid until the next call. */
replog_op sim_oracle_record(struct sim *sim, uint32_t append, uint32_t index, struct slice *key,
                            struct slice *value);
/* Returns the extras of that record, likewise. */
struct extras sim_oracle_extras(struct sim *sim, uint32_t append, uint32_t index);
/* Notes that replog_append_async returned an error. */
void sim_oracle_append_refused(struct sim *sim, uint32_t append);
#define SIM_NO_TERM UINT64_MAX /* for an answer that does not report the term */
void sim_oracle_append_answered(struct sim *sim, uint32_t append, replog_status status,
                                const replog_append_result *result, const char *text,
                                replog_outcome outcome);
/* Checks the seq that a client received because its condition did not hold. Precedes
 * sim_oracle_append_answered. */
void sim_oracle_append_rejected(struct sim *sim, uint32_t append, uint64_t actual_seq);
/* Returns the seq of the last committed record that wrote a key; 0: it does not exist. */
uint64_t sim_oracle_last_write(struct sim *sim, unsigned key);
/* Returns the highest seq at which an earlier append of the same client is committed, or 0. */
uint64_t sim_oracle_backlog_seq(struct sim *sim, uint32_t append);
/* Notes that the process died before it had an answer. */
void sim_oracle_append_lost(struct sim *sim, uint32_t append);

/* ---- Consumers, and sessions with a name (sim_oracle_names.c) */

/* Checks what a client has learned about its predecessor. */
void sim_oracle_session_opened(struct sim *sim, const replog_session *session);
/* Returns true if a committed record has closed the session, or has taken over its name. */
bool sim_oracle_session_has_ended(struct sim *sim, uint64_t session);
/* Checks a truncated log: no member may drop what a consumer holds. */
void sim_oracle_trimmed(struct sim *sim, uint64_t id, uint64_t base_seq);
/* Returns true if truncation up to `upto` has to wait for a consumer. */
bool sim_oracle_is_held(struct sim *sim, uint64_t upto);
/* The positions that the client of a consumer knows. */
struct sim_consumer_range {
    uint64_t back_seq; /* the lowest target of a seek backwards; 0: there was none */
    char name[16];
    uint64_t low_seq;  /* the last position that was confirmed */
    uint64_t high_seq; /* the last one that was sent */
    bool holds;        /* without a limit */
};
/* Checks the first record of a read that begins at the position of a consumer. */
void sim_oracle_consumer_read(struct sim *sim, const struct sim_consumer_range *range,
                              uint64_t first_seq);

/* ---- Gets */

unsigned sim_oracle_n_keys(struct sim *sim);
struct slice sim_oracle_key(struct sim *sim, unsigned number); /* valid until the next call */
/* Returns the seq up to which a linearizable read that starts now must see everything. Pass it on
 * with the answer. */
uint64_t sim_oracle_floor(struct sim *sim);
struct sim_get {
    unsigned who, key;
    bool stale, found;
    uint64_t floor, seq;
    struct slice value;
    uint64_t expires_us;
};
void sim_oracle_get_answered(struct sim *sim, const struct sim_get *get);

/* ---- Scans of the store */

/* A scan must return the keys whose numbers are from <= number < to, as of one seq. */
struct sim_scan {
    unsigned who, from, to;
    bool stale;
    uint64_t floor;
    unsigned n_seen;    /* lowest number of the next key */
    uint64_t as_of_seq; /* of the first key */
};
void sim_oracle_scan_pair(struct sim *sim, struct sim_scan *scan, uint64_t as_of_seq,
                          const replog_pair *pair);
/* Checks that nothing is missing. */
void sim_oracle_scan_ended(struct sim *sim, const struct sim_scan *scan, uint64_t as_of_seq);

/* ---- Reads of the log */

struct sim_read {
    unsigned who;
    uint64_t from, to; /* as requested; 0: the first, the end */
    bool follow, markers, local;
    char prefix[4]; /* of the keys; empty: all records */
    uint64_t floor;
    uint64_t last; /* the last record that was returned; 0: none */
    size_t hint;
};
void sim_oracle_read_record(struct sim *sim, struct sim_read *read, const replog_entry *entry);
/* Checks an end with NOT_FOUND (no more records), OUT_OF_RANGE or DATA_LOSS. Ignores other
 * errors. */
void sim_oracle_read_ended(struct sim *sim, const struct sim_read *read, replog_status status,
                           const char *text);

/* ---- Administration */

void sim_oracle_truncate_asked(struct sim *sim, uint64_t upto);
void sim_oracle_truncate_answered(struct sim *sim, const replog_truncate_result *result);
uint64_t sim_oracle_log_end(struct sim *sim); /* the last committed seq that is known */
/* Returns the seq since which no member is released; UINT64_MAX while one is. */
uint64_t sim_oracle_released_seq(struct sim *sim);

/* ---- Replies of members, when they are sent (sim_rpc_service.c) */

void sim_oracle_node_acked(struct sim *sim, uint64_t id, enum ack_level ack,
                           const struct replica_reply *reply);
/* Returns true if every member has truncated its log up to `upto`, or to the start of the block
 * around it. */
bool sim_oracle_is_truncated(struct sim *sim, uint64_t upto);
/* Checks a refusal of an append with FAILED_PRECONDITION. */
void sim_oracle_node_refused(struct sim *sim, uint64_t id, uint64_t session, const char *text);
void sim_oracle_node_checkpoint(struct sim *sim, uint64_t id, const struct replica_reply *reply);
void sim_oracle_node_down(struct sim *sim, uint64_t id); /* its log and store are still open */
struct sim_get_served {
    uint64_t node, life, commit_seq, seq;
    bool stale, found;
    struct slice key, value;
};
void sim_oracle_get_served(struct sim *sim, const struct sim_get_served *get);

#endif
