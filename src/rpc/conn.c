/* conn.c: the life of a connection: connecting, receiving, delivering, sending, timers and
 * closing. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/check.h"
#include "base/clock.h"
#include "base/logger.h"
#include "rpc/net/buffers.h"
#include "rpc/rpc_impl.h"
#include "rpc/tls_impl.h"

enum {
    KEPT_INPUTS = 512,     /* longer lists of inputs are freed after their delivery */
    TIMER_STEP_MS = 16,    /* the keepalive timers of all connections are due at such steps */
    RECEIVES_AT_ONCE = 16, /* limit of successive reads, after which the thread serves other
                              connections */
    TX_TIMEOUT_MS = 20000, /* time after which a peer that does not read is disconnected */
    QUIET_NS = 200000,     /* see has_gathered */
    MEASURE_MS = 1000,
    /* See show_life. Clients send a PING after 1 s of silence, and servers after 10 s. */
    SERVER_LIFE_MS = 400,
    CLIENT_LIFE_MS = 3000,
    BULK_BYTES = 512,
    HAND_OVER_BYTES = 64 << 10 /* see conn_flush_batch */
};

/* ---- Creation and end */

void conn_ref(struct rpc_conn *conn) {
    atomic_fetch_add(&conn->refs, 1);
}

void conn_unref(struct rpc_conn *conn) {
    if (atomic_fetch_sub(&conn->refs, 1) != 1) return;
    cond_destroy(&conn->idle);
    mutex_destroy(&conn->mu);
    free(conn->inputs);
    free(conn->inputs_spare);
    free(conn);
}

static void free_session(struct rpc_conn *conn) {
    if (conn->session) nghttp2_session_del(conn->session);
    conn->session = NULL;
    send_buffer_clear(&conn->sending);
}

/* Creates the HTTP/2 session. A server does this when the first bytes arrive, because many hostile
 * connections never send any. Returns false if out of memory. */
static bool begin_session(struct rpc_conn *conn) {
    conn->session = session_new(conn, conn->server != NULL);
    return conn->session != NULL;
}

struct rpc_conn *conn_new(bool is_server, const struct rpc_conn_limits *limits) {
    struct rpc_conn *conn = calloc(1, sizeof *conn);
    if (!conn) return NULL;
    conn->refs = 2;
    conn->limits = *limits;
    if (!limits->window_bytes) conn->limits.window_bytes = WINDOW_MAX_BYTES;
    atomic_store(&conn->due_ms, UINT64_MAX);
    conn->last_rx_ms = conn->flood_at_ms = clock_mono_ms();
    conn->flood_tokens = FLOOD_BURST;
    frames_begin(&conn->frames);
    conn->close_at_ms = conn->blocked_since_ms = UINT64_MAX;
    mutex_init(&conn->mu);
    cond_init(&conn->idle);
    if (is_server || begin_session(conn)) return conn;
    conn_discard(conn);
    return NULL;
}

void conn_discard(struct rpc_conn *conn) {
    free_session(conn);
    conn->refs = 1;
    conn_unref(conn);
}

static void end_call(struct rpc_call *call, replog_status status, const char *text) {
    if (call->closed_called) return;
    /* Undelivered messages are lost with the connection, so `closed` does not wait for them. */
    if (call->close_waits) call->close_set = call->close_waits = false;
    call_close(call, status, text, true);
}

void conn_fail(struct rpc_conn *conn, replog_status status, const char *text) {
    if (conn->state == CONN_DEAD) return;
    conn->state = CONN_DEAD;
    log_event(NULL, LOG_DEBUG, "connection_closed", log_text("address", conn->peer),
              log_text("reason", text));
    for (struct rpc_call *call = conn->calls, *next; call; call = next) {
        next = call->next;
        end_call(call, status, text);
    }
    loop_reap(conn);
}

void conn_reap(struct rpc_conn *conn) {
    /* All users of the stream check `state` with the lock held: from here on, no thread uses it. */
    mutex_lock(&conn->mu);
    while (conn->writes_unlocked) cond_wait(&conn->idle, &conn->mu);
    struct byte_stream *stream = conn->stream;
    conn->stream = NULL;
    mutex_unlock(&conn->mu);
    if (stream) stream->ops->close(stream);
    loop_remove(conn);
    mutex_lock(&conn->mu);
    conn_run(conn);
    while (conn->delivering) cond_wait(&conn->idle, &conn->mu);
    free_session(conn);
    while (conn->calls) {
        conn->calls->stream_open = false;
        CHECK(conn->calls->closed_called);
        call_unlist_if_done(conn->calls);
    }
    mutex_unlock(&conn->mu);
    if (conn->server) server_conn_gone(conn->server, conn);
    if (conn->channel) channel_conn_gone(conn->channel, conn);
    conn_unref(conn);
}

