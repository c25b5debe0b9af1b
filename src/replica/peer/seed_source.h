/* seed_source.h: sends this member's store to a member that has to be filled (Peer.Seed). The store
 * is read as of one moment, by tasks of the read workers, and only as fast as the receiver takes
 * it. */
#ifndef REPLICA_PEER_SEED_SOURCE_H
#define REPLICA_PEER_SEED_SOURCE_H

#include "replica/replica.h"

/* The handlers of Peer.Seed; their user is the replica. */
extern const struct rpc_handlers seed_handlers;

#endif
