/* consensus.h: connects the raft core of src/raft to the other parts of the core. */
#ifndef CORE_CONSENSUS_H
#define CORE_CONSENSUS_H

#include "core/common/state.h"

void consensus_free(struct core *c);
/* Does the same as consensus_step for a message, whose blocks are in `in`. */
void consensus_message(struct core *c, const struct raft_msg *msg, const struct incoming *in,
                       struct core_effects *fx);
/* Passes a TICK to the raft core, and updates leader_known_ms. */
void consensus_tick(struct core *c, struct core_effects *fx);

#endif
