/* gate.h: limits the total size of work in flight. Work enters first; its source then waits until
 * the gate is half empty, if it is above its limit. Thread-safe. */
#ifndef SERVER_METHODS_GATE_H
#define SERVER_METHODS_GATE_H

#include <stdatomic.h>
#include <sys/queue.h>

#include "base/thread.h"

/* Set `resume`, and leave the rest zero. It is called with the gate's lock held. */
struct gate_waiter {
    void (*resume)(struct gate_waiter *waiter);
    bool is_waiting;
    TAILQ_ENTRY(gate_waiter) link;
};

struct gate {
    _Atomic uint64_t limit, inflight;
    atomic_uint n_waiters;
    struct mutex lock;
    TAILQ_HEAD(, gate_waiter) waiters; /* the oldest first */
};

void gate_init(struct gate *gate, uint64_t limit);
/* Resumes all waiters. */
void gate_open(struct gate *gate);

static inline void gate_enter(struct gate *gate, uint64_t size) {
    (void)atomic_fetch_add(&gate->inflight, size);
}
/* Enters, unless the gate is full and would then exceed its limit by more than three quarters. That
 * bounds the work of several threads that have all found the gate open before. */
bool gate_try_enter(struct gate *gate, uint64_t size);
static inline void gate_leave(struct gate *gate, uint64_t size) {
    uint64_t left = atomic_fetch_sub(&gate->inflight, size) - size;
    if (left <= gate->limit / 2 && atomic_load(&gate->n_waiters) > 0) gate_open(gate);
}
static inline bool gate_is_full(struct gate *gate) {
    return atomic_load(&gate->inflight) > gate->limit;
}

/* Adds a waiter that does not wait yet. It may be resumed at once. */
void gate_wait(struct gate *gate, struct gate_waiter *waiter);
/* Removes a waiter without resuming it. Returns false if it did not wait. */
bool gate_forget(struct gate *gate, struct gate_waiter *waiter);

#endif
