/* copy_small.h: copies the small partitions of a new topic concurrently, with few calls for each.
 *
 * All of them share two clients, and one session with the name of the TOPICS_COPY_MARK. Lists of
 * both topics replace the calls that find and check a single log. */
#ifndef CLIENT_CLI_TOPICS_COPY_SMALL_H
#define CLIENT_CLI_TOPICS_COPY_SMALL_H

#include "client/cli/copy/copy_state.h"

/* A verified partition. `id` is 0 if the partition is left to copy_run. */
struct small_copy {
    uint64_t source_id, id;
    uint64_t start_offset, end_offset, n_records;
};

/* Ends the appends of earlier runs, and sets all->session. Then copies the small partitions that
 * the marked target lacks, whose partition 0 must exist. `copies` has an item for each partition,
 * and begins as zeros. An error is in all->err. */
replog_status copy_small_partitions(struct copy *all, const struct cli *cli,
                                    struct small_copy *copies);

#endif
