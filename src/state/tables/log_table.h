/* log_table.h: the logs of a cluster, with their consumers. Only committed records change the
 * table, so it is the same on every member after the same record. The records of named logs are in
 * the store (history.h).
 *
 * The default log has the id 0 and an empty name. Its state describes only the part that CARRY
 * records have moved into the store. CHECKPOINT records set the lowest position that a consumer of
 * the default log may have; TRIM records do that for a named log.
 *
 * The oldest blocks of each log may be in the archive instead (archived.h).
 *
 * A replica has two tables: one as of the last committed record, and one as of the last applied
 * record, which is saved in the store.
 *
 * Not thread-safe. */
#ifndef STATE_TABLES_LOG_TABLE_H
#define STATE_TABLES_LOG_TABLE_H

#include "record/archive_record.h"
#include "record/log_record.h"
#include "record/types.h"
#include "replog/client.h"
#include "state/tables/consumer_table.h"
#include "state/tables/epochs.h"
#include "state/tables/log_parts.h"
#include "state/tables/timer.h"
#include "state/tables/open_txns.h"
#include "state/tables/rights.h"

/* The text of errors about a log that does not exist. Takes the length of its name, and the
 * name. */
#define HISTORY_NO_LOG "there is no log %.*s: create it with 'replog log create'"

struct log_state {
    char name[REPLOG_MAX_NAME_BYTES + 1];
    bool no_kv;
    uint64_t id;                      /* the seq of its CREATE */
    uint64_t retain_ms, retain_bytes; /* 0: no limit */
    uint64_t drop_upto; /* the highest seq that a client has asked to truncate; TRIM follows */
    /* The store or the archive has all blocks of the log from first_seq to last_seq. Of a named
     * log, last_seq is the end of its last block, or its id before the first append. Of the default
     * log, it is the end of the last CARRY or ADD from the WAL, or 0. The log is empty if first_seq
     * is above last_seq. */
    uint64_t first_seq, last_seq;
    /* The marks before first_seq and after last_seq. A mark counts all that the log has ever had,
     * so their difference is the log's present size. */
    struct log_mark dropped, end;
    uint64_t carried_at;   /* the default log only: the seq of the CARRY or ADD that set last_seq */
    uint64_t archived_seq; /* the blocks up to here have moved to the archive; 0: no block has */
    struct log_mark archived; /* the mark after archived_seq */
    struct log_timers timers;
    struct log_txns txns;
    uint64_t topic[TOPIC_SETTINGS];
    /* Of the lowest open span (time_index.h); 0: no index yet. The core does not update it. */
    uint64_t time_bound;
};

/* Returns true if the block at `seq`, or the log's next block, has to be read from the archive. */
static inline bool log_state_is_archived(const struct log_state *s, uint64_t seq) {
    return max_u64(seq, s->first_seq) <= s->archived_seq;
}
/* Return the first seq of the local part, which is in the store and not in the archive, and the
 * mark before that seq. */
static inline uint64_t log_state_local_seq(const struct log_state *s) {
    return max_u64(s->first_seq, s->archived_seq + 1);
}
static inline struct log_mark log_state_local_mark(const struct log_state *s) {
    return log_state_is_archived(s, 0) ? s->archived : s->dropped;
}
static inline uint64_t log_state_local_bytes(const struct log_state *s) {
    return s->end.bytes - log_state_local_mark(s).bytes;
}
static inline uint64_t log_state_archived_bytes(const struct log_state *s) {
    return log_state_local_mark(s).bytes - s->dropped.bytes;
}

/* Returns true if the last record of each key outlasts a trim (compaction.h). */
static inline bool log_state_compacts(const struct log_state *s) {
    return topic_compacts(s->topic);
}
/* Returns true if KEEP records precede each trim. After its compaction, a log with a view keeps all
 * records until they expire, because only an expiry deletes their keys (kept_expiry.h). */
