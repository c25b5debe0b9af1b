/* align_time.h: decides when the cluster's time steps forward, or runs at half speed. */
#ifndef CORE_REQUESTS_ALIGN_TIME_H
#define CORE_REQUESTS_ALIGN_TIME_H

#include "core/common/state.h"

/* Steps the time forward if that is due, and shortens nothing. Call it after times_tick. */
void align_time_tick(struct core *c);
/* Answers CORE_EV_ALIGN_TIME. */
void align_time_request(struct core *c, const struct core_event *event, struct core_effects *fx);

#endif
