/* renewal.h: renews the leases of workers on the client's thread. */
#ifndef CLIENT_LIB_JOBS_RENEWAL_H
#define CLIENT_LIB_JOBS_RENEWAL_H

#include "client/lib/jobs/worker_state.h"

/* Returns the time for which jobs ahead wait for the application. */
uint32_t renewal_claim_ms(const replog_worker *w);
/* Schedules the return of new leases for claim_by_ms. */
void renewal_begin_locked(replog_worker *w);
/* Schedules their renewals instead, because the application has claimed them in time. */
void renewal_claim_locked(replog_worker *w);
/* Ends the renewal in flight, and removes the worker from its client. May release the lock. */
void renewal_end_locked(replog_worker *w);
/* Renews the leases that are due, and processes replies. May release the lock. Returns the time at
 * which it must be called again. */
uint64_t client_renewals_step_locked(replog_client *c, uint64_t now_ms);

#endif
