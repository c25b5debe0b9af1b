/* store_space.h: the disk space of the store.
 *
 * The log can only be truncated up to what the store has made durable, so a full disk is freed by a
 * flush that itself needs space. A reserve provides it.
 *
 * Deleted values take space until a compaction drops them, which needs space, too. So the member
 * refuses new data while it still has that room, and goes on accepting deletes.
 *
 * After some errors, such as an exceeded quota, RocksDB refuses writes until it is opened again.
 *
 * Used by one thread at a time. */
#ifndef REPLICA_WORKERS_STORE_SPACE_H
#define REPLICA_WORKERS_STORE_SPACE_H

#include "replica/workers/io.h"
#include "disk/reserve.h"
#include "store/store.h"

struct store_space {
    const struct replica_io *io;
    struct wal_path dir;        /* of the store */
    _Atomic uint64_t low_bytes; /* see store_space_init */
    uint64_t recovery_ms;       /* time in which the store should recover once there is space */
    struct reserve reserve;
    bool is_full;        /* the last write or flush of the store has failed for lack of space */
    uint64_t checked_ms; /* time of the last check whether there is space again */
    uint64_t failing_ms; /* since then, the store fails although there is space; 0: it does not */
    bool is_short;       /* less than low_bytes would be left during a compaction */
    uint64_t room_bytes, free_bytes; /* as store_space_measure has found them */
    uint64_t measure_ms, measure_at; /* its next call is due at this time or this applied size */
    uint64_t reclaim_ms;             /* time of the next store_ops.reclaim */
};

/* Fills in the fields up to `reserve`, whose size is enough to flush the store. If size_bytes is 0,
 * there is no reserve, and the functions below do not check for space. `low_bytes`: free space
 * below which the member reports that it lacks some. recovery_ms 0 means 10 seconds. */
void store_space_init(struct store_space *s, const struct replica_io *io, const char *dir,
                      uint64_t size_bytes, uint64_t low_bytes, uint64_t recovery_ms);
void store_space_destroy(struct store_space *s);
/* Changes low_bytes. Any thread. */
void store_space_set_low(struct store_space *s, uint64_t low_bytes);

/* Updates is_short if that is due, and frees the space of deleted values while it is true.
 * `applied_bytes` is the total size of the applied blocks. Returns the delay after which it must be
 * called again even without a write, or WORKER_SLEEPS. */
uint64_t store_space_measure(struct store_space *s, struct store *store, uint64_t applied_bytes);

/* Frees the reserve, because the store needs some space while it is opened. */
void store_space_before_open(struct store_space *s);
/* Frees the reserve if the flush may need it. */
void store_space_before_flush(struct store_space *s);
/* Handles that the store has failed for lack of space. Returns true if it must be opened again: it
 * has failed for some time, although there is enough space. */
bool store_space_failed(struct store_space *s);
/* Handles that the store has written or flushed. Creates the reserve again if there is space. */
void store_space_worked(struct store_space *s);

#endif
