/* catalog.h: the logs and their consumers as of the commit seq. local_log.c supplies the
 * records. */
#ifndef CORE_LOG_CATALOG_H
#define CORE_LOG_CATALOG_H

#include "core/common/state.h"

/* Begins again with this table, and takes it over. */
void catalog_load(struct core *c, struct log_table *table);
void catalog_free(struct core *c);
/* Notes a block with records of a named log at the end of the log. Returns false if out of
 * memory. */
bool catalog_add(struct core *c, const uint8_t *bytes, const struct block_header *h);
void catalog_truncate_tail(struct core *c, uint64_t keep_seq);
/* Adds the blocks from catalog_add up to seq to the states of their logs. */
void catalog_commit_blocks(struct core *c, uint64_t seq);
/* Commits a LOG, CARRY or ARCHIVE record. The blocks before it must be committed. */
enum log_verdict catalog_commit_change(struct core *c, const struct pending_record *r);
void catalog_commit_config(struct core *c, const struct pending_record *r);
/* Commits a CONSUMER record. In a named log, sets is_given_up in the result if the consumer is
 * lost. */
enum consumer_verdict catalog_commit_consumer(struct core *c, const struct pending_record *r,
                                              struct consumer *result);
/* Takes the samples for the rates. */
void catalog_tick(struct core *c);

/* ---- For a leader that is ready. All records of earlier terms are committed then. */

/* Returns the log that an append with this name enters. NULL: the log does not exist, or is being
 * deleted. A log counts once its CREATE is committed. */
struct named_log *catalog_find(struct core *c, struct slice name);
/* Returns the seq of a log's last PUT or DELETE, committed or not. */
uint64_t catalog_last_data_seq(struct core *c, struct named_log *log);
/* Returns the given settings of a log's topic, which partition 0 has. */
struct slice catalog_topic_given(const struct core *c, const struct named_log *log);
/* Returns the effect of this leader's records on a log. */
const struct log_proposed *catalog_proposed(struct core *c, struct named_log *log);
/* Returns the offset of the next record of a log from catalog_find. */
static inline uint64_t catalog_next_offset(const struct named_log *log) {
    return log->leader.proposed.data_seq ? log->leader.proposed.end_offset : log->state.end.records;
}
/* Notes an uncommitted record of this leader for a log from catalog_find: a LOG record, or n PUT
 * and DELETE records that end at `seq`. */
void catalog_propose_change(struct named_log *log, const struct log_record *record, uint64_t seq);
static inline void catalog_propose_data(struct named_log *log, uint64_t seq, uint32_t n) {
    log->leader.proposed.end_offset = catalog_next_offset(log) + n;
    log->leader.proposed.data_seq = seq;
}
/* Calls catalog_propose_data for each part of an append that ends at last_seq. */
void catalog_propose_parts(struct core *c, const struct core_append *a, uint64_t last_seq);
/* Notes that a round of timers.c takes care of all timers that a log from catalog_find has now. */
static inline void catalog_sleep(struct named_log *log) {
    log->leader.proposed.wake_us = UINT64_MAX;
}
/* Notes that a timer of the log may be due at this time. */
static inline void catalog_wake_by(struct named_log *log, uint64_t due_us) {
    log->leader.proposed.wake_us = min_u64(log->leader.proposed.wake_us, due_us);
}

/* Returns a transaction whose BEGIN is committed, and whose end is not in the log; otherwise NULL.
 * The coordinator appends one block at a time, so an end never follows an uncommitted block. */
const struct open_txn *catalog_find_txn(const struct core *c, uint64_t txn);
/* Return true also because of uncommitted records. `log` is from catalog_find. */
bool catalog_has_open_txns(const struct core *c);
bool catalog_has_timers(const struct core *c, const struct named_log *log);
static inline bool catalog_has_had_txns(const struct named_log *log) {
    return (log->state.txns.owed_seq && !log->state.txns.is_building) ||
           log->leader.proposed.has_txns;
}
/* Returns true if a log has no view, or one that may lag. Conditions on keys and TTLs need it. */
static inline bool catalog_lacks_keys(const struct named_log *log) {
    return log->state.no_kv || log->state.txns.owed_seq || log->leader.proposed.has_txns;
}
/* Returns true if the next record may use the formats and rules of that feature level. */
static inline bool catalog_permits(const struct core *c, uint32_t level) {
    return c->members.current.config.level >= level;
}

#endif
