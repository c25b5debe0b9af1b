#include "client/cli/common/direct.h"

#include <string.h>

#include "base/parsers/address.h"
#include "rpc/tls.h"

enum { DEFAULT_TIMEOUT_MS = 10000 };

replog_status direct_call(const struct cli *cli, const char *address,
                          const ProtobufCServiceDescriptor *service, const char *method,
                          const ProtobufCMessage *request, ProtobufCMessage **reply,
                          replog_error *err) {
    const struct rpc_tls_options files = {
        .cert = cli->tls_cert, .key = cli->tls_key, .ca = cli->tls_ca};
    struct rpc_channel_options member = {.address = address};
    struct rpc_channel *channel = NULL;
    uint32_t timeout_ms = cli->timeout_ms ? cli->timeout_ms : DEFAULT_TIMEOUT_MS;
    replog_status status = address_check(address, strlen(address), err);
    cli_prepare_hints(cli);
    if (status == REPLOG_OK && (files.ca || files.cert)) {
        status = rpc_tls_open(&files, &member.tls, err);
        member.token = cli->token; /* never without encryption */
    }
    if (status == REPLOG_OK) status = rpc_channel_open(&member, &channel, err);
    if (status == REPLOG_OK)
        status = rpc_unary(channel, service, method, request, timeout_ms, reply, NULL, err);
    rpc_channel_close(channel);
    rpc_tls_close(member.tls);
    return status;
}
