/* sim_oracle_impl.h: the state of the oracle. Included only by sim_oracle*.c and their tests. */
#ifndef SIM_ORACLE_IMPL_H
#define SIM_ORACLE_IMPL_H

#include "base/check.h"
#include "base/clock.h"
#include "record/block_parts.h"
#include "record/control_record.h"
#include "sim_oracle_logs.h"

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

/* A dead letter: the copy of a client's record, with other extras. */
struct oracle_letter {
    uint32_t append, index;
    uint64_t seq, time_us; /* of that record */
    struct extras extras;
    struct buffer headers;
};

struct oracle_append {
    struct oracle_letter *letter; /* NULL: it is none */
    struct sim_append plan;
    uint64_t seed;
    uint64_t after_seq; /* the highest seq that anybody knew before the append was submitted */
    enum append_state state;
    uint64_t first_seq, last_seq, term; /* of the answer; with UNKNOWN, last_seq may come from the
                                           error's text */
    uint64_t log_first_seq, log_last_seq, log_term; /* in the committed log; 0: not there */
    struct rejected_record rejected; /* from the log or from the answer, whichever came first */
    bool is_repeated; /* a later topic with the same name has taken this batch again */
};

/* A block of the committed log. If it has parts, only those in the named logs have its records. */
struct oracle_block {
    uint64_t first_seq, last_seq, term, chain, time_us;
    uint32_t append; /* number of the append; or ORACLE_NO_APPEND, ORACLE_PROBE */
    replog_op marker;
    uint64_t data_seq; /* of its last PUT or DELETE; 0: it has none */
    uint32_t length;
    bool is_foreign; /* it does not belong to the default log */
};

static inline struct oracle_block oracle_block_of(const struct block_header *h, replog_op marker) {
    return (struct oracle_block){.first_seq = h->first_seq,
                                 .last_seq = block_last_seq(h),
                                 .term = h->term,
                                 .chain = h->hash,
                                 .time_us = h->timestamp_us,
                                 .append = ORACLE_NO_APPEND,
                                 .marker = marker,
                                 .data_seq = block_data_seq(h),
                                 .length = h->length,
                                 .is_foreign = h->flags & BLOCK_LOG};
}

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

/* A block that the stores have, or had. */
struct oracle_part {
    struct oracle_block block;
    uint64_t bytes, records;  /* of its log, up to its end */
    uint64_t dropped_at;      /* the seq of the record that dropped it; UINT64_MAX: none */
    uint64_t piece_seq;       /* the end of its piece in the archive; 0: it was not moved there */
    uint64_t txn, decided_at; /* the seq of the end; UINT64_MAX: it is open. Both 0: it is plain */
    bool is_compacted;        /* the trim that has dropped it has kept records */
    bool is_aborted, has_entry; /* has_entry: the last block of an abort that the stores know */
};

/* A consumer of a named log, after the record at `seq`. */
struct oracle_move {
    uint64_t seq, next_seq, limit_bytes; /* next_seq 0: it does not exist */
    unsigned consumer;
    bool holds, is_given_up;
};

