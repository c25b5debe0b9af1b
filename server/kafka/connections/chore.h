/* chore.h: background work of the port, as a task of the replica's workers. It runs when it is due
 * or woken, and never twice at the same time. Thread-safe. */
#ifndef SERVER_KAFKA_CONNECTIONS_CHORE_H
#define SERVER_KAFKA_CONNECTIONS_CHORE_H

#include "server/kafka/connections/state.h"

struct chore {
    struct task task; /* must be the first field */
    struct kafka_port *port;
    void (*run)(struct chore *chore);
    atomic_uint n_wakes; /* 0: the chore is neither queued nor running */
    _Atomic enum read_kind pool;
    _Atomic uint64_t due_ms;
};
/* Prepares a chore that is due at once, in READ_BULK. */
void chore_init(struct chore *chore, struct kafka_port *port, void (*run)(struct chore *chore));
void chore_wake(struct chore *chore);
/* Sets the pool and the time of the chore's next run. Called by each run. */
void chore_plan(struct chore *chore, enum read_kind pool, uint64_t due_ms);
/* Wakes the chore if it is due. */
void chore_tick(struct chore *chore, uint64_t now_ms);

#endif
