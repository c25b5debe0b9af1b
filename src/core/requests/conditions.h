/* conditions.h: appends that depend on the state of the store. */
#ifndef CORE_REQUESTS_CONDITIONS_H
#define CORE_REQUESTS_CONDITIONS_H

#include "core/common/state.h"

void conditions_free(struct core *c);
/* Takes over an append that has conditions, waits for its level, or follows such an append of its
 * session. Returns false if it can be appended at once. */
bool conditions_delay(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Returns true if all conditions are met at the end of the log. Otherwise sets *rejected. Only for
 * admission_resume. `log` is that of the append; NULL: the default log, or it has parts. */
bool conditions_are_met(struct core *c, const struct core_append *a, struct named_log *log,
                        struct rejected_record *rejected);
/* Returns true if the index of recent keys has all records after `seq`. Begins an index if none
 * exists, so that a later call can succeed. */
bool conditions_cover(struct core *c, uint64_t seq);
/* Returns a condition's key at the end of the log, which may have expired. The index must cover the
 * records that the store lacked when `found` was read. */
struct key_version conditions_find_key(struct core *c, struct named_log *log,
                                       const struct core_condition *condition);
/* Implements spare_fn (retention/trimmer.h) with the index of recent keys. */
bool conditions_spare_written(struct core *c, struct named_log *log, struct trim_point *point);
/* Processes the result of a LOOKUP effect. */
void conditions_looked_up(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Adds new blocks to the index, if it exists. Called before blocks are dropped from memory. */
void conditions_index(struct core *c);
void conditions_applied(struct core *c, struct core_effects *fx);
void conditions_tick(struct core *c, struct core_effects *fx);
void conditions_leader_lost(struct core *c, struct core_effects *fx);

#endif
