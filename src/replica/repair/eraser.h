/* eraser.h: does this member's part of a round of erasure (core/checkpoint/erasure.h). It removes
 * the trimmed blocks from the WAL's files, and then has the store erase its deleted entries. For
 * the scrub worker. */
#ifndef REPLICA_REPAIR_ERASER_H
#define REPLICA_REPAIR_ERASER_H

#include "replica/repair/wal_mender.h"

/* Begins as zeros, except for the pointers. */
struct eraser {
    struct replica *replica;
    struct write_worker *writer;
    struct wal_mender *mender;
    struct erase_round round; /* the running or last one */
    enum { ERASER_RESTS, ERASER_REWRITES, ERASER_CUTS, ERASER_PURGES } step;
    uint64_t base_seq;    /* of the WAL, when the round began */
    uint64_t dropped_seq; /* of the default log, when the store was last asked */
    struct wal_repair_outcome outcome;
    struct erase_report report; /* as last posted */
};

/* Does one step. Returns the time until the next one. */
uint64_t eraser_step(struct eraser *e);

#endif
