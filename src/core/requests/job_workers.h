/* job_workers.h: the processes of workers that have given a name. A holder is shared by all queues,
 * because its death ends its leases in all of them. The process ends if it runs out of memory. */
#ifndef CORE_REQUESTS_JOB_WORKERS_H
#define CORE_REQUESTS_JOB_WORKERS_H

#include "record/work_record.h"

struct job_holder {
    struct job_holder *next, **link;
    size_t n_refs;
    struct session_owner owner;
    /* For job_leases.c and job_choice.c */
    size_t n_leased, n_suspects, n_lone; /* its leases, and those of these lanes */
    uint64_t passed_ms;                  /* when one of them last passed */
    uint64_t drain_ms;                   /* it gets no usual jobs before this time */
    uint64_t lone_ms;                    /* likewise, while it has a lone job */
    size_t name_bytes;
    uint8_t name[];
};

struct job_holders;

/* Returns an empty table. `free` frees it, after the last reference to a holder. */
struct job_holders *job_holders_new(void);
/* Returns a reference to a holder, which is created if necessary. NULL: the name is empty. */
struct job_holder *job_holders_get(struct job_holders *all, struct session_owner owner,
                                   struct slice name);
/* Replaces the reference in *place with a new one to `holder`. Both may be NULL. */
void job_holder_assign(struct job_holder **place, struct job_holder *holder);

#endif
