/* read_workers.h: workers for everything that reads from the disk and is not urgent: blocks for
 * followers that lag, Read and Get calls, chain values. A task does one bounded slice of work and
 * queues itself again if there is more. */
#ifndef REPLICA_WORKERS_READ_WORKERS_H
#define REPLICA_WORKERS_READ_WORKERS_H

#include "replica/workers/io.h"

enum {
    READ_WORKERS = 2,
    READ_MAX_TASKS = 4096, /* limit of queued tasks; then new work is rejected */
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

/* Creates the workers. While there are no tasks, one of them calls `idle` about once a second.
 * Returns NULL if out of memory. */
struct read_workers *read_workers_new(const struct replica_io *io, void (*idle)(void *user),
                                      void *user);
replog_status read_workers_start(struct read_workers *w, replog_error *err);
/* Queues the first slice of new work. Returns false, and queues nothing, if READ_MAX_TASKS are
 * queued. */
bool read_workers_offer(struct read_workers *w, struct task *task);
/* Queues the next slice of work that was admitted before. */
void read_workers_push(struct read_workers *w, struct task *task);
/* Does the same after a delay. Called by a running task. */
void read_workers_push_later(struct read_workers *w, struct task *task, uint64_t delay_ms);
/* Stops the workers after their running tasks have returned. Keeps queued tasks. Returns false
 * after timeout_ms. */
bool read_workers_stop(struct read_workers *w, uint64_t timeout_ms);
/* Runs one queued task on the calling thread. Returns false if there was none. Used to free a
 * replica after its workers have stopped. */
bool read_workers_run_one(struct read_workers *w);
/* Frees memory. No task may be queued, and no worker may run. */
void read_workers_free(struct read_workers *w);

#endif
