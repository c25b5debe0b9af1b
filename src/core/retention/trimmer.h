/* trimmer.h: trims the logs that are in the store. */
#ifndef CORE_RETENTION_TRIMMER_H
#define CORE_RETENTION_TRIMMER_H

#include "core/common/state.h"

void trimmer_tick(struct core *c, struct core_effects *fx);
void trimmer_points_found(struct core *c, struct core_effects *fx);
/* Lets requested truncations go on at the next tick, because a client waits. */
void trimmer_hurry(struct core *c);
/* Frees the results of the last round. */
void trimmer_free(struct core *c);

#endif
