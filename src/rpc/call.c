/* call.c: the life of a call: references, queued messages and the final status. */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/clock.h"
#include "rpc/call_cause.h"
#include "rpc/net/grpc_text.h"
#include "rpc/rpc_impl.h"

/* ---- Creation and end */

struct rpc_call *call_new(struct rpc_conn *conn, bool is_server) {
    struct rpc_call *call = calloc(1, sizeof *call);
    if (!call) return NULL;
    call->refs = 1;
    call->conn = conn;
    conn_ref(conn);
    call->is_server = is_server;
    call->deadline_ms = UINT64_MAX;
    atomic_init(&call->queue_limit_bytes, conn->limits.send_queue_bytes);
    atomic_store(&call->open, true);
    call->next = conn->calls;
    if (conn->calls) conn->calls->prev = call;
    conn->calls = call;
    call->listed = true;
    conn->n_calls++;
    if (conn->server) server_count(conn->server, COUNT_CALL_OPEN, 1);
    return call;
}

struct rpc_call *rpc_call_ref(struct rpc_call *call) {
    atomic_fetch_add_explicit(&call->refs, 1, memory_order_relaxed);
    return call;
}

static void metadata_free(struct rpc_metadata *entries, uint32_t n) {
    for (uint32_t i = 0; i < n; i++) {
        free(entries[i].name);
        free(entries[i].value);
    }
}

void rpc_call_unref(struct rpc_call *call) {
    if (!call || atomic_fetch_sub(&call->refs, 1) != 1) return;
    struct rpc_conn *conn = call->conn;
    input_drop(call);
    metadata_free(call->metadata, call->n_metadata);
    metadata_free(call->trailers, call->n_trailers);
    free(call->text);
    free(call->close_text);
    if (call->attached) call->release(call->attached);
    free(call);
    conn_unref(conn);
}

void call_unlist_if_done(struct rpc_call *call) {
    struct rpc_conn *conn = call->conn;
    if (!call->listed || call->stream_open || !call->closed_called) return;
    call->listed = false;
    call_drop_queue(call);
    if (call->prev)
        call->prev->next = call->next;
    else
        conn->calls = call->next;
    if (call->next) call->next->prev = call->prev;
    conn->n_calls--;
    if (conn->server) server_count_ended(conn->server, call);
    if (conn->server && conn->n_calls == 0) server_conn_idle(conn->server, conn);
    if (conn->n_calls == 0 && (conn->draining || conn->is_spare) && conn->state == CONN_OPEN) {
        conn->close_at_ms = clock_mono_ms() + LINGER_MS;
        conn_due(conn, conn->close_at_ms);
    }
    rpc_call_unref(call);
}

/* ---- Properties */

void rpc_call_set_user(struct rpc_call *call, void *user) {
    call->user = user;
}
void *rpc_call_user(const struct rpc_call *call) {
    return call->user;
}
void rpc_call_attach(struct rpc_call *call, void *memory, void (*release)(void *memory)) {
    call->release = release;
    call->attached = memory;
}
void rpc_call_set_header(struct rpc_call *call, const char *name, const char *value) {
    mutex_lock(&call->conn->mu);
    call->header = (struct rpc_header){name, value};
    mutex_unlock(&call->conn->mu);
}
void *rpc_call_attached(const struct rpc_call *call) {
    return call->attached;
}
bool rpc_call_is_unprocessed(const struct rpc_call *call) {
    return call->is_unprocessed;
}
int rpc_call_http_status(const struct rpc_call *call) {
    return call->http_status;
}
uint64_t rpc_call_deadline_ms(const struct rpc_call *call) {
    return call->deadline_ms;
}
bool rpc_call_is_open(const struct rpc_call *call) {
    return atomic_load(&call->open);
}
const char *rpc_call_path(const struct rpc_call *call) {
    return call->route->path;
}

