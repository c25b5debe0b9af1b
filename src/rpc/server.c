/* server.c: a server: accepts connections, drains them, and counts calls and bytes. */
#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/logger.h"
#include "rpc/builtin.h"
#include "rpc/rpc_impl.h"
#include "rpc/tls_impl.h"

static const size_t MIB = (size_t)1 << 20;

/* While more connections than this wait to be closed, no others are accepted for CLOSING_MS. */
enum { MAX_CLOSING = 256, CLOSING_MS = 5 };
/* A connection may have this number of calls, even if all together have max_total_calls. */
enum { RESERVED_CALLS = 8 };

/* More unsent bytes may be shared with other connections. The share grows as these send theirs, so
 * it is counted again after RECOUNT_MS. */
enum { FEW_UNSENT_BYTES = 256, RECOUNT_MS = 1000 };

/* Undelivered bytes are limited separately for each kind of connection. */
enum pool { POOL_NEW, POOL_CLIENTS, POOL_PRIVILEGED, POOL_ASIDE, N_POOLS };

enum { N_STATUSES = REPLOG_UNAUTHENTICATED + 1 };
struct ended_calls {
    _Atomic uint64_t by_status[N_STATUSES];
};

struct rpc_server {
    struct mutex visit_mu; /* held while all connections are visited; precedes all other locks */
    struct rpc_conn_limits limits; /* of new connections; guarded by mu */
    void (*delivered)(void *user);
    void (*permit)(void *user, const struct rpc_call *call, const char *path,
                   struct rpc_permission *permission);
    void *user;
    struct rpc_service *services; /* a copy; only descriptors are used later */
    size_t n_services;
    struct rpc_routes routes;
    struct ended_calls *ended; /* one for each route, then one for unknown methods */
    struct rpc_health *health;
    struct rpc_reflection *reflection;
    struct tls_transport tls;
    const struct transport *transport; /* `tls` or transport_tcp */
    struct listener *listener;
    uint16_t port;

    replog_status (*inflate)(const uint8_t *data, size_t size_bytes, size_t limit_bytes,
                             struct buffer *out);
    struct mutex mu;
    struct cond gone;       /* a connection ended */
    struct rpc_conn *conns; /* valid until server_conn_gone */
    uint32_t n_conns;
    struct admission admission;
    bool stopping;

    uint64_t max_unsent_bytes, max_total_calls;
    _Atomic uint64_t unsent_bytes; /* sum of those of the connections */
    struct input_pool pools[N_POOLS];
    _Atomic uint64_t refused, replaced, calls_open, calls_total, bytes_in, bytes_out,
        protocol_errors, accepted;
};

const struct rpc_routes *server_routes(const struct rpc_server *server) {
    return &server->routes;
}

replog_status server_inflate(const struct rpc_server *server, const uint8_t *data,
                             size_t size_bytes, size_t limit_bytes, struct buffer *out) {
    if (!server || !server->inflate) return REPLOG_UNIMPLEMENTED;
    return server->inflate(data, size_bytes, limit_bytes, out);
}

void server_delivered(struct rpc_server *server) {
    if (server->delivered) server->delivered(server->user);
}

void server_count(struct rpc_server *server, enum server_count what, uint64_t n) {
    switch (what) {
    case COUNT_CALL_OPEN:
        atomic_fetch_add_explicit(&server->calls_open, n, memory_order_relaxed);
        atomic_fetch_add_explicit(&server->calls_total, n, memory_order_relaxed);
        break;
    case COUNT_IN:
        atomic_fetch_add_explicit(&server->bytes_in, n, memory_order_relaxed);
        break;
    case COUNT_OUT:
        atomic_fetch_add_explicit(&server->bytes_out, n, memory_order_relaxed);
        break;
    case COUNT_PROTOCOL_ERROR:
        atomic_fetch_add(&server->protocol_errors, n);
        break;
    }
}

