/* job_window.h: the jobs of one shared consumer in a leader's memory, as of the end of its log.
 * The window decides which job is leased next, and collects its changes for the next WORK record.
 * It does no I/O. The process ends if it runs out of memory. */
#ifndef CORE_REQUESTS_JOB_WINDOW_H
#define CORE_REQUESTS_JOB_WINDOW_H

#include "state/job_fetch.h"

struct job {
    struct job_state state;
    uint64_t due_ms;           /* the end of its lease, or of its delay; 0: it has none */
    struct job_record *record; /* NULL: it is not in memory. A new job always has one */
    bool is_blocked;           /* an earlier job has the same key */
    bool lacks_space;          /* full disks have refused results with its present lease */
};

struct job_window {
    struct consumer consumer; /* as when it was loaded */
    size_t max_open;
    struct job *jobs; /* ascending by seq; the last n_new are new */
    size_t n, capacity, n_new, n_parked;
    uint64_t fetch_seq;           /* `jobs` has all records before this one that are not finished */
    uint64_t fetch_us;            /* the time of the record at fetch_seq; 0: unknown */
    uint64_t passed, counted_seq; /* as in struct job_tally */
    uint64_t due_ms;              /* no timer ends before this time */
    bool needs_timestamp;         /* a job may be waiting for its job_state_due_us */
    bool lacks_records;           /* a job could be leased if its record were in memory */
    uint64_t unreadable_seq;      /* as in the last fetch */
    size_t record_bytes;          /* of its records */
    size_t *all_bytes;            /* of those in all windows */
    struct buffer changes;        /* encoded jobs */
    struct job_tally written;     /* of the last WORK record */
};

/* Fills a window that has `consumer`, max_open and all_bytes, and is otherwise zero. Starts all
 * timers again, except for the delays that workers have chosen. */
void job_window_load(struct job_window *w, const struct job_fetch *f, uint64_t now_ms);
/* Frees its memory, and makes it zero. */
void job_window_clear(struct job_window *w);

/* ---- Records */

/* Returns the number of new jobs that should be fetched at most; 0: the window is full. */
size_t job_window_room(const struct job_window *w);
/* Lists jobs that lack their records in f->seqs. */
void job_window_list_lacking(struct job_window *w, struct job_fetch *f);
/* Takes over the results of FETCH_COUNT, or those of FETCH_RECORDS also after an error. */
void job_window_fetched(struct job_window *w, struct job_fetch *f);
/* Notes that the log has no PUT or DELETE from fetch_seq on, and before `seq`. */
void job_window_skip_to(struct job_window *w, uint64_t seq);
/* Frees all records. No fetch may be running. */
void job_window_drop_records(struct job_window *w);

/* ---- Jobs. A pointer to one is valid until the next job is added or ends. */

/* Returns the open or parked job with that seq, or NULL. */
struct job *job_window_find(const struct job_window *w, uint64_t seq);
/* Returns true if a record before the first new one is not open or parked. */
bool job_window_has_ended(const struct job_window *w, uint64_t seq);
/* Leases the next possible job from index *at on, which is 0 first. Returns its record, which the
 * caller owns, or NULL. */
struct job_record *job_window_lease(struct job_window *w, size_t *at, uint64_t token,
                                    uint64_t now_ms);
void job_window_renew(struct job_window *w, struct job *job, uint64_t now_ms);
/* Ends the lease of a worker that reports a failure. The job is parked after its last attempt.
 * Otherwise it returns at the timestamp due_us, or if that is 0 after the usual delay. */
void job_window_fail(struct job_window *w, struct job *job, uint64_t now_ms, uint64_t due_us);
/* Ends a lease as if it had not been given. */
void job_window_give_back(struct job_window *w, struct job *job);
/* Lets a parked job begin again with its first attempt. */
void job_window_retry(struct job_window *w, struct job *job);
/* Removes a job for good. is_logged: the block of an append has its end already. */
void job_window_end(struct job_window *w, struct job *job, bool is_logged);
/* Ends the leases and delays that are due. Returns the number of jobs that it has parked. With
 * needs_timestamp, no later block of this leader may have a timestamp below now_us. */
size_t job_window_expire(struct job_window *w, uint64_t now_ms, uint64_t now_us);

/* Appends the value of a WORK record with all changes to `out`, and forgets them. Returns false,
 * and appends nothing, if there are none. */
bool job_window_write(struct job_window *w, struct buffer *out);

#endif
