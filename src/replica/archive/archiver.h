/* archiver.h: the workers with which a leader writes to the archive. They use the replica like a
 * client, so nothing in it waits for them. src/archive/README.md describes their work. */
#ifndef REPLICA_ARCHIVE_ARCHIVER_H
#define REPLICA_ARCHIVE_ARCHIVER_H

#include "replica/replica.h"

struct archiver;

/* Starts the workers, after replica_load. `io` is that of the replica, and has an archive. */
replog_status archiver_start(struct replica *r, const struct replica_io *io,
                             struct archiver **archiver, replog_error *err);
/* Begins to read all objects, unless that is running or this member does not lead. The status of
 * archive_link.h shows the check at once. Thread-safe, but not within a turn. */
void archiver_check(struct archiver *a);
/* Uploads the committed blocks that the backup lacks, when the member takes no more appends. Logs
 * what may be missing after an error, or after timeout_ms. Ignores NULL. */
void archiver_drain(struct archiver *a, uint64_t timeout_ms);
/* Ends the workers, before replica_stop. Returns false if one still waits for the archive or a disk
 * after timeout_ms: it may then use the store. Ignores NULL, like archiver_free. */
bool archiver_stop(struct archiver *a, uint64_t timeout_ms);
/* Frees a stopped archiver, after replica_free. */
void archiver_free(struct archiver *a);

#endif
