/* stale_wal.h: searches the WAL of a base for dropped records, in steps, for the sweeper. A base
 * needs the WAL for the default log, and so has the blocks of deleted and trimmed logs, too. Once
 * the default log is carried beyond them, the next base begins there. */
#ifndef REPLICA_ARCHIVE_STALE_WAL_H
#define REPLICA_ARCHIVE_STALE_WAL_H

#include "replica/archive/duty.h"

/* Set end_seq, and leave the rest zero. The search has ended when `seq` has reached end_seq. */
struct stale_wal {
    uint64_t seq, end_seq;
};

/* Does a step, and requests the carrying. `table` is of a store that has applied end_seq. */
void stale_wal_step(struct stale_wal *s, struct duty *d, const struct log_table *table);

#endif
