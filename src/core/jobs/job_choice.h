/* job_choice.h: decides which job of a window a request gets.
 *
 * Each tier is served in the order of its seqs. Retries and first attempts take turns, so neither
 * delays the other. If the request names its worker, the rules of enum job_tier apply, and a last
 * attempt is alone in its reply, so that the failure of a batch parks no job. */
#ifndef CORE_JOBS_JOB_CHOICE_H
#define CORE_JOBS_JOB_CHOICE_H

#include "core/jobs/job_leases.h"

/* Leases the next job. Returns its record, which the caller owns, or NULL. */
struct job_record *job_choice_lease(struct job_window *w, struct job_taker *taker,
                                    struct job_time now);
/* Returns true if a worker may get no jobs now, except perhaps a job of TIER_LONE. `worker` may be
 * NULL. */
bool job_choice_bars(const struct job_window *w, const struct job_worker *worker, uint64_t now_ms);
/* Returns true if a job is ready that only some workers get. */
bool job_choice_has_suspects(const struct job_window *w);
/* Ends the drain of a worker if no job of TIER_LONE is ready any more, or the consumer is
 * paused. */
void job_choice_review(struct job_window *w);

#endif
