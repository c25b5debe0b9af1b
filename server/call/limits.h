/* limits.h: limits that protect the members of a cluster from clients. */
#ifndef SERVER_CALL_LIMITS_H
#define SERVER_CALL_LIMITS_H

#include "server/rules/method.h"
#include "server/call/state.h"

/* Returns the limits for clients from the options. */
struct rpc_client_limits limits_of_clients(const struct options *options);
/* Returns true for calls that only members and administrators make: of privileged methods, and
 * those that a member forwards. Without TLS, nothing else distinguishes them from clients, and any
 * client can pretend to be one. `method` is NULL if it is unknown. */
bool limits_is_privileged(const struct method *method, bool is_forwarded);
/* Returns true for Status and health checks, which must work on a full member, but which clients
 * call, too. */
bool limits_is_visitor(const struct method *method, const char *path);
/* Raises the soft limit of file descriptors to what the options need. If the hard limit is lower,
 * uses that, and logs a warning. */
void limits_raise_files(struct server *s);

#endif
