/* mark.h: has this leader append a CHECKPOINT, at which all members take a snapshot of their stores
 * (snapshot.h). Another member asks for that with Peer.Mark. */
#ifndef REPLICA_PEER_MARK_H
#define REPLICA_PEER_MARK_H

#include "replica/replica.h"

/* Calls done(user, seq) once, on any thread. `seq` is that of the committed record, or 0. */
void mark_ask(struct replica *r, void (*done)(void *user, uint64_t seq), void *user);

/* The handlers of Peer.Mark; their user is the replica. */
extern const struct rpc_handlers mark_handlers;

#endif
