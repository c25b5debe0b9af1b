/* compactor.h: the leader's part of compaction (state/compaction/compaction.h), within the rounds
 * of trimmer.c. */
#ifndef CORE_RETENTION_COMPACTOR_H
#define CORE_RETENTION_COMPACTOR_H

#include "core/common/state.h"

/* After a pass, a log rests as long as the bytes of that pass would take at this rate. */
enum { COMPACTOR_BYTES_PER_MS = 16 };

/* Returns true if the store has applied every KEEP and TRIM of compacted logs, also those of
 * earlier leaders. Only then may a round have such logs. */
bool compactor_may_search(struct core *c);
/* Notes that the worker begins a round, and returns its budget. */
struct compaction_budget compactor_begin_search(struct core *c);
/* Begins a round for the compacted logs. Prepares a trim point that only continues or begins a
 * pass or an expiry. Returns false if none is due. */
bool compactor_choose(struct core *c, struct trim_point *point);
/* Appends the records of such a step. Returns the seq that the store must have
 * applied before the next round; 0 if the step has failed. */
uint64_t compactor_take(struct core *c, struct named_log *log, struct trim_point *point,
                        struct core_effects *fx);
/* Notes the TRIM of a trim point, and its backlog if the round's budget has ended too early. */
void compactor_note_trim(struct core *c, const struct trim_point *point);
/* Notes that no record of a log has to go any more. */
void compactor_end_backlog(struct named_log *log);
/* Converts the growth of the backlog into a lag. The pace of appends treats it like a store's. */
uint64_t compactor_lag_ms(const struct core *c);
/* Returns true if the next round should follow soon. */
bool compactor_is_busy(const struct core *c);
/* Appends the KEEP records that must precede the TRIM of a trim point. Returns false if it could
 * not, or if the trim would free too little of a low disk. The TRIM must not follow then. */
bool compactor_keep(struct core *c, struct named_log *log, const struct trim_point *point,
                    struct core_effects *fx);
/* Returns the trim_divisor of the running pass if it concerns that log, otherwise 0. */
uint64_t compactor_trim_divisor(const struct core *c, uint64_t log_id);
/* Ends the pass, and frees the tables. No round may be running. */
void compactor_free(struct core *c);

#endif
