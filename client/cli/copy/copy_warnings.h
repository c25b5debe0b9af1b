/* copy_warnings.h: reports how a finished copy differs from its source. */
#ifndef CLIENT_CLI_COPY_COPY_WARNINGS_H
#define CLIENT_CLI_COPY_COPY_WARNINGS_H

#include "client/cli/copy/copy_state.h"

/* Prints the warnings for a log. Omits the kinds that it has printed for another log. */
void copy_warn(const struct copy *c);

#endif