static inline bool log_state_keeps(const struct log_state *s) {
    return s->no_kv ? topic_compacts(s->topic) : topic_has_kept(s->topic);
}
static inline uint64_t log_state_min_lag_ms(const struct log_state *s) {
    return max_u64(s->topic[TOPIC_MIN_LAG_MS], 1) - 1;
}
/* Returns the offset before which no reader gets a record. */
static inline uint64_t log_state_start_offset(const struct log_state *s) {
    return max_u64(topic_has_kept(s->topic) ? 0 : s->dropped.records, s->topic[TOPIC_START_OFFSET]);
}
/* Returns the offset of the first record that readers get from the blocks. A copy has its start
 * offset before it has the offsets up to there. */
static inline uint64_t log_state_first_offset(const struct log_state *s) {
    return min_u64(max_u64(s->dropped.records, log_state_start_offset(s)), s->end.records);
}
/* Returns true if kept records may lie between that offset and the first block. */
static inline bool log_state_has_kept(const struct log_state *s) {
    return log_state_start_offset(s) < s->dropped.records;
}
/* Returns true if the first blocks still have records before that offset. */
static inline bool log_state_hides(const struct log_state *s) {
    return log_state_first_offset(s) > s->dropped.records;
}

/* The start offset of a log that hides records, and the lowest position that needs none of them.
 * Only the blocks show that seq (read_source_find_start). */
struct log_start {
    uint64_t offset, seq;
};

/* Returns the error for a get or a scan in a log with no_kv. */
replog_status log_state_lacks_view(const struct log_state *s, replog_error *err);
static inline bool log_state_may_have_keys(const struct log_state *s) {
    return !s->no_kv && s->end.records > 0;
}

/* Returns the last seq before the stable place, or else the end of the log. */
static inline uint64_t log_state_decided_seq(const struct log_state *s) {
    return s->txns.stable_seq ? s->txns.stable_seq - 1 : s->last_seq;
}
static inline uint64_t log_state_stable_offset(const struct log_state *s) {
    return s->txns.stable_seq ? s->txns.stable_offset : s->end.records;
}
/* Returns `seq`, or the last seq before the stable place if that is lower. */
static inline uint64_t log_state_cap_seq(const struct log_state *s, uint64_t seq) {
    return s->txns.stable_seq ? min_u64(seq, s->txns.stable_seq - 1) : seq;
}
/* Returns the seq up to which all blocks are decided and in the view. Only these may be trimmed. */
static inline uint64_t log_state_final_seq(const struct log_state *s) {
    return s->txns.settled_seq ? s->txns.settled_seq : log_state_decided_seq(s);
}

enum { ARCHIVE_MAX_INHERITED = 15 };
struct archive_state {
    /* The cluster that has enabled the archive, and whose folder has the objects; 0: the archive
     * was never enabled. A restore or a recovery makes another cluster, which only reads the
     * objects until it enables the archive itself. */
    uint64_t cluster_id;
    uint64_t marker;     /* identifies the object that all members have read before the ENABLE */
    uint64_t keep_ms;    /* how far back a restore must be possible */
    uint64_t planned_id; /* of the first open PLAN: objects from it on may be added; 0: none */
    uint64_t checked_seq, n_faults; /* of the last CHECKED record; 0: no check yet */
    /* Earlier clusters, the latest first, in whose folders some objects may still lie. */
    uint64_t inherited[ARCHIVE_MAX_INHERITED];
    unsigned n_inherited;
};

/* Returns where the log begins. Positions up to its id belong to an earlier log with this name. */
static inline struct log_bounds log_state_bounds(const struct log_state *s) {
    return (struct log_bounds){s->first_seq,
                               s->dropped.data_seq > s->id ? s->dropped.data_seq : s->id};
}
/* Returns the position that a client means by `seq`. In a named log that has dropped nothing, seq 1
 * means "from the log's creation". */
static inline uint64_t log_state_position(const struct log_state *s, uint64_t seq) {
    return seq == 1 && s->dropped.data_seq == 0 ? s->id + 1 : seq;
}
/* Returns true if records that a consumer of a named log has not processed were given up or
 * dropped. */
