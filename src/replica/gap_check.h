/* gap_check.h: finds out whether this member's store has a gap (continuity.h), and reports that to
 * the core, which sends it to the other members. A check reads the whole store. It runs:
 *
 * - on a voter while another member has a gap, because only a whole store may replace that one;
 * - on a leader before another member deletes a store to make room (room_maker.h);
 * - after a reader has met a gap, to confirm and locate the first one;
 * - when that gap has left its log, to find the next one;
 * - from time to time after a damaged run, which counts as a gap, and may have been dropped.
 *
 * For the scrub worker. */
#ifndef REPLICA_GAP_CHECK_H
#define REPLICA_GAP_CHECK_H

#include "replica/replica.h"
#include "state/entries/continuity.h"

/* Begins as zeros, except for `replica`. */
struct gap_check {
    struct replica *replica;
    struct store_scan *scan; /* NULL: no check runs */
    struct continuity continuity;
    enum wholeness found, reported;
    struct continuity_gap gap; /* if one was found */
    bool is_damaged_run;       /* instead */
    uint64_t began_ms, due_ms, proven_ms;
    uint64_t needed_ms; /* when another member last had a gap */
};

/* Does one step. Returns the time until the next one, or WORKER_SLEEPS. Call it every second. */
uint64_t gap_check_step(struct gap_check *c);
/* Ends a running check. Call it before the store is closed. */
void gap_check_cancel(struct gap_check *c);

#endif
