/* replog health: the health check of the container image, which has no HTTP client. */
#include <string.h>

#include "client/cli/common/direct.h"
#include "health.pb-c.h"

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
    const Grpc__Health__V1__HealthCheckRequest request =
        GRPC__HEALTH__V1__HEALTH_CHECK_REQUEST__INIT;
    ProtobufCMessage *reply = NULL;
    replog_status status = direct_call(cli, cli->endpoints, &grpc__health__v1__health__descriptor,
                                       "Check", &request.base, &reply, err);
    if (status == REPLOG_OK) {
        *is_serving = ((Grpc__Health__V1__HealthCheckResponse *)reply)->status ==
                      GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING;
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return status;
}

int cmd_health(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{0}};
    if (cli_option(cli, argc, argv, own) != -1) return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    if (optind < argc) return cli_usage("health", "unexpected argument '%s'", argv[optind]);
    if (!cli_one_endpoint(cli))
        return cli_usage("health", "there are several endpoints: name one with -e HOST:PORT");
    replog_error err;
    bool is_serving = false;
    replog_status status = ask(cli, &is_serving, &err);
    if (status != REPLOG_OK) return cli_failed(status, err.text);
    if (cli->json) cli_print_object(JSON_BOOL("serving", is_serving));
    if (!is_serving)
        return cli_failed(REPLOG_UNAVAILABLE, "the member is not serving: see 'replog status'");
    if (!cli->json) puts("serving");
    return CLI_DONE;
}