const char *rpc_call_peer(const struct rpc_call *call) {
    return call->conn->peer;
}
size_t rpc_queued_bytes(struct rpc_call *call) {
    if (atomic_load(&call->queued_bytes) == 0) return 0;
    mutex_lock(&call->conn->mu);
    size_t bytes = out_held_bytes(call->out_head, atomic_load(&call->queued_bytes));
    mutex_unlock(&call->conn->mu);
    return bytes;
}
void rpc_limit_queue(struct rpc_call *call, size_t limit_bytes) {
    size_t most_bytes = call->conn->limits.send_queue_bytes;
    atomic_store(&call->queue_limit_bytes, limit_bytes < most_bytes ? limit_bytes : most_bytes);
}
void rpc_allow_silence(struct rpc_call *call, uint32_t silence_ms) {
    atomic_store_explicit(&call->silence_ms, silence_ms, memory_order_relaxed);
}

const char *rpc_call_metadata(const struct rpc_call *call, const char *name) {
    if (atomic_load(&call->hides_metadata)) return NULL;
    for (uint32_t i = 0; i < call->n_metadata; i++)
        if (strcmp(call->metadata[i].name, name) == 0) return call->metadata[i].value;
    return NULL;
}

const struct rpc_identity *rpc_call_identity(const struct rpc_call *call) {
    return call->conn->has_identity ? &call->conn->identity : NULL;
}

bool rpc_call_is_encrypted(const struct rpc_call *call) {
    return call->conn->is_encrypted;
}

bool call_keep_metadata(struct rpc_call *call, const uint8_t *name, size_t name_size,
                        const uint8_t *value, size_t value_size) {
    if (call->n_metadata == METADATA_MAX) return false;
    struct rpc_metadata m = {strndup((const char *)name, name_size),
                             strndup((const char *)value, value_size)};
    if (!m.name || !m.value) {
        free(m.name);
        free(m.value);
        return false;
    }
    call->metadata[call->n_metadata++] = m;
    return true;
}

/* ---- Sending */

void call_queue(struct rpc_call *call, struct out_message *out) {
    atomic_fetch_add(&call->queued_bytes, out->left_bytes);
    call->conn->queued_bytes += out->left_bytes;
    if (call->out_head)
        call->out_tail->next = out;
    else
        call->out_head = out;
    call->out_tail = out;
}

void call_drop_queue(struct rpc_call *call) {
    while (call->out_head) {
        struct out_message *out = call->out_head;
        call->out_head = out->next;
        out_free(out);
    }
    call->out_tail = NULL;
    call->conn->queued_bytes -= atomic_exchange(&call->queued_bytes, 0);
}

void call_sent(struct rpc_call *call, size_t size_bytes) {
    struct rpc_conn *conn = call->conn;
    size_t left = atomic_fetch_sub(&call->queued_bytes, size_bytes) - size_bytes;
    conn->queued_bytes -= size_bytes;
    if (left > atomic_load(&call->queue_limit_bytes) / 2) return;
    uint8_t flags = 0;
    if (call->was_full) flags |= READY_WRITABLE;
    if (call->stalled) flags |= READY_RESUME;
    call->was_full = call->stalled = false;
    if (flags) conn_add_ready(conn, call, flags);
}

/* The connections to which rpc_batch_end writes, because this thread has queued output for them
 * since rpc_batch_begin. Holds a reference to each one. */
static _Thread_local struct {
    bool on, ending;
    struct rpc_conn *first, *last;
} batch;

bool call_batch_ends(void) {
    return batch.ending;
}

void rpc_batch_begin(void) {
    CHECK(!batch.on);
    batch.on = true;
}

void rpc_batch_end(void) {
    CHECK(batch.on);
    batch.on = false;
    batch.ending = true;
    while (batch.first) {
        struct rpc_conn *conn = batch.first;
        batch.first = conn->batch_next;
        mutex_lock(&conn->mu);
        conn->is_in_batch = false;
        conn_flush_batch(conn);
        mutex_unlock(&conn->mu);
        conn_unref(conn);
    }
    batch.ending = false;
}

/* Writes the connection's output now, or at the end of a batch, which may be that of another
 * thread. */
static void flush_or_batch(struct rpc_conn *conn) {
    if (!batch.on) {
        conn_flush(conn);
    } else if (!conn->is_in_batch) {
        conn_ref(conn);
        conn->is_in_batch = true;
        conn->batch_next = NULL;
        *(batch.first ? &batch.last->batch_next : &batch.first) = conn;
        batch.last = conn;
    }
}

