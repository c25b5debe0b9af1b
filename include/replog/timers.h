/* replog/timers.h: the waiting timers of a named log, and jobs that return later.
 *
 * A record with a delay, a due time or a TTL creates a timer: see replog/records.h. All functions
 * need a named log, and return INVALID_ARGUMENT for the default one. */
#ifndef REPLOG_TIMERS_H
#define REPLOG_TIMERS_H

#include "replog/worker.h"

#ifdef __cplusplus
extern "C" {
#endif

typedef struct replog_timers replog_timers;

typedef enum replog_timer_kind {
    REPLOG_TIMER_RECORDS = 0, /* records for later */
    REPLOG_TIMER_EXPIRY = 1,  /* the end of a TTL */
    REPLOG_TIMER_OUTDATED = 2 /* the same, but the key was written again: it will have no effect */
} replog_timer_kind;
typedef struct replog_timer {
    uint64_t seq;    /* that its first record has got from the append; of an expiry: of the PUT */
    uint64_t due_us; /* since 1970 */
    replog_timer_kind kind;
    uint32_t records; /* the number of its PUT and DELETE records */
    uint64_t bytes;   /* the space that it takes */
    const void *key;  /* of its first record */
    size_t key_bytes;
} replog_timer;

/* Begins a list of the timers of a log; replog_timers_close frees it. Does not ask the cluster. The
 * handle may be closed before the list. A list is used by one thread at a time. */
replog_status replog_timers_open(replog_client *log, replog_timers **timers, replog_error *err);
/* Returns the next timer, in the order in which they fire. Its key is valid until the next call.
 * The list arrives in pages, so it is no snapshot.
 *
 *     NOT_FOUND            there are no more timers
 *     UNAVAILABLE          no member within timeout_ms (0: the client's); can be called again
 *     DEADLINE_EXCEEDED    no reply within that time; likewise
 *     FAILED_PRECONDITION  there is no such log */
replog_status replog_timers_next(replog_timers *timers, uint32_t timeout_ms, replog_timer *timer,
                                 replog_error *err);
/* Frees a list. Ignores NULL. */
void replog_timers_close(replog_timers *timers);

/* Removes records for later, so that they never enter their log. `seq` is any seq that their part
 * has got from its append. An expiry cannot be cancelled: write its key again.
 *
 *     NOT_FOUND      with REPLOG_CAUSE_NO_TIMER: no such timer waits, and this call had no effect
 *     UNAVAILABLE    no leader replied in time, or the timer is gone after an attempt without a
 *                    reply
 *
 * After any error whose outcome is unknown, this call may have cancelled the timer. */
replog_status replog_cancel_timer(replog_client *log, uint64_t seq, uint32_t timeout_ms,
                                  replog_error *err);

/* Does the same as replog_worker_release, but the job or batch returns after delay_ms, also through
 * elections. 0 counts as 1. INVALID_ARGUMENT: it is above REPLOG_MAX_JOB_DELAY_MS. The worker keeps
 * its jobs if the library or the cluster refuses the delay. */
replog_status replog_worker_release_later(replog_worker *worker, uint64_t delay_ms,
                                          uint32_t timeout_ms, replog_error *err);

#ifdef __cplusplus
}
#endif
#endif
