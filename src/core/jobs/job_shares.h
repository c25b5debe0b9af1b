/* job_shares.h: the policy of Kafka's share groups for a window of jobs. The window, its leases,
 * delays and keys are those of a shared consumer. These things differ:
 *
 * - A job is named by its offset, because a kept record has no seq. Its `seq` is the offset plus 1.
 * - The window keeps no records. A consumer reads a span of the partition, and then leases the jobs
 *   in it. So a stored batch reaches it as it is.
 * - Leases belong to a session, and end with it. Every delivery counts as an attempt.
 * - A parked job ends at once, unless the policy has a log for dead letters.
 * - The owner stores the whole state, as runs of equal jobs. */
#ifndef CORE_JOBS_JOB_SHARES_H
#define CORE_JOBS_JOB_SHARES_H

#include "core/jobs/job_leases.h"
#include "kafka/messages.h"

/* Set `consumer`, max_open and all_jobs of the window, and leave the rest zero. */
struct share_queue {
    struct job_window window;
    uint64_t next_offset; /* each earlier record is finished, or has a job */
    bool has_changed;     /* the stored state lacks more than new jobs and leases */
    bool has_leased;      /* it lacks these */
};

void share_queue_load(struct share_queue *q, const struct kafka_stored_share *stored,
                      struct job_time now);
/* Sets next_offset and the runs, which are in `room`. Returns the version that encodes them. */
int share_queue_describe(struct share_queue *q, struct buffer *room,
                         struct kafka_stored_share *stored);
void share_queue_free(struct share_queue *q);

/* ---- Deliveries */

struct share_span {
    uint64_t first_offset, end_offset;
};
/* Records with consecutive offsets. Several ones are leased together, unless a limit is exact. */
struct share_records {
    uint64_t offset;
    uint32_t n, key_hash; /* of an ordered queue; 0: no key */
};
/* The recipient of one reply. */
struct share_taker {
    uint64_t token;
    size_t n_left, n_taken;
    bool is_exact;
};

/* Gives up the records before the start of the log, except for leased and parked ones. */
void share_queue_drop_before(struct share_queue *q, uint64_t offset);
/* Sets the span that the taker should read. Returns false if it could lease nothing there. */
bool share_queue_plan(struct share_queue *q, const struct share_taker *taker,
                      struct share_span *span);
/* Leases jobs of a span that was read from its planned beginning on, and has just these records.
 * Appends a kafka_acquired_records for each range of them. */
void share_queue_take(struct share_queue *q, struct share_span span,
                      const struct share_records *records, size_t n, struct share_taker *taker,
                      struct job_time now, struct buffer *acquired);

/* ---- The end of leases */

enum share_use {
    SHARE_GAP,
    SHARE_ACCEPT,
    SHARE_RELEASE,
    SHARE_REJECT,
    SHARE_RENEW,
    SHARE_UNSENT,
    SHARE_RETURN /* a release without the backoff: the job may not have begun */
};

/* Returns the offset of the first record that is not finished. */
uint64_t share_queue_start(struct share_queue *q);
/* Returns true if that token has leased all records of the span. */
bool share_queue_is_held(const struct share_queue *q, struct share_span span, uint64_t token);
/* Does nothing unless the token has leased the record. */
void share_queue_use(struct share_queue *q, uint64_t offset, uint64_t token, enum share_use use,
                     struct job_time now);
void share_queue_release_all(struct share_queue *q, uint64_t token, enum share_use use,
                             struct job_time now);
void share_queue_expire(struct share_queue *q, struct job_time now);
/* Ends the parked jobs, unless they are to become dead letters. */
void share_queue_settle(struct share_queue *q);
/* Returns true if a job waits for nothing but a consumer. */
bool share_queue_has_ready(const struct share_queue *q);

/* ---- Dead letters */

struct share_letter {
    uint64_t offset;
    uint32_t attempts;
    bool is_rejected;
};
/* Lists the first parked jobs, and returns their number. */
size_t share_queue_list_parked(struct share_queue *q, struct share_letter *letters, size_t n);
void share_queue_end_parked(struct share_queue *q, uint64_t offset);

#endif
