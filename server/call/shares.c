#include "server/call/shares.h"

#include "base/bytes.h"

enum {
    CONTENDED_MS = 2000, /* the limit applies for this time after the append of another caller */
    QUEUE_MS = 4,        /* the bytes in flight need this time, and twice that of a lone append */
    /* The rate depends on the limit. These keep a busy leader from lowering both further. */
    LEAST_QUEUE_BYTES = 256 << 10,
    LEAST_SHARE_BYTES = 64 << 10,
    AVERAGE_MS = 250
};

void shares_init(struct shares *all) {
    *all = (struct shares){0};
    mutex_init(&all->lock);
}

/* A grant lapses with the tick, because its request may be refused, or may never arrive. */
static bool grant_locked(const struct shares *all, struct share *share, uint64_t size_bytes) {
    if (share->granted_tick != all->tick_ms) share->granted_bytes = 0;
    share->granted_tick = all->tick_ms;
    if (all->limit_bytes && share->inflight_bytes + share->granted_bytes >= all->limit_bytes)
        return false;
    share->granted_bytes += size_bytes;
    return true;
}

static void remove_locked(struct share_waiter *waiter) {
    struct share *share = waiter->share;
    TAILQ_REMOVE(&share->waiters, waiter, link);
    waiter->share = NULL;
    share->has_waiters = !TAILQ_EMPTY(&share->waiters);
    if (!share->has_waiters) LIST_REMOVE(share, link);
}

static void resume_locked(struct shares *all, struct share *share) {
    while (share->has_waiters &&
           grant_locked(all, share, TAILQ_FIRST(&share->waiters)->size_bytes)) {
        struct share_waiter *waiter = TAILQ_FIRST(&share->waiters);
        remove_locked(waiter);
        waiter->resume(waiter);
    }
}

bool shares_admit(struct shares *all, struct share *share, uint64_t size_bytes) {
    if (!share || !all->limit_bytes) return true;
    mutex_lock(&all->lock);
    const bool is_admitted = !share->has_waiters && grant_locked(all, share, size_bytes);
    mutex_unlock(&all->lock);
    return is_admitted;
}

void shares_wait(struct shares *all, struct share *share, struct share_waiter *waiter,
                 uint64_t size_bytes) {
    mutex_lock(&all->lock);
    if (!share->has_waiters) {
        TAILQ_INIT(&share->waiters);
        LIST_INSERT_HEAD(&all->waiting, share, link);
        share->has_waiters = true;
    }
    waiter->share = share;
    waiter->size_bytes = size_bytes;
    TAILQ_INSERT_TAIL(&share->waiters, waiter, link);
    resume_locked(all, share);
    mutex_unlock(&all->lock);
}

void shares_forget(struct shares *all, struct share_waiter *waiter) {
    if (!waiter->resume) return;
    mutex_lock(&all->lock);
    if (waiter->share) remove_locked(waiter);
    mutex_unlock(&all->lock);
}

void shares_enter(struct shares *all, struct share *share, uint64_t size_bytes) {
    if (!share) return;
    share->inflight_bytes += size_bytes;
    if (all->last != share && atomic_exchange(&all->last, share)) all->is_contended = true;
    if (!all->limit_bytes) return;
    mutex_lock(&all->lock);
    share->granted_bytes -= min_u64(share->granted_bytes, size_bytes);
    mutex_unlock(&all->lock);
}

void shares_leave(struct shares *all, struct share *share, uint64_t size_bytes) {
    if (!share) return;
    all->left_bytes += size_bytes;
    const uint64_t rest_bytes = atomic_fetch_sub(&share->inflight_bytes, size_bytes) - size_bytes;
    if (rest_bytes >= all->limit_bytes || !share->has_waiters) return;
    mutex_lock(&all->lock);
    resume_locked(all, share);
    mutex_unlock(&all->lock);
}

void shares_tick(struct shares *all, uint64_t now_ms, uint64_t all_bytes, uint64_t lone_ms) {
    mutex_lock(&all->lock);
    const double passed_ms = (double)(now_ms - all->tick_ms);
    all->bytes_a_ms =
        (all->bytes_a_ms * AVERAGE_MS + (double)atomic_exchange(&all->left_bytes, 0)) /
        (AVERAGE_MS + passed_ms);
    all->tick_ms = now_ms;
    if (atomic_exchange(&all->is_contended, false)) all->contended_until_ms = now_ms + CONTENDED_MS;
    uint64_t n_heavy = 0;
    for (const struct share *s = LIST_FIRST(&all->waiting); s; s = LIST_NEXT(s, link)) n_heavy++;
    uint64_t queue_bytes = (uint64_t)(all->bytes_a_ms * (double)(QUEUE_MS + 2 * lone_ms));
    queue_bytes = min_u64(max_u64(queue_bytes, LEAST_QUEUE_BYTES), all_bytes / 4 * 3);
    all->limit_bytes = now_ms < all->contended_until_ms
                           ? max_u64(queue_bytes / max_u64(n_heavy, 1), LEAST_SHARE_BYTES)
                           : 0;
    for (struct share *s = LIST_FIRST(&all->waiting), *next; s; s = next) {
        next = LIST_NEXT(s, link);
        resume_locked(all, s);
    }
    mutex_unlock(&all->lock);
}