static inline bool log_has_lost(const struct log_state *s, const struct consumer *consumer) {
    return consumer->is_given_up || consumer->next_seq <= log_state_bounds(s).lost_seq;
}
/* Returns where the default log begins, from the bounds of the WAL and of the carried part, which
 * ends at carried_seq. The caller must read the bounds of the WAL first, because blocks move from
 * the WAL to the carried part. */
static inline struct log_bounds log_bounds_join(struct log_bounds wal, struct log_bounds carried,
                                                uint64_t carried_seq) {
    return carried_seq + 1 >= wal.first_seq && carried.first_seq < wal.first_seq ? carried : wal;
}

struct named_log {
    /* The replicated part: only committed records change it. */
    struct log_state state;
    struct consumer_table *consumers;
    struct epochs epochs; /* the default log has only the base for new logs */
    struct blob *given;   /* see record/given.h */
    struct txn_shares shares;

    /* The parts that belong to this member (log_parts.h). */
    struct log_leader_part leader;
    struct log_applier_part applier;
    struct log_observed_part observed;
};

/* Returns the lowest position of the log's consumers that are not lost, or else UINT64_MAX. */
uint64_t log_slowest_seq(const struct named_log *log);

/* Returns the appends in 1,000 s at the recent rate, which keeps rounding errors out of sums. */
struct log_rates {
    uint64_t records, bytes;
} log_rates_of(const struct named_log *log, uint64_t now_ms);
/* Describes a log, except for its lag, which needs the store (history_count_from). */
void log_describe(const struct named_log *log, uint64_t now_ms, replog_log_info *info);

struct log_table;

/* Both return NULL if out of memory. */
struct log_table *log_table_new(void);
struct log_table *log_table_copy(const struct log_table *t);
void log_table_free(struct log_table *t);

/* ---- Finding logs. A log stays at its address until it is deleted. NULL: no such log. */

/* Returns a hash that identifies a name among the logs of a table; 0 for an empty name. */
uint64_t log_name_hash(struct slice name);
/* Both find named logs only. */
struct named_log *log_table_find(const struct log_table *t, struct slice name);
struct named_log *log_table_find_hash(const struct log_table *t, uint64_t hash);
/* Returns the default log, with which the table begins. Inline: appends pass here. */
static inline struct named_log *log_table_default(const struct log_table *t) {
    return (struct named_log *)(const void *)t;
}
/* Searches all logs. An empty name means the default log. */
struct named_log *log_table_find_any(const struct log_table *t, struct slice name);
/* Searches all logs. The id 0 means the default log. */
struct named_log *log_table_find_id(const struct log_table *t, uint64_t id);
struct archive_state *log_table_archive(const struct log_table *t);
struct open_txns *log_table_txns(const struct log_table *t);
struct rights *log_table_rights(const struct log_table *t);
size_t log_table_count(const struct log_table *t);
/* Returns the named log with that index in the order of the names; NULL beyond the last log. */
struct named_log *log_table_at(const struct log_table *t, size_t i);
/* Returns the index of the first log whose name is not lower. */
size_t log_table_lower_bound(const struct log_table *t, struct slice name);

/* The logs whose names begin with a prefix, usually those of one tenant. */
struct log_group {
    char prefix[REPLOG_MAX_NAME_BYTES + 1]; /* ends with punctuation; empty: there is no group */
    size_t n;
};
/* Finds the largest group by the first part of the names. Narrows the group by further parts while
 * it keeps most of its logs. Reads all names. */
struct log_group log_table_largest_group(const struct log_table *t);

/* Finds a consumer of a log. An empty name means the default log. */
const struct consumer *log_table_find_consumer(const struct log_table *t, struct slice log,
                                               const char *name);
/* Finds a shared consumer. NOT_FOUND: the log or the consumer does not exist. FAILED_PRECONDITION:
 * it is not shared. */
