/* standbys.h: the leader's rules for standbys: their set, their release, and the switch. */
#ifndef CORE_CLUSTER_STANDBYS_H
#define CORE_CLUSTER_STANDBYS_H

#include "core/common/state.h"

/* Returns true if the set of standbys (config_standby_set) may gain or lose one member now. */
bool standbys_may_change(struct core *c);
/* Returns true if `next` may follow the CONFIG in force. Otherwise fails the command. */
bool standbys_permit(struct core *c, const struct core_event *event, const struct config *next,
                     struct core_effects *fx);
/* Makes the standbys in `next` incoming, and the voters outgoing, or fails the command. */
bool standbys_switch(struct core *c, const struct core_event *event, struct config *next,
                     struct core_effects *fx);
/* Returns the bytes that a standby holds back if it would fill a voter's disk, and otherwise 0. */
uint64_t standbys_excess_bytes(struct core *c, const struct config_member *m);
/* Returns true if a standby that may need a new copy has to wait for that of another one. */
bool standbys_delay_copy(struct core *c, const struct config_member *m);

#endif
