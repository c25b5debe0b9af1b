/* jobs.h: the parts of `replog consumer` that concern the jobs of shared consumers. */
#ifndef CLIENT_CLI_JOBS_JOBS_H
#define CLIENT_CLI_JOBS_JOBS_H

#include "client/cli/common/cli.h"
#include "client/lib/admin.h"

/* Adds the settings of a shared consumer to its line, or to its open JSON object. With `is_listed`,
 * also adds the numbers of its jobs. */
void jobs_describe(const struct cli *cli, struct buffer *line,
                   const struct whole_consumer *consumer, bool is_listed);
#define JOBS_TITLES "\t>WAITING\t>OPEN\t>PARKED\t>DEAD\t>OLDEST\tSETTINGS"
/* Adds the cells for those titles to the row of a shared consumer. */
void jobs_add_cells(struct buffer *row, const struct whole_consumer *consumer);

struct retry_options {
    bool is_delayed, is_dead; /* instead of the parked jobs */
    uint64_t to_seq;          /* the last dead letter; 0: all */
};

/* Run `consumer jobs`, `retry` and `skip` after cli_connect, and return the exit status. */
int jobs_list(struct cli *cli, const char *name);
/* Retries the job `seq`, or the dead letters from there on; 0: all. */
int jobs_retry(struct cli *cli, const char *name, uint64_t seq, struct retry_options o);
int jobs_skip(struct cli *cli, const char *name, uint64_t seq); /* 0: all parked jobs */

#endif
