/* changes.h: changes of the members, which a leader carries out. */
#ifndef CORE_CLUSTER_CHANGES_H
#define CORE_CLUSTER_CHANGES_H

#include "core/common/state.h"

void changes_request(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Notes that the raft core has requested the CONFIG that ends a change. */
void changes_end(struct core *c);
/* Appends the next CONFIG if one is due, and answers calls. */
void changes_tick(struct core *c, struct core_effects *fx);
/* Fails all waiting calls, because this member has stepped down. */
void changes_leader_lost(struct core *c, struct core_effects *fx);

#endif
