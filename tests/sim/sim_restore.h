/* sim_restore.h: restores a backup into memory, and compares the result with the committed log. */
#ifndef SIM_RESTORE_H
#define SIM_RESTORE_H

#include "backup/restore.h"
#include "sim.h"

struct sim_restore {
    /* Sets r->read, and calls restore_run. */
    replog_status (*run)(struct restore *r, replog_error *err);
    /* Checks the store after the replay of the whole log; may be NULL. */
    void (*inspect)(struct sim *sim, struct store *store, uint64_t seq);
    uint64_t to_seq, to_us; /* as in struct restore */
    /* Results */
    uint64_t last_seq;
    replog_error error;
};

/* Returns the result of `run`. Ends the run if that restores something wrong. */
replog_status sim_restore(struct sim *sim, struct sim_restore *restore);

#endif
