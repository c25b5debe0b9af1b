/* version.h: the request that finds out whether a member runs version 0.8 or later. It asks the
 * server reflection, which every version has, for a method that older ones lack. */
#ifndef CLIENT_LIB_CALLS_VERSION_H
#define CLIENT_LIB_CALLS_VERSION_H

#include "rpc/rpc.h"

#define VERSION_PATH "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"

/* Sends the request on a call of VERSION_PATH. */
void version_ask(struct rpc_call *rpc);
/* Returns true if the reply reports that the method is missing. */
bool version_is_old(struct slice reply);
/* Returns true if the call has ended with neither a reply nor a lasting refusal, such as that of a
 * proxy without this route. Only for its callback `closed`. */
bool version_is_unanswered(const struct rpc_call *rpc, replog_status status);

#endif