void server_count_ended(struct rpc_server *server, const struct rpc_call *call) {
    size_t i = call->route ? (size_t)(call->route - server->routes.list) : server->routes.n;
    unsigned status = call->trailers_sent ? call->status : REPLOG_CANCELLED;
    if (status >= N_STATUSES) status = REPLOG_UNKNOWN;
    atomic_fetch_add_explicit(&server->ended[i].by_status[status], 1, memory_order_relaxed);
    atomic_fetch_sub_explicit(&server->calls_open, 1, memory_order_relaxed);
}

/* ---- Connections */

/* Lets loop.c close a connection that admission.c has replaced. */
static void replace_locked(struct rpc_server *server, struct admission_entry *entry) {
    struct rpc_conn *conn =
        (struct rpc_conn *)(void *)((char *)entry - offsetof(struct rpc_conn, admission));
    atomic_store(&conn->replaced, true);
    atomic_fetch_add(&server->replaced, 1);
    loop_schedule(conn);
}

/* Moves the connection of a member or an administrator out of reach of the limits for clients. */
static void lift_limits(struct rpc_server *server, struct rpc_conn *conn) {
    input_move_to_pool(conn, &server->pools[POOL_PRIVILEGED]);
    conn->limits.max_message_bytes = RPC_MAX_MESSAGE_BYTES;
    conn->limits.max_metadata_bytes = RPC_MAX_METADATA_BYTES;
    if (conn->limits.max_streams < RPC_MAX_PRIVILEGED_CALLS)
        session_allow_calls(conn, RPC_MAX_PRIVILEGED_CALLS);
    session_set_window(conn, WINDOW_MAX_BYTES);
    conn->is_privileged = true;
}

/* Finds a place for the connection of a call. Returns false, after ending the call, if there is
 * none. */
static bool find_place(struct rpc_server *server, struct rpc_call *call, enum admission_kind kind) {
    struct rpc_conn *conn = call->conn;
    struct admission_entry *replaced;
    if (conn->has_place && (conn->is_privileged || kind == conn->place_kind)) return true;
    mutex_lock(&server->mu);
    bool is_found = admission_begin(&server->admission, &conn->admission, kind, &replaced);
    bool is_closing = conn->admission.state == ADMISSION_NONE;
    bool becomes_privileged =
        conn->admission.is_privileged && !conn->admission.is_visitor && !conn->is_privileged;
    uint32_t limit = admission_max_busy(&server->admission, ADMISSION_CLIENT);
    if (replaced) replace_locked(server, replaced);
    mutex_unlock(&server->mu);
    if (becomes_privileged)
        lift_limits(server, conn);
    else if (is_found && conn->limits.pool == &server->pools[POOL_NEW])
        input_move_to_pool(conn, &server->pools[POOL_CLIENTS]);
    if (is_found) {
        conn->has_place = true;
        conn->place_kind = kind;
        return true;
    }
    if (is_closing) {
        call_refuse(call);
        return false;
    }
    char text[160];
    snprintf(text, sizeof text,
             "too many connections with open calls: limit %u (max_connections)%s", limit,
             kind == ADMISSION_READER ? ", of which readers leave an eighth to others" : "");
    log_limit(NULL, "max_connections", limit, conn->peer);
    call_reject(call, REPLOG_RESOURCE_EXHAUSTED, text);
    return false;
}

/* Returns false, after ending the call, if all connections together have too many calls. */
static bool has_room_for_call(struct rpc_server *server, struct rpc_call *call) {
    const struct rpc_conn *conn = call->conn;
    uint64_t limit = server->max_total_calls * (conn->is_privileged ? 2 : 1);
    if (conn->n_calls <= RESERVED_CALLS || atomic_load(&server->calls_open) <= limit) return true;
    char text[120];
    snprintf(text, sizeof text, "all clients together have %llu open calls: retry later",
             (unsigned long long)limit);
    log_limit(NULL, "open_calls", limit, conn->peer);
    call_reject(call, REPLOG_RESOURCE_EXHAUSTED, text);
    return false;
}

