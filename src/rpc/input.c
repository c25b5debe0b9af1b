/* input.c: splits the bytes of a stream into messages, and calls the handlers of calls. Runs
 * without the connection's lock, on one thread at a time for each connection. That thread owns the
 * `pending` bytes of the connection's calls.
 *
 * A message that arrived whole is delivered from the receive buffer. Everything else is copied to
 * `pending`: incomplete messages, and messages for a call that is paused or whose reply queue is
 * full. The memory limits count these copies. Bytes that cannot be delivered are not returned to
 * the stream's flow-control window, so the peer stops sending.
 *
 * A server reserves the memory of a large message at its beginning, from a limit of its own. So an
 * upload that has begun can end, and takes no room from usual messages. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/logger.h"
#include "rpc/rpc_impl.h"

enum {
    PENDING_STEP_BYTES = 1 << 20, /* a buffer doubles up to this size, and then grows by it */
    PENDING_FIRST_BYTES = 512,
    ARRIVING_MS = 50,
    LARGE_BYTES = 4160 << 10, /* a larger message is a large one */
    LARGE_TIMES = 4,          /* their limit, as a multiple of max_total */
    LONG_ASIDE_TIMES = 8,     /* likewise for the calls that are set aside */
    ASIDE_TIMES = 10,
    CONNECTION_RESERVE_BYTES = 64 * 1024 /* available to each connection, even if the total limit is
                                            reached */
};

/* ---- Pending bytes */

static size_t pending_bytes(const struct rpc_call *call) {
    return call->pending_size - call->pending_at;
}

static uint64_t beyond_reserve(uint64_t bytes) {
    return bytes > CONNECTION_RESERVE_BYTES ? bytes - CONNECTION_RESERVE_BYTES : 0;
}

/* Counts that a connection has to_bytes instead of from_bytes. Returns the limited bytes of the
 * pool, or 0 if they do not change. */
static uint64_t change_limited(struct input_pool *pool, uint64_t from_bytes, uint64_t to_bytes) {
    uint64_t more_bytes = beyond_reserve(to_bytes) - beyond_reserve(from_bytes);
    return pool && more_bytes ? atomic_fetch_add(&pool->limited_bytes, more_bytes) + more_bytes : 0;
}

static void pool_change(struct input_pool *pool, uint64_t from_bytes, uint64_t to_bytes) {
    if (pool) atomic_fetch_add(&pool->bytes, to_bytes - from_bytes);
    (void)change_limited(pool, from_bytes, to_bytes);
}

void input_move_to_pool(struct rpc_conn *conn, struct input_pool *pool) {
    uint64_t bytes = atomic_load(&conn->buffered);
    pool_change(conn->limits.pool, bytes, 0);
    conn->limits.pool = pool;
    pool_change(pool, 0, bytes);
}

static void budget_give_back(struct rpc_call *call, size_t less) {
    if (less == 0) return; /* on any thread: the last reference to a call is released */
    if (call->is_aside) {
        atomic_fetch_sub(&call->conn->limits.aside->bytes, less);
        return;
    }
    uint64_t before = atomic_fetch_sub(&call->conn->buffered, less);
    pool_change(call->conn->limits.pool, before, before - less);
}

static bool take_aside(struct rpc_call *call, size_t more) {
    const struct rpc_conn_limits *limits = &call->conn->limits;
    const uint64_t times = call->aside == RPC_ASIDE_LONG ? LONG_ASIDE_TIMES : ASIDE_TIMES;
    if (atomic_fetch_add(&limits->aside->bytes, more) + more <= times * limits->max_total)
        return true;
    atomic_fetch_sub(&limits->aside->bytes, more);
    return false;
}

/* Reserves `more` bytes of the memory limits of the connection and the server. Returns false, and
 * reserves nothing, if a limit would be exceeded. */