replog_status log_table_find_shared(const struct log_table *t, const char *log, const char *name,
                                    const struct consumer **consumer, replog_error *err);

/* ---- Changes */

/* Adds a block with PUT or DELETE records to a named log. `txn` is its block_txn. */
void log_state_add(struct log_state *s, uint64_t first_seq, uint64_t last_seq, struct log_mark part,
                   uint64_t txn);
/* Returns true if a log has the settings of a CREATE. */
bool log_state_has_settings(const struct log_state *s, const struct log_record *record);
/* Returns true if an IMPORT continues a compacted log that has never had a block. */
bool log_state_takes_import(const struct log_state *s, const struct log_record *record);
/* Returns true if the transactions in a TRIM were listed for the present beginning of the log. */
static inline bool log_state_forgets(const struct log_state *s, const struct log_record *trim) {
    return trim->from_offset == s->dropped.records;
}
/* Returns true if compaction could not reach all records of an uncompacted log: some are in the
 * archive, or were dropped and have left their keys in the view. */
static inline bool log_state_prevents_compaction(const struct log_state *s) {
    return !log_state_keeps(s) && (log_state_archived_bytes(s) || (!s->no_kv && s->dropped.bytes));
}
/* Takes over the settings of a SET. */
void log_state_set(struct log_state *s, const struct log_record *record);
/* Applies the CARRY record at `seq`. Returns false if it changes nothing, because it is
 * outdated. */
bool log_table_carry(struct log_table *t, uint64_t seq, const struct carry_record *record);

/* What a CONFIG record means for the logs. */
struct epoch_config {
    uint32_t level;
    bool is_adoption;
    uint64_t term, time_us; /* of its block */
};
/* Returns true if such a CONFIG changes the policy of a log. */
bool log_state_is_upgraded(const struct log_state *s, struct epoch_config config);
/* Applies a CONFIG. Returns true if it has given all logs a break. */
bool log_table_configure(struct log_table *t, struct epoch_config config);

enum log_verdict {
    LOG_DONE,
    LOG_UNCHANGED, /* CREATE: it exists with these settings. Others: it has no effect */
    LOG_UNKNOWN,   /* there is no log with this name and id */
    LOG_DIFFERS,   /* CREATE: it exists with other settings. SET: it prevents compaction */
    LOG_COLLIDES,  /* CREATE: another name has the same hash */
    LOG_TOO_MANY,  /* there are REPLOG_MAX_LOGS, or there would be too many users or ACLs */
    LOG_NO_MEMORY  /* the table is unchanged, and differs from that of other members */
};
/* Applies the LOG record at `seq`. */
enum log_verdict log_table_apply(struct log_table *t, struct slice name, uint64_t seq,
                                 const struct log_record *record);
/* Applies the ARCHIVE record at `seq`. LOG_UNCHANGED: an ADD or a REWRITE is outdated. If an ADD or
 * a REWRITE is done, sets *before to the mark at which its pieces begin. LOG_TOO_MANY: an ENABLE
 * would exceed ARCHIVE_MAX_INHERITED. */
enum log_verdict log_table_apply_archive(struct log_table *t, struct slice name, uint64_t seq,
                                         const struct archive_record *record,
                                         struct log_mark *before);
/* Applies a CONSUMER record like consumer_table_apply. `log` is NULL if it does not exist. */
enum consumer_verdict log_table_apply_consumer(struct log_table *t, struct named_log *log,
                                               const struct consumer_record *record,
                                               struct consumer *result);

/* ---- Loading from the store. Call log_table_loaded before any other use of the table. */

/* Adds a log whose name follows all others. Returns NULL if out of memory. */
struct named_log *log_table_load(struct log_table *t, const struct log_state *state);
/* Takes over a reference to the users and ACLs. */
void log_table_load_rights(struct log_table *t, struct rights *rights);
/* Completes the table, after the logs have got their consumers. */
void log_table_loaded(struct log_table *t);

#endif
