/* small_file_mender.h: keeps the small files of the WAL fit for the next start. A damaged one is
 * written again from memory. If that fails, the member counts as damaged, and tries again with
 * growing pauses. For the scrub worker. */
#ifndef REPLICA_REPAIR_SMALL_FILE_MENDER_H
#define REPLICA_REPAIR_SMALL_FILE_MENDER_H

#include "replica/repair/scrub_worker.h"

struct small_file_mender {
    const struct scrub_worker_options *options; /* borrowed */
    uint64_t pause_ms, due_ms;                  /* of the next look; pause_ms 0: none is needed */
    bool has_saved_successor;
};

/* Reads the files, and begins to replace damaged ones. Returns DATA_LOSS if it finds new damage. */
replog_status small_file_mender_check(struct small_file_mender *m, replog_error *err);
/* Looks after earlier damage, and saves a new successor of the cluster. Returns the time until the
 * next call, or WORKER_SLEEPS. */
uint64_t small_file_mender_step(struct small_file_mender *m);

#endif
