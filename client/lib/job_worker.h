/* job_worker.h: the state of a replog_worker. The application's thread takes and ends its leases
 * (job_worker.c), and the client's thread renews them (renewal.c). client->mu guards all fields
 * that are not constant. */
#ifndef CLIENT_LIB_JOB_WORKER_H
#define CLIENT_LIB_JOB_WORKER_H

#include "client/lib/client_impl.h"
#include "client/lib/record_extras.h"
#include "replog/worker.h"
#include "wire/work.h"

struct job_lease {
    uint64_t seq, token;
    bool is_held;     /* the worker has neither ended it nor given it up */
    bool is_lost;     /* the cluster has refused it */
    bool is_ending;   /* a request that ends it is in flight */
    bool is_in_doubt; /* an earlier one may have finished the job */
};

/* The jobs of one reply, in its order. A single job is a set of one. */
struct job_set {
    struct blob *reply; /* which their entries point into; NULL: none */
    struct job_lease *leases;
    uint32_t n;
};

struct replog_worker {
    replog_client *client; /* never a handle; constant, like the names */
    char log[REPLOG_MAX_NAME_BYTES + 1], consumer[REPLOG_MAX_NAME_BYTES + 1];
    replog_worker *next;
    struct client_waiter waiter;
    bool is_stopped;

    /* The application has seen the jobs of `present`. Only one set has held leases, because the
     * next jobs only arrive when the present ones end. */
    struct job_set present, ahead;
    replog_extras *extras;   /* of each present job; only for the application's thread */
    uint32_t take, capacity; /* the jobs that a call asks for, and that each set has memory for */
    bool is_batch;           /* `present` comes from replog_worker_next_batch */
    uint64_t cluster_id;
    uint32_t lease_ms;

    struct client_call *renewal; /* NULL: none */
    bool is_renewal_current;     /* no jobs have arrived since that call began */
    uint64_t renew_at_ms;
    struct client_backoff backoff;
    unsigned redirects;
};

static inline bool lease_is_alive(const struct job_lease *lease) {
    return lease->is_held && !lease->is_lost;
}
/* Returns the number of such leases. */
uint32_t job_set_count_alive(const struct job_set *set);

/* Starts a Work call, after adding the consumer and the cluster to `ask`. Releases the lock
 * meanwhile. Returns NULL if out of memory. */
struct client_call *worker_call_locked(replog_worker *w, enum client_call_kind kind,
                                       struct work_ask *ask, const struct work_lease *leases,
                                       uint32_t timeout_ms);
/* Notes the failure of a Work call, and returns the pause before the next attempt. */
uint32_t worker_failed_locked(const struct client_call *call, struct client_backoff *backoff,
                              unsigned *redirects);

struct work_answer {
    uint32_t n_jobs, n_lost;
    struct work_lease lost[WORK_MAX_TAKE];
    uint32_t lease_ms;
    uint64_t cluster_id;
};
/* Decodes the reply of a Work call. Returns false if it is missing or malformed. */
bool worker_decode(const struct client_call *call, struct work_answer *answer);
/* Returns the entry of a lease among the lost ones, or NULL. */
const struct work_lease *worker_find_lost(const struct work_answer *answer,
                                          const struct job_lease *lease);

/* Schedules the renewals of new leases. */
void renewal_begin_locked(replog_worker *w);
/* Ends the renewal in flight, and removes the worker from its client. May release the lock. */
void renewal_end_locked(replog_worker *w);

#endif
