/* succession.h: stops a cluster that `replog recover` or a promotion has replaced.
 *
 * A member accepts that its cluster was replaced only if it has connected to a directory of its own
 * cluster, at the address that it knows, and that directory refuses it with this reason. So a copy
 * of the data elsewhere cannot stop the cluster. The member then refuses the other members with the
 * same reason, which stops them, too. */
#ifndef CORE_CLUSTER_SUCCESSION_H
#define CORE_CLUSTER_SUCCESSION_H

#include "core/common/state.h"

void succession_load(struct core *c);
/* Returns true, and the reason in `cause` and `text`, if the cluster of the sender was replaced. */
bool succession_refuses(const struct core *c, const struct peer_hello *h, struct cause *cause,
                        char *text, size_t size);
/* Handles a peer's refusal of this member's stream with CAUSE_CLUSTER_REPLACED. */
void succession_refused(struct core *c, const struct core_peer *p, uint64_t successor);
/* Steps down once the cluster was replaced. */
void succession_tick(struct core *c, struct core_effects *fx);

#endif
