/* copy.h: copies the records and keys of a log into a named log. */
#ifndef CLIENT_CLI_DATA_COPY_H
#define CLIENT_CLI_DATA_COPY_H

#include "client/cli/data/copy_state.h"

/* Opens both clients, makes or continues the copy, and verifies it. An error is in c->err. */
replog_status copy_run(struct copy *c, const struct cli *cli);

#endif
