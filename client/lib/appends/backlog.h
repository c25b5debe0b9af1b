/* backlog.h: batches that wait for space in the window without a thread. All producers of a client
 * share one backlog, so that none of them starves. */
#ifndef CLIENT_LIB_APPENDS_BACKLOG_H
#define CLIENT_LIB_APPENDS_BACKLOG_H

#include "client/lib/calls/client_state.h"

struct backlog_item {
    struct backlog_item *next;
    replog_batch *records; /* owned; may grow until the item leaves the backlog, and is NULL then */
    const char *log;
    uint64_t deadline_ms;
    uint32_t timeout_ms;
    replog_append_fn fn; /* receives the item as `user`; never runs within the next two functions */
};

/* Makes replog_flush and the warning at the exit include an item that will be added. */
void backlog_announce_locked(replog_client *c);
/* Appends an announced item as soon as the window has space. Its callback runs exactly once. */
void backlog_add_locked(replog_client *c, struct backlog_item *item);
/* Appends or fails the items that are due, on the worker. May release the lock. Returns the time at
 * which it must be called again. If the client is stopping, each call fails an item. */
uint64_t backlog_step_locked(replog_client *c, uint64_t now_ms);

#endif
