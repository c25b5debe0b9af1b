/* room_maker.h: makes room on a full disk, by deleting data that the leader can send again.
 *
 * - A member that is being filled deletes the stores that it has set aside (aside.h), if the new
 *   one does not fit next to them.
 * - A member that cannot write deletes its store, if the cluster's data would then fit. It keeps
 *   its vote and its WAL, and starts again like any released member without a store.
 *
 * Both need a grant of the leader (core/checkpoint/reseed.c). On a leader, this file measures the
 * store for the others. For the scrub worker. */
#ifndef REPLICA_REPAIR_ROOM_MAKER_H
#define REPLICA_REPAIR_ROOM_MAKER_H

#include "replica/replica.h"

/* Begins as zeros, except for `replica`. */
struct room_maker {
    struct replica *replica;
    uint64_t due_ms;
    uint64_t stuck_ms, stuck_seq; /* since when writes fail, or 0; the checkpoint at that time */
    enum room_step request;       /* this and the next two: as reported to the core */
    uint64_t store_bytes, free_bytes, spare_bytes;
};

/* Reports the spare space. Call it before the loop starts, so that no request precedes it. */
void room_maker_begin(struct room_maker *m);
/* Does one step. Call it about twice a second. */
void room_maker_step(struct room_maker *m);

#endif