bool server_permits(struct rpc_server *server, struct rpc_call *call, const char *path) {
    struct rpc_permission permission = {0};
    if (server->permit) server->permit(server->user, call, path, &permission);
    call->max_message_bytes = permission.max_message_bytes;
    call->is_deferred = permission.is_deferred;
    if (call->is_deferred) {
        rpc_pause(call);
        return true;
    }
    enum admission_kind kind = permission.is_privileged ? ADMISSION_PRIVILEGED
                               : permission.is_visitor  ? ADMISSION_VISITOR
                               : permission.is_reader   ? ADMISSION_READER
                                                        : ADMISSION_CLIENT;
    if (permission.status == REPLOG_OK)
        return has_room_for_call(server, call) &&
               (permission.is_public || find_place(server, call, kind));
    call_reject(call, permission.status, permission.text);
    return false;
}

void rpc_call_permit_again(struct rpc_call *call) {
    struct rpc_conn *conn = call->conn;
    mutex_lock(&conn->mu);
    if (atomic_load(&call->open) && !server_permits(conn->server, call, call->route->path) &&
        conn->state != CONN_DEAD) {
        conn_flush(conn);
        conn_schedule(conn);
    }
    mutex_unlock(&conn->mu);
    rpc_resume(call);
}

bool rpc_call_may_last(struct rpc_call *call) {
    struct rpc_conn *conn = call->conn;
    mutex_lock(&conn->mu);
    bool may = atomic_load(&call->open) && find_place(conn->server, call, ADMISSION_READER);
    mutex_unlock(&conn->mu);
    return may;
}

void server_conn_idle(struct rpc_server *server, struct rpc_conn *conn) {
    if (!conn->has_place) return;
    conn->has_place = false;
    mutex_lock(&server->mu);
    admission_end(&server->admission, &conn->admission);
    mutex_unlock(&server->mu);
}

static void set_unsent(struct rpc_server *server, struct rpc_conn *conn, uint64_t bytes) {
    atomic_fetch_add(&server->unsent_bytes, bytes - atomic_exchange(&conn->unsent_bytes, bytes));
}

/* Has the connection closed whose output has not moved for the longest time. Returns false if no
 * output waits. */
static bool end_slowest(struct rpc_server *server) {
    struct rpc_conn *slowest = NULL;
    mutex_lock(&server->mu);
    for (struct rpc_conn *conn = server->conns; conn; conn = conn->owner_next)
        if (conn->unsent_bytes && (!slowest || conn->unsent_since_ms < slowest->unsent_since_ms))
            slowest = conn;
    if (slowest) {
        atomic_store(&slowest->is_too_slow, true);
        set_unsent(server, slowest, 0);
        loop_set_timer(slowest, 0);
        conn_ref(slowest);
    }
    mutex_unlock(&server->mu);
    if (!slowest) return false;
    log_limit(NULL, "reply_memory", server->max_unsent_bytes, slowest->peer);
    conn_unref(slowest);
    return true;
}

void server_count_unsent(struct rpc_server *server, struct rpc_conn *conn) {
    uint64_t before = conn->unsent_bytes, bytes = 0;
    if (!conn->is_privileged && !conn->is_too_slow) {
        bytes = conn->queued_bytes;
        for (const struct rpc_call *call = bytes > FEW_UNSENT_BYTES ? conn->calls : NULL; call;
             call = call->next)
            bytes = out_held_bytes(call->out_head, bytes);
        bytes += send_buffer_held_bytes(&conn->sending);
    }
    if (bytes > FEW_UNSENT_BYTES) conn_due(conn, clock_mono_ms() + RECOUNT_MS);
    if (bytes == before) return;
    if (bytes > 0 && (before == 0 || bytes < before)) conn->unsent_since_ms = clock_mono_ms();
    set_unsent(server, conn, bytes);
    /* The sum is signed, because its two steps in set_unsent may overlap with those of others. */
    while ((int64_t)server->unsent_bytes > (int64_t)server->max_unsent_bytes && end_slowest(server))
        continue;
}

/* Adds a connection, and sets *pause_ms to the time until the next one may be accepted. Returns
 * false if the server is stopping. */
