#include "server/kafka/tunnel.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "server/call/calls.h"
#include "server/call/throttle.h"
#include "server/kafka/apis.h"
#include "server/kafka/connections/crowd.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/dispatch.h"

enum {
    /* Callers without the role admin share half of the next two limits; one gets a quarter. */
    MAX_TUNNELS = 128,
    HELD_BYTES = 64 << 20, /* of all requests and finished replies; the last one may exceed it */
    PART_BYTES = 1 << 20,
    KEPT_MS = 10000 /* a reply waits for this time for its next call */
};
#define BUSY "the leader has too many requests about topics and groups: retry later"

struct tunnel {
    struct byte_stream stream; /* must be the first field */
    struct kafka_port *port;
    uint64_t ticket;
    struct carried_request request; /* with `done`, no call waits for the tunnel */
    struct access_caller caller;    /* only its name and role */
    char grants[GRANTS_BYTES];
    size_t header_bytes; /* before the body in `out` */

    /* For the task of the connection, until is_closed. */
    struct connection *c;
    struct tunnel_report report;
    struct buffer in, out; /* one frame each */
    size_t read_bytes;
    atomic_bool is_abandoned; /* the stream has ended, so that a handler stops waiting */

    /* Under the port's tunnel_lock. */
    LIST_ENTRY(tunnel) link;
    struct rpc_call *call; /* that waits; NULL: none */
    uint64_t due_ms;       /* of the answer to that call, or else of the next call */
    size_t held_bytes;
    bool is_closed;
    replog_error failure;
};

/* ---- Answers */

static bool has_room_locked(const struct tunnel *t) {
    bool is_admin = t->caller.role >= ROLE_ADMIN;
    size_t n = 0, held_bytes = 0, divisor = is_admin ? 1 : 2;
    for (const struct tunnel *o = LIST_FIRST(&t->port->tunnels); o; o = LIST_NEXT(o, link)) {
        if (o == t) continue;
        size_t weight = !is_admin && strcmp(o->caller.name, t->caller.name) == 0 ? 2 : 1;
        n += weight;
        held_bytes += weight * o->held_bytes;
    }
    return n < MAX_TUNNELS / divisor && held_bytes < HELD_BYTES / divisor;
}

static void tunnel_free(struct tunnel *t) {
    buffer_free(&t->in);
    buffer_free(&t->out);
    free(t);
}

static void remove_locked(struct tunnel *t) {
    LIST_REMOVE(t, link);
    tunnel_free(t);
}

static void fail(struct rpc_call *call, const replog_error *err, replog_outcome outcome) {
    struct failure why = failure_of_error(err);
    why.outcome = outcome;
    server_fail(call, &why, true);
}

/* Sends the progress, or a part of the reply. Returns true if that part is the last one. */
static bool send_locked(const struct tunnel *t, uint64_t offset) {
    struct carried_reply reply = {t->ticket, .done = t->report.done, .total = t->report.total};
    struct slice part = {0};
    struct buffer message = {0};
    if (t->is_closed) {
        size_t at = t->header_bytes + min_u64(offset, t->out.size_bytes - t->header_bytes);
        part = (struct slice){t->out.data + at, min_u64(t->out.size_bytes - at, PART_BYTES)};
        if (at + part.size_bytes == t->out.size_bytes) reply.ticket = 0;
        memcpy(reply.reason, t->report.reason, sizeof reply.reason);
        memcpy(reply.warnings, t->report.warnings, sizeof reply.warnings);
    }
    carried_encode_reply(&message, &reply, part);
    server_answer(t->call, &message);
    return reply.ticket == 0;
}

/* Answers the waiting call. Frees the tunnel if no further call has to follow. */
static void answer_locked(struct tunnel *t, uint64_t offset) {
    if (t->failure.status) fail(t->call, &t->failure, REPLOG_OUTCOME_UNKNOWN);
    bool is_over = t->failure.status || send_locked(t, offset);
    rpc_call_unref(t->call);
    t->call = NULL;
    t->due_ms = clock_mono_ms() + KEPT_MS;
    if (is_over) remove_locked(t);
}

void tunnels_tick(struct kafka_port *port, uint64_t now_ms) {
    mutex_lock(&port->tunnel_lock);
    for (struct tunnel *t = LIST_FIRST(&port->tunnels), *next; t; t = next) {
        next = LIST_NEXT(t, link);
        if (now_ms < t->due_ms) continue;
        if (t->call)
            answer_locked(t, 0);
        else if (t->is_closed)
            remove_locked(t);
        else if (!atomic_exchange(&t->is_abandoned, true))
            connection_wake(t->c);
    }
    mutex_unlock(&port->tunnel_lock);
}