/* ---- Delivering */

bool conn_add_input(struct rpc_conn *conn, struct rpc_call *call, const uint8_t *data,
                    size_t size_bytes, bool last) {
    if (!ARRAY_GROW(conn->inputs, conn->n_inputs, conn->inputs_capacity)) return false;
    rpc_call_ref(call);
    conn->inputs[conn->n_inputs++] = (struct rpc_input){call, data, (uint32_t)size_bytes, last};
    return true;
}

void conn_add_ready(struct rpc_conn *conn, struct rpc_call *call, uint8_t flags) {
    if (!call->ready_flags) {
        rpc_call_ref(call);
        call->ready_next = NULL;
        if (conn->ready)
            conn->ready_tail->ready_next = call;
        else
            conn->ready = call;
        conn->ready_tail = call;
    }
    call->ready_flags |= flags;
}

static bool has_work(const struct rpc_conn *conn) {
    return conn->n_inputs || conn->ready;
}

/* Lets a client send less ahead while the paused calls of all clients use much of their memory, and
 * more again afterwards. Otherwise a few paused streams would fill it, and calls would fail. */
static void fit_window(struct rpc_conn *conn, const struct rpc_call *call) {
    const struct rpc_conn_limits *limits = &conn->limits;
    if (!conn->server || conn->is_privileged || conn->state == CONN_DEAD) return;
    uint64_t total = atomic_load(&(call->is_aside ? limits->aside : limits->pool)->bytes);
    if (call->blocked && total > limits->max_total / WINDOW_SHRINKS_AT) {
        /* Before version 1.48, nghttp2 may never reopen a window that it has made smaller. */
        if (nghttp2_version(0x013000)) session_set_window(conn, WINDOW_MIN_BYTES);
    } else if (!call->blocked && total < limits->max_total / WINDOW_SHRINKS_AT / 2) {
        conn->window_used_bytes += call->credit_bytes;
        if (conn->window_used_bytes >= limits->window_bytes)
            session_set_window(conn, 2 * limits->window_bytes);
    }
}

/* Returns delivered bytes to the flow-control window of the call's stream. */
static void give_credit(struct rpc_conn *conn, struct rpc_call *call) {
    if (call->blocked || conn->limits.window_bytes < WINDOW_MAX_BYTES) fit_window(conn, call);
    if (call->credit_bytes && call->stream_open && conn->state != CONN_DEAD)
        nghttp2_session_consume_stream(conn->session, call->stream_id, call->credit_bytes);
    call->credit_bytes = 0;
}

static void deliver_inputs(struct rpc_conn *conn) {
    struct rpc_input *inputs = conn->inputs;
    size_t n = conn->n_inputs, capacity = conn->inputs_capacity;
    conn->inputs = conn->inputs_spare;
    conn->inputs_capacity = conn->inputs_spare_capacity;
    conn->inputs_spare = NULL;
    conn->inputs_spare_capacity = conn->n_inputs = 0;
    mutex_unlock(&conn->mu);
    for (size_t i = 0; i < n; i++) input_deliver(&inputs[i]);
    if (conn->server) server_delivered(conn->server);
    mutex_lock(&conn->mu);
    for (size_t i = 0; i < n; i++) {
        give_credit(conn, inputs[i].call);
        rpc_call_unref(inputs[i].call);
    }
    if (capacity > KEPT_INPUTS) {
        free(inputs);
        return;
    }
    conn->inputs_spare = inputs;
    conn->inputs_spare_capacity = capacity;
}

static void deliver_ready(struct rpc_conn *conn) {
    struct rpc_call *call = conn->ready;
    uint8_t flags = call->ready_flags;
    conn->ready = call->ready_next;
    call->ready_flags = 0;
    mutex_unlock(&conn->mu);
    if (flags & READY_RESUME) input_resume(call);
    if (flags & READY_WRITABLE && call->handlers.writable && atomic_load(&call->open))
        call->handlers.writable(call);
    if (flags & READY_CLOSED) input_closed(call);
    if (conn->server) server_delivered(conn->server);
    mutex_lock(&conn->mu);
    give_credit(conn, call);
    rpc_call_unref(call);
}

