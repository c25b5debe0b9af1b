/* job_leases.h: the leases of a window's jobs, and the attempts that they cost.
 *
 * A lease that passes may not be the fault of its job: another job may have killed the worker, or
 * no program has received the job. Such a lease costs a doubt instead of an attempt. A job with
 * more doubts shares its worker with fewer jobs (enum job_tier), until the job that kills workers
 * is alone. With only one attempt, nothing is excused, because a job must never run twice.
 *
 * The jobs of one reply are a batch. A worker may run them in any order and report them together,
 * so each of them has the sum of their time limits. */
#ifndef CORE_JOBS_JOB_LEASES_H
#define CORE_JOBS_JOB_LEASES_H

#include "core/jobs/job_window.h"
#include "wire/work.h"

/* The present time. Leases and delays use `ms`, the leader's monotonic clock. WORK records store
 * `us`, the cluster's time, for the next leader. */
struct job_time {
    uint64_t ms, us;
};

/* Starts the timers of a window that was just loaded. All leases and time limits begin again. */
void job_leases_resume(struct job_window *w, struct job_time now);
/* Applies changed settings to the running leases. */
void job_leases_adapt(struct job_window *w);
/* Returns the duration of a new lease. That of a batch may be longer. */
uint32_t job_leases_duration_ms(const struct job_window *w);

/* The recipient of new leases. */
struct job_taker {
    struct job_worker *worker; /* may be NULL */
    uint64_t token;
    uint64_t answer_ms;  /* it gets the leases by this time; job_lease_begin follows then */
    bool is_unconfirmed; /* its program has not just asked for jobs */
    bool takes_large;
    uint32_t n_taken; /* for job_choice.c, like the next fields */
    bool is_full;
    uint64_t large_seq; /* of the next job, if the taker cannot take its value */
};
/* Leases a job that is ready. Returns its record, if any, which the caller owns. */
struct job_record *job_lease_give(struct job_window *w, struct job *job,
                                  const struct job_taker *taker, struct job_time now);
/* Lets a new lease and its time limit begin at this time, in a batch of n_batch jobs. */
void job_lease_begin(struct job_window *w, struct job *job, uint64_t begun_ms, uint16_t n_batch);
/* Ends a running lease as if it had not been given. */
void job_lease_give_back(struct job_window *w, struct job *job);
/* Returns the job that this lease can still finish, or NULL. */
struct job *job_lease_find(const struct job_window *w, uint64_t seq, uint64_t token);
/* Does what a worker asks for, and sets the results of `lease`. */
void job_lease_use(struct job_window *w, struct work_lease *lease, struct job_worker *worker,
                   struct job_time now);
/* Ends the lease or the delay of a job from job_table_next_due. */
void job_expire(struct job_window *w, struct job *job, struct job_time now);
/* Lets a parked job begin again with its first attempt. */
void job_retry(struct job_window *w, struct job *job);

#endif
