/* load_clients.h: prepares the process of `replog bench` for thousands of clients. */
#ifndef CLIENT_CLI_DEV_LOAD_CLIENTS_H
#define CLIENT_CLI_DEV_LOAD_CLIENTS_H

#include <stdint.h>

#include "client/cli/common/cli.h"

/* Raises the limits of the process for `n` clients, and gives later threads small stacks. Asks
 * cli->client for the number of members. RESOURCE_EXHAUSTED: the hard limit of open files is too
 * low. */
replog_status bench_make_room(const struct cli *cli, uint64_t n, replog_error *err);

#endif