static bool budget_take(struct rpc_call *call, size_t more) {
    struct rpc_conn *conn = call->conn;
    const struct rpc_conn_limits *limits = &conn->limits;
    if (call->is_aside) return take_aside(call, more);
    if (atomic_load(&conn->buffered) + more > limits->max_bytes) return false;
    uint64_t before = atomic_fetch_add(&conn->buffered, more);
    if (change_limited(limits->pool, before, before + more) > limits->max_total) {
        before = atomic_fetch_sub(&conn->buffered, more);
        (void)change_limited(limits->pool, before, before - more);
        return false;
    }
    if (limits->pool) atomic_fetch_add(&limits->pool->bytes, more);
    return true;
}

/* Returns the part of a call's buffer that counts for the limits of usual messages. */
static size_t usual_part(const struct rpc_call *call, size_t capacity) {
    return capacity - min_u64(capacity, call->large_bytes);
}

static size_t message_size(const uint8_t *p) {
    return (size_t)p[1] << 24 | (size_t)p[2] << 16 | (size_t)p[3] << 8 | p[4];
}

/* Reserves room for the first pending message, if it is large. Returns false at the limit. */
static bool reserve_large(struct rpc_call *call) {
    const struct rpc_conn_limits *limits = &call->conn->limits;
    if (!limits->pool || call->is_aside || pending_bytes(call) < MESSAGE_PREFIX_BYTES) return true;
    size_t size = message_size(call->pending + call->pending_at);
    if (size <= LARGE_BYTES || size <= call->large_bytes || size > limits->max_message_bytes)
        return true;
    if (!call->large_pool) call->large_pool = limits->pool;
    size_t more = size - call->large_bytes, before = usual_part(call, call->pending_capacity);
    if (atomic_fetch_add(&call->large_pool->large_bytes, more) + more >
        LARGE_TIMES * limits->max_total) {
        atomic_fetch_sub(&call->large_pool->large_bytes, more);
        return false;
    }
    call->large_bytes = size;
    budget_give_back(call, before - usual_part(call, call->pending_capacity));
    return true;
}

static void uncount_pending(struct rpc_call *call) {
    budget_give_back(call, usual_part(call, call->pending_capacity));
    if (call->large_pool) atomic_fetch_sub(&call->large_pool->large_bytes, call->large_bytes);
    call->large_pool = NULL;
    call->large_bytes = 0;
}

void rpc_set_aside(struct rpc_call *call, enum rpc_aside kind) {
    struct rpc_conn *conn = call->conn;
    if (call->aside >= kind || atomic_exchange(&call->aside, kind)) return;
    mutex_lock(&conn->mu);
    if (call->stalled && conn->state != CONN_DEAD) {
        conn_add_ready(conn, call, READY_RESUME);
        conn_schedule(conn);
    }
    mutex_unlock(&conn->mu);
}

/* Returns false if the pending bytes have no room there. */
static bool follow_aside(struct rpc_call *call) {
    if (call->is_aside || !atomic_load_explicit(&call->aside, memory_order_relaxed)) return true;
    if (call->pending_capacity && !take_aside(call, call->pending_capacity)) return false;
    uncount_pending(call);
    call->is_aside = true;
    return true;
}

void input_drop(struct rpc_call *call) {
    uncount_pending(call);
    free(call->pending);
    call->pending = NULL;
    call->pending_at = call->pending_size = call->pending_capacity = 0;
}

static void compact_pending(struct rpc_call *call) {
    if (call->pending_at == 0) return;
    memmove(call->pending, call->pending + call->pending_at, pending_bytes(call));
    call->pending_size -= call->pending_at;
    call->pending_at = 0;
}

/* Copies bytes to `pending`. Returns RESOURCE_EXHAUSTED if a memory limit would be exceeded, and
 * UNAVAILABLE if out of memory. */