static bool add_conn(struct rpc_server *server, struct rpc_conn *conn, uint32_t *pause_ms) {
    uint64_t now_ms = clock_mono_ms();
    mutex_lock(&server->mu);
    bool ok = !server->stopping;
    struct admission_entry *replaced = NULL;
    if (ok) {
        conn->owner_next = server->conns;
        if (server->conns) server->conns->owner_prev = conn;
        server->conns = conn;
        server->n_conns++;
        replaced = admission_add(&server->admission, &conn->admission, now_ms);
        if (replaced) replace_locked(server, replaced);
        *pause_ms = admission_pause_ms(&server->admission, now_ms);
        if (server->n_conns > admission_count(&server->admission) + MAX_CLOSING &&
            *pause_ms < CLOSING_MS)
            *pause_ms = CLOSING_MS;
    }
    uint32_t max_new = admission_max_new(&server->admission);
    mutex_unlock(&server->mu);
    if (replaced) log_limit(NULL, "new_connections", max_new, conn->peer);
    return ok;
}

void server_conn_gone(struct rpc_server *server, struct rpc_conn *conn) {
    mutex_lock(&server->mu);
    if (conn->owner_prev)
        conn->owner_prev->owner_next = conn->owner_next;
    else
        server->conns = conn->owner_next;
    if (conn->owner_next) conn->owner_next->owner_prev = conn->owner_prev;
    admission_remove(&server->admission, &conn->admission);
    set_unsent(server, conn, 0);
    server->n_conns--;
    cond_broadcast(&server->gone);
    mutex_unlock(&server->mu);
}

static uint32_t on_accepted(void *user, struct byte_stream *stream) {
    struct rpc_server *server = user;
    uint32_t pause_ms = 0;
    mutex_lock(&server->mu);
    struct rpc_conn_limits limits = server->limits;
    mutex_unlock(&server->mu);
    if (server->pools[POOL_CLIENTS].bytes > limits.max_total / WINDOW_SHRINKS_AT)
        limits.window_bytes = WINDOW_MIN_BYTES;
    struct rpc_conn *conn = conn_new(true, &limits);
    if (conn) {
        conn->server = server;
        snprintf(conn->peer, sizeof conn->peer, "%s", stream->peer);
    }
    if (!conn || !add_conn(server, conn, &pause_ms)) {
        atomic_fetch_add(&server->refused, 1);
        stream->ops->close(stream);
        if (conn) conn_discard(conn);
        return 0;
    }
    atomic_fetch_add(&server->accepted, 1);
    conn_start_accepted(conn, stream);
    conn_unref(conn);
    return pause_ms;
}

/* ---- Starting */

static void set_limits(struct rpc_server *server, const struct rpc_server_options *o) {
    server->delivered = o->delivered;
    server->permit = o->permit;
    server->transport = &transport_tcp;
    if (o->tls) {
        tls_transport_init(&server->tls, o->tls);
        server->tls.is_optional = o->tls_is_optional;
        server->transport = &server->tls.base;
    }
    server->inflate = o->inflate;
    server->user = o->user;
    server->max_unsent_bytes = o->max_unsent_bytes ? o->max_unsent_bytes : 512 * MIB;
    server->max_total_calls = o->max_total_calls ? o->max_total_calls : 256 * RPC_MAX_CALLS;
    server->limits = (struct rpc_conn_limits){
        .send_queue_bytes = o->send_queue_bytes ? o->send_queue_bytes : MIB,
        .max_bytes = o->max_connection_bytes ? o->max_connection_bytes : 16 * MIB,
        .pool = &server->pools[POOL_NEW],
        .aside = &server->pools[POOL_ASIDE],
        .max_total = o->max_total_bytes ? o->max_total_bytes : 32 * MIB,
        .handshake_ms = o->handshake_ms ? o->handshake_ms : 3000,
        .keepalive_ms = o->keepalive_ms ? o->keepalive_ms : 10000};
    server->admission.members[true].limit = ADMISSION_MAX_PRIVILEGED;
    rpc_server_set_limits(server, &o->limits);
}

