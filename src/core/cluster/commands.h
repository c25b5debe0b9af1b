/* commands.h: the commands that begin a change of the members. */
#ifndef CORE_CLUSTER_COMMANDS_H
#define CORE_CLUSTER_COMMANDS_H

#include "core/common/state.h"

/* Applies a command (event->change_member) to `next`. If it is not possible, fails the request and
 * returns false. */
bool commands_apply(struct core *c, const struct core_event *event, struct config *next,
                    struct core_effects *fx);

#endif
