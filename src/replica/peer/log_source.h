/* log_source.h: sends blocks of this member's log to another one that has lost them (Peer.Log). */
#ifndef REPLICA_PEER_LOG_SOURCE_H
#define REPLICA_PEER_LOG_SOURCE_H

#include "rpc/rpc.h"

/* The handlers of Peer.Log; their user is the replica. */
extern const struct rpc_handlers log_source_handlers;

#endif
