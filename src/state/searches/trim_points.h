/* trim_points.h: finds the trim point of a log: the first block that the log has to keep.
 *
 * The retention policy (retention.h) works with seqs and sizes, but a log can begin only at a
 * block, and only the store knows the blocks. So the leader prepares a struct trim_point from its
 * memory (core/retention/trimmer.c), and a read worker completes it from the store. Thread-safe. */
#ifndef STATE_SEARCHES_TRIM_POINTS_H
#define STATE_SEARCHES_TRIM_POINTS_H

#include "state/tables/ages.h"
#include "state/compaction/kept_expiry.h"
#include "state/tables/retention.h"

/* The inputs and the results of one search. */
struct trim_point {
    struct log_state log; /* as of the commit seq; the store may lag behind this state */
    struct retention_settings settings;
    struct retention_facts facts; /* size.seq is a result */
    /* A place in the log, counted like log_mark.bytes. The blocks that end at or before it exceed
     * facts.size.limit; 0: the log is small enough. */
    uint64_t upto_bytes;
    bool may_be_near; /* a later round goes on, so the places may be those of history_find_near */
    /* Results */
    replog_error error; /* the other results are valid only with the status OK */
    struct retention_verdict verdict;
    /* `place` is where the log may begin now (verdict.drop_seq). If a consumer holds records that
     * should go, `wanted` is where the log would begin without any hold; otherwise it equals
     * `place`. */
    struct history_place place, wanted;
    uint64_t held_bytes; /* size of the blocks that should go, but that consumers hold */
    /* The rest is only for trim_point_find_for_leader, and a compacted log. If `pass` has an
     * end_offset, or `expiry` a phase, the search continues that, and finds no trim point. */
    struct compaction_pass pass;
    struct kept_expiry expiry;
    uint64_t old_seq;      /* the records up to here exceed the retention: trim_expired_seq */
    uint64_t start_offset; /* for the EXPIRE records before the KEEP records */
    struct buffer keys;    /* likewise; the owner of the struct frees the buffer */
    uint64_t cleanable_seq;
    uint64_t divisor; /* a trim uses at most this fraction of the budget; 0: all of it */
    /* The log begins with records that no member has, up to this seq and offset; 0: it does not. */
    uint64_t lost_seq, lost_end_offset;
    struct compaction_tally tally; /* of a trim */
    struct buffer kept; /* the records for KEEP records; the owner of the struct frees the buffer */
    struct buffer forgotten; /* the transactions for the TRIM of any log; likewise */
    bool is_partial;         /* the budget has ended, so `place` lies before the permitted block */
};
/* Returns the limits for a named log's blocks: its retention, or its history if it compacts. */
struct retention_settings trim_limits(const struct log_state *log);
/* Returns the last seq that the retention drops by age or on request, also among kept records. */
uint64_t trim_expired_seq(const struct log_state *log, const struct ages *ages, uint64_t now_ms);
/* Returns the limit for the size of the blocks and the kept records together; 0: none. */
static inline uint64_t trim_total_bytes(const struct log_state *log) {
    return log->topic[TOPIC_POLICY] == TOPIC_COMPACTS ? 0 : log->retain_bytes;
}
/* Returns the bytes by which a named log exceeds trim_limits. */
uint64_t trim_excess_bytes(const struct log_state *log);
/* Sets the inputs for a named log, as if no member or scan needed its records; the caller may lower
 * facts.limit_seq. Does not read the disk. */
void trim_point_prepare(const struct log_state *log, const struct consumer_table *consumers,
                        const struct ages *ages, uint64_t now_ms, struct trim_point *point);
/* Sets the results, except those of compaction. Waits for the disk. */
void trim_point_find(struct store *store, struct trim_point *point);
/* Like trim_point_find, but also lists the records that a compacted log has to keep, and subtracts
 * that work from the budget. Only continues `pass` instead if that is set. */
void trim_point_find_for_leader(struct store *store, struct trim_point *point,
                                struct compaction_budget *budget);

#endif
