/* mark.h: Peer.Mark, with which another member calls replica_mark on the leader. */
#ifndef REPLICA_PEER_MARK_H
#define REPLICA_PEER_MARK_H

#include "replica/replica.h"

/* The handlers of Peer.Mark; their user is the replica. */
extern const struct rpc_handlers mark_handlers;

#endif
