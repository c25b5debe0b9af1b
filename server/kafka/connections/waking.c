#include "server/kafka/connections/waking.h"

#include "server/kafka/connections/request.h"

enum { LEAST_PAUSE_MS = 2000, MOST_PAUSE_MS = 30000, LOOK_MS = 1000 };

void waking_plan(struct kafka_port *port, uint64_t wait_ms, uint64_t now_ms) {
    uint64_t pause_ms = min_u64(max_u64(wait_ms / 8, LEAST_PAUSE_MS), MOST_PAUSE_MS);
    port->waking_pause_ms = pause_ms;
    port->waking_until_ms = wait_ms ? now_ms + 2 * pause_ms : 0;
}

uint64_t waking_check(struct connection *c) {
    if (!c->is_librdkafka || !c->may_wake_client) return UINT64_MAX;
    if (c->now_ms < c->port->waking_until_ms && c->now_ms >= c->moved_ms + c->port->waking_pause_ms)
        connection_drop(c, NULL);
    return c->now_ms + LOOK_MS;
}
