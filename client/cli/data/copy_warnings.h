/* copy_warnings.h: reports how a finished copy differs from its source. */
#ifndef CLIENT_CLI_DATA_COPY_WARNINGS_H
#define CLIENT_CLI_DATA_COPY_WARNINGS_H

#include "client/cli/data/copy_state.h"

/* Prints the warnings for a log. Omits the kinds that it has printed for another log. */
void copy_warn(const struct copy *c);

#endif