/* ---- Receiving */

/* Ends a client's connection because one side does not accept the certificate of the other one, or
 * only one uses TLS. The server has not processed any call. Locked. */
static void fail_to_authenticate(struct rpc_conn *conn, const char *why) {
    char text[640];
    snprintf(text, sizeof text, "cannot connect to %s: %s", conn->peer, why);
    conn->was_open = false;
    conn_fail(conn, REPLOG_UNAUTHENTICATED, text);
}

static void stream_failed(struct rpc_conn *conn) {
    char text[640];
    const struct byte_stream *stream = conn->stream;
    conn->is_not_tls = stream->is_not_tls;
    if (conn->channel && stream->is_rejected) {
        fail_to_authenticate(conn, stream_error(stream));
        return;
    }
    snprintf(text, sizeof text, "connection lost: %s", stream_error(stream));
    conn_fail(conn, REPLOG_UNAVAILABLE, text);
}

/* Takes over what the TLS handshake has found out. */
static void note_encryption(struct rpc_conn *conn) {
    const struct byte_stream *stream = conn->stream;
    conn->is_encrypted = true;
    conn->has_identity = stream->identity != NULL;
    if (stream->identity) conn->identity = *stream->identity;
}

/* Sends a PING while a long transfer arrives and this side has nothing to send. On a slow link, the
 * peer's own PING would wait behind its data, and it would take this side for dead. */
static void show_life(struct rpc_conn *conn, size_t n) {
    bool is_bulk = conn->server ? atomic_load(&conn->buffered) > 0 : n >= BULK_BYTES;
    uint64_t every_ms = conn->server ? SERVER_LIFE_MS : CLIENT_LIFE_MS;
    if (is_bulk && !conn->write_waits && conn->last_rx_ms >= conn->written_ns / 1000000 + every_ms)
        (void)nghttp2_submit_ping(conn->session, NGHTTP2_FLAG_NONE, NULL);
}

static void write_output(struct rpc_conn *conn);

/* Lets a client know why its connection ends. */
static void report_flood(struct rpc_conn *conn) {
    log_limit(NULL, "control_frames", FLOOD_PER_S, conn->peer);
    (void)nghttp2_submit_goaway(
        conn->session, NGHTTP2_FLAG_NONE, nghttp2_session_get_last_proc_stream_id(conn->session),
        NGHTTP2_ENHANCE_YOUR_CALM, (const uint8_t *)conn->reason, strlen(conn->reason));
    write_output(conn);
}

static void take_received(struct rpc_conn *conn, size_t n) {
    conn->last_rx_ms = clock_mono_ms();
    conn->ping_out = false;
    conn->reason[0] = 0;
    if (conn->server) server_count(conn->server, COUNT_IN, n);
    if (!atomic_load(&conn->greeted) && conn->channel && n == TLS_REQUIRED_BYTES &&
        memcmp(conn->rx_bytes, tls_required, n) == 0) {
        fail_to_authenticate(conn, "the server requires TLS");
        return;
    }
    ssize_t used = conn->server ? frames_receive(conn, conn->rx_bytes, n)
                                : nghttp2_session_mem_recv(conn->session, conn->rx_bytes, n);
    if (used >= 0) {
        show_life(conn, n);
        return;
    }
    if (conn->server) server_count(conn->server, COUNT_PROTOCOL_ERROR, 1);
    if (conn->server && conn->is_flooded) report_flood(conn);
    char text[256];
    snprintf(text, sizeof text, "protocol error: %s",
             conn->reason[0] ? conn->reason : nghttp2_strerror((int)used));
    conn_fail(conn, REPLOG_UNAVAILABLE, text);
}

/* ---- Sending */

/* Returns true if the next write should not be delayed: this thread has gathered all output of a
 * delivery or a batch, or the connection was quiet. Otherwise more output of other threads can
 * gather while the connection waits for its stream. */
static bool has_gathered(struct rpc_conn *conn) {
    uint64_t now_ns = clock_mono_ns(), since_ns = now_ns - conn->written_ns;
    conn->written_ns = now_ns;
    return conn->delivering || call_batch_ends() || since_ns >= QUIET_NS;
}