static replog_status add_services(struct rpc_server *server, const struct rpc_server_options *o,
                                  const struct rpc_service *services, size_t n, replog_error *err) {
    struct rpc_service built_in[3];
    server->services = calloc(n ? n : 1, sizeof *server->services);
    if (!server->services) return error_no_memory(err, "the list of services");
    if (n) memcpy(server->services, services, n * sizeof *services);
    server->n_services = n;
    server->health = health_new(server->services, n, &built_in[0]);
    errno = 0;
    server->reflection = reflection_new(server->services, n, o->descriptor_files,
                                        o->n_descriptor_files, &built_in[1]);
    if (!server->health || (!server->reflection && errno == ENOMEM))
        return error_no_memory(err, "the health and reflection services");
    if (!server->reflection)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "descriptor_files: not a FileDescriptorSet");
    replog_status status = REPLOG_OK;
    for (size_t i = 0; i < n && !status; i++)
        status = routes_add(&server->routes, &server->services[i], err);
    for (size_t i = 0; i < 3 && !status; i++)
        status = routes_add(&server->routes, &built_in[i], err);
    if (status) return status;
    routes_sort(&server->routes);
    server->ended = calloc(server->routes.n + 1, sizeof *server->ended);
    return server->ended ? REPLOG_OK : error_no_memory(err, "the counters of calls");
}

static void free_unstarted(struct rpc_server *server) {
    routes_free(&server->routes);
    free(server->ended);
    health_free(server->health);
    reflection_free(server->reflection);
    free(server->services);
    cond_destroy(&server->gone);
    mutex_destroy(&server->mu);
    mutex_destroy(&server->visit_mu);
    free(server);
}

replog_status rpc_server_start(const struct rpc_server_options *options,
                               const struct rpc_service *services, size_t n_services,
                               struct rpc_server **server_out, replog_error *err) {
    struct rpc_server *server = calloc(1, sizeof *server);
    if (!server || !loop_start()) {
        free(server);
        return error_set(err, REPLOG_RESOURCE_EXHAUSTED, "out of memory or threads");
    }
    mutex_init(&server->mu);
    mutex_init(&server->visit_mu);
    cond_init(&server->gone);
    set_limits(server, options);
    replog_status status = add_services(server, options, services, n_services, err);
    *server_out = server;
    if (!status)
        status = server->transport->listen(server->transport, options->listen, on_accepted, server,
                                           &server->listener, &server->port, err);
    if (status) {
        free_unstarted(server);
        *server_out = NULL;
    }
    return status;
}

/* ---- Running */

void rpc_server_set_serving(struct rpc_server *server, bool serving) {
    health_set(server->health, serving);
}

void rpc_server_set_limits(struct rpc_server *server, const struct rpc_client_limits *l) {
    struct rpc_conn_limits *limits = &server->limits;
    struct admission *a = &server->admission;
    struct admission_entry *excess;
    mutex_lock(&server->mu);
    limits->max_streams = l->max_calls ? l->max_calls : RPC_MAX_CALLS;
    limits->max_message_bytes = l->max_message_bytes ? l->max_message_bytes : RPC_MAX_MESSAGE_BYTES;
    limits->max_metadata_bytes =
        l->max_metadata_bytes ? l->max_metadata_bytes : RPC_MAX_METADATA_BYTES;
    a->members[false].limit = l->max_connections ? l->max_connections : 256;
    while ((excess = admission_take_excess(a))) replace_locked(server, excess);
    mutex_unlock(&server->mu);
}

uint16_t rpc_server_port(const struct rpc_server *server) {
    return server->port;
}

void rpc_server_stats(struct rpc_server *server, struct rpc_stats *stats) {
    mutex_lock(&server->mu);
    stats->connections = server->n_conns;
    stats->privileged = admission_privileged(&server->admission);
    mutex_unlock(&server->mu);
    stats->connections_refused = atomic_load(&server->refused);
    stats->connections_replaced = atomic_load(&server->replaced);
    stats->calls_open = atomic_load(&server->calls_open);
    stats->calls_total = atomic_load(&server->calls_total);
    stats->bytes_in = atomic_load(&server->bytes_in);
    stats->bytes_out = atomic_load(&server->bytes_out);
    stats->buffered_bytes = 0;
    for (int i = 0; i < N_POOLS; i++)
        stats->buffered_bytes += server->pools[i].bytes + server->pools[i].large_bytes;
    stats->protocol_errors = atomic_load(&server->protocol_errors);
}

