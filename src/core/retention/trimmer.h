/* trimmer.h: trims the logs that are in the store. */
#ifndef CORE_RETENTION_TRIMMER_H
#define CORE_RETENTION_TRIMMER_H

#include "core/common/state.h"

void keeper_tick(struct core *c, struct core_effects *fx);
void keeper_cuts_found(struct core *c, struct core_effects *fx);
/* Lets requested truncations go on at the next tick, because a client waits. */
void keeper_hurry(struct core *c);
/* Frees the results of the last round. */
void keeper_free(struct core *c);

#endif
