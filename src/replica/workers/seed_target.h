/* seed_target.h: fills this member's store with that of another member (Peer.Seed). A new
 * member needs this, and one whose store was lost and cannot be built again from the log.
 *
 * The store is written in many steps, with an applied seq of 0. Only the last step sets the applied
 * seq, so an interrupted transfer leaves a store that is recognised as incomplete. After a broken
 * connection the transfer continues, if the source still has its snapshot. After a restart it
 * begins again. The last step waits until this member's log contains the position as of
 * which the store was sent: from there on, the log continues the store. */
#ifndef REPLICA_WORKERS_SEED_TARGET_H
#define REPLICA_WORKERS_SEED_TARGET_H

#include "replica/workers/io.h"
#include "rpc/rpc.h"
#include "wal/wal.h"

struct seed_target;

/* Borrows all pointers. Calls wake(user) when there is something to do. Returns NULL if out of
 * memory. */
struct seed_target *seed_target_new(struct wal *wal, struct store *store, void (*wake)(void *user),
                                    void *user);
/* Requests the store of the member at `channel`, as of min_seq or later. Any thread. */
void seed_target_start(struct seed_target *t, struct rpc_channel *channel, uint64_t min_seq);

enum seed_state {
    SEED_NONE,   /* no transfer */
    SEED_WAITS,  /* call seed_target_step again after SEED_WAIT_MS, or when woken */
    SEED_AGAIN,  /* there is more to do */
    SEED_DONE,   /* the store is complete */
    SEED_FAILED, /* the transfer has ended; it can be started again */
    SEED_FULL    /* the disk is full; the same step has to be repeated later */
};
enum { SEED_WAIT_MS = 20 };
/* Does one step. Used by the thread that writes the store. */
enum seed_state seed_target_step(struct seed_target *t, replog_error *err);
/* Returns the bytes that were received in the current transfer. Sets *total_bytes to the estimate
 * of the source; 0: unknown. Any thread. */
uint64_t seed_target_bytes(struct seed_target *t, uint64_t *total_bytes);
/* Frees the target. No callback of rpc.h may run during or after the call. */
void seed_target_free(struct seed_target *t);

#endif
