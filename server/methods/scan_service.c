/* The method Scan, which every member provides. It returns a range of the store as of one seq.
 *
 * First the member holds its log, and then it takes the snapshot. In the opposite order, a
 * truncation in between could drop records that a Read after the scan needs. */
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "replica/peer/transfer.h"
#include "rpc/call_cause.h"
#include "server/call/calls.h"
#include "server/call/forward.h"
#include "server/call/needs.h"
#include "server/call/scope.h"
#include "server/call/throttle.h"
#include "server/methods/services.h"
#include "wire/scan.h"

enum {
    MAX_SCANS = 64, /* HOLDS_MAX must be higher */
    REPLY_BYTES = 256 << 10,
    TIMERS_MS = 1000, /* see awaits_timers */
    QUIET_MS = 1000,  /* a scan that a quota holds sends an empty reply this often */
    STALL_MS = 60000, /* limit of the time for which a client reads nothing */
    /* The rate at which a client must read. Otherwise, a client with the role read could hold back
     * truncation for weeks. */
    LEAST_BYTES_A_MS = 64
};

struct scan;
struct question {
    struct replica_request request; /* must be the first field */
    struct scan *scan;
};

struct scan {
    struct server *s;
    uint64_t hold_id;
    bool is_stale, is_reversed, takes_large;
    char log[REPLOG_MAX_NAME_BYTES + 1]; /* empty: the default log */
    struct question hold, index;
    uint64_t deadline_ms; /* of both; 0: the default */
    bool is_repeated;     /* both from server_find_awaited; a failure of `index` renews the seq */
    uint64_t awaited_seq;
    struct buffer from, to; /* the range of keys; `to` empty: no end */

    /* guarded by scans.lock */
    struct scan *next;
    struct rpc_call *call; /* of the transfer; NULL: the scan has left */
    unsigned refs;         /* one for the transfer, and one while a question has no answer */
    bool is_ready;         /* the snapshot can be taken, or `err` is set */
    replog_error err;

    _Atomic uint64_t sent_ms; /* time of the last reply; 0: the next one is being prepared */
    /* Time for which the client may still delay replies. Each reply adds to it. */
    _Atomic int64_t patience_ms;

    /* only used by the transfer */
    struct store *store;
    struct store_scan *entries; /* NULL: there is no snapshot yet */
    struct key_filter filter;   /* its time is set before is_ready */
    uint64_t started_ms, as_of_seq;
    uint64_t n_left; /* of the limit */
    bool is_forwarded;
    struct turn turn;           /* of the last pairs */
    uint64_t held_ms, quiet_ms; /* when a quota was last counted, and reported */
};

struct scans {
    struct mutex lock;
    struct scan *all;
};

replog_status scans_start(struct server *s, replog_error *err) {
    s->scans = calloc(1, sizeof *s->scans);
    if (!s->scans) return error_no_memory(err, "the scans");
    mutex_init(&s->scans->lock);
    return REPLOG_OK;
}

static void unref(struct scan *scan) {
    struct scans *all = scan->s->scans;
    mutex_lock(&all->lock);
    bool is_last = --scan->refs == 0;
    mutex_unlock(&all->lock);
    if (!is_last) return;
    buffer_free(&scan->from);
    buffer_free(&scan->to);
    key_filter_free(&scan->filter);
    free(scan);
}

/* Ends the hold, which keeps the log a little longer for a Read that follows. Does nothing if the
 * scan has left before. */
static void leave_locked(struct scan *scan) {
    struct scan **at = &scan->s->scans->all;
    while (*at && *at != scan) at = &(*at)->next;
    if (!*at) return;
    *at = scan->next;
    scan->call = NULL;
    replica_end_hold(scan->s->replica, scan->hold_id, true);
    atomic_fetch_sub(&scan->s->stats.scans_open, 1);
}

static void leave(struct scan *scan) {
    mutex_lock(&scan->s->scans->lock);
    leave_locked(scan);
    mutex_unlock(&scan->s->scans->lock);
}

static bool is_too_slow(const struct scan *scan, uint64_t waited_ms) {
    return waited_ms >= STALL_MS || (int64_t)waited_ms >= atomic_load(&scan->patience_ms);
}

