/* sim_oracle_impl.h: the state of the oracle. Included only by sim_oracle*.c and their tests. */
#ifndef SIM_ORACLE_IMPL_H
#define SIM_ORACLE_IMPL_H

#include "base/check.h"
#include "base/clock.h"
#include "sim_oracle.h"

enum { ORACLE_MAX_KEYS = 64, ORACLE_ID_BYTES = 16 };
#define ORACLE_NO_APPEND  UINT32_MAX           /* a control record */
#define ORACLE_PROBE      (UINT32_MAX - 1)     /* an append of sim_watch */
#define ORACLE_PROBE_TEXT "is there progress?" /* with its NUL, and without a key */

enum append_state {
    APPEND_OPEN,      /* no answer yet */
    APPEND_ACKED,     /* the answer had first_seq, last_seq and term */
    APPEND_NOT_TAKEN, /* an error that excludes it */
    APPEND_UNKNOWN
};

struct oracle_append {
    struct sim_append plan;
    uint64_t seed;
    uint64_t after_seq; /* the highest seq that anybody knew before the append was submitted */
    enum append_state state;
    uint64_t first_seq, last_seq, term; /* of the answer; with UNKNOWN, last_seq may come from the
                                           error's text */
    uint64_t log_first_seq, log_last_seq, log_term; /* in the committed log; 0: not there */
};

/* A block of the committed log. */
struct oracle_block {
    uint64_t first_seq, last_seq, term, chain;
    uint32_t append; /* number of the append; or ORACLE_NO_APPEND, ORACLE_PROBE */
    replog_op marker;
};

/* One write to a key. Arrays of these are sorted by seq. */
struct oracle_write {
    uint64_t seq, block_last_seq;
    uint32_t append, index;
    bool deleted;
};
struct oracle_key {
    struct oracle_write *writes;
    size_t n, capacity;
};

struct oracle_session {
    uint64_t id, last_sequence;
    char name[REPLOG_MAX_NAME_BYTES + 1]; /* empty: none */
    bool has_ended;
    uint64_t last_seq;                 /* end of its last append, or of that of its predecessors */
    uint64_t first_number, before_seq; /* when it was opened: last_sequence and last_seq */
    struct sim_lane lane;
    uint32_t last_append[SIM_LANE_THREADS]; /* number of the append + 1 */
    bool used;
};

struct oracle_consumer {
    uint64_t moved_seq; /* of the record with its last move */
    char name[REPLOG_MAX_NAME_BYTES + 1];
    uint64_t next_seq;
    bool holds, is_given_up;
};

/* A check that waits for more of the log. */
struct oracle_pending {
    uint64_t needs_seq;
    bool is_get;
    struct sim_get get; /* `value` is NULL; the field `hash` below has the hash of the value */
    struct sim_read read;
    uint64_t seq, hash;
};

struct oracle_node {
    uint64_t down_durable_seq, down_checkpoint_seq; /* when its process ended */
    /* the lowest seq that its store must have applied in that life */
    uint64_t life, served_seq;
};

struct oracle {
    struct sim *sim;
    uint64_t rng;
    struct oracle_append *appends;
    uint32_t n_appends;
    size_t appends_capacity;
    struct oracle_block *blocks;
    size_t n_blocks, blocks_capacity;
    uint64_t end_seq, end_chain;
    struct oracle_session *sessions;
    size_t n_sessions, sessions_capacity;
    struct oracle_consumer *consumers; /* as of end_seq */
    size_t n_consumers, consumers_capacity;
    uint64_t safe_seq, drop_upto; /* of the last CHECKPOINT record */
    uint64_t dropped_seq;
    uint64_t released_seq;  /* see sim_oracle_released_seq */
    uint64_t last_data_seq; /* of the last PUT or DELETE */
    struct oracle_key keys[ORACLE_MAX_KEYS];
    unsigned n_keys;
    uint32_t long_key_bytes; /* the length of every eighth key */
    struct oracle_pending *pending;
    size_t n_pending, pending_capacity;
    uint32_t *expected; /* appends that were acknowledged and are not in the log yet */
    size_t n_expected, expected_capacity;
    uint64_t floor; /* the highest seq reported to a client: later reads must show it, and later
                       appends follow it */
    uint64_t most_truncated; /* the highest `upto` of all requests */
    uint64_t highest_first_seq;
    struct oracle_node nodes[SIM_MAX_NODES + 1];
};

struct oracle *oracle_of(struct sim *sim);
/* Makes room for one more item. */
void *oracle_grow(void *items, size_t n, size_t *capacity, size_t item_bytes);

/* ---- sim_oracle_content.c: the records of an append */
struct oracle_record {
    replog_op op;
    unsigned key_number;
    struct slice key, value; /* valid until the next call */
};
void oracle_record(struct oracle *o, uint32_t append, uint32_t index, struct oracle_record *out);
/* Returns the number of the append whose first record has this value, ORACLE_PROBE, or
 * ORACLE_NO_APPEND. */
uint32_t oracle_append_number(struct oracle *o, const void *value, size_t value_bytes);
/* Returns ORACLE_MAX_KEYS if the key is none of the oracle's. */
unsigned oracle_key_number(struct oracle *o, struct slice key);
/* Returns true if the record equals record `index` of the append. */
bool oracle_matches(struct oracle *o, uint32_t append, uint32_t index, replog_op op,
                    struct slice key, struct slice value);

/* ---- sim_oracle.c */
struct oracle_session *oracle_find_session(struct oracle *o, uint64_t id);

/* ---- sim_oracle_names.c */

/* Notes a block with a control record. */
void oracle_note_control(struct oracle *o, const struct block_header *h, const replog_record *r);

/* ---- sim_oracle_read.c */
/* Returns the seq of the next record of a user after `seq`, 0 if there is none. */
uint64_t oracle_next_data(struct oracle *o, uint64_t seq);
void oracle_check_pending(struct oracle *o);
void oracle_note_first_seqs(struct oracle *o);
/* Returns the block that contains `seq`, or NULL after the end. *hint makes the next call
 * faster. */
const struct oracle_block *oracle_block_at(const struct oracle *o, uint64_t seq, size_t *hint);

#endif
