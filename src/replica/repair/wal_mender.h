/* wal_mender.h: repairs the log of a running member. If a reader finds damage, the whole segment is
 * requested from another member, checked, and put in place of the damaged file. */
#ifndef REPLICA_REPAIR_WAL_MENDER_H
#define REPLICA_REPAIR_WAL_MENDER_H

#include "replica/replica.h"
#include "replica/workers/write_worker.h"

struct wal_mender;

/* Borrows all pointers. Calls wake(user) when wal_mender_step has something to do. Returns NULL if
 * out of memory. */
struct wal_mender *wal_mender_new(struct replica *r, struct write_worker *writer,
                                  void (*wake)(void *user), void *user);
/* Does one step. Returns the time until the next one; WORKER_SLEEPS: nothing is damaged. */
uint64_t wal_mender_step(struct wal_mender *r);
/* Returns true after a repair, once: the log should be read again from *seq on. */
bool wal_mender_is_done(struct wal_mender *r, uint64_t *seq);
/* Has the first segment rebuilt from its own blocks, without the trimmed ones up to base_seq.
 * Returns true once that is done. */
bool wal_mender_erase_trimmed(struct wal_mender *r, uint64_t base_seq);
/* Frees the repair. No callback of rpc.h may run, and the writer must have ended. */
void wal_mender_free(struct wal_mender *r);

#endif
