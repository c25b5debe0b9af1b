/* jobs.h: the parts of `replog consumer` that concern the jobs of shared consumers. */
#ifndef CLIENT_CLI_DATA_JOBS_H
#define CLIENT_CLI_DATA_JOBS_H

#include "client/cli/common/cli.h"
#include "client/lib/admin.h"

/* Adds the settings of a shared consumer to its line, or to its open JSON object. With `is_listed`,
 * also adds the numbers of its jobs. */
void jobs_describe(const struct cli *cli, struct buffer *line,
                   const struct whole_consumer *consumer, bool is_listed);

/* Run `consumer jobs`, `retry` and `skip` after cli_connect, and return the exit status. */
int jobs_list(struct cli *cli, const char *name);
int jobs_retry(struct cli *cli, const char *name, uint64_t seq); /* 0: all parked jobs */
int jobs_skip(struct cli *cli, const char *name, uint64_t seq);  /* likewise */

#endif
