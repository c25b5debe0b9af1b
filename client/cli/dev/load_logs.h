/* load_logs.h: the named logs of `replog bench --logs`. */
#ifndef CLIENT_CLI_DEV_LOAD_LOGS_H
#define CLIENT_CLI_DEV_LOAD_LOGS_H

#include "client/cli/dev/load.h"

enum { BENCH_NAME_BYTES = REPLOG_MAX_NAME_BYTES + 24 };
/* Writes the name of log i, and returns it. */
const char *bench_log_name(const char *prefix, uint64_t i, char name[BENCH_NAME_BYTES]);

/* Creates the logs PREFIX/0 and so on, unless they exist, and divides them among the clients of the
 * load. Sets its fields that describe logs. Call bench_logs_close afterwards, also after an
 * error. CANCELLED: interrupted. */
replog_status bench_logs_open(struct bench_load *load, const char *prefix, uint64_t n_logs,
                              replog_error *err);
/* Frees the handles, if there are any. The logs remain. */
void bench_logs_close(struct bench_load *load);

#endif
