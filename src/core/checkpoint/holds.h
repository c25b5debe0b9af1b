/* holds.h: readers of this member's log, for which trimming waits. */
#ifndef CORE_CHECKPOINT_HOLDS_H
#define CORE_CHECKPOINT_HOLDS_H

#include "core/common/state.h"

void holds_request(struct core *c, const struct core_event *event, struct core_effects *fx);
void holds_move(struct core *c, const struct core_event *event);
void holds_tick(struct core *c);

#endif
