/* upcalls.h: the only two functions of consensus.c that lower layers call. Deferring these calls
 * would change the order of events. */
#ifndef CORE_COMMON_UPCALLS_H
#define CORE_COMMON_UPCALLS_H

#include "core/common/state.h"

/* Creates the raft core, once the cluster is bootstrapped. */
replog_status consensus_start(struct core *c, replog_error *err);
/* Passes an event other than a message to the raft core, and carries out the effects. Does nothing
 * before the bootstrap. */
void consensus_step(struct core *c, struct raft_event event, struct core_effects *fx);

#endif
