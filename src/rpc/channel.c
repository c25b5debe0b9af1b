/* channel.c: the client side: connects on demand, starts calls, and waits for the replies of unary
 * calls. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "rpc/net/grpc_text.h"
#include "rpc/rpc_impl.h"
#include "rpc/tls_impl.h"

enum {
    BACKOFF_FIRST_MS = 50,
    BACKOFF_MAX_MS = 1000,
    CROWD_DELAY_MAX_MS = 4000,
    CLIENT_BYTES_MAX = 64 * 1024 * 1024, /* undelivered bytes of one connection */
    START_ATTEMPTS = 8
};

struct rpc_channel {
    char address[280];
    struct rpc_conn_limits limits;
    struct tls_transport tls;
    bool uses_tls, tls_is_optional;
    char *authorization, *unit; /* NULL: none */
    struct mutex mu;
    struct cond gone;
    struct rpc_conn *current; /* referenced; may be dead or retired */
    struct rpc_conn *conns;   /* all connections that have not been reaped */
    uint32_t failures;        /* successive connections that ended before the server's SETTINGS
                                 arrived */
    uint64_t jitter;
    bool previous_timed_out; /* the connection before `current` */
    bool closing;
};

/* ---- Connections */

static uint64_t backoff_ms(struct rpc_channel *channel) {
    if (channel->failures == 0) return 0;
    uint64_t ms = BACKOFF_MAX_MS;
    if (channel->failures <= 4) ms = (uint64_t)BACKOFF_FIRST_MS << (channel->failures - 1);
    return rng_between(&channel->jitter, ms / 2 + 1, ms);
}

/* If many new connections timed out while they wait for each other, their retries would add to the
 * queue. Each one adds 2 ms to this time; a lost update is harmless. */
static _Atomic uint64_t busy_until_ms;

uint32_t rpc_crowd_delay_ms(void) {
    uint64_t now_ms = clock_mono_ms(), until_ms = atomic_load(&busy_until_ms);
    return (uint32_t)(until_ms > now_ms ? until_ms - now_ms : 0);
}

static uint32_t join_crowd(void) {
    uint32_t delay_ms = rpc_crowd_delay_ms();
    if (delay_ms < CROWD_DELAY_MAX_MS) atomic_store(&busy_until_ms, clock_mono_ms() + delay_ms + 2);
    return delay_ms;
}

static bool takes_calls(const struct rpc_conn *conn) {
    return atomic_load(&conn->state) != CONN_DEAD && !atomic_load(&conn->retired);
}

static bool is_full(const struct rpc_conn *conn) {
    return conn->limits.spreads &&
           (conn->n_calls >= conn->peer_max_calls || conn->buffered > conn->limits.max_bytes / 2);
}

/* Returns a new connection with a reference for the caller, or NULL if out of memory. */
static struct rpc_conn *add_conn_locked(struct rpc_channel *channel) {
    const struct rpc_conn *newest = channel->conns ? channel->conns : channel->current;
    struct rpc_conn *conn = conn_new(false, &channel->limits);
    if (!conn) return NULL;
    conn->channel = channel;
    conn->peer_max_calls = newest ? newest->peer_max_calls : RPC_MAX_CALLS;
    conn->limits.handshake_ms += join_crowd();
    memcpy(conn->peer, channel->address, sizeof conn->peer);
    conn->owner_next = channel->conns;
    if (channel->conns) channel->conns->owner_prev = conn;
    channel->conns = conn;
    return conn;
}

/* Replaces a dead or retired connection. Returns NULL if out of memory. Called with the channel's
 * lock held. */
static struct rpc_conn *replace_conn(struct rpc_channel *channel) {
    struct rpc_conn *old = channel->current;
    if (old) channel->failures = atomic_load(&old->greeted) ? 0 : channel->failures + 1;
    channel->previous_timed_out = old && atomic_load(&old->timed_out);
    struct rpc_conn *conn = add_conn_locked(channel);
    if (!conn) return NULL;
    bool without_tls = old && old->is_not_tls && channel->tls_is_optional;
    conn->transport = channel->uses_tls && !without_tls ? &channel->tls.base : &transport_tcp;
    conn->dial_at_ms = clock_mono_ms() + backoff_ms(channel);
    channel->current = conn; /* with the reference that conn_new gave to the caller */
    if (old) conn_unref(old);
    return conn;
}

/* Does the same as current_conn while the current connection is full. Prefers old connections, so
 * that the others become idle. */
static struct rpc_conn *spare_conn_locked(struct rpc_channel *channel, bool *is_new) {
    struct rpc_conn *conn = NULL;
    for (struct rpc_conn *other = channel->conns; other; other = other->owner_next)
        if (takes_calls(other) && !is_full(other)) conn = other;
    if (conn) {
        conn_ref(conn);
        return conn;
    }
    conn = add_conn_locked(channel);
    if (!conn) return NULL;
    *is_new = conn->is_spare = true;
    conn->transport = channel->current->transport;
    conn->dial_at_ms = channel->current->dial_at_ms;
    return conn;
}

