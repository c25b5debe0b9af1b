#include "server/kafka/connections/chore.h"

static void queue(struct chore *chore) {
    if (atomic_load(&chore->port->is_stopped)) return;
    read_workers_push(replica_read_workers(chore->port->s->replica, chore->pool), &chore->task);
}

static void run_task(struct task *task) {
    struct chore *chore = (struct chore *)(void *)task;
    unsigned n = atomic_load(&chore->n_wakes);
    if (!atomic_load(&chore->port->is_stopped)) chore->run(chore);
    if (atomic_fetch_sub(&chore->n_wakes, n) > n) queue(chore);
}

void chore_init(struct chore *chore, struct kafka_port *port, void (*run)(struct chore *chore)) {
    *chore = (struct chore){.task.run = run_task, .port = port, .run = run, .pool = READ_BULK};
}

void chore_wake(struct chore *chore) {
    if (atomic_fetch_add(&chore->n_wakes, 1) == 0) queue(chore);
}

void chore_plan(struct chore *chore, enum read_kind pool, uint64_t due_ms) {
    atomic_store(&chore->pool, pool);
    atomic_store(&chore->due_ms, due_ms);
}

void chore_tick(struct chore *chore, uint64_t now_ms) {
    if (now_ms >= atomic_load(&chore->due_ms) && !atomic_load(&chore->n_wakes)) chore_wake(chore);
}