static replog_status append_pending(struct rpc_call *call, const uint8_t *data, size_t n) {
    if (!follow_aside(call)) return REPLOG_RESOURCE_EXHAUSTED;
    size_t need = pending_bytes(call) + n;
    if (call->pending_size + n > call->pending_capacity) compact_pending(call);
    if (need > call->pending_capacity) {
        if (!reserve_large(call)) return REPLOG_RESOURCE_EXHAUSTED;
        size_t capacity = call->pending_capacity ? call->pending_capacity : PENDING_FIRST_BYTES;
        while (capacity < need)
            capacity += capacity < PENDING_STEP_BYTES ? capacity : PENDING_STEP_BYTES;
        size_t more = usual_part(call, capacity) - usual_part(call, call->pending_capacity);
        if (!budget_take(call, more)) return REPLOG_RESOURCE_EXHAUSTED;
        uint8_t *bytes = realloc(call->pending, capacity);
        if (!bytes) {
            budget_give_back(call, more);
            return REPLOG_UNAVAILABLE;
        }
        call->pending = bytes;
        call->pending_capacity = capacity;
    }
    memcpy(call->pending + call->pending_size, data, n);
    call->pending_size += n;
    return REPLOG_OK;
}

/* ---- Failures */

static void fail_call(struct rpc_call *call, replog_status status, struct cause cause,
                      const char *text) {
    struct rpc_conn *conn = call->conn;
    mutex_lock(&conn->mu);
    if (call->is_server) {
        call_fail_input(call, status, cause, text);
    } else if (!call->closed_called) {
        /* Replaces an outcome that is already known, because messages before it are lost. */
        session_reset(call, NGHTTP2_CANCEL);
        call->close_set = call->close_waits = false;
        call_close(call, status, text, true);
    }
    mutex_unlock(&conn->mu);
    input_drop(call);
}

/* Ends a call because its input exceeds a limit or the memory. RESOURCE_EXHAUSTED means that the
 * call had no effect, which is certain only if no message was delivered before. */
static void fail_for_room(struct rpc_call *call, replog_status status) {
    bool memory = status == REPLOG_UNAVAILABLE;
    if (call->n_messages > 0) status = REPLOG_UNAVAILABLE;
    fail_call(
        call, status, CAUSE(NONE),
        memory
            ? "out of memory"
            : "undelivered requests exceed the memory limit of this connection or of the server");
}

/* ---- Messages */

static bool is_blocked(const struct rpc_call *call) {
    return atomic_load(&call->paused) > 0 ||
           (call->is_server &&
            atomic_load(&call->queued_bytes) >= atomic_load(&call->queue_limit_bytes));
}

/* Returns true if the call is still blocked. Checks with the lock held, so that rpc_resume and
 * call_sent see `stalled` if they unblock it later. */
static bool must_stall(struct rpc_call *call) {
    mutex_lock(&call->conn->mu);
    bool blocked = is_blocked(call);
    call->stalled = blocked;
    mutex_unlock(&call->conn->mu);
    return blocked;
}

/* Returns true if the message must wait until the client has ended its side of the call. This is so
 * for methods with a single request message, because a second message would be an error. */
static bool waits_for_end(const struct rpc_call *call) {
    return call->is_server && !call->route->client_stream && !call->end_seen;
}

static uint32_t message_limit(const struct rpc_call *call) {
    uint32_t limit = call->conn->limits.max_message_bytes, own = call->max_message_bytes;
    return own && own < limit ? own : limit;
}

/* Finds the next message in [data, data + n). Returns false if the message is incomplete. Also
 * returns false if it is invalid, after ending the call. */
static bool next_message(struct rpc_call *call, const uint8_t *data, size_t n, size_t *size) {
    if (n < MESSAGE_PREFIX_BYTES) return false;
    *size = message_size(data);
    if (data[0] != 0 && !call->is_gzip) {
        fail_call(call, REPLOG_UNIMPLEMENTED, CAUSE(NONE),
                  "the only supported compression is gzip");
        return false;
    }
    uint32_t limit = message_limit(call);
    if (*size > limit) {
        bool is_own = limit == call->max_message_bytes;
        const struct cause too_large = {REPLOG_CAUSE_MESSAGE_TOO_LARGE, limit};
        char text[120];
        snprintf(text, sizeof text, "message has %zu bytes, limit %u (%s)", *size, limit,
                 is_own ? "of this method" : "max_message_bytes");
        if (call->is_server && !is_own)
            log_limit(NULL, "max_message_bytes", limit, call->conn->peer);
        fail_call(call, REPLOG_RESOURCE_EXHAUSTED, is_own ? CAUSE(NONE) : too_large, text);
        return false;
    }
    return n - MESSAGE_PREFIX_BYTES >= *size;
}

