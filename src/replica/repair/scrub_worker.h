/* scrub_worker.h: the worker that looks for damage (scrub_round.h), and repairs what it or any
 * other reader has found. Small files that no append may wait for are saved here: the ages of the
 * records, the lineage, and the evidence of the log's end. */
#ifndef REPLICA_REPAIR_SCRUB_WORKER_H
#define REPLICA_REPAIR_SCRUB_WORKER_H

#include <stdatomic.h>

#include "replica/workers/inbox.h"
#include "replica/workers/io.h"
#include "replica/workers/stats.h"
#include "wal/wal.h"

struct scrub_worker;

struct scrub_worker_options {
    const struct replica_io *io; /* borrowed, as all pointers here */
    struct wal *wal;
    struct store *store;
    const _Atomic uint64_t *readable_seq; /* the last seq that readers may return */
    struct replica_stats *stats;
    atomic_bool *damaged;    /* set if damage is found, and cleared when it is repaired */
    const char *dir;         /* of the member */
    bool reads;              /* read the log from time to time; false: only repair */
    uint64_t first_round_ms; /* delay of the first round after the start */
    struct replica *replica;
    struct write_worker *writer;
    struct age_file *ages;       /* saved from time to time */
    struct time_file *time_file; /* likewise */
    struct inbox *inbox;         /* for a fatal error */
    bool saves_commit;           /* false: a power cut may take committed records from a majority */
};

/* Returns NULL if out of memory. */
struct scrub_worker *scrub_worker_new(const struct scrub_worker_options *options);
/* Reports the spare disk space to the core. Call it before any worker starts. */
void scrub_worker_measure(struct scrub_worker *s);
replog_status scrub_worker_start(struct scrub_worker *s, replog_error *err);
bool scrub_worker_stop(struct scrub_worker *s, uint64_t timeout_ms);
/* Saves the evidence of the log's end. Called by the worker, or after it has stopped. Returns the
 * time until the next call. */
uint64_t scrub_worker_save_end(struct scrub_worker *s);
void scrub_worker_free(struct scrub_worker *s);

#endif
