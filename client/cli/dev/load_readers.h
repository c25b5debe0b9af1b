/* load_readers.h: the readers that run during the appends of `replog bench`. Each has its own
 * client and thread. One thread calls these functions. */
#ifndef CLIENT_CLI_DEV_LOAD_READERS_H
#define CLIENT_CLI_DEV_LOAD_READERS_H

#include <stdint.h>

#include "client/cli/common/cli.h"
#include "client/cli/dev/load.h"

/* The beginning of each value that readers follow. */
struct bench_stamp {
    uint64_t tag;    /* distinguishes the records of this process from those of other writers */
    uint64_t due_ns; /* of the append; 0: outside of the measured period */
};

struct bench_reader_figures {
    struct histogram latency; /* from an append to a reader, in ns; one for each received record */
    uint64_t failed;          /* readers that were not served, or ended with an error */
    uint64_t incomplete;      /* other readers that lack acknowledged records */
    replog_error first_error; /* status 0: none */
};

struct bench_readers;

/* Starts readers of all new records, and idle ones of prefixes without traffic. Divides them among
 * the logs of the load, which it borrows. Waits until each is served or has failed.
 * RESOURCE_EXHAUSTED or UNAVAILABLE: out of memory or threads. */
replog_status bench_readers_start(const struct cli *cli, uint64_t n_following, uint64_t n_idle,
                                  const struct bench_load *load, struct bench_readers **readers,
                                  replog_error *err);
/* Waits up to the client's timeout until each following reader has received its log's part of the
 * `n_records` with the tag. Then frees the readers, and adds their results to `figures`. */
void bench_readers_finish(struct bench_readers *readers, uint64_t n_records,
                          struct bench_reader_figures *figures);

#endif