static void set_blocked(struct rpc_conn *conn) {
    if (conn->blocked_since_ms == UINT64_MAX) conn->blocked_since_ms = clock_mono_ms();
    conn_due(conn, conn->blocked_since_ms + TX_TIMEOUT_MS);
}

/* While a thread is delivering, no other one uses the stream or a channel's send buffer. So others
 * can queue messages during the write of output that was handed over. */
static ssize_t write_some(struct rpc_conn *conn) {
    struct byte_stream *stream = conn->stream;
    const struct send_buffer *tx = &conn->sending;
    bool unlocks = conn->writes_unlocked = conn->is_handed_over && conn->delivering;
    if (unlocks) mutex_unlock(&conn->mu);
    ssize_t n = stream->ops->writev(stream, tx->iov, tx->n_iov);
    if (!unlocks) return n;
    mutex_lock(&conn->mu);
    conn->writes_unlocked = false;
    if (conn->state == CONN_DEAD) cond_broadcast(&conn->idle);
    return n;
}

/* Writes the send buffer. Returns false if the stream does not accept all of it now. */
static bool write_out(struct rpc_conn *conn) {
    struct send_buffer *tx = &conn->sending;
    while (tx->n_iov > 0) {
        ssize_t n = write_some(conn);
        if (conn->state != CONN_OPEN) return true;
        if (n == STREAM_AGAIN) {
            set_blocked(conn);
            send_buffer_shrink(tx);
            return false;
        }
        if (n < 0) {
            stream_failed(conn);
            return true;
        }
        conn->blocked_since_ms = UINT64_MAX;
        if (conn->server) server_count(conn->server, COUNT_OUT, (size_t)n);
        send_buffer_advance(tx, (size_t)n);
    }
    return true;
}

/* Ends a connection that has nothing more to do, once everything has been written. */
static void check_finished(struct rpc_conn *conn) {
    if (conn->draining) return;   /* ends when the peer hangs up, or at close_at_ms */
    if (conn->is_flooded) return; /* take_received ends it */
    if (conn->retired && conn->n_calls == 0)
        conn_fail(conn, REPLOG_UNAVAILABLE, "replaced by a new connection");
    else if (!nghttp2_session_want_read(conn->session) &&
             !nghttp2_session_want_write(conn->session)) {
        if (conn->server && !conn->goaway_seen) server_count(conn->server, COUNT_PROTOCOL_ERROR, 1);
        char text[256];
        if (conn->channel && !atomic_load(&conn->greeted))
            snprintf(text, sizeof text,
                     "no gRPC server at this port: use that of a member, not that of its status "
                     "page");
        else
            snprintf(text, sizeof text, "connection ended by an HTTP/2 error: %s",
                     conn->reason[0] ? conn->reason : "reported by the peer");
        conn_fail(conn, REPLOG_UNAVAILABLE, text);
    }
}

/* Lets nghttp2 fill the send buffer. Returns false if the buffer stays empty. */
static bool fill_send_buffer(struct rpc_conn *conn) {
    bool has_memory = !conn->submit_failed && send_buffer_begin(&conn->sending);
    int rv = has_memory ? nghttp2_session_send(conn->session) : NGHTTP2_ERR_NOMEM;
    if (rv != 0) {
        conn_fail(conn, REPLOG_UNAVAILABLE, nghttp2_strerror(rv));
        return false;
    }
    if (conn->sending.n_iov > 0) return true;
    send_buffer_clear(&conn->sending);
    check_finished(conn);
    return false;
}

static void write_output(struct rpc_conn *conn) {
    while (conn->session && !conn->write_waits && conn->state == CONN_OPEN) {
        if (conn->sending.n_iov == 0 && !fill_send_buffer(conn)) break;
        conn->write_waits = !has_gathered(conn);
        if (!write_out(conn)) conn->write_waits = true;
        if (conn->write_waits && conn->state == CONN_OPEN)
            conn->stream->ops->wait(conn->stream, STREAM_WRITABLE);
    }
    if (!conn->queued_bytes && !conn->sending.n_iov) conn->is_handed_over = false;
    bool has_unsent = conn->queued_bytes || conn->sending.n_iov || atomic_load(&conn->unsent_bytes);
    if (has_unsent && conn->server && conn->state == CONN_OPEN)
        server_count_unsent(conn->server, conn);
}

