/* lookup_worker.h: finds keys in the store, for appends with conditions (conditions.c). Runs on the
 * read workers.
 *
 * Several lookups share a task, because waking a thread takes longer than finding a key.
 *
 * Only for the thread that runs the loop. */
#ifndef REPLICA_WORKERS_LOOKUP_WORKER_H
#define REPLICA_WORKERS_LOOKUP_WORKER_H

#include "replica/workers/inbox.h"
#include "replica/workers/read_workers.h"

struct lookup_group;

struct lookup_worker {
    struct lookup_group *group; /* the lookups of this turn of the loop; NULL: none */
    struct read_workers *workers;
    struct inbox *inbox;
    struct store *store;
    /* Reports damage in the store. */
    void (*store_damaged)(void *user, const replog_error *err);
    void *user;
};

/* Notes a LOOKUP effect. The worker posts LOOKED_UP, and borrows `l` until then. */
void lookup_worker_look(struct lookup_worker *l, const struct core_effect *fx);
/* Starts the noted lookups. Must be called at the end of each turn of the loop. */
void lookup_worker_start(struct lookup_worker *l);

#endif
