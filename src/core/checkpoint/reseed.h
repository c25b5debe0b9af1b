/* reseed.h: the leader's part in letting a member with a full disk delete its store, and get a new
 * copy. */
#ifndef CORE_CHECKPOINT_RESEED_H
#define CORE_CHECKPOINT_RESEED_H

#include "core/common/state.h"

/* Carries out CORE_EV_RESEED. */
void reseed_measured(struct core *c, const struct core_event *event);
void reseed_tick(struct core *c);
/* Returns true if the member asks to delete its store, and lacks only a release for that. */
bool reseed_should_release(struct core *c, const struct config_member *m);
/* Returns true if the log of a released member should not begin again yet. It would lose its old
 * copy for a new copy that may not fit, and the next truncation would overtake it again. */
bool reseed_delays_return(struct core *c, const struct core_peer *p);
void reseed_view(const struct core *c, struct reseed_view *out);

#endif
