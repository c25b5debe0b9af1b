#include "client/lib/calls/client_state.h"

#include <stdlib.h>

#include "base/error.h"

void client_unref(replog_client *c) {
    if (atomic_fetch_sub(&c->refs, 1) > 1) return;
    cond_destroy(&c->work);
    cond_destroy(&c->room);
    cond_destroy(&c->changed);
    mutex_destroy(&c->mu);
    free(c);
}

replog_status client_may_wait_locked(replog_client *c, const char *what, replog_error *err) {
    if (!c->delivering || !thread_is_self(c->deliverer)) return REPLOG_OK;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "%s waits, and must not be called in a callback", what);
}

void client_leave_locked(replog_client *c) {
    if (--c->callers == 0 && c->stopping) cond_broadcast(&c->changed);
}

void client_waiter_add_locked(replog_client *c, struct client_waiter *w) {
    *w = (struct client_waiter){.next = c->waiters, .at = &c->waiters};
    cond_init(&w->cond);
    if (w->next) w->next->at = &w->next;
    c->waiters = w;
}

void client_waiter_remove_locked(struct client_waiter *w) {
    *w->at = w->next;
    if (w->next) w->next->at = w->at;
    cond_destroy(&w->cond);
}

uint64_t client_after_quota_locked(const replog_client *c, uint64_t deadline_ms,
                                   uint32_t timeout_ms) {
    const uint64_t until_ms = max_u64(c->lanes[0].held_until_ms, c->lanes[1].held_until_ms);
    if (!until_ms) return deadline_ms;
    return max_u64(deadline_ms, min_u64(until_ms, clock_mono_ms()) + timeout_ms);
}
