/* identity.h: keeps a client with one cluster. A member names its cluster in the headers of a
 * reply, unless the request has done so. The first reply decides, and later calls are refused by
 * other clusters. */
#ifndef CLIENT_LIB_CALLS_IDENTITY_H
#define CLIENT_LIB_CALLS_IDENTITY_H

#include "client/lib/calls/client_state.h"

enum { CLIENT_FOREIGN_BYTES = 100 };
/* Chooses the cluster, unless that was done, or the id is 0. */
void client_set_cluster_locked(replog_client *c, uint64_t cluster_id);
/* Writes the header that names the cluster. Returns the number of headers: 0 if it is unknown. */
size_t client_cluster_header_locked(const replog_client *c, struct rpc_header *header);
/* Notes the cluster of a reply. Returns false, and the reason, if another one has replied first. */
bool client_accepts_reply_locked(replog_client *c, const struct rpc_call *call,
                                 char text[CLIENT_FOREIGN_BYTES]);
/* Returns true if a call was refused because it is meant for another cluster. */
bool client_is_foreign(replog_cause cause);

#endif
