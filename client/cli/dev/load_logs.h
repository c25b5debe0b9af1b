/* load_logs.h: the named logs of `replog bench --logs`. */
#ifndef CLIENT_CLI_DEV_LOAD_LOGS_H
#define CLIENT_CLI_DEV_LOAD_LOGS_H

#include "client/cli/dev/load.h"

/* Creates the logs PREFIX/0 and so on, unless they exist, and divides them among the clients of the
 * load. Sets its `logs` and `logs_per_client`. Call bench_logs_close afterwards, also after an
 * error. CANCELLED: interrupted. */
replog_status bench_logs_open(struct bench_load *load, const char *prefix, uint64_t n_logs,
                              replog_error *err);
/* Frees the handles, if there are any. The logs remain. */
void bench_logs_close(struct bench_load *load);

#endif
