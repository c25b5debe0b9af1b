/* The beginning of a program that finds its cluster like `replog`. */
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/parsers/address.h"
#include "client/cli/common/cli.h"
#include "client/cli/common/terminal.h"

enum { OUTPUT_BYTES = 256 * 1024 };

/* Returns the value of a variable; NULL if it is empty or not set. */
static const char *from_environment(const char *name) {
    const char *value = getenv(name);
    return value && *value ? value : NULL;
}

/* Occupies closed standard descriptors with ones on which every transfer fails. Otherwise a socket
 * or a log file would get that number, and receive the output. */
static bool reserve_descriptors(void) {
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        int mode = fd == STDIN_FILENO ? O_WRONLY : O_RDONLY;
        if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", mode) != fd) return false;
    }
    return true;
}

int cli_begin(struct cli *cli) {
    static char clean[32 * (ADDRESS_MAX_BYTES + 1)];
    const char *endpoints = from_environment("REPLOG_ENDPOINTS");
    if (endpoints && strlen(endpoints) < sizeof clean &&
        !address_list_clean(endpoints, clean, NULL))
        endpoints = clean; /* otherwise connecting reports the error */
    *cli = (struct cli){.endpoints = endpoints ? endpoints : cli_default_endpoints,
                        .client_id = from_environment("REPLOG_CLIENT_ID"),
                        .tls_ca = from_environment("REPLOG_TLS_CA"),
                        .tls_cert = from_environment("REPLOG_TLS_CERT"),
                        .tls_key = from_environment("REPLOG_TLS_KEY"),
                        .token = from_environment("REPLOG_TOKEN")};
    if (!reserve_descriptors()) return cli_failed(REPLOG_UNAVAILABLE, "cannot open /dev/null");
    if (!terminal_guard()) return cli_failed(REPLOG_RESOURCE_EXHAUSTED, "out of memory");
    const char *cluster = from_environment("REPLOG_CLUSTER_ID");
    if (cluster && !cli_cluster_id(cli, "REPLOG_CLUSTER_ID", cluster)) return CLI_USAGE;
    if (!isatty(STDOUT_FILENO)) setvbuf(stdout, NULL, _IOFBF, OUTPUT_BYTES);
    return CLI_DONE;
}