/* Begins the session of a server, and sends its SETTINGS. These must be sent even if the client's
 * bytes are wrong: a client that expects TLS recognizes by them that there is none. Returns false
 * if the connection has ended. */
static bool greet(struct rpc_conn *conn) {
    if (begin_session(conn))
        write_output(conn);
    else
        conn_fail(conn, REPLOG_UNAVAILABLE, "out of memory");
    return conn->state == CONN_OPEN;
}

/* Reads available data. Returns false if there was none. */
static bool read_some(struct rpc_conn *conn) {
    if (conn->state != CONN_OPEN) return false;
    if (!conn->rx_bytes) conn->rx_bytes = buffers_borrow();
    if (!conn->rx_bytes) {
        conn_fail(conn, REPLOG_UNAVAILABLE, "out of memory");
        return true;
    }
    ssize_t n = conn->stream->ops->read(conn->stream, conn->rx_bytes, BUFFERS_BYTES);
    if (n == STREAM_AGAIN) return false;
    if (n < 0) {
        stream_failed(conn);
        return true;
    }
    if (conn->stream->is_encrypted && !conn->is_encrypted) note_encryption(conn);
    if (conn->session || greet(conn)) take_received(conn, (size_t)n);
    return true;
}

/* ---- Running */

void conn_run(struct rpc_conn *conn) {
    if (conn->delivering) return; /* the delivering thread will find the new work */
    unsigned receives = 0;
    conn->delivering = true;
    do {
        while (has_work(conn)) {
            if (conn->n_inputs)
                deliver_inputs(conn);
            else
                deliver_ready(conn);
        }
        write_output(conn);
    } while (has_work(conn) || (receives++ < RECEIVES_AT_ONCE && read_some(conn)));
    conn->delivering = false;
    buffers_return(&conn->rx_bytes);
    if (conn->state == CONN_OPEN && (conn->stream->has_more || atomic_load(&conn->replaced)))
        loop_schedule(conn);
    else if (conn->state == CONN_OPEN)
        conn->stream->ops->wait(conn->stream, STREAM_READABLE);
    if (conn->state == CONN_DEAD) cond_broadcast(&conn->idle);
}

void conn_schedule(struct rpc_conn *conn) {
    if (!conn->delivering && conn->state != CONN_DEAD) loop_schedule(conn);
}

void conn_flush(struct rpc_conn *conn) {
    if (conn->delivering) return; /* the delivering thread writes the output later */
    write_output(conn);
    /* If the connection waits to write, on_ready also delivers the remaining work. */
    if (has_work(conn) && !conn->write_waits) conn_schedule(conn);
}

/* Large output of a channel is left to a thread that polls, so that the caller neither encrypts nor
 * copies it. Small output is written at once, for its latency. */
void conn_flush_batch(struct rpc_conn *conn) {
    if (!conn->channel || conn->queued_bytes < HAND_OVER_BYTES || conn->state != CONN_OPEN) {
        conn_flush(conn);
        return;
    }
    conn->is_handed_over = true;
    if (conn->delivering || conn->write_waits) return;
    conn->write_waits = true;
    conn->stream->ops->wait(conn->stream, STREAM_WRITABLE);
}

/* ---- Connecting */

static void open_stream(struct rpc_conn *conn, uint64_t now) {
    conn->state = CONN_OPEN;
    conn->was_open = true;
    conn->last_rx_ms = now;
    conn->handshake_due_ms = now + conn->limits.handshake_ms;
    conn_due(conn, conn->handshake_due_ms);
}

static void dialled(struct rpc_conn *conn) {
    if (!stream_error(conn->stream)) {
        open_stream(conn, clock_mono_ms());
        return;
    }
    char text[420];
    snprintf(text, sizeof text, "cannot connect to %s: %s", conn->peer, stream_error(conn->stream));
    conn_fail(conn, REPLOG_UNAVAILABLE, text);
}

static void on_ready(void *user, unsigned events) {
    struct rpc_conn *conn = user;
    mutex_lock(&conn->mu);
    if (conn->state == CONN_DIALLING) dialled(conn);
    if (events & STREAM_WRITABLE) conn->write_waits = false;
    conn_run(conn);
    mutex_unlock(&conn->mu);
}

