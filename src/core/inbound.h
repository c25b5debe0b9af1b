/* inbound.h: messages of other members, and the blocks in them. */
#ifndef CORE_INBOUND_H
#define CORE_INBOUND_H

#include "core/common/state.h"

void inbound_message(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Takes the parts of a long message for a sign of life: heartbeats cannot overtake that message. */
void inbound_arriving(struct core *c, const struct core_event *event, struct core_effects *fx);

#endif
