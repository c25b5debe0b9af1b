/* archive_queries.h: actions of the method Archive that change nothing. Each ends its call. */
#ifndef SERVER_METHODS_ARCHIVE_QUERIES_H
#define SERVER_METHODS_ARCHIVE_QUERIES_H

#include "server/call/calls.h"

/* Replies with a page of the logs that have archived records. */
void archive_query_logs(struct rpc_call *call, const char *after);
/* Replies with a warning if the archive has records that this cluster lacks. It was made from
 * old_cluster_id. The server must have an archive. */
void archive_query_lacking(struct server *s, struct rpc_call *call, uint64_t old_cluster_id);

#endif