static bool one_message_rule(struct rpc_call *call, size_t rest) {
    if (!call->is_server || call->route->client_stream) return true;
    if (call->n_messages == 0 && rest == 0) return true;
    fail_call(call, REPLOG_INTERNAL, CAUSE(NONE), "this method takes exactly one request message");
    return false;
}

static void deliver_compressed(struct rpc_call *call, const uint8_t *data, size_t size) {
    struct buffer message = {0};
    uint32_t limit = message_limit(call);
    replog_status status = server_inflate(call->conn->server, data, size, limit, &message);
    char too_large[80];
    snprintf(too_large, sizeof too_large, "a decompressed message is larger than %u bytes", limit);
    if (status == REPLOG_OK)
        call->handlers.message(call, message.data, message.size_bytes);
    else
        fail_call(call, status, CAUSE(NONE),
                  status == REPLOG_RESOURCE_EXHAUSTED ? too_large
                  : status == REPLOG_UNIMPLEMENTED    ? "compressed messages are not supported"
                                                      : "a compressed message is damaged");
    buffer_free(&message);
}

static void deliver_message(struct rpc_call *call, const uint8_t *prefix, size_t size) {
    call->n_messages++;
    call->arriving_ms = 0;
    call->user_called = true;
    if (!call->handlers.message) return;
    if (prefix[0] != 0)
        deliver_compressed(call, prefix + MESSAGE_PREFIX_BYTES, size);
    else
        call->handlers.message(call, prefix + MESSAGE_PREFIX_BYTES, size);
}

bool rpc_keep_if_paused(struct rpc_call *call) {
    call->keeps_message = atomic_load(&call->paused) > 0;
    return call->keeps_message;
}

/* Delivers the whole messages at the front of [data, data + n). Returns their size in bytes. */
static size_t deliver_from(struct rpc_call *call, const uint8_t *data, size_t n) {
    size_t at = 0, size;
    call->blocked = false;
    while (!atomic_load(&call->drop_input) && !waits_for_end(call)) {
        if (n - at < MESSAGE_PREFIX_BYTES) break;
        call->blocked = is_blocked(call) && must_stall(call);
        if (call->blocked) break;
        if (!next_message(call, data + at, n - at, &size)) break;
        size_t next = at + MESSAGE_PREFIX_BYTES + size;
        if (!one_message_rule(call, n - next)) break;
        call->keeps_message = false;
        deliver_message(call, data + at, size);
        if (!call->keeps_message) at = next;
        if (call->keeps_message && !call->route->client_stream) call->n_messages--;
    }
    return at;
}

static void deliver_end(struct rpc_call *call) {
    if (!call->end_seen || call->end_called || atomic_load(&call->drop_input)) return;
    if (!call->blocked) call->blocked = is_blocked(call) && must_stall(call);
    if (call->blocked) return;
    if (pending_bytes(call) > 0 || (!call->route->client_stream && call->n_messages == 0)) {
        fail_call(call, REPLOG_INTERNAL, CAUSE(NONE),
                  pending_bytes(call) > 0 ? "the request ended within a message"
                                          : "this method takes exactly one request message");
        return;
    }
    call->end_called = true;
    if (!call->handlers.end) return;
    call->user_called = true;
    call->handlers.end(call);
}

static void deliver_pending(struct rpc_call *call) {
    call->blocked = false;
    if (pending_bytes(call) == 0) return;
    size_t used = deliver_from(call, call->pending + call->pending_at, pending_bytes(call));
    if (atomic_load(&call->drop_input)) {
        input_drop(call);
        return;
    }
    call->pending_at += used;
    if (pending_bytes(call) == 0) input_drop(call);
}

/* Checks the beginning of a message that waits until the client has ended its side of the call, so
 * that a request that is too large or malformed fails early. */
