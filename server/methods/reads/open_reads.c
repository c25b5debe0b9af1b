#include "server/methods/reads/open_reads.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "rpc/call_cause.h"
#include "server/call/needs.h"
#include "server/methods/services.h"

enum {
    MAX_PREFIX_BYTES = 256 << 20, /* of all streams together */
    /* The send queues are checked after this time, or after replies of this size. */
    CHECK_QUEUES_MS = 100,
    CHECK_QUEUES_BYTES = READ_QUEUED_BYTES / 32,
    ENDED_AT_ONCE = 64
};

replog_status reads_start(struct server *s, replog_error *err) {
    s->reads = calloc(1, sizeof *s->reads);
    if (s->reads) s->reads->live = live_new(s);
    if (!s->reads || !s->reads->live) return error_no_memory(err, "the reads");
    mutex_init(&s->reads->lock);
    reads_set_limit(s);
    return REPLOG_OK;
}

void reads_end(struct server *s) {
    if (s->reads) live_free(s->reads->live);
    free(s->reads);
    s->reads = NULL;
}

void reads_set_limit(struct server *s) {
    atomic_store(&s->reads->max, (unsigned)s->options.max_readers);
}

/* ---- Waking and parking */

void read_wake_locked(struct read *r) {
    if (r->state == PARKED) {
        r->state = QUEUED;
        read_workers_push(replica_read_workers(r->s->replica, READ_BULK), &r->task);
    } else if (r->state == RUNNING) {
        r->state = RUNNING_AGAIN;
    }
}

void read_wake(struct read *r) {
    mutex_lock(&r->lock);
    read_wake_locked(r);
    mutex_unlock(&r->lock);
}

static void handed_back(struct live_reader *reader) {
    read_wake((struct read *)(void *)((char *)reader - offsetof(struct read, live)));
}

static void wake_waiter(struct cold_waiter *waiter) {
    read_wake((struct read *)(void *)((char *)waiter - offsetof(struct read, waiter)));
}

void reads_log_changed(struct server *s, uint64_t id) {
    if (s->reads) live_log_changed(s->reads->live, id);
}

void reads_wake(struct server *s) {
    live_wake(s->reads->live);
}

/* If the replies that wait for all clients need too much memory, ends the call whose client has
 * read nothing for the longest time. Returns false if they do not. */
static bool end_slowest(struct server *s) {
    struct reads *all = s->reads;
    uint64_t oldest_ms = UINT64_MAX, total_bytes = 0;
    struct rpc_call *slowest = NULL;
    mutex_lock(&all->lock);
    for (const struct read *r = all->all; r; r = r->next) {
        size_t queued_bytes = rpc_queued_bytes(r->live.out.call);
        total_bytes += queued_bytes;
        if (queued_bytes == 0 || r->live.out.sent_ms >= oldest_ms) continue;
        oldest_ms = r->live.out.sent_ms;
        slowest = r->live.out.call;
    }
    if (total_bytes <= READ_QUEUED_BYTES) slowest = NULL;
    if (slowest) (void)rpc_call_ref(slowest);
    mutex_unlock(&all->lock);
    if (!slowest) return false;
    log_limit(&s->log, "reader_memory", READ_QUEUED_BYTES, rpc_call_peer(slowest));
    rpc_abort(
        slowest, REPLOG_UNAVAILABLE,
        "the client reads too slowly, and others need the memory; continue at another member");
    rpc_call_unref(slowest);
    return true;
}

void reads_limit_queues(struct server *s, size_t more_bytes) {
    struct reads *all = s->reads;
    uint64_t now_ms = clock_mono_ms();
    if (atomic_fetch_add(&all->added_bytes, more_bytes) + more_bytes < CHECK_QUEUES_BYTES &&
        now_ms - atomic_load(&all->checked_ms) < CHECK_QUEUES_MS)
        return;
    atomic_store(&all->checked_ms, now_ms);
    atomic_store(&all->added_bytes, 0);
    for (int i = 0; i < ENDED_AT_ONCE && end_slowest(s); i++) continue;
}

static void wake_all(struct server *s, bool also_live) {
    struct reads *all = s->reads;
    mutex_lock(&all->lock);
    for (struct read *r = all->all; r; r = r->next)
        if (also_live || !r->live.group) read_wake(r);
    mutex_unlock(&all->lock);
}

void reads_review(struct server *s) {
    if (replica_lacks(s->replica, NEED_LOG) == AILMENT_BEHIND) wake_all(s, true);
}

void reads_idle(struct server *s) {
    live_idle(s->reads->live);
    if (stats_get(&s->stats.reads_open) == live_count(s->reads->live)) return;
    wake_all(s, false);
    reads_limit_queues(s, 0);
}

void reads_wake_all(struct server *s) {
    wake_all(s, true);
}

/* ---- The beginning and the end of a read */

bool reads_add(struct read *r, struct rpc_call *call) {
    struct server *s = r->s;
    r->live.handed_back = handed_back;
    r->waiter.wake = wake_waiter;
    struct reads *all = s->reads;
    mutex_lock(&all->lock);
    bool fits = all->n < atomic_load(&all->max) && !r->key_prefix.failed &&
                all->prefix_bytes + r->key_prefix.size_bytes <= MAX_PREFIX_BYTES;
    if (fits) {
        r->live.out.call = rpc_call_ref(call);
        r->next = all->all;
        r->at = &all->all;
        if (r->next) r->next->at = &r->next;
        all->all = r;
        all->prefix_bytes += r->key_prefix.size_bytes;
        all->n++;
    }
    mutex_unlock(&all->lock);
    if (fits) stats_add(&s->stats.reads_open, 1);
    return fits;
}

void reads_refuse_call(struct server *s, struct rpc_call *call) {
    unsigned max = atomic_load(&s->reads->max);
    struct cause cause = {0};
    char text[120] = "no memory for another reader and its key prefix; try another member";
    stats_add(&s->stats.requests_refused, 1);
    if (stats_get(&s->stats.reads_open) >= max) {
        (void)snprintf(text, sizeof text,
                       "too many readers: limit %u (max_readers); try another member", max);
        cause = (struct cause){REPLOG_CAUSE_TOO_MANY_READERS, max};
        log_limit(&s->log, "max_readers", max, rpc_call_peer(call));
    }
    rpc_finish_caused(call, REPLOG_RESOURCE_EXHAUSTED, cause, text);
}

void read_release(struct read *r) {
    mutex_lock(&r->lock);
    bool last = --r->refs == 0;
    mutex_unlock(&r->lock);
    if (!last) return;
    rpc_call_unref(r->live.out.call);
    buffer_free(&r->chunk);
    buffer_free(&r->key_prefix);
    mutex_destroy(&r->lock);
    free(r);
}

void reads_remove(struct read *r) {
    struct reads *all = r->s->reads;
    mutex_lock(&all->lock);
    *r->at = r->next;
    if (r->next) r->next->at = r->at;
    all->n--;
    all->prefix_bytes -= r->key_prefix.size_bytes;
    mutex_unlock(&all->lock);
    atomic_fetch_sub(&r->s->stats.reads_open, 1);
    cold_cache_forget(replica_cold_cache(r->s->replica), &r->waiter);
    live_forget(&r->live);
    read_source_close(&r->source);
}
