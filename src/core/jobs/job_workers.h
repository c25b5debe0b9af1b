/* job_workers.h: the worker processes that have given a name. All queues share one struct for a
 * worker, because its death ends its leases in all of them. Running out of memory here ends the
 * server's process. */
#ifndef CORE_JOBS_JOB_WORKERS_H
#define CORE_JOBS_JOB_WORKERS_H

#include "record/work_record.h"

struct job_worker {
    struct job_worker *next, **link;
    size_t n_refs;
    struct session_owner owner;
    /* For job_leases.c and job_choice.c */
    size_t n_leased, n_suspects, n_lone; /* its leases: all, of TIER_SUSPECT, of TIER_LONE */
    uint64_t passed_ms;                  /* when one of its leases last passed */
    uint64_t drain_ms;                   /* it gets no usual jobs before this time */
    uint64_t lone_ms;                    /* nor before this time, while it has a lone job */
    size_t name_bytes;
    uint8_t name[];
};

struct job_workers;

/* Returns an empty table. `free` frees it, after the last reference to a worker. */
struct job_workers *job_workers_new(void);
/* Returns a reference to a worker, which is created if necessary. NULL: the name is empty. */
struct job_worker *job_workers_get(struct job_workers *all, struct session_owner owner,
                                   struct slice name);
/* Replaces the reference in *place with a reference to `worker`. Both may be NULL. */
void job_worker_assign(struct job_worker **place, struct job_worker *worker);

#endif
