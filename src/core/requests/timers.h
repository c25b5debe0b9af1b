/* timers.h: a leader fires the timers of named logs, and cancels them. */
#ifndef CORE_REQUESTS_TIMERS_H
#define CORE_REQUESTS_TIMERS_H

#include "core/common/state.h"

void timers_free(struct core *c);
void timers_cancel(struct core *c, const struct core_event *event, struct core_effects *fx);
void timers_tick(struct core *c, struct core_effects *fx);
/* Continues a round that waits for the store. */
void timers_applied(struct core *c, struct core_effects *fx);
/* Processes the result of a SEARCH effect. */
void timers_found(struct core *c, struct core_effects *fx);

#endif
