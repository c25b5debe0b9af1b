/* worker_state.h: the state of a replog_worker. The application's thread takes its leases
 * (job_worker.c) and ends them (job_ending.c), and the client's thread renews them (renewal.c).
 * client->mu guards all fields that are not constant. */
#ifndef CLIENT_LIB_JOBS_WORKER_STATE_H
#define CLIENT_LIB_JOBS_WORKER_STATE_H

#include "client/lib/calls/client_state.h"
#include "client/lib/calls/record_extras.h"
#include "replog/worker.h"
#include "wire/work.h"

/* The progress of replog_worker_run, which decides how a lease ends. */
enum job_run {
    RUN_NONE,     /* the application decides */
    RUN_WAITING,  /* no handler has received the job, so it returns unused */
    RUN_FINISHED, /* its handler has succeeded */
    RUN_REPORTED  /* a renewal has sent that */
};

struct job_lease {
    uint64_t seq, token;
    enum job_run run;
    bool is_held;     /* the worker has neither ended it nor given it up */
    bool is_lost;     /* the cluster has refused it. It may still finish its job */
    bool is_ending;   /* a request that ends it is in flight */
    bool is_in_doubt; /* an earlier one may have finished the job */
    bool owes_done;   /* the application has finished the job without results, but got no reply */
    bool is_given_up; /* the application has seen it lost, or has tried to release it */
};

/* The jobs of one reply, in its order. A single job is a set of one. */
struct job_set {
    struct blob *reply; /* which their entries point into; NULL: none */
    struct job_lease *leases;
    uint32_t n;
};

/* The beginning of a worker, and all of the handle of a job. Constant. */
struct worker_scope {
    replog_worker *owner; /* NULL: this is the worker itself */
};

struct replog_worker {
    struct worker_scope scope; /* must be the first field */
    /* The handle of each index. The last one serves all indexes that no batch can have. */
    struct worker_scope handles[REPLOG_MAX_BATCH_JOBS + 1];
    replog_client *client; /* never a handle; constant, like the names */
    char log[REPLOG_MAX_NAME_BYTES + 1], consumer[REPLOG_MAX_NAME_BYTES + 1];
    char process[REPLOG_MAX_WORKER_BYTES + 1];
    replog_worker *next;
    struct client_waiter waiter;
    bool is_stopped;
    bool reports_outages;     /* see probe.h */
    uint64_t outage_until_ms; /* finishing a job waits no longer; UINT64_MAX before a stop */

    /* The application has seen the jobs of `present`. Only one set has held leases, because the
     * next jobs only arrive when the present ones end. */
    struct job_set present, ahead;
    replog_extras *extras;   /* of each present job; only for the application's thread */
    uint32_t take, capacity; /* the jobs that a call asks for, and that each set has memory for */
    bool is_batch;           /* `present` comes from replog_worker_next_batch */
    uint64_t cluster_id;
    uint32_t lease_ms;
    uint64_t claim_by_ms; /* jobs ahead are returned from then on; 0: the application has come */
    bool is_slow;         /* it has missed that time after its last job, so none is leased ahead */

    struct client_call *renewal; /* NULL: none */
    bool is_renewal_current;     /* no jobs have arrived since that call began */
    bool is_returning;           /* that call returns the jobs ahead */
    uint64_t renew_at_ms;
    struct client_backoff backoff;
    unsigned redirects;
};

#define ALL_JOBS SIZE_MAX

/* Returns the worker of a job's handle, or the worker itself. */
static inline replog_worker *worker_of(const replog_worker *handle) {
    replog_worker *owner = ((const struct worker_scope *)(const void *)handle)->owner;
    return owner ? owner : (replog_worker *)handle;
}
/* Returns the index of a job's handle; ALL_JOBS for the worker itself. */
static inline size_t worker_index_of(const replog_worker *handle) {
    const struct worker_scope *scope = (const void *)handle;
    return scope->owner ? (size_t)(scope - scope->owner->handles) : ALL_JOBS;
}

static inline bool lease_is_alive(const struct job_lease *lease) {
    return lease->is_held && !lease->is_lost;
}
/* Returns the number of such leases. */
static inline uint32_t job_set_count_alive(const struct job_set *set) {
    uint32_t n = 0;
    for (uint32_t i = 0; i < set->n; i++) n += lease_is_alive(&set->leases[i]);
    return n;
}

#endif
