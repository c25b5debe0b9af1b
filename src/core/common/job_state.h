/* job_state.h: the parts of the core's state (state.h) that src/core/jobs writes. */
#ifndef CORE_COMMON_JOB_STATE_H
#define CORE_COMMON_JOB_STATE_H

#include "core/common/events.h"

/* ---- job_queues.c */

struct job_queue;

struct job_slot {
    struct job_fetch fetch;
    struct job_queue *queue; /* NULL: the queue no longer needs the results */
    bool is_used;            /* a FETCH effect has no result yet */
};

/* Only a leader has queues. */
struct job_queues {
    struct job_queue **items;
    size_t n, capacity;
    bool has_begun;        /* the queues of this term were created */
    struct job_queue *due; /* a list of the queues that have to be served */
    struct job_slot slots[JOB_FETCHES];
    size_t next_look;
    uint64_t looked_ms;
    size_t record_bytes, n_jobs; /* of all windows */
    struct job_workers *workers; /* exists from the first queue on */
    uint64_t wanted_seq;         /* a queue waits until the store has applied this seq */
};

#endif
