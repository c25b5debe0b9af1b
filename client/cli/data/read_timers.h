/* read_timers.h: adds the records for later to the export of a named log.
 *
 * The list of timers is no snapshot. So the export notes the first due time before its read, and
 * lists the timers after it. If that time has not come by then, no record has fired in between. */
#ifndef CLIENT_CLI_DATA_READ_TIMERS_H
#define CLIENT_CLI_DATA_READ_TIMERS_H

#include "client/cli/common/cli.h"

/* Finds the time of the first record for later; UINT64_MAX if there is none. Both functions return
 * an exit status. */
int read_timers_find_first(const struct cli *cli, uint64_t *due_us);
/* Prints the records for later as JSON. Fails if `first_due_us` has come. */
int read_timers_print(const struct cli *cli, uint64_t first_due_us);

#endif
