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
