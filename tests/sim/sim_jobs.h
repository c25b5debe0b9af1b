/* sim_jobs.h: the client that uses shared consumers, through the service Logs. sim_jobs.c manages
 * them and checks the end of a run, and sim_jobs_work.c has the workers. Those of
 * sim_jobs_library.c use the client library instead. */
#ifndef SIM_JOBS_H
#define SIM_JOBS_H

#include "sim_logs.h"
#include "sim_oracle_jobs.h"

/* Runs the main thread of that client. `arg` is its struct sim_client. */
void sim_jobs_main(void *arg);

/* ---- For sim_jobs*.c */

enum { SIM_MOST_LEASES = WORK_MAX_TAKE + 1 };

/* A worker of the shared consumer of one log. */
struct sim_worker {
    struct sim_tenant *tenant;
    unsigned log;
    char name[REPLOG_MAX_WORKER_BYTES + 1]; /* empty: it has none */
    uint32_t lease_ms;
    struct work_lease leases[SIM_MOST_LEASES]; /* which it has, each with its next use */
    uint32_t n_leases;
    struct work_lease stale; /* one that has ended; seq 0: none */
};

/* Returns a log that often has a shared consumer. */
unsigned sim_jobs_draw_log(struct sim_tenant *t);
/* Returns a lease with its use. Each release of a lease has the same details. */
struct work_lease sim_jobs_use(struct sim *sim, unsigned log, struct work_lease lease,
                               enum lease_use use);
/* Returns true if clients use policies and the details of jobs by now. */
bool sim_jobs_use_details(struct sim *sim, unsigned log);
/* Waits until the oracle knows what members have answered about jobs. Returns false if it never
 * will. */
bool sim_jobs_catch_up(struct sim *sim);
/* Makes one call of Work with the leases of the worker, and updates them. The worker cancels it
 * after cancel_us, unless that is 0. */
replog_status sim_jobs_call(struct sim_worker *w, uint32_t take, uint32_t wait_ms,
                            uint64_t cancel_us);
/* Runs one life of a worker, as the step of a thread, like the next one. */
void sim_jobs_work(struct sim_tenant *t);
void sim_jobs_use_library(struct sim_tenant *t);

#endif
