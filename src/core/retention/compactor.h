/* compactor.h: the leader's part of compaction (state/compaction.h), within the rounds of
 * trimmer.c. */
#ifndef CORE_RETENTION_COMPACTOR_H
#define CORE_RETENTION_COMPACTOR_H

#include "core/common/state.h"

/* Prepares a cut that continues or begins a pass. Returns false if none is due. */
bool compactor_choose(struct core *c, struct trim_point *point);
/* Takes the result of such a cut, and returns a seq that the store needs for the next one. */
uint64_t compactor_take(struct core *c, const struct trim_point *point, struct core_effects *fx);
/* Returns true if the next round should follow soon. */
bool compactor_is_busy(const struct core *c);
/* Appends the KEEP records that must precede the TRIM of a cut. Returns false if it has not. */
bool compactor_keep(struct core *c, struct named_log *log, const struct trim_point *point,
                    struct core_effects *fx);

#endif