/* Returns false for the reply of a unary call: rpc_finish sends it together with the trailers. */
static bool sends_at_once(const struct rpc_call *call) {
    return !call->is_server || !call->route || call->route->server_stream;
}

static replog_status send_out(struct rpc_call *call, struct out_message *out) {
    struct rpc_conn *conn = call->conn;
    replog_status status = REPLOG_OK;
    mutex_lock(&conn->mu);
    if (!atomic_load(&call->open) || !call->stream_open || call->out_ended) {
        status = REPLOG_CANCELLED;
    } else if (!out) {
        /* Without this message the stream would have a gap, so the call ends. Earlier messages may
         * have had an effect: RESOURCE_EXHAUSTED would wrongly suggest that nothing happened. */
        if (call->is_server) {
            call_abort(call, REPLOG_UNAVAILABLE, "out of memory", REPLOG_CANCELLED);
        } else {
            session_reset(call, NGHTTP2_CANCEL);
            call_close(call, REPLOG_UNAVAILABLE, "out of memory", true);
        }
        conn_schedule(conn);
        status = REPLOG_CANCELLED;
    } else {
        call_queue(call, out);
        out = NULL;
        if (sends_at_once(call)) {
            session_send_queue(call);
            flush_or_batch(conn);
        }
        if (atomic_load(&call->queued_bytes) >= atomic_load(&call->queue_limit_bytes)) {
            call->was_full = true;
            status = REPLOG_RESOURCE_EXHAUSTED;
        }
    }
    mutex_unlock(&conn->mu);
    out_free(out);
    return status;
}

replog_status rpc_send(struct rpc_call *call, const struct rpc_piece *pieces, size_t n) {
    if (!atomic_load(&call->open)) return REPLOG_CANCELLED;
    return send_out(call, out_new(pieces, n));
}

replog_status rpc_send_message(struct rpc_call *call, const ProtobufCMessage *message) {
    if (!atomic_load(&call->open)) return REPLOG_CANCELLED;
    return send_out(call, out_new_message(message));
}

/* ---- Ends */

void call_close(struct rpc_call *call, replog_status status, const char *text, bool abort) {
    if (call->close_set) return;
    call->close_set = true;
    if (!call->conn->was_open) call->is_unprocessed = true;
    call->close_status = status;
    free(call->close_text);
    call->close_text = text[0] ? strdup(text) : NULL;
    atomic_store(&call->open, false);
    if (abort) {
        atomic_store(&call->drop_input, true);
        /* a server still sends its queued messages, and the trailers after them */
        if (!call->is_server) call_drop_queue(call);
    }
    /* The trailers describe the state after all messages, and some may have been dropped. They are
     * not freed yet, because a running callback may use them. */
    if (abort && !call->is_server) atomic_store(&call->hides_metadata, true);
    conn_add_ready(call->conn, call, READY_CLOSED);
}

void call_give_up(struct rpc_call *call, replog_status status, const char *text) {
    if (!call->close_set) {
        session_reset(call, NGHTTP2_CANCEL);
        call_close(call, status, text, true);
    } else if (!call->closed_called) {
        /* The outcome may be waiting for the delivery of messages. These are dropped now. */
        call->gave_up_with = status;
        atomic_store(&call->drop_input, true);
        if (call->close_waits) conn_add_ready(call->conn, call, READY_RESUME);
    }
}

/* Stores one more entry of the trailers. Without memory, the trailers lack it. */
static void add_trailer(struct rpc_call *call, const struct rpc_trailer *trailer) {
    struct rpc_metadata m = {strdup(trailer->name), strdup(trailer->value)};
    if (m.name && m.value)
        call->trailers[call->n_trailers++] = m;
    else
        metadata_free(&m, 1);
}

static void set_answer(struct rpc_call *call, replog_status status, const char *text,
                       const struct rpc_trailer *trailers, size_t n) {
    call->status = status;
    free(call->text);
    call->text = text && text[0] ? message_encode(text) : NULL;
    metadata_free(call->trailers, call->n_trailers);
    call->n_trailers = 0;
    for (size_t i = 0; i < n && i < RPC_MAX_TRAILERS; i++) add_trailer(call, &trailers[i]);
}

