/* run_workers.h: the two workers of runs/runs.h. One seals buffers, and one frees deleted runs,
 * which can take long. */
#ifndef REPLICA_WORKERS_RUN_WORKERS_H
#define REPLICA_WORKERS_RUN_WORKERS_H

#include <stdatomic.h>

#include "replica/workers/io.h"

/* A zero-initialised one can be woken, stopped and released. */
struct run_workers {
    const struct replica_io *io;
    struct store *store;
    struct worker *sealer, *cleaner;
    atomic_bool stop;
};

replog_status run_workers_start(struct run_workers *w, const struct replica_io *io,
                                struct store *store, replog_error *err);
/* Implements `wake` of runs_options. */
void run_workers_wake(void *workers);
/* Returns false if one of them still runs after timeout_ms. */
bool run_workers_stop(struct run_workers *w, uint64_t timeout_ms);
void run_workers_release(struct run_workers *w);

#endif
