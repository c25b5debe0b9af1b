/* mender.h: repairs the holes in the history (holes.h), one at a time, with blocks that it fetches
 * from the other members. For the scrub worker. */
#ifndef REPLICA_MENDER_H
#define REPLICA_MENDER_H

#include "replica/replica.h"

struct mender;

/* Calls wake(user) when mender_step has something to do. Returns NULL if out of memory. */
struct mender *mender_new(struct replica *r, void (*wake)(void *user), void *user);
/* Does one step. Returns the time until the next one, or WORKER_SLEEPS. */
uint64_t mender_step(struct mender *m);
void mender_free(struct mender *m); /* NULL is ignored */

#endif
