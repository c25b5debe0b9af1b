/* shares.h: divides the leader among the callers that append, however many connections each has.
 *
 * While several callers append, each may have only a part of the bytes in flight, and all together
 * only a short queue. So a light caller waits neither for room nor behind a flood. The requests of
 * a caller beyond its share wait in the order of their arrival.
 *
 * Thread-safe. Has no clock. All functions accept NULL as a share. */
#ifndef SERVER_CALL_SHARES_H
#define SERVER_CALL_SHARES_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>

#include "base/thread.h"

/* Set `resume`, and leave the rest zero. It is called with the lock of the shares held. */
struct share_waiter {
    void (*resume)(struct share_waiter *waiter);
    struct share *share; /* NULL: it does not wait */
    uint64_t size_bytes;
    TAILQ_ENTRY(share_waiter) link;
};

/* That of one caller. All zero at first. */
struct share {
    _Atomic uint64_t inflight_bytes;
    atomic_bool has_waiters;
    uint32_t n_parked; /* for pace.h */

    /* Under the lock of the shares. */
    uint64_t granted_bytes, granted_tick; /* admitted in that tick, and not in flight yet */
    TAILQ_HEAD(, share_waiter) waiters;
    LIST_ENTRY(share) link;
};

struct shares {
    _Atomic uint64_t limit_bytes; /* of each caller; 0: none */
    const void *_Atomic last;     /* the share of the last append */
    atomic_bool is_contended;     /* `last` has changed since the last tick */
    _Atomic uint64_t left_bytes;  /* have left since then */

    struct mutex lock; /* guards the rest */
    LIST_HEAD(, share) waiting;
    uint64_t tick_ms, contended_until_ms;
    double bytes_a_ms;
};

void shares_init(struct shares *all);
/* Returns true if a request may be served now. Otherwise it needs shares_wait. */
bool shares_admit(struct shares *all, struct share *share, uint64_t size_bytes);
/* Adds a waiter, which may be resumed at once. Its request is then admitted. */
void shares_wait(struct shares *all, struct share *share, struct share_waiter *waiter,
                 uint64_t size_bytes);
/* Removes a waiter, if it waits. No `resume` runs afterwards. */
void shares_forget(struct shares *all, struct share_waiter *waiter);
/* Both count an append, from its submission to its answer. */
void shares_enter(struct shares *all, struct share *share, uint64_t size_bytes);
void shares_leave(struct shares *all, struct share *share, uint64_t size_bytes);
/* Renews the limit. all_bytes may be in flight for all callers together. The disks and the
 * links need about lone_ms for a single small append. */
void shares_tick(struct shares *all, uint64_t now_ms, uint64_t all_bytes, uint64_t lone_ms);

#endif
