/* feed_worker.h: reads blocks from the log's files for followers that need blocks which are no
 * longer in memory (the core's FEED effect). Runs as tasks of the read workers and posts FED. Keeps
 * a reader open for each follower, to continue at its last position (feeder.h). */
#ifndef REPLICA_WORKERS_FEED_WORKER_H
#define REPLICA_WORKERS_FEED_WORKER_H

#include "replica/workers/inbox.h"
#include "replica/workers/read_workers.h"
#include "replica/workers/stats.h"

struct feed_worker;

/* Borrows all pointers; `damaged` is set if a read finds damage in the log. Returns NULL if out of
 * memory. */
struct feed_worker *feed_worker_new(struct wal *wal, struct read_workers *workers,
                                    struct inbox *inbox, struct replica_stats *stats,
                                    atomic_bool *damaged);
void feed_worker_feed(struct feed_worker *f, const struct core_effect *fx);
/* Closes readers that were not used for READ_IDLE_MS: an open reader prevents its segment from
 * being recycled. */
void feed_worker_sweep(struct feed_worker *f);
/* Frees memory. No task may be queued. */
void feed_worker_free(struct feed_worker *f);

#endif