void call_finish(struct rpc_call *call, replog_status status, const char *text,
                 const struct rpc_trailer *trailers, size_t n) {
    if (!atomic_load(&call->open) || call->out_ended) return;
    set_answer(call, status, text, trailers, n);
    call->out_ended = true;
    atomic_store(&call->open, false);
    atomic_store(&call->drop_input, true);
    session_send_queue(call);
}

static void abort_with(struct rpc_call *call, replog_status status, struct cause cause,
                       const char *text, replog_status close_status, bool is_not_applied) {
    if (call->close_set) return;
    call_drop_queue(call);
    if (!call->trailers_sent) {
        struct rpc_trailer trailers[2] = {{"replog-outcome", "not-applied"}};
        char value[CAUSE_BYTES];
        size_t n = rpc_add_cause(trailers, is_not_applied ? 1 : 0, status, cause, value);
        set_answer(call, status, text, trailers, n);
        call->out_ended = true;
        session_send_queue(call);
    }
    call_close(call, close_status, text, true);
}

void call_abort(struct rpc_call *call, replog_status status, const char *text,
                replog_status close_status) {
    abort_with(call, status, CAUSE(NONE), text, close_status, false);
}

void call_reject(struct rpc_call *call, replog_status status, const char *text) {
    abort_with(call, status, CAUSE(NONE), text, REPLOG_CANCELLED, true);
}

void call_fail_input(struct rpc_call *call, replog_status status, struct cause cause,
                     const char *text) {
    abort_with(call, status, cause, text, REPLOG_CANCELLED, call->n_messages == 0);
}

void call_refuse(struct rpc_call *call) {
    session_reset(call, NGHTTP2_REFUSED_STREAM);
    call_close(call, REPLOG_CANCELLED, "the connection is being closed", true);
}

void rpc_finish_with(struct rpc_call *call, replog_status status, const char *text,
                     const struct rpc_trailer *trailers, size_t n) {
    struct rpc_conn *conn = call->conn;
    if (!call->is_server) return;
    mutex_lock(&conn->mu);
    call_finish(call, status, text, trailers, n);
    flush_or_batch(conn);
    mutex_unlock(&conn->mu);
}

void rpc_finish(struct rpc_call *call, replog_status status, const char *text) {
    rpc_finish_with(call, status, text, NULL, 0);
}

void rpc_end(struct rpc_call *call) {
    struct rpc_conn *conn = call->conn;
    if (call->is_server) return;
    mutex_lock(&conn->mu);
    if (atomic_load(&call->open) && !call->out_ended) {
        call->out_ended = true;
        session_send_queue(call);
        conn_flush(conn);
    }
    mutex_unlock(&conn->mu);
}

void rpc_abort(struct rpc_call *call, replog_status status, const char *text) {
    struct rpc_conn *conn = call->conn;
    if (!call->is_server) return;
    mutex_lock(&conn->mu);
    call_abort(call, status, text, REPLOG_CANCELLED);
    flush_or_batch(conn);
    mutex_unlock(&conn->mu);
}

void rpc_cancel(struct rpc_call *call) {
    if (call->is_server) {
        rpc_finish(call, REPLOG_CANCELLED, "cancelled by the server");
        return;
    }
    struct rpc_conn *conn = call->conn;
    mutex_lock(&conn->mu);
    call_give_up(call, REPLOG_CANCELLED, "cancelled by the caller");
    if (conn->state != CONN_DEAD) {
        conn_flush(conn);
        conn_schedule(conn);
    }
    mutex_unlock(&conn->mu);
}

/* ---- Back-pressure */

void rpc_pause(struct rpc_call *call) {
    atomic_fetch_add(&call->paused, 1);
}

void rpc_resume(struct rpc_call *call) {
    struct rpc_conn *conn = call->conn;
    mutex_lock(&conn->mu);
    uint32_t before = atomic_load(&call->paused);
    if (before > 0) before = atomic_fetch_sub(&call->paused, 1); /* rpc_pause takes no lock */
    if (before == 1 && call->stalled && conn->state != CONN_DEAD) {
        call->stalled = false;
        conn_add_ready(conn, call, READY_RESUME);
        conn_schedule(conn);
    }
    mutex_unlock(&conn->mu);
}