static void check_front(struct rpc_call *call) {
    size_t size;
    if (!waits_for_end(call) || pending_bytes(call) < MESSAGE_PREFIX_BYTES) return;
    if (next_message(call, call->pending + call->pending_at, pending_bytes(call), &size))
        one_message_rule(call, pending_bytes(call) - MESSAGE_PREFIX_BYTES - size);
}

static void report_arriving(struct rpc_call *call) {
    if (pending_bytes(call) == 0 || call->blocked || call->n_messages == 0) return;
    uint64_t now_ms = clock_mono_ms();
    if (!call->arriving_ms) call->arriving_ms = call->reported_ms = now_ms;
    if (now_ms - call->reported_ms < ARRIVING_MS) return;
    call->reported_ms = now_ms;
    call->handlers.arriving(call, now_ms - call->arriving_ms);
}

static void give_back(struct rpc_call *call) {
    if (!follow_aside(call)) fail_for_room(call, REPLOG_RESOURCE_EXHAUSTED);
    size_t keep = call->blocked && !atomic_load(&call->drop_input) ? pending_bytes(call) : 0;
    if (call->held_bytes <= keep) return;
    call->credit_bytes += call->held_bytes - keep;
    call->held_bytes = keep;
}

void input_deliver(const struct rpc_input *input) {
    struct rpc_call *call = input->call;
    const uint8_t *data = input->data;
    size_t n = input->size_bytes;
    call->held_bytes += n;
    call->end_seen |= input->last;
    if (!atomic_load(&call->drop_input) && n > 0 && pending_bytes(call) == 0) {
        size_t used = deliver_from(call, data, n);
        data += used;
        n -= used;
    }
    if (!atomic_load(&call->drop_input) && n > 0) {
        replog_status status = append_pending(call, data, n);
        if (status) fail_for_room(call, status);
    }
    if (!atomic_load(&call->drop_input) && pending_bytes(call) > 0) {
        deliver_pending(call);
        check_front(call);
        if (call->handlers.arriving && !atomic_load(&call->drop_input)) report_arriving(call);
    }
    if (call->is_server) deliver_end(call);
    give_back(call);
}

void input_resume(struct rpc_call *call) {
    deliver_pending(call);
    if (call->is_server) deliver_end(call);
    give_back(call);
    mutex_lock(&call->conn->mu);
    bool closing = call->close_waits && (!call->blocked || atomic_load(&call->drop_input));
    mutex_unlock(&call->conn->mu);
    if (closing) input_closed(call);
}

/* Determines the arguments of `closed`. Returns false if `closed` has been called already, or has
 * to wait until earlier messages are delivered. */
static bool take_outcome(struct rpc_call *call, replog_status *status, const char **text) {
    bool ready = true;
    mutex_lock(&call->conn->mu);
    bool waiting = call->blocked && !atomic_load(&call->drop_input) && pending_bytes(call) > 0;
    *status = call->close_status;
    *text = call->close_text ? call->close_text : "";
    if (call->closed_called) {
        ready = false;
    } else if (waiting && call->conn->state != CONN_DEAD) {
        call->close_waits = true;
        ready = false;
    } else {
        if (waiting) { /* the messages before it are lost with the connection */
            *status = REPLOG_UNAVAILABLE;
            *text = "connection lost before all messages were read";
        }
        if (call->gave_up_with) {
            *status = call->gave_up_with;
            *text = "the call ended before all messages were read";
        }
        atomic_store(&call->drop_input, true);
        call->close_waits = false;
    }
    mutex_unlock(&call->conn->mu);
    return ready;
}

void input_closed(struct rpc_call *call) {
    replog_status status;
    const char *text;
    if (!take_outcome(call, &status, &text)) return;
    input_drop(call);
    /* A server calls `closed` only if another handler of the call has run. */
    if (call->handlers.closed && (!call->is_server || call->user_called))
        call->handlers.closed(call, status, text);
    mutex_lock(&call->conn->mu);
    call->closed_called = true;
    call_unlist_if_done(call);
    mutex_unlock(&call->conn->mu);
}
