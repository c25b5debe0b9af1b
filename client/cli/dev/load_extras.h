/* load_extras.h: the extras of the records of `replog bench --headers`, --parts and --at. */
#ifndef CLIENT_CLI_DEV_LOAD_EXTRAS_H
#define CLIENT_CLI_DEV_LOAD_EXTRAS_H

#include "client/cli/dev/load.h"

/* Sets load->extras if the load needs any. The logs of the load must be open. Call
 * bench_extras_free afterwards, also after an error. */
replog_status bench_extras_create(struct bench_load *load, replog_error *err);
void bench_extras_free(struct bench_load *load);

#endif
