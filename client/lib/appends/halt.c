#include "client/lib/appends/halt.h"

#include "base/error.h"
#include "client/lib/appends/lane.h"

void client_halt_lane_locked(struct client_lane *lane) {
    replog_client *c = lane->client;
    for (uint64_t at = lane->head; at < lane->tail; at++) {
        const struct client_append *a = client_slot(lane, at);
        if (a->done && a->status) c->is_halted = true;
    }
    for (uint64_t at = lane->cursor; c->is_halted && at < lane->tail; at++) {
        struct client_append *a = client_slot(lane, at);
        if (client_settled(a) || a->outcome_unknown) continue;
        client_append_fail(a, a->no_space ? REPLOG_RESOURCE_EXHAUSTED : REPLOG_CANCELLED,
                           REPLOG_OUTCOME_NOT_APPLIED, "%s",
                           a->no_space ? c->last_failure : "client has halted");
    }
}

void client_halt_at_failure(replog_client *c) {
    mutex_lock(&c->mu);
    c->halts_at_failure = true;
    mutex_unlock(&c->mu);
}

void client_halt(replog_client *c) {
    mutex_lock(&c->mu);
    c->halts_at_failure = c->is_halted = true;
    /* Leaves the lane of REPLOG_ACK_ALL alone: the worker may be starting a call for its next
     * append without the lock. That lane halts when the call ends. */
    client_halt_lane_locked(&c->lanes[0]);
    client_wake_locked(c);
    mutex_unlock(&c->mu);
}

replog_error client_last_failure(replog_client *c) {
    replog_error err = {0};
    mutex_lock(&c->mu);
    (void)error_set(&err, c->last_failure_status, "%s", c->last_failure);
    mutex_unlock(&c->mu);
    return err;
}
