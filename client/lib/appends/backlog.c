#include "client/lib/appends/backlog.h"

#include "base/error.h"
#include "client/lib/appends/append.h"
#include "client/lib/calls/batch.h"
#include "client/lib/calls/endpoints.h"
#include "client/lib/calls/exit.h"
#include "client/lib/appends/lane.h"

void backlog_announce_locked(replog_client *c) {
    c->backlog.n_announced++;
    c->pending++;
    client_exit_count(1);
}

/* Removes the item *at. The caller has made it an append, or reports its failure. */
static void remove_locked(replog_client *c, struct backlog_item **at) {
    struct backlog_item *item = *at;
    *at = item->next;
    if (!*at) c->backlog.end = at;
    replog_batch_free(item->records);
    item->records = NULL;
    c->backlog.n_announced--;
    c->pending--;
    client_exit_count(-1);
}

static bool refuses_all(const replog_client *c) {
    return c->stopping || c->is_fenced;
}

static uint64_t deadline_locked(const replog_client *c, struct backlog_item *item) {
    return item->deadline_ms = client_after_quota_locked(c, item->deadline_ms, item->timeout_ms);
}

/* Moves items into the window. Returns false if out of memory. */
static bool drain_locked(replog_client *c, uint64_t now_ms) {
    for (struct backlog_item *item; (item = c->backlog.first);) {
        if (refuses_all(c) || deadline_locked(c, item) <= now_ms || c->backlog.has_had_turn ||
            !client_has_room_locked(c, replog_batch_bytes(item->records)))
            break;
        const struct client_append append = {
            .fn = item->fn,
            .user = item,
            .records = client_batch_encode(item->records, item->log, NULL, NULL),
            .deadline_ms = item->deadline_ms,
            .timeout_ms = item->timeout_ms,
            .batch = true,
            .has_extras = client_batch_has_extras(item->records),
            .has_log = *item->log};
        if (!append.records || client_push_locked(c, &append, NULL)) {
            blob_unref(append.records);
            return false;
        }
        remove_locked(c, &c->backlog.first);
        c->backlog.has_had_turn = c->room_waiters > 0;
    }
    return true;
}

void backlog_add_locked(replog_client *c, struct backlog_item *item) {
    struct client_backlog *b = &c->backlog;
    *(b->first ? b->end : &b->first) = item;
    b->end = &item->next;
    b->due_ms = min_u64(b->due_ms, item->deadline_ms);
    (void)drain_locked(c, clock_mono_ms());
    if (b->first) client_wake_locked(c);
}

static void fail_locked(replog_client *c, struct backlog_item **at) {
    struct backlog_item *item = *at;
    const char *delay = client_delay_text_locked(c);
    replog_error why;
    if (c->stopping)
        (void)error_set(&why, REPLOG_CANCELLED, "client was closed, nothing was appended");
    else if (c->is_fenced)
        (void)client_fenced_locked(c, &why);
    else
        (void)error_caused(&why, REPLOG_DEADLINE_EXCEEDED, client_delay_cause_locked(c),
                           "not sent within %u ms, nothing was appended%s%s", item->timeout_ms,
                           *delay ? "; last failure: " : "", delay);
    remove_locked(c, at);
    client_report_unsent_locked(c, item->fn, item, &why);
}

uint64_t backlog_step_locked(replog_client *c, uint64_t now_ms) {
    struct client_backlog *b = &c->backlog;
    uint64_t retry_ms = drain_locked(c, now_ms) ? UINT64_MAX : now_ms + CLIENT_BACKOFF_MIN_MS;
    if (!b->first) return UINT64_MAX;
    if (now_ms < b->due_ms && !refuses_all(c)) return min_u64(retry_ms, b->due_ms);
    if (c->delivering) {
        c->worker_waits = true;
        return UINT64_MAX;
    }
    uint64_t due_ms = UINT64_MAX;
    for (struct backlog_item **at = &b->first; *at; at = &(*at)->next) {
        due_ms = min_u64(due_ms, deadline_locked(c, *at));
        if (due_ms > now_ms && !refuses_all(c)) continue;
        fail_locked(c, at);
        return 0; /* the list may have changed during the callback */
    }
    b->due_ms = due_ms;
    return min_u64(retry_ms, due_ms);
}