/* ---- The stream. The whole request has arrived, and any reply fits, so it has no events. */

static ssize_t on_read(struct byte_stream *stream, void *bytes, size_t capacity) {
    struct tunnel *t = (struct tunnel *)(void *)stream;
    size_t n = min_u64(t->in.size_bytes - t->read_bytes, capacity);
    memcpy(bytes, t->in.data + t->read_bytes, n);
    t->read_bytes += n;
    return n ? (ssize_t)n : t->is_abandoned ? STREAM_FAILED : STREAM_AGAIN;
}

static bool has_reply(const struct tunnel *t) {
    return !t->out.failed && t->out.size_bytes >= t->header_bytes &&
           (size_t)kafka_get(t->out.data, 4) == t->out.size_bytes - 4;
}

static ssize_t on_write(struct byte_stream *stream, const struct iovec *iov, unsigned n) {
    struct tunnel *t = (struct tunnel *)(void *)stream;
    size_t before_bytes = t->out.size_bytes;
    for (unsigned i = 0; i < n; i++) buffer_append(&t->out, iov[i].iov_base, iov[i].iov_len);
    if (has_reply(t)) connection_drop(t->c, NULL);
    return t->out.failed ? STREAM_FAILED : (ssize_t)(t->out.size_bytes - before_bytes);
}

static void on_wait(struct byte_stream *stream, unsigned events) {
    (void)stream, (void)events;
}

/* Gives the result to the member's own handler, and frees the tunnel. */
static void pass_on(struct tunnel *t) {
    struct slice body = {0};
    if (!t->failure.status)
        body = (struct slice){t->out.data + t->header_bytes, t->out.size_bytes - t->header_bytes};
    t->request.done(t->request.user, &t->failure, body);
    tunnel_free(t);
}

static void on_close(struct byte_stream *stream) {
    struct tunnel *t = (struct tunnel *)(void *)stream;
    struct kafka_port *port = t->port;
    t->c->tunnel = NULL;
    buffer_free(&t->in);
    mutex_lock(&port->tunnel_lock);
    if (t->report.drop_status)
        (void)error_set(&t->failure, t->report.drop_status, "%s", t->report.reason);
    else if (!has_reply(t))
        (void)error_set(&t->failure, REPLOG_UNAVAILABLE, "the member could not finish the request");
    else if (t->out.size_bytes > PART_BYTES && !has_room_locked(t))
        (void)error_set(&t->failure, REPLOG_RESOURCE_EXHAUSTED, BUSY);
    if (t->failure.status) buffer_free(&t->out);
    t->is_closed = true;
    t->held_bytes = t->out.size_bytes;
    bool is_own = t->request.done;
    if (is_own)
        LIST_REMOVE(t, link);
    else if (t->call)
        answer_locked(t, 0);
    mutex_unlock(&port->tunnel_lock);
    if (is_own) pass_on(t);
}

/* ---- Calls */

static void identify(struct tunnel *t, const struct rpc_call *call) {
    const char *member = rpc_call_metadata(call, "replog-forwarded");
    const char *role = rpc_call_metadata(call, "replog-role");
    access_find_caller(t->port->s, call, (struct slice){0}, &t->caller);
    access_find_grants(t->port->s, call, t->grants);
    /* While a cluster changes to TLS, only the member that forwards the call may have it. */
    if (!t->port->s->access && role) (void)role_parse(role, strlen(role), &t->caller.role);
    (void)snprintf(t->stream.peer, sizeof t->stream.peer, "%s", rpc_call_peer(call));
    (void)snprintf(t->report.forwarded_by, sizeof t->report.forwarded_by, "%s",
                   member ? member : "");
}

static void hold_locked(struct tunnel *t, struct rpc_call *call) {
    uint64_t now_ms = clock_mono_ms();
    uint64_t left_ms = max_u64(rpc_call_deadline_ms(call), now_ms) - now_ms;
    t->call = rpc_call_ref(call);
    t->due_ms = now_ms + min_u64(left_ms / 2, TUNNEL_WAIT_MS);
}

/* A ticket can be guessed, so it serves only a caller with the same name and rights. */
static bool has_same_caller(const struct tunnel *a, const struct tunnel *b) {
    return a->caller.role == b->caller.role && strcmp(a->caller.name, b->caller.name) == 0 &&
           strcmp(a->grants, b->grants) == 0;
}

