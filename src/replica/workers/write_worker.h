/* write_worker.h: the worker that writes the log: carries out the core's WRITE, SYNC, SAVE_VOTE,
 * TRUNCATE_TAIL, BOOTSTRAP and TRIM_HEAD effects in order, and posts an event after each. Combines
 * waiting blocks into one write and one fdatasync (wal/writer.h). */
#ifndef REPLICA_WORKERS_WRITE_WORKER_H
#define REPLICA_WORKERS_WRITE_WORKER_H

#include "replica/workers/fill_worker.h"
#include "replica/workers/inbox.h"
#include "replica/workers/stats.h"
#include "replog/wal.h"
#include "wal/writer.h"

struct write_worker;

struct write_worker_options {
    struct wal *wal; /* borrowed, as all pointers here */
    const char *dir; /* used to check the free disk space */
    replog_sync_mode sync;
    uint64_t reserve_bytes;  /* reports low space if less than this is free */
    struct reserve *reserve; /* disk space for jobs that free space */
    struct inbox *inbox;     /* receives the results */
    struct replica_stats *stats;
    struct fill_worker *fill; /* NULL: spare segments are filled by this worker when it is idle */
};

/* Returns NULL if out of memory. */
struct write_worker *write_worker_new(const struct write_worker_options *options);
replog_status write_worker_start(struct write_worker *w, replog_error *err);
/* Queues one effect and takes over the references in it. Any thread. */
void write_worker_push(struct write_worker *w, struct core_effect *fx);
/* Installs a rebuilt segment, or seals the segment that grows if `repair` is NULL. The result will
 * be in *outcome; both are borrowed until then. */
void write_worker_repair(struct write_worker *w, struct wal_repair *repair,
                         struct wal_repair_outcome *outcome);
/* Does the same with wal_erase_unused. */
void write_worker_erase(struct write_worker *w, struct wal_repair_outcome *outcome);
/* Queues wal_renew_identity. Any thread. */
void write_worker_renew_identity(struct write_worker *w);
/* Changes reserve_bytes. Any thread. */
void write_worker_set_reserve(struct write_worker *w, uint64_t reserve_bytes);
size_t write_worker_queue_bytes(struct write_worker *w);
/* Completes all queued jobs, except for writes that wait for disk space. Then syncs the tail and
 * marks it as durable. Returns false after timeout_ms. */
bool write_worker_stop(struct write_worker *w, uint64_t timeout_ms);
/* Frees memory; jobs that were not done are dropped. The worker must not run any more. */
void write_worker_free(struct write_worker *w);

#endif
