#include "server/kafka/connections/budget.h"

#include "base/bytes.h"

enum {
    ORDINARY_SHARED_BYTES = 64 << 20,
    /* A client is late if its request would need more than WHOLE_MS at its present pace. It can
     * save up to SILENCE_MS by sending faster, and never owes more than DEBT_MS. */
    WHOLE_MS = 20000,
    SILENCE_MS = 2000,
    DEBT_MS = 100,
    RESUME_MS = 500, /* for a client to go on after a pause */
    LOOK_MS = 250
};

static void init_account(struct budget_account *account, size_t shared_bytes) {
    *account = (struct budget_account){.shared_bytes = shared_bytes};
    mutex_init(&account->lock);
    TAILQ_INIT(&account->queue);
}

void budget_init(struct budget *budget) {
    init_account(&budget->ordinary, ORDINARY_SHARED_BYTES);
    init_account(&budget->large, BUDGET_BYTES - ORDINARY_SHARED_BYTES - BUDGET_ORDINARY_BYTES -
                                     BUDGET_LARGEST_BYTES);
}

size_t budget_used_bytes(const struct budget *budget) {
    return atomic_load(&budget->ordinary.used_bytes) + atomic_load(&budget->large.used_bytes);
}

/* ---- Turns */

/* New requests leave half of the room to those that have begun, so that several can complete. */
static bool has_room(const struct budget_share *share) {
    const struct budget_account *account = share->account;
    bool has_begun = share->size_bytes > BUDGET_FREE_BYTES;
    return atomic_load(&account->used_bytes) < account->shared_bytes / (has_begun ? 1 : 2);
}

static void resume_locked(struct budget_share *share) {
    (void)atomic_fetch_sub(&share->account->n_paused, 1);
    atomic_store(&share->is_paused, false);
    share->resume(share);
}

/* The oldest and the newest request alternate. With only the oldest, an overloaded port would give
 * each turn to a client that is about to time out, and complete nothing. */
static void choose_finisher_locked(struct budget_account *account) {
    struct budget_share *chosen = NULL;
    for (struct budget_share *s = TAILQ_FIRST(&account->queue); s; s = TAILQ_NEXT(s, link))
        if (atomic_load(&s->is_paused) && (!chosen || account->prefers_newest)) chosen = s;
    if (!chosen) return;
    account->prefers_newest = !account->prefers_newest;
    account->finisher = chosen;
    resume_locked(chosen);
}

/* Returns true if the share is paused. An account with a paused share always has a finisher. */
static bool pause_locked(struct budget_share *share) {
    struct budget_account *account = share->account;
    if (has_room(share)) return false;
    if (!account->finisher) account->finisher = share;
    if (account->finisher == share) return false;
    if (!share->is_queued) TAILQ_INSERT_TAIL(&account->queue, share, link);
    share->is_queued = share->has_waited = true;
    atomic_store(&share->is_paused, true);
    (void)atomic_fetch_add(&account->n_paused, 1);
    return true;
}

/* ---- Shares */

void budget_begin(struct budget *budget, struct budget_share *share, size_t whole_bytes,
                  uint64_t now_ms) {
    share->account = whole_bytes > BUDGET_ORDINARY_BYTES ? &budget->large : &budget->ordinary;
    share->whole_bytes = whole_bytes;
    share->due_us = (now_ms + SILENCE_MS) * 1000;
}

size_t budget_allowance(struct budget_share *share, uint64_t now_ms) {
    struct budget_account *account = share->account;
    if (atomic_load(&share->is_paused)) return 0;
    if (share->has_waited) share->due_us = max_u64(share->due_us, (now_ms + RESUME_MS) * 1000);
    share->has_waited = false;
    if (account->finisher == share || has_room(share)) return BUDGET_STEP_BYTES;
    if (share->size_bytes < BUDGET_FREE_BYTES) return BUDGET_FREE_BYTES - share->size_bytes;
    mutex_lock(&account->lock);
    bool is_paused = pause_locked(share);
    mutex_unlock(&account->lock);
    return is_paused ? 0 : BUDGET_STEP_BYTES;
}

void budget_add(struct budget_share *share, size_t more_bytes, uint64_t now_ms) {
    uint64_t earned_us = (uint64_t)more_bytes * WHOLE_MS * 1000 / share->whole_bytes;
    uint64_t from_us = max_u64(share->due_us, (now_ms - min_u64(now_ms, DEBT_MS)) * 1000);
    share->due_us = min_u64(from_us + earned_us, (now_ms + SILENCE_MS) * 1000);
    share->size_bytes += more_bytes;
    (void)atomic_fetch_add(&share->account->used_bytes, more_bytes);
}

void budget_end(struct budget_share *share) {
    struct budget_account *account = share->account;
    if (!account) return;
    mutex_lock(&account->lock);
    (void)atomic_fetch_sub(&account->used_bytes, share->size_bytes);
    if (share->is_queued) TAILQ_REMOVE(&account->queue, share, link);
    if (atomic_load(&share->is_paused)) (void)atomic_fetch_sub(&account->n_paused, 1);
    if (account->finisher == share) account->finisher = NULL;
    if (!account->finisher) choose_finisher_locked(account);
    for (struct budget_share *s = TAILQ_FIRST(&account->queue); s; s = TAILQ_NEXT(s, link))
        if (atomic_load(&s->is_paused) && has_room(s)) resume_locked(s);
    mutex_unlock(&account->lock);
    *share = (struct budget_share){.resume = share->resume};
}

uint64_t budget_check_pace(const struct budget_share *share, uint64_t now_ms) {
    if (share->size_bytes < BUDGET_FREE_BYTES || share->has_waited) return UINT64_MAX;
    if (now_ms <= share->due_us / 1000) return share->due_us / 1000 + 1;
    return atomic_load(&share->account->n_paused) > 0 ? 0 : now_ms + LOOK_MS;
}
