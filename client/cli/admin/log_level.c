/* replog log-level: changes the log level of running members for some time. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "client/cli/common/direct.h"
#include "replog.pb-c.h"
#include "wire/admin/admin.h"

const char help_log_level[] =
    "usage: replog log-level LEVEL [--seconds N]\n"
    "\n"
    "Makes each member that -e names log from LEVEL on: debug, info, warn or error. After\n"
    "some time, or after a restart, its setting log_level applies again. To change that\n"
    "one, edit the settings and send SIGHUP. With TLS, the command needs the role admin.\n"
    "\n"
    "      --seconds N  duration of the change, also like 30m (default 600, at most 86400)\n"
    "\n"
    "JSON:\n"
    "  endpoint  a member that has changed its level\n"
    "  level     the new level\n"
    "  seconds   the duration\n";

static int set_level(const struct cli *cli, const char *endpoint, char *level, uint64_t seconds) {
    Replog__V1__SetLogLevelRequest request = REPLOG__V1__SET_LOG_LEVEL_REQUEST__INIT;
    request.level = level;
    request.duration_s = seconds;
    replog_error err;
    replog_status status = direct_call(cli, endpoint, &replog__v1__admin__descriptor, "SetLogLevel",
                                       &request.base, NULL, &err);
    if (status) return cli_failedf(status, "%s: %s", endpoint, err.text);
    if (cli->json)
        cli_print_object(JSON_TEXT("endpoint", endpoint), JSON_TEXT("level", level),
                         JSON_NUMBER("seconds", seconds));
    else
        printf("%s: level %s for %" PRIu64 " s\n", endpoint, level, seconds);
    return CLI_DONE;
}

int cmd_log_level(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"seconds", required_argument, NULL, 's'}, {0}};
    uint64_t seconds = LOG_LEVEL_DEFAULT_S;
    enum log_level level;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;)
        if (option == '?' ||
            !cli_quantity("--seconds", optarg, UNIT_SECONDS, 1, LOG_LEVEL_MAX_S, &seconds))
            return CLI_USAGE;
    if (cli->help) return CLI_DONE;
    if (argc - optind != 1 || !log_parse_level(argv[optind], &level))
        return cli_usage("log-level", "expected one level: debug, info, warn or error");
    char *list = strdup(cli->endpoints), *rest;
    if (!list) return cli_failed(REPLOG_RESOURCE_EXHAUSTED, "out of memory");
    const char *endpoint = strtok_r(list, ", ", &rest);
    int status = endpoint ? CLI_DONE : cli_usage("log-level", "-e needs HOST:PORT");
    for (; endpoint; endpoint = strtok_r(NULL, ", ", &rest))
        if (set_level(cli, endpoint, argv[optind], seconds)) status = CLI_FAILED;
    free(list);
    return status;
}