void scans_idle(struct server *s) {
    uint64_t now_ms = clock_mono_ms();
    mutex_lock(&s->scans->lock);
    for (struct scan *scan = s->scans->all, *next; scan; scan = next) {
        uint64_t sent_ms = atomic_load(&scan->sent_ms);
        next = scan->next;
        if (scan->is_ready && replica_has_lost_hold(s->replica, scan->hold_id))
            error_set(
                &scan->err, REPLOG_ABORTED,
                "the scan fell too far behind: the records that it held back would have filled "
                "a disk. Read faster or a smaller range, or add disk space, and start it again");
        else if (!sent_ms || !is_too_slow(scan, now_ms - sent_ms))
            continue;
        else
            error_set(
                &scan->err, REPLOG_ABORTED,
                "the client has read nothing for %d s, or less than %d KB/s, and an open scan "
                "holds disk space: start it again, and read faster",
                STALL_MS / 1000, LEAST_BYTES_A_MS);
        transfer_writable(scan->call); /* the next run frees the snapshot */
        leave_locked(scan);
    }
    mutex_unlock(&s->scans->lock);
}

/* ---- The position in the log */

/* Lets the transfer go on, or fail. Releases the reference of a question. */
static void settle(struct scan *scan, const replog_error *err) {
    struct scans *all = scan->s->scans;
    mutex_lock(&all->lock);
    scan->is_ready = true;
    if (err->status != REPLOG_OK) scan->err = *err;
    if (scan->call) transfer_writable(scan->call);
    mutex_unlock(&all->lock);
    unref(scan);
}

static void settle_reply(struct scan *scan, const struct replica_reply *reply) {
    replog_error err;
    replica_reply_copy_error(reply, &err);
    settle(scan, &err);
}

static void ask(struct scan *scan, struct question *question, const struct core_event *event,
                void (*done)(struct replica_request *, const struct replica_reply *)) {
    replog_error err;
    *question = (struct question){.request.done = done, .scan = scan};
    replog_status status =
        replica_ask(scan->s->replica, &question->request, event, scan->deadline_ms, &err);
    if (status != REPLOG_OK) settle(scan, &err);
}

static void indexed(struct replica_request *request, const struct replica_reply *reply) {
    struct scan *scan = ((struct question *)(void *)request)->scan;
    if (reply->status == REPLOG_OK) scan->filter.now_us = reply->read_index.time_us;
    if (reply->status != REPLOG_OK) scan->awaited_seq = reply->error.cause.number;
    settle_reply(scan, reply);
}

/* Continues after the hold: the store must have everything that was acknowledged before. */
static void held(struct replica_request *request, const struct replica_reply *reply) {
    struct scan *scan = ((struct question *)(void *)request)->scan;
    struct core_event *question = KEYS_INDEX(scan->log);
    question->read_index.is_repeated = scan->is_repeated;
    question->read_index.view_seq = scan->awaited_seq;
    if (reply->status != REPLOG_OK || scan->is_stale)
        settle_reply(scan, reply);
    else
        ask(scan, &scan->index, question, indexed);
}

/* ---- The transfer */

static struct slice slice_of(const struct buffer *b) {
    return (struct slice){b->data, b->size_bytes};
}

/* Lets a scan of a whole log wait for the DELETEs of expired keys. Unless these are late, it then
 * equals the replay of the records up to as_of_seq, which `replog log copy` verifies. */
static bool awaits_timers(const struct scan *scan) {
    struct store *store = replica_store(scan->s->replica);
    bool is_whole = !scan->from.size_bytes && !scan->to.size_bytes && scan->n_left == UINT64_MAX;
    return store && scan->log[0] && is_whole && !scan->is_stale &&
           clock_mono_ms() < scan->started_ms + TIMERS_MS &&
           keys_await_timers(store, slice_of_text(scan->log), scan->filter.now_us);
}

static replog_status take_snapshot(struct scan *scan, replog_error *err) {
    struct replica *r = scan->s->replica;
    const struct store_range range = {
        .from = slice_of(&scan->from), .to = slice_of(&scan->to), .is_reversed = scan->is_reversed};
    replog_status status = replica_find_store(r, &scan->store, err);
    if (status != REPLOG_OK) return status;
    status = scan->log[0] ? keys_scan(scan->store, slice_of_text(scan->log), &scan->filter, range,
                                      &scan->entries, &scan->as_of_seq, err)
                          : scan->store->ops->scan_open(scan->store, &range, &scan->entries,
                                                        &scan->as_of_seq, err);
    if (status == REPLOG_OK) replica_move_hold(r, scan->hold_id, scan->as_of_seq + 1);
    return status;
}

static void free_snapshot(struct scan *scan) {
    if (scan->entries) scan->store->ops->scan_close(scan->entries);
    scan->entries = NULL;
}

