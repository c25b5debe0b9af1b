/* promotion.h: makes a new cluster of the standbys, after the loss of the voters. */
#ifndef CORE_CLUSTER_PROMOTION_H
#define CORE_CLUSTER_PROMOTION_H

#include "core/common/state.h"

void promotion_load(struct core *c);
void promotion_request(struct core *c, const struct core_event *event, struct core_effects *fx);
static inline bool promotion_takes(const struct peer_msg *msg) {
    return msg->kind == PEER_CANVASS || msg->kind == PEER_STANCE;
}
void promotion_message(struct core *c, struct core_peer *p, const struct peer_msg *msg,
                       struct core_effects *fx);
/* Returns promoted_from (peer.proto) for a hello to a peer, which may be NULL. */
uint64_t promotion_invitation(const struct core *c, const struct core_peer *to);
/* Enters the new cluster if the hello invites this member. Returns true then. */
bool promotion_follow(struct core *c, const struct peer_hello *h, struct core_effects *fx);
void promotion_saved(struct core *c, struct core_effects *fx);
void promotion_tick(struct core *c, struct core_effects *fx);

#endif