/* Returns the connection for new calls and adds a reference to it. If it sets *is_new, the caller
 * must start dialling. */
static struct rpc_conn *current_conn(struct rpc_channel *channel, bool *is_new) {
    mutex_lock(&channel->mu);
    struct rpc_conn *conn = channel->closing ? NULL : channel->current;
    *is_new = !channel->closing && (!conn || !takes_calls(conn));
    if (*is_new) conn = replace_conn(channel);
    if (conn && is_full(conn))
        conn = spare_conn_locked(channel, is_new);
    else if (conn)
        conn_ref(conn);
    mutex_unlock(&channel->mu);
    return conn;
}

void channel_conn_gone(struct rpc_channel *channel, struct rpc_conn *conn) {
    mutex_lock(&channel->mu);
    if (conn->owner_prev)
        conn->owner_prev->owner_next = conn->owner_next;
    else
        channel->conns = conn->owner_next;
    if (conn->owner_next) conn->owner_next->owner_prev = conn->owner_prev;
    cond_broadcast(&channel->gone);
    mutex_unlock(&channel->mu);
}

/* ---- Opening and closing */

const char *channel_authorization(const struct rpc_channel *channel) {
    return channel->authorization;
}

/* Sets how the channel authenticates. Returns false if out of memory. */
static bool set_credentials(struct rpc_channel *channel,
                            const struct rpc_channel_options *options) {
    channel->uses_tls = options->tls != NULL;
    channel->tls_is_optional = options->tls_is_optional;
    if (!options->tls) return true;
    tls_transport_init(&channel->tls, options->tls);
    if (options->tls_unit) channel->tls.unit = channel->unit = strdup(options->tls_unit);
    if (options->token && asprintf(&channel->authorization, "Bearer %s", options->token) < 0)
        channel->authorization = NULL;
    return !options->tls_unit == !channel->unit && !options->token == !channel->authorization;
}

static void free_channel(struct rpc_channel *channel) {
    if (!channel) return;
    free(channel->authorization);
    free(channel->unit);
    free(channel);
}

replog_status rpc_channel_open(const struct rpc_channel_options *options,
                               struct rpc_channel **channel_out, replog_error *err) {
    char url[300];
    if (!address_url(options->address, url, sizeof url) ||
        strlen(options->address) >= sizeof(((struct rpc_channel *)0)->address))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "address %s is not HOST:PORT",
                         options->address ? options->address : "(none)");
    struct rpc_channel *channel = calloc(1, sizeof *channel);
    if (!channel || !set_credentials(channel, options) || !loop_start()) {
        free_channel(channel);
        return error_set(err, REPLOG_RESOURCE_EXHAUSTED, "out of memory or threads");
    }
    snprintf(channel->address, sizeof channel->address, "%s", options->address);
    uint64_t windows_bytes = 16 * (uint64_t)options->window_bytes;
    channel->limits = (struct rpc_conn_limits){
        .send_queue_bytes = options->send_queue_bytes ? options->send_queue_bytes : (size_t)1 << 20,
        .max_bytes = windows_bytes > CLIENT_BYTES_MAX ? windows_bytes : CLIENT_BYTES_MAX,
        .window_bytes = options->window_bytes,
        .max_message_bytes = RPC_MAX_MESSAGE_BYTES,
        .max_metadata_bytes = RPC_MAX_METADATA_BYTES,
        .handshake_ms = options->connect_ms ? options->connect_ms : 2000,
        .measures = options->measures,
        .spreads = options->spreads,
        .keepalive_ms = options->keepalive_ms ? options->keepalive_ms : 10000};
    channel->jitter = random_u64();
    mutex_init(&channel->mu);
    cond_init(&channel->gone);
    *channel_out = channel;
    return REPLOG_OK;
}

/* Ends one connection, or waits until one has been reaped. The caller repeats this until `conns` is
 * empty. */
static void fail_conns(struct rpc_channel *channel) {
    struct rpc_conn *conn = channel->conns;
    for (; conn; conn = conn->owner_next)
        if (atomic_load(&conn->state) != CONN_DEAD) break;
    if (!conn) {
        cond_wait(&channel->gone, &channel->mu);
        return;
    }
    conn_ref(conn);
    mutex_unlock(&channel->mu);
    mutex_lock(&conn->mu);
    conn_fail(conn, REPLOG_CANCELLED, "the channel was closed");
    mutex_unlock(&conn->mu);
    conn_unref(conn);
    mutex_lock(&channel->mu);
}

