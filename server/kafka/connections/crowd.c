#include "server/kafka/connections/crowd.h"

#include "base/check.h"
#include "server/kafka/connections/request.h"

/* Evicts the connection of an entry. Ignores NULL. */
static void replace_locked(struct admission_entry *entry) {
    if (!entry) return;
    struct connection *c =
        (struct connection *)(void *)((char *)entry - offsetof(struct connection, admission));
    connection_evict_locked(c,
                            "it was idle for longest, and others need its place (max_connections)");
}

void crowd_set_limit(struct kafka_port *port, uint32_t limit) {
    mutex_lock(&port->lock);
    port->admission.members[false].limit = limit;
    port->admission.members[true].limit = ADMISSION_MAX_PRIVILEGED;
    for (struct admission_entry *excess; (excess = admission_take_excess(&port->admission));)
        replace_locked(excess);
    mutex_unlock(&port->lock);
}

uint32_t crowd_add(struct connection *c) {
    struct kafka_port *port = c->port;
    mutex_lock(&port->lock);
    TAILQ_INSERT_TAIL(&port->connections, c, of_port);
    port->n_connections++;
    if (!c->tunnel) /* gRPC has admitted the caller of a tunnel */
        replace_locked(admission_add(&port->admission, &c->admission, c->opened_ms));
    uint32_t pause_ms = admission_pause_ms(&port->admission, c->opened_ms);
    connection_wake(c);
    mutex_unlock(&port->lock);
    return pause_ms;
}

/* Administrators use the privileged places last, because many programs need that role for their
 * topics, and would displace each other there. */
bool crowd_begin(struct connection *c) {
    struct kafka_port *port = c->port;
    struct admission *a = &port->admission;
    struct admission_entry *replaced;
    if (c->is_busy) return true;
    bool is_admin = c->client.role >= ROLE_ADMIN && (c->client.identity || c->authorization);
    mutex_lock(&port->lock);
    uint32_t limit = a->members[false].limit;
    c->is_busy = admission_begin(a, &c->admission, ADMISSION_CLIENT, &replaced) ||
                 (is_admin && admission_begin(a, &c->admission, ADMISSION_PRIVILEGED, &replaced));
    replace_locked(replaced);
    mutex_unlock(&port->lock);
    if (replaced || !c->is_busy) log_limit(&port->s->log, "max_connections", limit, c->peer);
    if (!c->is_busy) connection_reset(c, "other clients use all places: raise max_connections");
    return c->is_busy;
}

void crowd_end(struct connection *c) {
    if (!c->is_busy) return;
    c->is_busy = false;
    mutex_lock(&c->port->lock);
    admission_end(&c->port->admission, &c->admission);
    mutex_unlock(&c->port->lock);
}

bool crowd_has(struct kafka_port *port, uint64_t number) {
    mutex_lock(&port->lock);
    struct connection *c = TAILQ_FIRST(&port->connections);
    while (c && c->number != number) c = TAILQ_NEXT(c, of_port);
    mutex_unlock(&port->lock);
    return c != NULL;
}

void crowd_remove(struct connection *c) {
    struct kafka_port *port = c->port;
    mutex_lock(&port->lock);
    admission_remove(&port->admission, &c->admission);
    CHECK(port->n_connections > 0);
    TAILQ_REMOVE(&port->connections, c, of_port);
    if (--port->n_connections == 0) cond_broadcast(&port->is_empty);
    mutex_unlock(&port->lock);
}
