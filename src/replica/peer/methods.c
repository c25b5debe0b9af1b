#include "replica/peer/methods.h"

#include "replica/peer/block_source.h"
#include "replica/peer/hash.h"
#include "replica/peer/history_source.h"
#include "replica/peer/inspect.h"
#include "replica/peer/log_change.h"
#include "replica/peer/log_source.h"
#include "replica/peer/mark.h"
#include "replica/peer/seed_source.h"
#include "replica/workers/streams.h"

void replica_peer_methods(struct replica *r, struct rpc_method methods[REPLICA_PEER_METHODS]) {
    methods[0] = (struct rpc_method){.name = "Exchange",
                                     .client_stream = true,
                                     .server_stream = true,
                                     .handlers = streams_exchange_handlers,
                                     .user = replica_streams(r)};
    methods[1] = (struct rpc_method){.name = "Inspect", .handlers = inspect_handlers, .user = r};
    methods[2] =
        (struct rpc_method){.name = "Introduce", .handlers = replica_introduce_handlers, .user = r};
    methods[3] = (struct rpc_method){
        .name = "Seed", .server_stream = true, .handlers = seed_handlers, .user = r};
    methods[5] = (struct rpc_method){
        .name = "Log", .server_stream = true, .handlers = log_source_handlers, .user = r};
    methods[4] = (struct rpc_method){.name = "Hash", .handlers = snapshot_hash_handlers, .user = r};
    methods[6] =
        (struct rpc_method){.name = "ChangeLog", .handlers = log_change_handlers, .user = r};
    methods[7] = (struct rpc_method){
        .name = "History", .server_stream = true, .handlers = history_source_handlers, .user = r};
    methods[8] =
        (struct rpc_method){.name = "Blocks", .handlers = block_source_handlers, .user = r};
    methods[9] = (struct rpc_method){.name = "Mark", .handlers = mark_handlers, .user = r};
}