/* A named log, from its creation to its deletion. */
struct oracle_log {
    struct oracle_log *earlier; /* the one that was created before it, with any name */
    unsigned name;
    uint64_t id, deleted_seq; /* deleted_seq UINT64_MAX: it exists */
    bool no_kv;
    bool may_be_deleted, may_be_forced; /* such requests were sent */
    uint64_t retain_ms, retain_bytes, drop_upto;
    uint64_t data_seq, bytes, records; /* of all that was appended */
    uint64_t first_offset;             /* which each count of its records includes */
    uint64_t start_offset, start_seq;  /* of the last DeleteRecords that has raised it */
    uint64_t hidden_seq;               /* of the last record that a DeleteRecords has hidden */
    uint64_t large_seq;    /* of the first record that has permitted large values; 0: none has */
    uint64_t clean_offset; /* the highest one of its KEEP records */
    enum topic_policy policy;
    uint64_t view_seq;    /* of the SET that has begun it; 0: the CREATE has */
    uint64_t kept_offset; /* the end of the last trim that has kept records */
    uint64_t keyless_seq; /* an EXPIRE or a SETTLE may have left out the keys below this seq */
    bool is_building;     /* as in struct log_txns */
    uint64_t trimmed_seq; /* the log begins after it */
    uint64_t tombstone_ms, min_lag_ms, max_lag_ms;
    struct buffer kept; /* sim_oracle_compaction.c: flags for each offset so far */
    uint64_t put_gone_seq[ORACLE_MAX_KEYS]; /* of the last KEEP that has removed a PUT of the key */
    uint64_t lost_seq;                      /* its last PUT or DELETE that was dropped, or its id */
    struct oracle_part *parts;
    size_t n, n_dropped, capacity;
    size_t n_moved;     /* the parts before this one are dropped or in the archive */
    uint64_t moved_seq; /* the end of the last object */
    struct oracle_move *moves;
    size_t n_moves, moves_capacity;
    struct oracle_timer *timers; /* all that it has ever had, in the order of their seqs */
    size_t n_timers, timers_capacity;
    struct oracle_key keys[ORACLE_MAX_KEYS];
    uint64_t content, key_content[ORACLE_MAX_KEYS]; /* see sim_logs_model */
    /* All 0 until its first transactional batch */
    uint64_t first_txn_seq, settled_seq, n_aborted;
    size_t n_stable, n_settled; /* of its parts */
};

