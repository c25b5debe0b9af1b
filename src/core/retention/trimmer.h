/* trimmer.h: the leader's part in trimming the logs that are in the store. It appends their TRIM
 * records. */
#ifndef CORE_RETENTION_TRIMMER_H
#define CORE_RETENTION_TRIMMER_H

#include "core/common/state.h"

/* Removes from the expired keys of a search those that were written since. Returns false if these
 * are not known. */
typedef bool spare_fn(struct core *c, struct named_log *log, struct trim_point *point);

/* Begins a round if one is due: chooses logs, and adds a SEARCH effect for them. */
void trimmer_tick(struct core *c, struct core_effects *fx);
/* Ends the round: appends a TRIM record for each log whose trim point lies after its beginning. */
void trimmer_points_found(struct core *c, spare_fn *spare, struct core_effects *fx);
/* Lets requested truncations go on at the next tick, because a client waits. */
void trimmer_hurry(struct core *c);
/* Frees the results of the last round. */
void trimmer_free(struct core *c);

#endif