void conn_start_accepted(struct rpc_conn *conn, struct byte_stream *stream) {
    mutex_lock(&conn->mu);
    conn->stream = stream;
    stream->ready = on_ready;
    stream->user = conn;
    open_stream(conn, clock_mono_ms());
    loop_add(conn);
    conn_run(conn);
    mutex_unlock(&conn->mu);
}

static void start_dial(struct rpc_conn *conn, uint64_t now) {
    conn->stream = conn->transport->dial(conn->transport, conn->peer, on_ready, conn);
    if (!conn->stream) {
        conn_fail(conn, REPLOG_UNAVAILABLE, "out of memory");
        return;
    }
    conn->state = CONN_DIALLING;
    conn->handshake_due_ms = now + conn->limits.handshake_ms;
    conn_due(conn, conn->handshake_due_ms);
}

void conn_start_dialling(struct rpc_conn *conn) {
    uint64_t now = clock_mono_ms();
    loop_add(conn);
    if (conn->dial_at_ms <= now)
        start_dial(conn, now);
    else
        conn_due(conn, conn->dial_at_ms);
}

/* ---- Timers */

void conn_due(struct rpc_conn *conn, uint64_t at_ms) {
    if (at_ms < atomic_load(&conn->due_ms)) loop_set_timer(conn, at_ms);
}

static void expire_call(struct rpc_call *call) {
    if (call->is_server) {
        call_abort(call, REPLOG_DEADLINE_EXCEEDED, "the deadline of the call has passed",
                   REPLOG_DEADLINE_EXCEEDED);
        return;
    }
    call_give_up(call, REPLOG_DEADLINE_EXCEEDED, "no reply before the deadline of the call");
}

static void check_calls(struct rpc_conn *conn, uint64_t now) {
    for (struct rpc_call *call = conn->calls, *next; call; call = next) {
        next = call->next;
        bool ends_itself = call->close_set && !call->close_waits;
        if (call->deadline_ms == UINT64_MAX || ends_itself) continue;
        if (call->deadline_ms <= now)
            expire_call(call);
        else
            conn_due(conn, call->deadline_ms);
    }
}

/* Returns the silence after which the connection needs a PING. */
static uint32_t allowed_silence_ms(const struct rpc_conn *conn) {
    uint32_t period_ms = conn->limits.keepalive_ms, least_ms = RPC_IDLE_SILENCE_MS;
    if (conn->server) return period_ms;
    for (const struct rpc_call *call = conn->calls; call; call = call->next) {
        uint32_t silence_ms = atomic_load(&call->silence_ms);
        if (silence_ms < least_ms) least_ms = silence_ms;
    }
    return least_ms > period_ms ? least_ms : period_ms;
}

/* Sends a PING after a period of silence, and ends the connection after another one. This detects
 * peers that were stopped or lost their network, which TCP does not report. If the timer is late,
 * this process itself may have been stopped, so the peer gets another period. */
static void check_silence(struct rpc_conn *conn, uint64_t now, uint64_t late_ms) {
    uint32_t period_ms = conn->limits.keepalive_ms;
    if (conn->ping_out && late_ms > period_ms / 2) conn->ping_at_ms = now;
    uint64_t due_ms =
        conn->ping_out ? conn->ping_at_ms + period_ms : conn->last_rx_ms + allowed_silence_ms(conn);
    if (now < due_ms) {
        if (due_ms > now + period_ms) due_ms = now + period_ms; /* the calls may change */
        conn_due(conn, due_ms | (TIMER_STEP_MS - 1));
    } else if (conn->delivering) { /* unread bytes may have arrived during the delivery */
        conn_due(conn, now + period_ms);
    } else if (conn->ping_out) {
        conn_fail(conn, REPLOG_UNAVAILABLE, "the peer does not answer (keepalive)");
    } else {
        conn->ping_out = nghttp2_submit_ping(conn->session, NGHTTP2_FLAG_NONE, NULL) == 0;
        conn->ping_at_ms = now;
        conn_due(conn, now + period_ms);
    }
}

/* Sends a PING with the present time, which the peer returns. */
static void measure(struct rpc_conn *conn, uint64_t now) {
    if (now >= conn->measure_at_ms) {
        uint64_t now_ns = clock_mono_ns();
        if (!conn->write_waits)
            (void)nghttp2_submit_ping(conn->session, NGHTTP2_FLAG_NONE, (uint8_t *)&now_ns);
        conn->measure_at_ms = now + MEASURE_MS;
    }
    conn_due(conn, conn->measure_at_ms);
}

