/* seeding.h: filling the store with that of another member. */
#ifndef CORE_CLUSTER_SEEDING_H
#define CORE_CLUSTER_SEEDING_H

#include "core/common/state.h"

/* Decides whether the store has to be filled. Called when this member has joined a cluster. */
void seeding_begin(struct core *c);
/* Decides the same when the core is opened. Returns DATA_LOSS if there is no other member that
 * could fill the store. */
replog_status seeding_load(struct core *c, replog_error *err);
void seeding_tick(struct core *c, struct core_effects *fx);
void seeding_done(struct core *c, const struct core_event *event, struct core_effects *fx);

#endif
