/* dead_letters.h: moves parked jobs to the dead-letter log of their consumer. A single block
 * appends the copy and ends the job: the block has BLOCK_JOB, with the token 0. Until that block is
 * appended, the job stays parked. */
#ifndef CORE_JOBS_DEAD_LETTERS_H
#define CORE_JOBS_DEAD_LETTERS_H

#include "core/jobs/job_queues.h"

/* Moves the parked jobs of a loaded queue whose records are in memory. */
void dead_letters_move(struct core *c, struct job_queue *q, struct core_effects *fx);

/* Saves the mark of a consumer in a bookmark (record/bookmark.h), if `record` deletes the consumer
 * or changes its dead-letter log. Call it just before that record is appended. `present` is the
 * committed consumer of the named log. After an error, nothing was appended. */
replog_status dead_letters_leave(struct core *c, const char *log, const struct consumer *present,
                                 const struct consumer_record *record, struct core_effects *fx,
                                 replog_error *err);

/* Carries out a WORK_RETURN. FAILED_PRECONDITION: the window has room for no further job.
 * UNAVAILABLE: the letters are from another log than the present one. */
replog_status dead_letters_return(struct core *c, struct job_queue *q, struct work_request *r,
                                  struct core_effects *fx, replog_error *err);

#endif
