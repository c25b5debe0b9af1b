#include "server/kafka/topics/watches.h"

#include "base/clock.h"
#include "server/kafka/connections/request.h"

static size_t bucket_of(uint64_t log_id) {
    return rng_next(&log_id) % PORT_WATCH_BUCKETS;
}

void watches_add(struct watch *w, struct connection *c, uint64_t log_id) {
    if (w->c && w->log_id == log_id) return;
    watches_remove(w);
    w->c = c;
    w->log_id = log_id;
    mutex_lock(&c->port->watch_lock);
    LIST_INSERT_HEAD(&c->port->watches[bucket_of(log_id)], w, link);
    mutex_unlock(&c->port->watch_lock);
}

static void unqueue_locked(struct watch *w) {
    if (w->is_queued) TAILQ_REMOVE(w->queue, w, of_queue);
    w->is_queued = false;
}

void watches_remove(struct watch *w) {
    if (!w->c) return;
    mutex_lock(&w->c->port->watch_lock);
    LIST_REMOVE(w, link);
    unqueue_locked(w);
    mutex_unlock(&w->c->port->watch_lock);
    w->c = NULL;
}

struct watch *watches_take(struct kafka_port *port, struct watch_queue *queue) {
    mutex_lock(&port->watch_lock);
    struct watch *w = TAILQ_FIRST(queue);
    if (w) unqueue_locked(w);
    mutex_unlock(&port->watch_lock);
    return w;
}

static void report_locked(struct watch *w) {
    if (w->queue && !w->is_queued) TAILQ_INSERT_TAIL(w->queue, w, of_queue);
    w->is_queued = w->queue != NULL;
    connection_wake(w->c);
}

void watches_notify(struct kafka_port *port, uint64_t log_id) {
    mutex_lock(&port->watch_lock);
    for (struct watch *w = LIST_FIRST(&port->watches[bucket_of(log_id)]); w; w = LIST_NEXT(w, link))
        if (w->log_id == log_id && !atomic_exchange(&w->has_changed, true)) report_locked(w);
    mutex_unlock(&port->watch_lock);
}
