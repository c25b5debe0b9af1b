/* peers.h: other directories, and the streams from and to them. */
#ifndef CORE_CLUSTER_PEERS_H
#define CORE_CLUSTER_PEERS_H

#include "core/common/state.h"

void peers_load(struct core *c);
/* Keeps streams open to all current members. */
void peers_follow_members(struct core *c, struct core_effects *fx);
/* Returns the peer with that directory. Adds the peer if it is unknown; returns NULL if there are
 * too many peers. `address` may be NULL: unchanged. */
struct core_peer *peers_add(struct core *c, uint64_t incarnation, uint64_t id, const char *address,
                            struct core_effects *fx);
void peers_introduced(struct core *c, const struct peer_hello *hello, const char *address,
                      struct core_effects *fx);
/* Forgets why another member has rejected this member. */
void peers_forget_refusal(struct core *c);
void peers_up(struct core *c, struct core_peer *p, struct core_effects *fx);
/* Records the end of this member's stream to a peer. `text` is the reason that the peer has sent,
 * or NULL. */
void peers_down(struct core *c, struct core_peer *p, struct cause cause, const char *text,
                struct core_effects *fx);
/* Processes a hello: accepts or rejects an inbound stream. `bound` is the peer to which the stream
 * belongs, 0 before its first hello. Returns the peer, or NULL if the stream was rejected. */
struct core_peer *peers_hello(struct core *c, const struct peer_hello *hello, uint64_t stream,
                              uint64_t bound, struct core_effects *fx);
/* Ends an inbound stream. Messages that are still queued for it are ignored. */
void peers_refuse(struct core *c, uint64_t stream, replog_status status, struct cause cause,
                  const char *text, struct core_effects *fx);
/* Sends a new hello to all peers, because a field has changed. */
void peers_greet_all(struct core *c, struct core_effects *fx);
void peers_tick(struct core *c, struct core_effects *fx);

#endif