void rpc_channel_close(struct rpc_channel *channel) {
    if (!channel) return;
    mutex_lock(&channel->mu);
    channel->closing = true;
    while (channel->conns) fail_conns(channel);
    mutex_unlock(&channel->mu);
    if (channel->current) conn_unref(channel->current);
    cond_destroy(&channel->gone);
    mutex_destroy(&channel->mu);
    free_channel(channel);
}

const char *rpc_channel_address(const struct rpc_channel *channel) {
    return channel->address;
}

bool rpc_channel_connected(const struct rpc_channel *channel) {
    /* the cast is safe: only the lock is modified */
    struct rpc_channel *c = (struct rpc_channel *)channel;
    mutex_lock(&c->mu);
    bool connected = false;
    for (const struct rpc_conn *conn = c->conns; conn && !connected; conn = conn->owner_next)
        connected = atomic_load(&conn->greeted) && takes_calls(conn);
    mutex_unlock(&c->mu);
    return connected;
}

bool rpc_channel_timed_out(struct rpc_channel *channel) {
    mutex_lock(&channel->mu);
    const struct rpc_conn *conn = channel->current;
    bool timed_out =
        conn && !takes_calls(conn) ? atomic_load(&conn->timed_out) : channel->previous_timed_out;
    mutex_unlock(&channel->mu);
    return timed_out;
}

/* Returns the connection for new calls with a reference, or NULL. */
static struct rpc_conn *peek_conn(struct rpc_channel *channel) {
    mutex_lock(&channel->mu);
    struct rpc_conn *conn = channel->current;
    if (conn) conn_ref(conn);
    mutex_unlock(&channel->mu);
    return conn;
}

bool rpc_channel_is_dialling(struct rpc_channel *channel) {
    struct rpc_conn *conn = peek_conn(channel);
    bool is_dialling = conn && atomic_load(&conn->state) < CONN_OPEN;
    if (conn) conn_unref(conn);
    return is_dialling;
}

void rpc_channel_stop_dialling(struct rpc_channel *channel) {
    struct rpc_conn *conn = peek_conn(channel);
    if (!conn) return;
    mutex_lock(&conn->mu);
    /* Until it has timers, the connection belongs to the thread that is about to dial. */
    if (conn->state < CONN_OPEN && conn->has_timers)
        conn_fail(conn, REPLOG_UNAVAILABLE, "another member has answered sooner");
    mutex_unlock(&conn->mu);
    conn_unref(conn);
}

void rpc_channel_allow(struct rpc_channel *channel, uint32_t connect_ms) {
    mutex_lock(&channel->mu);
    channel->limits.handshake_ms = connect_ms;
    mutex_unlock(&channel->mu);
}

uint64_t rpc_channel_round_trip_us(struct rpc_channel *channel) {
    struct rpc_conn *conn = peek_conn(channel);
    uint64_t us = conn && takes_calls(conn) ? atomic_load(&conn->round_trip_us) : 0;
    if (conn) conn_unref(conn);
    return us;
}

/* ---- Starting calls */

struct start {
    const char *path;
    uint32_t timeout_ms;
    const struct rpc_handlers *handlers;
    void *user;
    const struct rpc_header *headers;
    size_t n_headers;
    struct out_message *request; /* the only message; NULL: the caller uses rpc_send */
};

/* Removes a call whose request nghttp2 did not accept. Locked. */
static void forget_call(struct rpc_call *call) {
    call->stream_open = false;
    call->closed_called = true;
    call_unlist_if_done(call);
}

/* Starts a call. Returns NULL if this connection does not accept it. Locked. */
static struct rpc_call *start_on(struct rpc_conn *conn, struct start *start) {
    if (!takes_calls(conn)) return NULL;
    struct rpc_call *call = call_new(conn, false);
    if (!call) return NULL;
    conn->close_at_ms = UINT64_MAX;
    call->handlers = *start->handlers;
    call->user = start->user;
    if (start->timeout_ms) call->deadline_ms = clock_mono_ms() + start->timeout_ms;
    int rv =
        session_request(call, start->path, start->timeout_ms, start->headers, start->n_headers);
    if (rv != 0) {
        /* Out of stream ids or memory. A new connection has its own stream ids. */
        atomic_store(&conn->retired, true);
        forget_call(call);
        conn_flush(conn); /* ends the connection if it has no other calls */
        return NULL;
    }
    if (start->timeout_ms) conn_due(conn, call->deadline_ms);
    if (start->request) {
        call_queue(call, start->request);
        start->request = NULL;
        call->out_ended = true;
        conn_flush(conn);
    } else {
        conn_schedule(conn); /* sends the headers, unless the first message is sent earlier */
    }
    return rpc_call_ref(call);
}

