/* block_source.h: sends blocks of the history to a member that has a hole there (Peer.Blocks). */
#ifndef REPLICA_PEER_BLOCK_SOURCE_H
#define REPLICA_PEER_BLOCK_SOURCE_H

#include "replica/replica.h"

/* The handlers of Peer.Blocks; their user is the replica. */
extern const struct rpc_handlers block_source_handlers;

/* Returns true if this member's committed blocks are those of the cluster with that id. */
bool block_source_is_fit(struct replica *r, uint64_t cluster_id);

#endif
