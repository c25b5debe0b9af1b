/* settler.h: appends the SETTLE records of logs with transactions and keys
 * (state/searches/settling.h). */
#ifndef CORE_RETENTION_SETTLER_H
#define CORE_RETENTION_SETTLER_H

#include "core/common/state.h"

void settler_tick(struct core *c, struct core_effects *fx);
/* Shortens the pause, because a follower has a read that may wait for a view. */
void settler_hurry(struct core *c);
void settler_gathered(struct core *c, struct core_effects *fx);
void settler_free(struct core *c);

#endif
