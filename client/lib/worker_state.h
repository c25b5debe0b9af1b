/* worker_state.h: the state of a replog_worker. The application's thread takes its leases
 * (job_worker.c) and ends them (job_ending.c), and the client's thread renews them (renewal.c).
 * client->mu guards all fields that are not constant. */
#ifndef CLIENT_LIB_WORKER_STATE_H
#define CLIENT_LIB_WORKER_STATE_H

#include "client/lib/client_state.h"
#include "client/lib/record_extras.h"
#include "replog/worker.h"
#include "wire/work.h"

struct job_lease {
    uint64_t seq, token;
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

struct replog_worker {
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

static inline bool lease_is_alive(const struct job_lease *lease) {
    return lease->is_held && !lease->is_lost;
}
/* Returns the number of such leases. */
static inline uint32_t job_set_count_alive(const struct job_set *set) {
    uint32_t n = 0;
    for (uint32_t i = 0; i < set->n; i++) n += lease_is_alive(&set->leases[i]);
    return n;
}

/* ---- work_call.c */

enum { OLD_WORK_MS = 60000 }; /* by then, a member of version 0.5 may have been upgraded */

/* Returns true if a release has a field that must not be omitted for an older member. */
static inline bool lease_has_demand(const struct work_lease *lease) {
    return lease->delay_ms || lease->no_retry;
}
/* Does the same for the leases of one request, which all have the same demand. */
static inline bool leases_have_demand(const struct work_lease *leases, uint32_t n) {
    return n && lease_has_demand(leases);
}
/* Starts a Work call, after adding the consumer, the process and the cluster to `ask`. For older
 * members, it removes details from the leases. Releases the lock meanwhile. Returns NULL if out of
 * memory. */
struct client_call *worker_call_locked(replog_worker *w, enum client_call_kind kind,
                                       struct work_ask *ask, struct work_lease *leases,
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
/* Returns the next job of a reply in which worker_decode has counted it. */
replog_job worker_next_job(struct work_reply *reply);

/* ---- work_request.c */

/* Takes the lock for a function that waits for the cluster, unless it returns an error. */
replog_status worker_enter(replog_worker *w, const char *function, replog_error *err);
/* Returns CANCELLED, with the text for a stopped worker. */
replog_status worker_stopped_error(replog_error *err);

struct worker_request {
    struct work_lease *leases; /* that it ends; all have the same demand */
    uint32_t n_leases;         /* 0: it only asks for jobs */
    uint32_t take;
    bool waits; /* for a job, until the deadline */
    uint64_t deadline_ms;
    bool outlasts;    /* it goes on after the deadline, until outage_until_ms */
    bool is_for_next; /* the deadline does not limit a reply, as in replog_worker_next */
    bool is_patient;  /* the application has set no timeout for the reply */
    bool is_in_doubt; /* an attempt may have ended the leases */
    bool is_named;    /* the last attempt had the fields of version 0.6 */
    struct work_answer *answer;
};
/* Repeats a request until it has a reply, whose jobs become w->ahead. Releases the lock meanwhile.
 * Only for the application's thread. */
replog_status worker_request_locked(replog_worker *w, struct worker_request *r, replog_error *err);

/* ---- job_ending.c */

/* Returns ABORTED if a lease of the set was lost. */
replog_status job_set_check_lost(const struct job_set *set, replog_error *err);
/* Ends the jobs that the application has left. Returns those that were leased ahead, if it comes
 * too late, or if they are more than n_wanted. After a failure, jobs return with the end of their
 * leases. UNAVAILABLE: the worker keeps finished jobs, and must not take others yet. */
replog_status worker_leave_jobs_locked(replog_worker *w, uint32_t n_wanted, uint64_t deadline_ms,
                                       replog_error *err);

/* ---- renewal.c */

/* Returns the time for which jobs ahead wait for the application. */
uint32_t renewal_claim_ms(const replog_worker *w);
/* Schedules the return of new leases for claim_by_ms. */
void renewal_begin_locked(replog_worker *w);
/* Schedules their renewals instead, because the application has claimed them in time. */
void renewal_claim_locked(replog_worker *w);
/* Ends the renewal in flight, and removes the worker from its client. May release the lock. */
void renewal_end_locked(replog_worker *w);

#endif
