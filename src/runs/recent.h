/* recent.h: the runs in which readers have stopped, checked and decompressed. A reader opens a new
 * scan for each reply, and would otherwise read a run again for each of its parts. Thread-safe. */
#ifndef RUNS_RECENT_H
#define RUNS_RECENT_H

#include "base/thread.h"
#include "runs/files.h"

enum { RECENT_RUNS = 256 };

/* Initialise `lock` and limit_bytes, and leave the rest zero. */
struct recent_runs {
    struct mutex lock;          /* no other mutex is locked after it */
    struct cache_demand demand; /* of the readers that have needed a file */
    size_t n, size_bytes, limit_bytes;
    struct recent_run {
        struct run_place last;
        uint64_t hash, read_ms;
        struct blob *memory;
        struct slice bytes;
    } items[RECENT_RUNS]; /* the oldest first */
};

/* Reads the run that ends at last_seq like run_read, for a reader at the place `at`. Forgets the
 * run that the reader has finished, and uses its memory again. */
replog_status recent_runs_read(struct recent_runs *recent, const struct run_dir *dir,
                               struct run_place at, uint64_t last_seq, struct run *run,
                               struct blob **memory, replog_error *err);
/* Forgets the runs that were read age_ms ago, or earlier. */
void recent_runs_forget(struct recent_runs *recent, uint64_t age_ms);

#endif
