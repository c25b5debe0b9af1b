/* repair.h: repairs the log of a running member. If a reader finds damage, the whole segment is
 * requested from another member, checked, and put in place of the damaged file. */
#ifndef REPLICA_REPAIR_H
#define REPLICA_REPAIR_H

#include "replica/replica.h"
#include "replica/workers/write_worker.h"

struct repair;

/* Borrows all pointers. Calls wake(user) when repair_step has something to do. Returns NULL if out
 * of memory. */
struct repair *repair_new(struct replica *r, struct write_worker *writer, void (*wake)(void *user),
                          void *user);
/* Does one step. Returns the time until the next one; WORKER_SLEEPS: nothing is damaged. */
uint64_t repair_step(struct repair *r);
/* Returns true after a repair, once: the log should be read again from *seq on. */
bool repair_is_done(struct repair *r, uint64_t *seq);
/* Frees the repair. No callback of rpc.h may run, and the writer must have ended. */
void repair_free(struct repair *r);

#endif
