/* sim_oracle_jobs.h: the part of the oracle that checks shared consumers.
 *
 * Each log has at most one, with the name SIM_SHARED_NAME. A queue is the model of such a consumer
 * from its creation or a seek up to the next seek or its deletion. It follows from the committed
 * blocks, and uses no code of the product for jobs. Requests explain why a lease has ended.
 *
 * `log` and `floor` are as in sim_oracle_logs.h. */
#ifndef SIM_ORACLE_JOBS_H
#define SIM_ORACLE_JOBS_H

#include "sim_oracle_logs.h"
#include "wire/work.h"

enum { SIM_FAR_DELAY_MS = 3600 * 1000 }; /* of a job; longer than any run */

void sim_oracle_jobs_begin(struct sim *sim, uint32_t max_open);

/* ---- The committed state (sim_oracle_jobs.c) */

struct sim_queue {
    uint64_t stable_seq; /* see sim_oracle_stable_seq */
    unsigned log;
    uint64_t floor;       /* the end of the log */
    uint64_t id;          /* 0: there is no shared consumer, and the other fields are 0 */
    uint64_t changed_seq; /* of the last record that has changed a job or a setting */
    /* Jobs are numbered in the order of their seqs. */
    uint64_t n_jobs, n_opened, first_unfinished;
    uint64_t n_unfinished, n_parked, n_skipped;
    unsigned dead_letter; /* a log; 0: none */
    bool is_paused;
    bool is_counted; /* the leader has counted the records from before the consumer */
};
struct sim_queue sim_oracle_queue(struct sim *sim, unsigned log);
/* Returns the seq of a job of the present queue. */
uint64_t sim_oracle_job_seq(struct sim *sim, unsigned log, uint64_t number);
/* Returns true if the present queue can open a job, or has one that needs no delay. */
bool sim_oracle_has_ready_job(struct sim *sim, unsigned log);
/* Returns the seq of a job that is delayed by SIM_FAR_DELAY_MS, or 0. */
uint64_t sim_oracle_far_job(struct sim *sim, unsigned log);
bool sim_oracle_is_leased(struct sim *sim, struct sim_job lease);
/* Returns true if a lease has passed before its time limit. */
bool sim_oracle_has_passed(struct sim *sim, struct sim_job lease);

/* ---- Requests and answers (sim_oracle_jobs_read.c) */

/* One call of Work. */
struct sim_work {
    struct sim_queue before;
    struct sim_moment sent;
    bool is_of_library; /* it may repeat the request, and does not report `finished` */
    const char *worker; /* empty: it has no name */
    uint32_t take;
    size_t reply_bytes;
    struct work_lease *leases; /* with their results */
    uint32_t n_leases;
    const replog_job *jobs;
    const struct sim_details *details; /* of each job */
    uint32_t n_jobs;
};
/* Notes a request before it is sent. */
void sim_oracle_work_asked(struct sim *sim, const struct sim_work *work);
/* Notes that it has failed with the outcome "not applied". */
void sim_oracle_work_refused(struct sim *sim, const struct sim_work *work);
/* Notes an append that finishes a job, before it is sent. */
void sim_oracle_results_sent(struct sim *sim, struct sim_job job);
/* Notes a request to skip or retry a job, before it is sent. Seq 0 means all parked ones. */
void sim_oracle_change_asked(struct sim *sim, unsigned log, uint64_t seq, bool is_skip);

enum sim_retry { RETRY_DELAYED = 1, RETRY_LETTERS = 2, RETRY_AGAIN = 4 };
/* Notes a request to retry other jobs than the parked ones, before it is sent. */
void sim_oracle_retry_asked(struct sim *sim, unsigned log, enum sim_retry kind);

/* Notes that a member answers Work, RetryJobs or SkipJob. */
void sim_oracle_node_worked(struct sim *sim, uint64_t id);
/* Returns the highest commit seq of a member at such an answer. The next three functions need the
 * log up to there, and no loss (sim_has_lost). */
uint64_t sim_oracle_worked_seq(struct sim *sim);
void sim_oracle_work_answered(struct sim *sim, const struct sim_work *work);
void sim_oracle_change_answered(struct sim *sim, const struct sim_queue *before, uint64_t seq,
                                bool is_skip, replog_status status);
void sim_oracle_work_failed(struct sim *sim, const struct sim_queue *before, replog_status status,
                            const char *text);

/* Checks the entry of ListConsumers. NULL: the list does not have the consumer. */
void sim_oracle_jobs_counted(struct sim *sim, const struct sim_queue *before,
                             const replog_consumer *consumer, const struct job_policy *policy);
/* Checks a page of ListJobs from the first job on. */
void sim_oracle_jobs_listed(struct sim *sim, const struct sim_queue *before,
                            const replog_job_info *jobs, const struct job_details *details,
                            size_t n);

#endif