void rpc_server_list_ended(struct rpc_server *server, rpc_ended_fn *visit, void *user) {
    for (size_t i = 0; i <= server->routes.n; i++) {
        const char *path = i < server->routes.n ? server->routes.list[i].path : NULL;
        for (unsigned status = 0; status < N_STATUSES; status++)
            visit(user, path, (replog_status)status,
                  atomic_load(&server->ended[i].by_status[status]));
    }
}

/* ---- All connections */

/* Returns all connections, each with a reference, linked by owner_visit. The caller holds
 * visit_mu. */
static struct rpc_conn *list_conns(struct rpc_server *server) {
    struct rpc_conn *list = NULL;
    mutex_lock(&server->mu);
    for (struct rpc_conn *conn = server->conns; conn; conn = conn->owner_next) {
        conn_ref(conn);
        conn->owner_visit = list;
        list = conn;
    }
    mutex_unlock(&server->mu);
    return list;
}

/* Returns the open calls, each with a reference, linked by visit_next. */
static struct rpc_call *list_calls(struct rpc_conn *conn) {
    struct rpc_call *list = NULL;
    mutex_lock(&conn->mu);
    for (struct rpc_call *call = conn->calls; call; call = call->next) {
        if (!call->route || !atomic_load(&call->open) || call->is_deferred) continue;
        call->visit_next = list;
        list = rpc_call_ref(call);
    }
    mutex_unlock(&conn->mu);
    return list;
}

void rpc_server_each_call(struct rpc_server *server,
                          void (*visit)(void *user, struct rpc_call *call), void *user) {
    mutex_lock(&server->visit_mu);
    for (struct rpc_conn *conn = list_conns(server), *next_conn; conn; conn = next_conn) {
        next_conn = conn->owner_visit;
        for (struct rpc_call *call = list_calls(conn), *next; call; call = next) {
            next = call->visit_next;
            visit(user, call);
            rpc_call_unref(call);
        }
        conn_unref(conn);
    }
    mutex_unlock(&server->visit_mu);
}

/* Calls `visit` for every connection, with its lock held, and without the server's lock. */
static void visit_conns(struct rpc_server *server, void (*visit)(struct rpc_conn *)) {
    mutex_lock(&server->visit_mu);
    for (struct rpc_conn *conn = list_conns(server), *next; conn; conn = next) {
        next = conn->owner_visit;
        mutex_lock(&conn->mu);
        visit(conn);
        mutex_unlock(&conn->mu);
        conn_unref(conn);
    }
    mutex_unlock(&server->visit_mu);
}

/* ---- Draining */

static void close_conn(struct rpc_conn *conn) {
    conn_fail(conn, REPLOG_UNAVAILABLE, "the server is shutting down");
}

/* Waits until all connections have ended. Returns false if some are left at until_ms. */
static bool wait_until_empty(struct rpc_server *server, uint64_t until_ms) {
    bool in_time = true;
    mutex_lock(&server->mu);
    while (server->n_conns > 0 && in_time)
        in_time = cond_wait_until(&server->gone, &server->mu, until_ms);
    bool empty = server->n_conns == 0;
    mutex_unlock(&server->mu);
    return empty;
}

void rpc_server_drain(struct rpc_server *server, uint32_t timeout_ms) {
    uint64_t until_ms = clock_mono_ms() + timeout_ms;
    if (server->listener) server->transport->stop(server->listener);
    server->listener = NULL;
    mutex_lock(&server->mu);
    server->stopping = true;
    mutex_unlock(&server->mu);
    health_end(server->health); /* because Watch calls do not end by themselves */
    visit_conns(server, conn_drain);
    if (wait_until_empty(server, until_ms)) return;
    visit_conns(server, close_conn);
    wait_until_empty(server, clock_mono_ms() + LINGER_MS);
}
