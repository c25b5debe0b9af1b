/* job_ending.h: ends the leases of a worker, on the thread of the application. */
#ifndef CLIENT_LIB_JOBS_JOB_ENDING_H
#define CLIENT_LIB_JOBS_JOB_ENDING_H

#include "client/lib/jobs/worker_state.h"

/* Returns ABORTED if a lease of the set was lost. */
replog_status job_set_check_lost(const struct job_set *set, replog_error *err);
/* Ends the jobs that the application has left. Returns those that were leased ahead, if it comes
 * too late, or if they are more than n_wanted. After a failure, jobs return with the end of their
 * leases. UNAVAILABLE: the worker keeps finished jobs, and must not take others yet. */
replog_status worker_leave_jobs_locked(replog_worker *w, uint32_t n_wanted, uint64_t deadline_ms,
                                       replog_error *err);

#endif