static void resume(struct kafka_port *port, struct rpc_call *call,
                   const struct carried_request *request) {
    struct tunnel asking = {.port = port};
    replog_error err;
    identify(&asking, call);
    mutex_lock(&port->tunnel_lock);
    struct tunnel *t = LIST_FIRST(&port->tunnels);
    while (t && !(t->ticket == request->ticket && has_same_caller(t, &asking)))
        t = LIST_NEXT(t, link);
    if (t && !t->call && !t->request.done && (t->is_closed || request->offset == 0)) {
        hold_locked(t, call);
        if (t->is_closed) answer_locked(t, request->offset);
    } else {
        (void)error_set(&err, REPLOG_NOT_FOUND,
                        "no request waits for a call with this ticket: send the request again");
        fail(call, &err, REPLOG_OUTCOME_UNKNOWN);
    }
    mutex_unlock(&port->tunnel_lock);
}

static replog_status put_frame(struct tunnel *t, const struct carried_request *request,
                               struct slice body, replog_error *err) {
    const struct api *api = apis_find(request->api_key, &(size_t){0});
    const struct kafka_header header = {.key = request->api_key, .version = request->api_version};
    if (!api || !(api->flags & API_BY_GRPC) || header.version > api->highest_version)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "version %u of the API %u is not offered through gRPC: use the Kafka port",
                         request->api_version, request->api_key);
    buffer_u32(&t->in, 0);
    kafka_encode(&kafka_header_type, 0, &header, &t->in);
    if (kafka_is_flexible(api->request, (int)header.version)) buffer_u8(&t->in, 0);
    buffer_append(&t->in, body.data, body.size_bytes);
    if (t->in.failed) return error_no_memory(err, "a request");
    kafka_put(t->in.data, 4, (int64_t)t->in.size_bytes - 4);
    t->held_bytes = t->in.size_bytes;
    t->header_bytes = apis_reply_has_tags(api, (int)header.version) ? 9 : 8;
    return REPLOG_OK;
}

/* Lists the tunnel, and gives it a connection that does not run yet. */
static replog_status connect_locked(struct tunnel *t, struct rpc_call *call, replog_error *err) {
    if (!has_room_locked(t)) return error_set(err, REPLOG_RESOURCE_EXHAUSTED, BUSY);
    struct access_client client = {0};
    if (access_client_of_call(t->port->s, call, &client, err)) return err->status;
    t->c = connection_new(t->port, "", &t->stream);
    if (!t->c) {
        access_client_free(&client);
        return error_no_memory(err, "a request");
    }
    t->c->tunnel = &t->report;
    t->c->client = client;
    t->c->caller = usage_copy(throttle_caller(call));
    /* The time sets the tickets of this leader apart from those of earlier ones. */
    t->ticket = max_u64(t->port->last_ticket + 1, clock_wall_us());
    t->port->last_ticket = t->ticket;
    t->due_ms = UINT64_MAX;
    if (!t->request.done) hold_locked(t, call);
    LIST_INSERT_HEAD(&t->port->tunnels, t, link);
    return REPLOG_OK;
}

static replog_status begin(struct kafka_port *port, struct rpc_call *call,
                           const struct carried_request *request, struct slice body,
                           replog_error *err) {
    static const struct byte_stream_ops ops = {on_read, on_write, on_wait, on_close};
    if (port->is_draining || port->is_stopped)
        return error_set(err, REPLOG_UNAVAILABLE, "this member is stopping");
    struct tunnel *t = calloc(1, sizeof *t);
    if (!t) return error_no_memory(err, "a request");
    t->stream.ops = &ops;
    t->port = port;
    t->request = *request;
    identify(t, call);
    replog_status status = put_frame(t, request, body, err);
    mutex_lock(&port->tunnel_lock);
    if (status == REPLOG_OK) status = connect_locked(t, call, err);
    mutex_unlock(&port->tunnel_lock);
    if (status == REPLOG_OK)
        (void)crowd_add(t->c);
    else
        tunnel_free(t);
    return status;
}

void tunnels_carry(struct kafka_port *port, struct rpc_call *call,
                   const struct carried_request *request, struct slice body) {
    replog_error err;
    if (request->ticket) resume(port, call, request);
    if (request->ticket || begin(port, call, request, body, &err) == REPLOG_OK) return;
    if (request->done)
        request->done(request->user, &err, (struct slice){0});
    else
        fail(call, &err, REPLOG_OUTCOME_NOT_APPLIED);
}
