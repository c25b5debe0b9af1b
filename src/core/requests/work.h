/* work.h: the requests of workers, and of operators who retry or skip jobs. */
#ifndef CORE_REQUESTS_WORK_H
#define CORE_REQUESTS_WORK_H

#include "core/common/state.h"

/* Limits of the requests that wait. Requests that only ask for jobs cannot take the spare places,
 * so idle workers cannot keep busy workers from renewing their leases. */
enum { WORK_MAX_WAITS = 16384, WORK_SPARE_WAITS = 4096 };

void work_request(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Decides the requests of this turn, and appends the WORK records. */
void work_pump(struct core *c, struct core_effects *fx);
/* Answers the requests whose decisions are committed, or confirmed up to this read context, which
 * may be 0. */
void work_answer(struct core *c, uint64_t context, struct core_effects *fx);
void work_tick(struct core *c, struct core_effects *fx);
void work_leader_lost(struct core *c, struct core_effects *fx);
void work_free(struct core *c);

/* ---- For an append with BLOCK_JOB, on a leader that is ready */

enum lease_verdict { LEASE_IS_VALID, LEASE_IS_LOST, LEASE_IS_UNKNOWN /* not loaded yet */ };
enum lease_verdict work_check_lease(struct core *c, struct block_job job);
/* Notes that full disks or queues have refused the append. */
void work_lacks_space(struct core *c, struct block_job job);
/* Ends the job, whose lease is valid. The append's block was just appended. */
void work_finish(struct core *c, struct block_job job);

#endif
