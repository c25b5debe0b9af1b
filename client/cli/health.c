/* replog health: the health check of the container image, which has no HTTP client. */
#include <string.h>

#include "client/cli/cli.h"
#include "health.pb-c.h"
#include "rpc/rpc.h"
#include "rpc/tls.h"

enum { DEFAULT_TIMEOUT_MS = 10000 };

const char help_health[] =
    "usage: replog health\n"
    "\n"
    "Asks one member whether it can serve requests, like its page /health. The option -e\n"
    "must name only that member. The exit status is 1 if the member cannot serve requests\n"
    "or does not reply.\n"
    "\n"
    "With TLS, --tls-ca is sufficient: the check needs no role.\n"
    "\n"
    "JSON:\n"
    "  serving  true or false. Nothing is printed if the member does not reply\n";

static replog_status ask(const struct cli *cli, bool *is_serving, replog_error *err) {
    const struct rpc_tls_options files = {
        .cert = cli->tls_cert, .key = cli->tls_key, .ca = cli->tls_ca};
    const Grpc__Health__V1__HealthCheckRequest request =
        GRPC__HEALTH__V1__HEALTH_CHECK_REQUEST__INIT;
    struct rpc_channel_options member = {.address = cli->endpoints};
    struct rpc_channel *channel = NULL;
    ProtobufCMessage *reply = NULL;
    uint32_t timeout_ms = cli->timeout_ms ? cli->timeout_ms : DEFAULT_TIMEOUT_MS;
    replog_status status = REPLOG_OK;
    if (files.ca || files.cert) status = rpc_tls_open(&files, &member.tls, err);
    if (status == REPLOG_OK) status = rpc_channel_open(&member, &channel, err);
    if (status == REPLOG_OK)
        status = rpc_unary(channel, &grpc__health__v1__health__descriptor, "Check", &request.base,
                           timeout_ms, &reply, NULL, err);
    if (status == REPLOG_OK) {
        *is_serving = ((Grpc__Health__V1__HealthCheckResponse *)reply)->status ==
                      GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING;
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    rpc_channel_close(channel);
    rpc_tls_close(member.tls);
    return status;
}

int cmd_health(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{0}};
    if (cli_option(cli, argc, argv, own) != -1) return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    if (optind < argc) return cli_usage("health", "unexpected argument '%s'", argv[optind]);
    if (strchr(cli->endpoints, ','))
        return cli_usage("health", "there are several endpoints: name one with -e HOST:PORT");
    replog_error err;
    bool is_serving = false;
    cli_prepare_hints(cli);
    replog_status status = ask(cli, &is_serving, &err);
    if (status != REPLOG_OK) return cli_failed(status, err.text);
    if (cli->json) printf("{\"serving\":%s}\n", is_serving ? "true" : "false");
    if (!is_serving)
        return cli_failed(REPLOG_UNAVAILABLE, "the member is not serving: see 'replog status'");
    if (!cli->json) puts("serving");
    return CLI_DONE;
}
