/* seed_shelf.h: keeps the scans of Peer.Seed for some time after their calls have ended, so that
 * the receivers can continue. Thread-safe. */
#ifndef REPLICA_FETCH_SEED_SHELF_H
#define REPLICA_FETCH_SEED_SHELF_H

#include "rpc/rpc.h"
#include "state/entries/continuity.h"
#include "wire/peers/seed.h"

/* More messages than flow control lets a receiver lack. */
enum { SEED_SUMS = 256 };

/* A copy of the store on its way to one member. */
struct seed {
    uint64_t id;
    struct store_scan *scan; /* NULL before the first message */
    struct wal_pos pos;      /* the scan shows the store as of here */
    uint64_t total_bytes, had_bytes;
    struct prefixes omitted;
    bool is_compared, omits; /* the receiver's history was compared, and it keeps that */
    struct seed_sum sum;
    struct continuity continuity;
    struct seed_sum sums[SEED_SUMS]; /* `sum` after each of the last messages; a ring */
    unsigned n_messages;
};

struct seed_shelf;

struct seed_shelf *seed_shelf_new(struct store *store); /* NULL: out of memory */
/* Lends the seed with this id to a call, or a new one if `id` is 0. NOT_FOUND: it was dropped; with
 * `creates`, a new seed gets that id instead. UNAVAILABLE: an earlier call still has it, and is now
 * cancelled; or there is no room. */
replog_status seed_shelf_take(struct seed_shelf *s, uint64_t id, bool creates,
                              struct rpc_call *call, struct seed **seed);
/* Takes a seed back. Drops it unless `keeps` is set. */
void seed_shelf_put(struct seed_shelf *s, struct seed *seed, bool keeps);
/* Drops the seeds that nobody has continued for a minute, or with `all` every one that is not lent.
 * The latter must precede the closing of the store. */
void seed_shelf_sweep(struct seed_shelf *s, bool all);
void seed_shelf_free(struct seed_shelf *s);

#endif
