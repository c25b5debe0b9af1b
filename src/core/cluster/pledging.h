/* pledging.h: the pledges (record/pledges.h) of this directory and of the other members. */
#ifndef CORE_CLUSTER_PLEDGING_H
#define CORE_CLUSTER_PLEDGING_H

#include "core/common/state.h"

/* Reads the pledges of the manifest, after the log is loaded. */
void pledging_load(struct core *c);
void pledging_tick(struct core *c, struct core_effects *fx);
/* Takes the pledges from the hellos of the members, saves them, and follows their example. */
void pledging_learn(struct core *c, struct core_effects *fx);
/* Pledges the level, as far as this member supports it. */
void pledging_give(struct core *c, uint32_t level, struct core_effects *fx);
void pledging_saved(struct core *c, uint32_t level, struct core_effects *fx);
/* Returns the level up to which the cluster may rise without this directory; 0: no pledge. */
uint32_t pledging_level(const struct core *c, uint64_t incarnation);

#endif
