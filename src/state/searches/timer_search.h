/* timer_search.h: the reads of the store for one round of a leader's timers. The core asks, and a
 * read worker searches. */
#ifndef STATE_SEARCHES_TIMER_SEARCH_H
#define STATE_SEARCHES_TIMER_SEARCH_H

#include "state/entries/timer_store.h"

enum { TIMER_SEARCH_LOGS = 256, TIMER_SEARCH_CANCELS = 256 };

/* Begins as zeros. */
struct timer_search {
    uint64_t now_us; /* timers up to this time are due */
    /* Limits of the search, shared by the logs; a log's first timer may exceed them. */
    size_t max_timers, max_bytes;
    unsigned n_logs, n_cancels;
    struct due_log {
        uint64_t id, name_hash;
        struct timer_place from;
        size_t n_found;   /* result: its number of timers in `found` */
        uint64_t next_us; /* result: no further timer is due before this time */
    } logs[TIMER_SEARCH_LOGS];
    struct timer_cancel {
        uint64_t log_id, seq;
        uint64_t wake_us;  /* for the core: the log's wake_us when the round began */
        struct part timer; /* result; zeros: no such timer waits */
        bool is_done;      /* for the core: it has appended the part */
    } cancels[TIMER_SEARCH_CANCELS];
    bool fires_early; /* the round has one cancellation, which needs its records */

    /* Results. After an error, no result is valid. */
    struct buffer found;   /* the due timers of one log after the other, as struct part */
    struct buffer records; /* the records to which the parts in `found` point */
    struct part early;     /* with fires_early, the first in `records`, as PART_PLAIN */
    bool is_cut_short;     /* further timers may be due */
    replog_error error;
};

void timer_search_find(struct store *store, struct timer_search *search);
/* Frees a search and its results. Ignores NULL. */
void timer_search_free(struct timer_search *search);

#endif