struct oracle_carry {
    uint64_t seq, upto_seq;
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
    uint64_t time_us; /* of the last block, or of the one that is being checked */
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
    uint64_t most_requested; /* the same, even if members truncate the log by themselves */
    uint64_t highest_first_seq, highest_base_seq; /* of the default log, and of a WAL */
    struct oracle_log *logs;                      /* the newest named log */
    bool may_have_logs;                           /* also ones that are not known after a loss */
    uint64_t just_dropped_seq;                    /* see sim_logs_model */
    struct oracle_log carried;                    /* only its blocks */
    uint64_t carried_seq;                         /* the end of the last CARRY */
    struct oracle_carry *carries;
    size_t n_carries, carries_capacity;
    uint32_t level;                 /* the feature level */
    bool lacks_floor;               /* the last CONFIG does */
    struct blob *unpacked;          /* the plain form of the packed block that is being committed */
    uint64_t n_counted;             /* records of the default log */
    struct oracle_jobs *jobs;       /* NULL: the run has no shared consumers */
    struct oracle_groups *groups;   /* NULL: none was stored yet */
    struct oracle_archive *archive; /* NULL: it has no archive */
    struct oracle_txns *txns;       /* NULL: there was no transactional id yet */
    struct oracle_node nodes[SIM_MAX_NODES + 1];
    uint64_t recent_floor, sampled_floor, sampled_us; /* for sim_oracle_recent_floor */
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
bool oracle_has_ttl(struct oracle *o, uint32_t append);

/* Returns the block that the stores must have for a part. */
struct oracle_block oracle_stored_block(const struct block_header *h, const struct part *part);
/* Checks and notes the records of a client's block. */
void oracle_add_records(struct oracle *o, const struct block_header *h, const uint8_t *bytes,
                        uint32_t append);
/* Returns true if a leader has made the block to end timers. */
bool oracle_ends_timers(const struct block_header *h, const uint8_t *bytes);
/* Checks and notes such a block. */
void oracle_end_timers(struct oracle *o, const struct block_header *h, const uint8_t *bytes);

/* ---- sim_oracle_timers.c */
void oracle_timer_set(struct oracle *o, struct oracle_log *log, uint32_t append,
                      const struct part *part);
void oracle_expiry_set(struct oracle *o, struct oracle_log *log, const replog_record *put,
                       uint64_t ttl_ms);
/* Checks the end of a timer. Returns the append that must enter the log, or ORACLE_NO_APPEND. */
uint32_t oracle_timer_end(struct oracle *o, struct oracle_log *log, const struct part *part,
                          bool is_early);

/* ---- sim_oracle.c */
struct oracle_session *oracle_find_session(struct oracle *o, uint64_t id);
/* Returns the last write up to the applied seq, or NULL if there is none or it is a DELETE. */
const struct oracle_write *oracle_value_at(const struct oracle_key *k, uint64_t applied);

/* ---- sim_oracle_logs.c */
void oracle_logs_free(struct oracle *o);
unsigned oracle_log_number(const struct oracle *o, struct slice name);
/* Returns the sim_entry_hash of an entry whose key consists of these three parts. */
uint64_t oracle_entry_hash(char kind, uint64_t id, struct slice rest, uint64_t seq,
                           struct slice value);
/* Returns the named log of a part, which must exist; NULL: the default log. */
struct oracle_log *oracle_log_of_part(struct oracle *o, const struct part *part);
void oracle_add_part(struct oracle_log *log, const struct oracle_block *b);
void oracle_log_add(struct oracle *o, struct oracle_log *log, const struct oracle_block *b,
                    const struct part *part);
/* Notes a block with BLOCK_LOG and a control record. */
void oracle_note_foreign(struct oracle *o, const struct block_header *h, const uint8_t *bytes,
                         const replog_record *r);
/* Checks the reason in a REJECTED record. */
void oracle_log_rejected(struct oracle *o, const struct block_header *h, const replog_record *r);
struct oracle_move oracle_log_consumer(const struct oracle_log *log, unsigned consumer,
                                       uint64_t as_of_seq);
/* Checks that a request or the leader's settings permit the drop_upto of a CHECKPOINT. */
void oracle_check_retention(const struct oracle *o, const struct block_header *h,
                            struct checkpoint_record record);
/* Returns true if the stores have a carried block that ends at `upto` or before. */
bool oracle_has_carried(const struct oracle *o, uint64_t upto);

/* Returns the log that has the name now, or NULL. */
struct oracle_log *oracle_find_log(const struct oracle *o, unsigned name);
/* Notes that the record at `seq` carries the default log, if its range continues the last one.
 * `blocks` may be NULL. Returns false if the record has no effect. */
bool oracle_carry(struct oracle *o, uint64_t seq, uint64_t after_seq, uint64_t upto_seq,
                  const struct slice *blocks);
/* Takes the next part of a log out of the stores. */
void oracle_move_part(struct oracle_log *log, uint64_t piece_seq);

/* ---- sim_oracle_kafka.c */
/* Sleeps until the oracle knows all that was committed before the call. Returns false if it cannot
 * be sure of that. */
bool oracle_catch_up(struct oracle *o);
/* Checks a batch of Kafka's protocol that enters the log. */
void oracle_check_batch(const struct oracle *o, uint32_t append);

/* ---- sim_oracle_compaction.c. `seq` is that of the KEEP or the TRIM. */
void oracle_keep(struct oracle *o, struct oracle_log *log, uint64_t seq, struct slice kept);
/* Checks that a reader from the beginning gets the last value of each key. */
void oracle_check_kept(const struct oracle *o, const struct oracle_log *log, uint64_t seq);
/* Returns true if compaction has removed the record at that offset. */
static inline bool oracle_compacts(const struct oracle_log *log) {
    return log->policy == TOPIC_COMPACTS || log->policy == TOPIC_EXPIRES;
}
static inline bool oracle_keeps(const struct oracle_log *log) {
    return oracle_compacts(log) || (log->policy == TOPIC_HAS_COMPACTED && !log->no_kv);
}
/* Notes the CONFIG at `seq`, which has LEVEL_POLICIES. In sim_oracle_logs.c. */
void oracle_upgrade_logs(struct oracle *o, uint64_t seq);
/* Checks an EXPIRE against the retention, and deletes its keys. */
void oracle_expire(struct oracle *o, struct oracle_log *log, uint64_t seq,
                   const struct log_record *r);
/* Returns true if a log has kept records that its retention by time should have dropped. */
bool oracle_keeps_expired(const struct oracle *o, const struct oracle_log *log);
bool oracle_is_compacted(const struct oracle_log *log, uint64_t offset);
/* Returns true if a record is kept, although a later one with its key was trimmed, too. */
bool oracle_keeps_too_much(const struct oracle_log *log);

/* ---- sim_oracle_groups.c */
/* Checks and notes a block with data if it belongs to the log of the groups. Returns true if so. */
bool oracle_note_groups(struct oracle *o, const struct block_header *h, const uint8_t *bytes);
void oracle_groups_free(struct oracle *o);

/* ---- sim_oracle_txns.c. `part` belongs to the block that is being committed. */
void oracle_txns_free(struct oracle *o);
/* Returns the part of the open transactions in the content of a store. */
uint64_t oracle_txns_content(const struct oracle *o);
/* Fails with that fault of the block, unless the rule holds. */
void oracle_txn_require(const struct oracle *o, bool holds, const char *rule, const char *fault);
/* Checks and notes a batch. The others take an id, an offset of SIM_TXN_GROUP, and an end. */
void oracle_txn_batch(struct oracle *o, const struct part *part, uint32_t append);
void oracle_txn_id(struct oracle *o, const struct part *part, struct slice key, struct slice value);
void oracle_txn_offset(struct oracle *o, const struct part *part, int64_t offset, uint32_t attempt);
void oracle_txn_end(struct oracle *o, const struct part *part);

/* ---- sim_oracle_txns_logs.c */
/* Returns the seq of the stable place; UINT64_MAX: no transaction is open. `log` may be NULL. */
uint64_t oracle_stable_seq(const struct oracle_log *log);
/* Returns the last stable offset after the record at `seq`. */
uint64_t oracle_stable_offset(const struct oracle_log *log, uint64_t seq);
/* Returns the seq up to which a call after `seq` must see the log. */
uint64_t oracle_owed_seq(const struct oracle_log *log, uint64_t seq);
bool oracle_is_aborted(const struct oracle_log *log, uint64_t offset);
/* Returns the oracle_entry_hash of an entry of a transaction. */
uint64_t oracle_txn_entry(char kind, uint64_t id, uint64_t txn, uint64_t seq, struct slice value);
/* Returns the part of a log's open transactions and their state in the content of a store. */
uint64_t oracle_log_txns_content(const struct oracle *o, const struct oracle_log *log);
/* Adds the first transactional block of a log, or any later block. */
void oracle_add_undecided(struct oracle *o, struct oracle_log *log, const struct oracle_block *b,
                          uint64_t txn);
/* Gives a log without a view one, by the SET at `seq`. */
void oracle_begin_view(struct oracle_log *log, uint64_t seq, bool ends_lag);
void oracle_decide(struct oracle *o, struct oracle_log *log, const struct part *end);
void oracle_settle(struct oracle *o, struct oracle_log *log, const struct log_record *r);
/* Checks and notes a TRIM that is about to drop the first n parts. */
void oracle_trim_txns(struct oracle *o, struct oracle_log *log, size_t n,
                      const struct log_record *r);

/* ---- sim_oracle_logs_read.c */
/* Returns the next log from `log` on that had the name at `floor` or later, or NULL. */
const struct oracle_log *oracle_candidate(const struct oracle_log *log, unsigned name,
                                          uint64_t floor);
/* Returns the first block that ends at `seq` or later, as an index; log->n: there is none. */
size_t oracle_find_part(const struct oracle_log *log, uint64_t seq);
/* Returns the offset that follows the first n blocks. */
uint64_t oracle_offset_after(const struct oracle_log *log, size_t n);
/* Returns the position of an offset; 0: the log has never had it, and it is not the next one. */
uint64_t oracle_seq_of_offset(const struct oracle_log *log, uint64_t offset);
/* Returns the block with a PUT or DELETE at `seq` in any named log, or NULL. */
const struct oracle_part *oracle_part_at(const struct oracle *o, uint64_t seq);
/* Checks the offset and the extras that a client has received with the record at `seq`. */
void oracle_check_details(struct oracle *o, uint64_t seq, const struct sim_details *got);

/* ---- sim_oracle_timers.c, about the PUT at `seq`. `log` may be NULL. */
/* Returns true if a read after `floor` may lack its key. */
bool oracle_may_have_expired(const struct oracle *o, const struct oracle_log *log, uint64_t seq,
                             uint64_t floor);
/* Checks that such a read may return its key, with this expiry. */
void oracle_check_valid(const struct oracle *o, const struct oracle_log *log, uint64_t seq,
                        uint64_t floor, uint64_t expires_us);
/* Returns true if a condition of the present block may find its key at found_seq. */
bool oracle_condition_finds(const struct oracle *o, const struct oracle_log *log, uint64_t seq,
                            uint64_t found_seq);

/* ---- sim_oracle_archive.c */
void oracle_archive_free(struct oracle *o);
void oracle_note_archive(struct oracle *o, unsigned log, const replog_record *r);

/* ---- sim_oracle_jobs.c. Records and blocks are those after end_seq. */
void oracle_jobs_free(struct oracle *o);
/* Returns the part of the shared consumers in the content of a store (sim_logs_model). */
uint64_t oracle_jobs_content(const struct oracle *o);
/* Notes any CONSUMER record. Returns true if it leaves the position alone, because it is a SET or
 * the consumer is shared. */
bool oracle_jobs_absorb(struct oracle *o, unsigned log, const struct consumer_record *r);
/* Notes a CONSUMER record that has taken effect, with the position after it. */
void oracle_jobs_consumer(struct oracle *o, unsigned log, const struct consumer_record *r,
                          uint64_t position);
/* Notes that a log loses its shared consumer, if it has one. */
void oracle_jobs_end(struct oracle *o, unsigned log);
/* Checks a WORK record, and returns the position to which it moves its consumer. */
uint64_t oracle_jobs_work(struct oracle *o, unsigned log, const replog_record *r);
/* Notes the records of a block as new jobs of a log. */
void oracle_jobs_enter(struct oracle *o, unsigned log, const struct oracle_block *b);
/* Notes a client's block: the job that it finishes, and its records if it is of the default log. */
void oracle_jobs_add(struct oracle *o, const struct oracle_block *b, const struct block_header *h);
/* Returns true if a lease can still finish its job. */
bool oracle_lease_holds(const struct oracle *o, const struct sim_job *lease);

/* ---- sim_oracle_jobs_letters.c */
/* Returns true if a leader has made the block to move a job to a dead-letter log. */
bool oracle_is_letter(const struct block_header *h, const uint8_t *bytes);
/* Checks and notes such a block. */
void oracle_add_letter(struct oracle *o, const struct block_header *h, const uint8_t *bytes);
void oracle_letters_free(struct oracle *o);

/* ---- sim_oracle_names.c */

/* Moves the shared consumer of the default log forward. */
void oracle_move_shared(struct oracle *o, uint64_t next_seq);
/* Notes a block with a control record. */
void oracle_note_control(struct oracle *o, const struct block_header *h, const replog_record *r);

/* ---- sim_oracle_read.c */
bool oracle_any_rot(const struct oracle *o);
/* Returns the seq of the next record of a user after `seq`, 0 if there is none. */
uint64_t oracle_next_data(struct oracle *o, uint64_t seq);
/* Returns NULL if some store that has applied at least `floor` may give this answer, otherwise the
 * reason why not. Stores apply whole blocks. */
const char *oracle_impossible(const struct oracle_key *k, bool found, uint64_t seq, uint64_t floor);
/* Returns true if the entry equals the record of the block that has its seq. */
bool oracle_is_entry(struct oracle *o, const struct oracle_block *b, const replog_entry *entry);
void oracle_check_pending(struct oracle *o);
void oracle_note_first_seqs(struct oracle *o);
/* Returns the block that contains `seq`, or NULL after the end. *hint makes the next call
 * faster. */
const struct oracle_block *oracle_block_at(const struct oracle *o, uint64_t seq, size_t *hint);

#endif
