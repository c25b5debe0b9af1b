/* carry.h: moves old records of the default log into the store, so that the WAL can be trimmed. */
#ifndef CORE_CHECKPOINT_CARRY_H
#define CORE_CHECKPOINT_CARRY_H

#include "core/common/state.h"

void carry_tick(struct core *c, struct core_effects *fx);
void carry_gathered(struct core *c, struct core_effects *fx);
void carry_free(struct core *c);

#endif
