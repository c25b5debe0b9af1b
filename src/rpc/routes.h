/* routes.h: maps the path of a request to its handlers. Built when the server starts, and read
 * without a lock afterwards. */
#ifndef RPC_ROUTES_H
#define RPC_ROUTES_H

#include "rpc/rpc.h"

struct rpc_route {
    char *path; /* "/package.Service/Method" */
    size_t path_size;
    bool client_stream, server_stream;
    struct rpc_handlers handlers;
    void *user;
};
struct rpc_routes {
    struct rpc_route *list; /* sorted by path */
    size_t n, capacity;
};

/* Adds the methods of a service. Returns RESOURCE_EXHAUSTED if out of memory, and INVALID_ARGUMENT
 * if the descriptor lacks one of the methods. */
replog_status routes_add(struct rpc_routes *routes, const struct rpc_service *service,
                         replog_error *err);
/* Sorts the routes, once all have been added. */
void routes_sort(struct rpc_routes *routes);
/* Returns NULL if the path is unknown. */
const struct rpc_route *routes_find(const struct rpc_routes *routes, const uint8_t *path,
                                    size_t size_bytes);
void routes_free(struct rpc_routes *routes);

#endif
