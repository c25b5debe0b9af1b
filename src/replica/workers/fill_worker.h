/* fill_worker.h: fills spare segment files with zeros in the background, because an fdatasync takes
 * half as long if the log overwrites a file instead of growing it. Fills them as fast as the log
 * uses them, and stops when the disk is nearly full. */
#ifndef REPLICA_WORKERS_FILL_WORKER_H
#define REPLICA_WORKERS_FILL_WORKER_H

#include "replica/workers/io.h"
#include "wal/wal.h"

struct fill_worker;

/* Borrows all pointers. `dir` is used to check the free disk space. Returns NULL if out of
 * memory. */
struct fill_worker *fill_worker_new(const struct replica_io *io, struct wal *wal, const char *dir,
                                    uint64_t reserve_bytes);
replog_status fill_worker_start(struct fill_worker *f, replog_error *err);
/* Starts to fill a spare. Only one can be filled at a time. Thread-safe, like the next two
 * functions. */
void fill_worker_fill(struct fill_worker *f, const struct wal_spare *spare);
/* Returns true once after the spare is full or has failed, and sets *spare to its final state. */
bool fill_worker_filled(struct fill_worker *f, struct wal_spare *spare);
/* Counts one write to the log. The size and number of writes determine how fast spares are
 * filled. */
void fill_worker_count(struct fill_worker *f, uint64_t bytes);
/* Changes reserve_bytes. Thread-safe. */
void fill_worker_set_reserve(struct fill_worker *f, uint64_t reserve_bytes);
bool fill_worker_stop(struct fill_worker *f, uint64_t timeout_ms);
/* Frees memory, and closes an unfinished spare. The next start removes its file. */
void fill_worker_free(struct fill_worker *f);

#endif
