/* methods.h: the Peer service, which members call on each other. */
#ifndef REPLICA_PEER_METHODS_H
#define REPLICA_PEER_METHODS_H

#include "replica/replica.h"

enum { REPLICA_PEER_METHODS = 10 };
/* Fills in the methods of the Peer service for the owner's rpc server. */
void replica_peer_methods(struct replica *r, struct rpc_method methods[REPLICA_PEER_METHODS]);

#endif
