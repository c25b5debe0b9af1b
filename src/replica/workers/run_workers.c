#include "replica/workers/run_workers.h"

#include "runs/runs.h"

enum { CLEAN_EVERY_MS = 1000 };

static uint64_t seal(void *user) {
    struct run_workers *w = user;
    if (atomic_load(&w->stop)) return WORKER_ENDS;
    uint64_t pause_ms = runs_seal(w->store);
    return pause_ms ? pause_ms : WORKER_SLEEPS;
}

static uint64_t clean(void *user) {
    struct run_workers *w = user;
    replog_error err;
    bool has_more;
    if (atomic_load(&w->stop)) return WORKER_ENDS;
    if (runs_clean(w->store, &has_more, &err) != REPLOG_OK)
        log_problem(w->io->log, LOG_WARN, "store_frees_no_space", log_text("error", err.text));
    return has_more ? 0 : CLEAN_EVERY_MS;
}

replog_status run_workers_start(struct run_workers *w, const struct replica_io *io,
                                struct store *store, replog_error *err) {
    w->io = io;
    w->store = store;
    replog_status status = io->start(io->ctx, WORKER_RUNS, "runs seal", seal, w, &w->sealer, err);
    return status ? status
                  : io->start(io->ctx, WORKER_RUNS, "runs clean", clean, w, &w->cleaner, err);
}

void run_workers_wake(void *workers) {
    const struct run_workers *w = workers;
    if (w->sealer) w->io->wake(w->io->ctx, w->sealer);
}

bool run_workers_stop(struct run_workers *w, uint64_t timeout_ms) {
    atomic_store(&w->stop, true);
    return (!w->cleaner || w->io->join(w->io->ctx, w->cleaner, timeout_ms)) &&
           (!w->sealer || w->io->join(w->io->ctx, w->sealer, timeout_ms));
}

void run_workers_release(struct run_workers *w) {
    if (w->cleaner) w->io->release(w->io->ctx, w->cleaner);
    if (w->sealer) w->io->release(w->io->ctx, w->sealer);
}
