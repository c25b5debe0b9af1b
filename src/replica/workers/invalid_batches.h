/* invalid_batches.h: the stored batches whose frames are invalid (kafka/batches/inflate.h). The
 * applier, readers and the scrub note them. The store worker then logs their offsets, and derives
 * their keys again (state/compaction/rekeying.h). Nothing is saved: after a restart, the scrub
 * finds them again. */
#ifndef REPLICA_WORKERS_INVALID_BATCHES_H
#define REPLICA_WORKERS_INVALID_BATCHES_H

#include "base/logger.h"
#include "base/thread.h"
#include "state/apply.h"
#include "state/compaction/rekeying.h"

enum { INVALID_BATCHES = 64 };

struct invalid_batch {
    uint64_t log_id, seq; /* the first seq of its block */
};

/* Begins as zeros, with an initialised lock. */
struct invalid_batches {
    struct mutex lock;                          /* guards `ring` and the changes of both counts */
    struct invalid_batch ring[INVALID_BATCHES]; /* the latest ones, also those that are done */
    _Atomic uint64_t n_noted;
    uint64_t n_done;
    /* The other fields belong to the store worker. */
    struct rekeying rekeying;         /* of the next one; without a log: it has not begun */
    struct invalid_batch undecodable; /* the last such batch, while its log has it */
    uint64_t due_ms;
};

/* Adds a batch, unless it is one of the latest. Returns false if too many wait. Any thread. */
bool invalid_batches_note(struct invalid_batches *all, struct invalid_batch batch);
/* Begins again with the latest batches, for example after the store was filled. For the store
 * worker. */
void invalid_batches_review(struct invalid_batches *all);
/* Does a bounded step. Returns the time until the next one, or WORKER_SLEEPS. For the store worker,
 * while it can write the store. */
uint64_t invalid_batches_step(struct invalid_batches *all, struct store *store,
                              const struct applier *applier, struct logger *log);
void invalid_batches_free(struct invalid_batches *all);

#endif
