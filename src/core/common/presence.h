/* presence.h: log lines about members that are away. */
#ifndef CORE_COMMON_PRESENCE_H
#define CORE_COMMON_PRESENCE_H

#include "core/common/state.h"

void presence_tick(struct core *c);
/* Returns a remark for error texts if the majority is lost, or else an empty string. */
const char *presence_explain_no_leader(struct core *c);

/* Returns true if the members that this member can reach are no majority. */
bool presence_lacks_majority(struct core *c);

#endif
