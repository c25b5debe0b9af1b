/* history_source.h: sends the blocks of all named logs to a member that is being filled, as far as
 * that member lacks them (Peer.History). */
#ifndef REPLICA_PEER_HISTORY_SOURCE_H
#define REPLICA_PEER_HISTORY_SOURCE_H

#include "rpc/rpc.h"

/* The handlers of Peer.History; their user is the replica. */
extern const struct rpc_handlers history_source_handlers;

#endif