/* Limits the time for connecting, and then for the peer's SETTINGS. */
static void check_handshake(struct rpc_conn *conn, uint64_t now) {
    if (now < conn->handshake_due_ms) {
        conn_due(conn, conn->handshake_due_ms);
        return;
    }
    atomic_store(&conn->timed_out, true);
    if (conn->state == CONN_OPEN) {
        conn_fail(conn, REPLOG_UNAVAILABLE, "the peer did not send HTTP/2 SETTINGS in time");
    } else {
        char text[420];
        const char *why = stream_overdue(conn->stream);
        snprintf(text, sizeof text, "cannot connect to %s: %s", conn->peer,
                 why ? why : "timed out");
        conn_fail(conn, REPLOG_UNAVAILABLE, text);
    }
}

/* Ends the connection if the peer has not read for TX_TIMEOUT_MS, even if it still sends. */
static void check_blocked(struct rpc_conn *conn, uint64_t now) {
    if (atomic_load(&conn->is_too_slow))
        conn_fail(conn, REPLOG_UNAVAILABLE,
                  "the peer reads too slowly, and others need the memory");
    if (conn->blocked_since_ms == UINT64_MAX) return;
    if (now < conn->blocked_since_ms + TX_TIMEOUT_MS)
        conn_due(conn, conn->blocked_since_ms + TX_TIMEOUT_MS);
    else
        conn_fail(conn, REPLOG_UNAVAILABLE, "connection lost: the peer has stopped reading");
}

static void check_closing(struct rpc_conn *conn, uint64_t now) {
    if (conn->close_at_ms == UINT64_MAX) return;
    if (now < conn->close_at_ms)
        conn_due(conn, conn->close_at_ms);
    else
        conn_fail(conn, REPLOG_UNAVAILABLE, "the server is shutting down");
}

void conn_tick(struct rpc_conn *conn, uint64_t now_ms) {
    mutex_lock(&conn->mu);
    uint64_t due_ms = atomic_exchange(&conn->due_ms, UINT64_MAX);
    uint64_t late_ms = now_ms > due_ms ? now_ms - due_ms : 0;
    if (conn->state == CONN_WAITING) {
        if (conn->dial_at_ms <= now_ms)
            start_dial(conn, now_ms);
        else
            conn_due(conn, conn->dial_at_ms);
    } else if (conn->state != CONN_DEAD && !atomic_load(&conn->greeted)) {
        check_handshake(conn, now_ms);
    } else if (conn->state == CONN_OPEN) {
        check_silence(conn, now_ms, late_ms);
    }
    if (conn->state == CONN_OPEN && conn->limits.measures) measure(conn, now_ms);
    if (conn->state == CONN_OPEN) check_blocked(conn, now_ms);
    if (conn->state == CONN_OPEN) check_closing(conn, now_ms);
    if (conn->state != CONN_DEAD) check_calls(conn, now_ms);
    conn_run(conn);
    mutex_unlock(&conn->mu);
}

/* Sends GOAWAY, after which the peer can repeat newer calls elsewhere. */
static void send_goaway(struct rpc_conn *conn, const char *reason) {
    if (!conn->session) return;
    nghttp2_submit_goaway(conn->session, NGHTTP2_FLAG_NONE,
                          nghttp2_session_get_last_proc_stream_id(conn->session), NGHTTP2_NO_ERROR,
                          (const uint8_t *)reason, strlen(reason));
}

void conn_make_room(struct rpc_conn *conn) {
    static const char reason[] = "idle connection closed to make room for others (max_connections)";
    /* The delivering thread would write GOAWAY later, when the connection has ended. */
    if (conn->state != CONN_OPEN || conn->delivering) return;
    send_goaway(conn, reason);
    conn_flush(conn);
    conn_fail(conn, REPLOG_UNAVAILABLE, reason);
}

void conn_drain(struct rpc_conn *conn) {
    if (conn->state != CONN_OPEN || conn->draining) return;
    conn->draining = true;
    send_goaway(conn, "");
    if (conn->n_calls == 0) {
        conn->close_at_ms = clock_mono_ms() + LINGER_MS;
        conn_due(conn, conn->close_at_ms);
    }
    conn_flush(conn);
}