/* Fills one reply. Returns NOT_FOUND if it is the last one. */
static replog_status add_pairs(struct scan *scan, struct buffer *reply, replog_error *err) {
    size_t limit = scan->s->scan_reply_bytes ? scan->s->scan_reply_bytes : REPLY_BYTES;
    size_t prefix_bytes = scan->log[0] ? HISTORY_PREFIX_BYTES : 0;
    replog_status status = REPLOG_OK;
    for (size_t hidden_bytes = 0;
         status == REPLOG_OK && reply->size_bytes + hidden_bytes < limit;) {
        struct store_op entry;
        status = scan->store->ops->scan_next(scan->entries, &entry, err);
        if (status != REPLOG_OK) break;
        struct slice key = {entry.key.data + prefix_bytes, entry.key.size_bytes - prefix_bytes};
        struct slice value = entry.value;
        const struct key_version found = key_filter_apply(&scan->filter, entry.seq, &value);
        if (!found.seq) {
            hidden_bytes += entry.key.size_bytes + entry.value.size_bytes;
            continue;
        }
        if (value.size_bytes > REPLOG_MAX_VALUE_BYTES && !scan->takes_large)
            return server_lacks_large("seq", found.seq, err);
        scan_encode_pair(reply, &(struct get_reply){key, value, found.seq, found.expires_us});
        if (--scan->n_left == 0) status = REPLOG_NOT_FOUND;
    }
    scan_encode_end(reply, scan->as_of_seq, scan->is_reversed);
    return status;
}

static enum transfer_state await_quota(struct scan *scan, struct caller caller,
                                       struct buffer *message) {
    const uint64_t now_ms = clock_mono_ms();
    usage_add(caller, USAGE_THROTTLED_MS + QUOTA_CONSUME, now_ms - scan->held_ms);
    scan->held_ms = now_ms;
    if (now_ms < scan->quiet_ms + QUIET_MS) return TRANSFER_WAITS;
    scan->quiet_ms = now_ms;
    atomic_store(&scan->sent_ms, now_ms);
    scan_encode_end(message, scan->as_of_seq, scan->is_reversed);
    return TRANSFER_MORE;
}

static enum transfer_state next(void *user, struct buffer *message, replog_error *err) {
    struct scan *scan = user;
    struct replica *r = scan->s->replica;
    uint64_t sent_ms = atomic_exchange(&scan->sent_ms, 0);
    if (sent_ms) atomic_fetch_sub(&scan->patience_ms, (int64_t)(clock_mono_ms() - sent_ms));
    mutex_lock(&scan->s->scans->lock);
    bool is_ready = scan->is_ready;
    struct rpc_call *call = scan->call;
    *err = scan->err;
    mutex_unlock(&scan->s->scans->lock);
    replog_status status = err->status;
    if (!is_ready || scan->is_forwarded) return TRANSFER_PARKS;
    if (status == REPLOG_UNAVAILABLE && !scan->is_stale && forward_instead(call, err)) {
        scan->is_forwarded = true;
        leave(scan);
        return TRANSFER_PARKS;
    }
    if (status && replog_error_cause(err) == REPLOG_CAUSE_OPEN_TRANSACTION) {
        rpc_finish_caused(call, status,
                          (struct cause){REPLOG_CAUSE_OPEN_TRANSACTION, scan->awaited_seq},
                          server_hide_txn(scan->s, call, err->text).text);
        return TRANSFER_PARKS;
    }
    if (status == REPLOG_OK && replica_is_draining(r))
        status = error_set(err, REPLOG_UNAVAILABLE,
                           "this member is stopping: start the scan again at another one");
    if (status == REPLOG_OK && !scan->entries) {
        if (!needs_require(scan->s, call, NEED_COPY)) return TRANSFER_PARKS;
        if (scope_check_name(call, err)) return TRANSFER_FAILED;
        if (awaits_timers(scan)) return TRANSFER_WAITS;
        status = take_snapshot(scan, err);
        if (status == REPLOG_NOT_FOUND) return TRANSFER_FAILED; /* the log, not the next key */
        if (status == REPLOG_ABORTED) return TRANSFER_WAITS;
    }
    const struct caller caller = status ? (struct caller){0} : throttle_caller(call);
    if (usage_wait_ms(caller, QUOTA_CONSUME, scan->turn, scan->turn.end_ms))
        return await_quota(scan, caller, message);
    if (status == REPLOG_OK) status = add_pairs(scan, message, err);
    scan->turn = usage_charge(caller, QUOTA_CONSUME, message->size_bytes);
    scan->held_ms = scan->quiet_ms = clock_mono_ms();
    atomic_fetch_add(&scan->patience_ms, (int64_t)(message->size_bytes / LEAST_BYTES_A_MS));
    atomic_store(&scan->sent_ms, scan->held_ms);
    if (status == REPLOG_OK) return TRANSFER_MORE;
    free_snapshot(scan);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(r, err);
    return status == REPLOG_NOT_FOUND ? TRANSFER_LAST : TRANSFER_FAILED;
}

