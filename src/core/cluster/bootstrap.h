/* bootstrap.h: how empty directories become a cluster, or join an existing cluster. */
#ifndef CORE_CLUSTER_BOOTSTRAP_H
#define CORE_CLUSTER_BOOTSTRAP_H

#include "core/common/state.h"

void bootstrap_load(struct core *c);
/* Processes a request to create the cluster. */
void bootstrap_init(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Joins the cluster of a peer, which has taken this directory in. The log will begin after
 * `base`. */
void bootstrap_join(struct core *c, const struct core_peer *p, const struct peer_msg *admit,
                    struct core_effects *fx);
void bootstrap_advance(struct core *c, struct core_effects *fx);
void bootstrap_tick(struct core *c, struct core_effects *fx);
void bootstrap_saved(struct core *c, enum wal_bootstrap state, struct core_effects *fx);

#endif
