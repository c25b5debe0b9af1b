/* direct.h: calls that are meant for one member. The client library would move to another one. */
#ifndef CLIENT_CLI_COMMON_DIRECT_H
#define CLIENT_CLI_COMMON_DIRECT_H

#include "client/cli/common/cli.h"
#include "rpc/rpc.h"

/* Calls a method once, with the credentials and the timeout of the command line. See rpc_unary. */
replog_status direct_call(const struct cli *cli, const char *address,
                          const ProtobufCServiceDescriptor *service, const char *method,
                          const ProtobufCMessage *request, ProtobufCMessage **reply,
                          replog_error *err);

#endif