static void close_scan(void *user, bool is_whole) {
    struct scan *scan = user;
    (void)is_whole;
    free_snapshot(scan);
    leave(scan);
    unref(scan);
}

/* ---- The call */

/* Appends the first key after all those that begin with `prefix`, or nothing if none exists. */
static void put_end_of_prefix(struct buffer *end, struct slice prefix) {
    while (prefix.size_bytes && prefix.data[prefix.size_bytes - 1] == 0xff) prefix.size_bytes--;
    if (!prefix.size_bytes) return;
    buffer_append(end, prefix.data, prefix.size_bytes - 1);
    buffer_u8(end, (uint8_t)(prefix.data[prefix.size_bytes - 1] + 1));
}

/* Sets the range to the keys that have the prefix and lie between from_key and to_key. */
static void set_range(struct scan *scan, const struct scan_request *q) {
    struct slice from = slice_compare(q->prefix, q->from_key) > 0 ? q->prefix : q->from_key;
    buffer_append(&scan->from, from.data, from.size_bytes);
    put_end_of_prefix(&scan->to, q->prefix);
    bool is_to_lower = !scan->to.size_bytes || slice_compare(q->to_key, slice_of(&scan->to)) < 0;
    if (!q->to_key.size_bytes || !is_to_lower) return;
    buffer_clear(&scan->to);
    buffer_append(&scan->to, q->to_key.data, q->to_key.size_bytes);
}

/* Returns NULL if out of memory, or if too many scans are open. */
static struct scan *scan_new(struct server *s, struct rpc_call *call,
                             const struct scan_request *request, struct slice log) {
    struct scan *scan = calloc(1, sizeof *scan);
    if (!scan) return NULL;
    *scan = (struct scan){.s = s,
                          .hold_id = random_u64() | 1,
                          .is_stale = request->stale,
                          .is_reversed = request->reverse,
                          .takes_large = server_takes_large(call),
                          .n_left = request->limit ? request->limit : UINT64_MAX,
                          .filter.now_us = replica_time_us(s->replica),
                          .started_ms = clock_mono_ms(),
                          .call = call,
                          .refs = 2,
                          .patience_ms = STALL_MS};
    scan->deadline_ms = min_u64(server_deadline_ms(call), scan->started_ms + STALL_MS);
    scan->is_repeated = server_find_awaited(call, &scan->awaited_seq);
    set_range(scan, request);
    if (log.size_bytes) memcpy(scan->log, log.data, log.size_bytes);
    mutex_lock(&s->scans->lock);
    bool fits =
        !scan->from.failed && !scan->to.failed && stats_get(&s->stats.scans_open) < MAX_SCANS;
    if (fits) {
        scan->next = s->scans->all;
        s->scans->all = scan;
        stats_add(&s->stats.scans_open, 1);
    }
    mutex_unlock(&s->scans->lock);
    if (fits) return scan;
    buffer_free(&scan->from);
    buffer_free(&scan->to);
    free(scan);
    return NULL;
}

static void scan_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    static const struct transfer_source source = {
        .next = next, .close = close_scan, .step_bytes = REPLY_BYTES};
    struct server *s = rpc_call_user(call);
    struct scan_request request;
    replog_error err;
    rpc_call_set_user(call, NULL);
    if (scan_decode_request(bytes, size_bytes, &request, &err) != REPLOG_OK) {
        rpc_finish_caused(call, err.status, cause_of_error(&err), err.text);
        return;
    }
    if (!needs_admit(s, call, request.stale ? NEED_COPY : NEED_STORE)) return;
    struct scan *scan = scan_new(s, call, &request, scope_log(call));
    if (scan && !transfer_start(s->replica, call, &source, scan)) {
        scan->refs = 1; /* there is no question either */
        close_scan(scan, false);
        scan = NULL;
    }
    if (!scan) {
        stats_add(&s->stats.requests_refused, 1);
        rpc_finish(call, REPLOG_RESOURCE_EXHAUSTED,
                   "64 scans are open on this member, which is the limit, or memory is short: try "
                   "again later, or another member");
        return;
    }
    ask(scan, &scan->hold,
        &(struct core_event){.type = CORE_EV_HOLD,
                             .hold = {.id = scan->hold_id, .is_after_store = true}},
        held);
}

const struct rpc_handlers scan_handlers = {
    .message = scan_message, .writable = transfer_writable, .closed = transfer_closed};