static struct rpc_call *start_call(struct rpc_channel *channel, struct start *start) {
    struct rpc_call *call = NULL;
    for (int attempt = 0; attempt < START_ATTEMPTS && !call;) {
        bool is_new;
        struct rpc_conn *conn = current_conn(channel, &is_new);
        if (!conn) break;
        mutex_lock(&conn->mu);
        if (!is_full(conn)) { /* else other threads were faster */
            call = start_on(conn, start);
            attempt++;
        }
        if (is_new) conn_start_dialling(conn);
        mutex_unlock(&conn->mu);
        conn_unref(conn);
    }
    return call;
}

struct rpc_call *rpc_start(struct rpc_channel *channel, const char *path, uint32_t timeout_ms,
                           const struct rpc_handlers *handlers, void *user) {
    return rpc_start_with(channel, path, timeout_ms, handlers, user, NULL, 0);
}

struct rpc_call *rpc_start_with(struct rpc_channel *channel, const char *path, uint32_t timeout_ms,
                                const struct rpc_handlers *handlers, void *user,
                                const struct rpc_header *headers, size_t n) {
    struct start start = {path, timeout_ms, handlers, user, headers, n, NULL};
    return start_call(channel, &start);
}

/* ---- Unary calls */

enum { UNARY_BUDGET_BYTES = 32 * 1024 * 1024, LEADER_BYTES = 300 };

struct unary {
    struct mutex mu;
    struct cond done_cond;
    bool done;
    const ProtobufCMessageDescriptor *output;
    uint32_t n_replies;
    bool no_memory; /* out of memory while unpacking the reply */
    ProtobufCMessage *reply;
    char *leader;
    replog_status status;
    char text[508];
};

static void unary_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct unary *u = rpc_call_user(call);
    if (u->n_replies++ > 0) return;
    u->reply = rpc_unpack(u->output, bytes, size_bytes, UNARY_BUDGET_BYTES);
    u->no_memory = !u->reply && errno == ENOMEM;
}

static void unary_closed(struct rpc_call *call, replog_status status, const char *text) {
    struct unary *u = rpc_call_user(call);
    if (status == REPLOG_OK && u->no_memory) {
        status = REPLOG_RESOURCE_EXHAUSTED;
        text = "out of memory for the reply";
    } else if (status == REPLOG_OK && (u->n_replies != 1 || !u->reply)) {
        status = REPLOG_INTERNAL;
        text = u->n_replies == 1 ? "the reply is malformed"
                                 : "the server did not send exactly one reply";
    }
    const char *leader = rpc_call_metadata(call, "replog-leader");
    mutex_lock(&u->mu);
    u->status = status;
    snprintf(u->text, sizeof u->text, "%s", text);
    if (u->leader) snprintf(u->leader, LEADER_BYTES, "%s", leader ? leader : "");
    u->done = true;
    cond_signal(&u->done_cond);
    mutex_unlock(&u->mu);
}

static void wait_unary(struct unary *u) {
    mutex_lock(&u->mu);
    while (!u->done) cond_wait(&u->done_cond, &u->mu);
    mutex_unlock(&u->mu);
}

replog_status rpc_unary(struct rpc_channel *channel, const ProtobufCServiceDescriptor *service,
                        const char *method, const ProtobufCMessage *request, uint32_t timeout_ms,
                        ProtobufCMessage **reply, char *leader, replog_error *err) {
    const struct rpc_handlers handlers = {.message = unary_message, .closed = unary_closed};
    const ProtobufCMethodDescriptor *m =
        protobuf_c_service_descriptor_get_method_by_name(service, method);
    if (leader) leader[0] = 0;
    if (!m)
        return error_set(err, REPLOG_UNIMPLEMENTED, "service %s has no method %s", service->name,
                         method);
    char path[256];
    snprintf(path, sizeof path, "/%s/%s", service->name, method);
    struct unary u = {.output = m->output, .leader = leader};
    mutex_init(&u.mu);
    cond_init(&u.done_cond);
    struct start start = {path, timeout_ms, &handlers, &u, NULL, 0, out_new_message(request)};
    struct rpc_call *call = start.request ? start_call(channel, &start) : NULL;
    if (call) {
        wait_unary(&u);
        rpc_call_unref(call);
    } else {
        u.status = REPLOG_RESOURCE_EXHAUSTED;
        snprintf(u.text, sizeof u.text, "out of memory, or the channel is closing");
    }
    out_free(start.request);
    cond_destroy(&u.done_cond);
    mutex_destroy(&u.mu);
    if (u.status == REPLOG_OK && reply)
        *reply = u.reply;
    else if (u.reply)
        protobuf_c_message_free_unpacked(u.reply, NULL);
    if (u.status != REPLOG_OK)
        return error_set(err, u.status, "%s", u.text[0] ? u.text : replog_status_text(u.status));
    return REPLOG_OK;
}
