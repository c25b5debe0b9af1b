#include "server/methods/gate.h"

void gate_init(struct gate *gate, uint64_t limit) {
    atomic_store(&gate->limit, limit);
    mutex_init(&gate->lock);
    TAILQ_INIT(&gate->waiters);
}

bool gate_try_enter(struct gate *gate, uint64_t size) {
    uint64_t limit = atomic_load(&gate->limit), inflight = atomic_load(&gate->inflight);
    while (inflight <= limit || inflight + size <= limit / 4 * 7)
        if (atomic_compare_exchange_weak(&gate->inflight, &inflight, inflight + size)) return true;
    return false;
}

static void remove_locked(struct gate *gate, struct gate_waiter *waiter) {
    TAILQ_REMOVE(&gate->waiters, waiter, link);
    waiter->is_waiting = false;
    (void)atomic_fetch_sub(&gate->n_waiters, 1);
}

void gate_open(struct gate *gate) {
    mutex_lock(&gate->lock);
    for (struct gate_waiter *waiter; (waiter = TAILQ_FIRST(&gate->waiters));) {
        remove_locked(gate, waiter);
        waiter->resume(waiter);
    }
    mutex_unlock(&gate->lock);
}

void gate_wait(struct gate *gate, struct gate_waiter *waiter) {
    mutex_lock(&gate->lock);
    waiter->is_waiting = true;
    TAILQ_INSERT_TAIL(&gate->waiters, waiter, link);
    (void)atomic_fetch_add(&gate->n_waiters, 1);
    mutex_unlock(&gate->lock);
    /* The last work may have left before n_waiters has risen. */
    if (atomic_load(&gate->inflight) <= gate->limit / 2) gate_open(gate);
}

bool gate_forget(struct gate *gate, struct gate_waiter *waiter) {
    mutex_lock(&gate->lock);
    bool was_waiting = waiter->is_waiting;
    if (was_waiting) remove_locked(gate, waiter);
    mutex_unlock(&gate->lock);
    return was_waiting;
}
