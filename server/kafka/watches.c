#include "server/kafka/watches.h"

#include "base/clock.h"
#include "server/kafka/request.h"

static size_t bucket_of(uint64_t log_id) {
    return rng_next(&log_id) % PORT_WATCH_BUCKETS;
}

void watches_add(struct watch *w, struct connection *c, uint64_t log_id) {
    w->c = c;
    w->log_id = log_id;
    mutex_lock(&c->port->watch_lock);
    LIST_INSERT_HEAD(&c->port->watches[bucket_of(log_id)], w, link);
    mutex_unlock(&c->port->watch_lock);
}

void watches_remove(struct watch *w) {
    if (!w->c) return;
    mutex_lock(&w->c->port->watch_lock);
    LIST_REMOVE(w, link);
    mutex_unlock(&w->c->port->watch_lock);
    w->c = NULL;
}

void watches_notify(struct kafka_port *port, uint64_t log_id) {
    mutex_lock(&port->watch_lock);
    for (struct watch *w = LIST_FIRST(&port->watches[bucket_of(log_id)]); w; w = LIST_NEXT(w, link))
        if (w->log_id == log_id && !atomic_exchange(&w->has_changed, true)) connection_wake(w->c);
    mutex_unlock(&port->watch_lock);
}
