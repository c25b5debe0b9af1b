/* read_workers.h: a pool of workers that read from the disk. A task does one bounded slice of work
 * and queues itself again if there is more. */
#ifndef REPLICA_WORKERS_READ_WORKERS_H
#define REPLICA_WORKERS_READ_WORKERS_H

#include "replica/workers/io.h"

/* A replica has a pool for each kind of work, so that none waits for another kind. */
enum read_kind {
    READ_KEYS,    /* gets, the keys of conditions, and chain values */
    READ_FEEDS,   /* blocks for followers that lag, and new records of the default log */
    READ_BULK,    /* other records, scans, backups, and copies for other members */
    READ_KAFKA,   /* connections of the Kafka port, which never wait for the disk here */
    READ_ARCHIVE, /* requests to the archive. It has no workers on a member without one */
    READ_KINDS
};

enum {
    READ_WORKERS = 2, /* of a pool; READ_BULK and READ_KAFKA have replica_io.n_threads */
    READ_ARCHIVE_WORKERS = 8,
    READ_MAX_TASKS = 32768, /* limit of queued tasks; then new work is rejected */
    READ_IDLE_MS = 5000 /* a log reader unused for this long is closed, so that its segment can be
                              recycled */
};

/* A task, embedded in the object for which it runs. It must not be queued twice at the same
 * time. */
struct task {
    struct task *next;
    void (*run)(struct task *task);
    uint64_t due_ms; /* set by read_workers_push_later */
};

struct read_workers;

/* Creates the workers. While no task is due, they call `idle` (may be NULL) at least once
 * a second. Returns NULL if out of memory. */
struct read_workers *read_workers_new(const struct replica_io *io, enum read_kind kind,
                                      void (*idle)(void *user), void *user);
replog_status read_workers_start(struct read_workers *w, replog_error *err);
/* Queues the first slice of new work. Returns false, and queues nothing, if READ_MAX_TASKS are
 * queued. */
bool read_workers_offer(struct read_workers *w, struct task *task);
/* Queues the next slice of work that was admitted before. */
void read_workers_push(struct read_workers *w, struct task *task);
/* Does the same after a delay. Called by a running task. */
void read_workers_push_later(struct read_workers *w, struct task *task, uint64_t delay_ms);
/* Returns for how many intervals a worker has been blocked in one task. A task that keeps the
 * processor busy, such as a scan over many deleted keys, is not blocked. Called once in each
 * interval, between start and stop. */
unsigned read_workers_look(struct read_workers *w, uint64_t interval_ms);
/* Stops the workers after their running tasks have returned. Keeps queued tasks. Returns false
 * after timeout_ms. */
bool read_workers_stop(struct read_workers *w, uint64_t timeout_ms);
/* Runs one queued task on the calling thread. Returns false if there was none. Used to free a
 * replica after its workers have stopped. */
bool read_workers_run_one(struct read_workers *w);
/* Frees memory. No task may be queued, and no worker may run. */
void read_workers_free(struct read_workers *w);

#endif
