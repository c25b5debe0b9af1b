/* Takes the requests of a connection in their order, and replies in that order. Only the oldest and
 * the newest one can have work: those between them are Produce requests that wait for the log. */
#include "server/kafka/dispatch.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/clock.h"
#include "server/kafka/apis.h"
#include "server/kafka/connections/crowd.h"
#include "server/kafka/records/fetch_session.h"
#include "server/kafka/connections/frames.h"
#include "server/kafka/connections/loans.h"
#include "server/kafka/connections/quotas.h"
#include "server/kafka/connections/replies.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/share/handlers.h"
#include "server/kafka/topics/topics.h"
#include "server/kafka/connections/sasl.h"
#include "server/kafka/connections/waking.h"

enum {
    RUN_BYTES = 1 << 20, /* of work_bytes; then other connections have their turn */
    STEP_BYTES = 2048,
    ARENA_BYTES = 16 << 20,
    PRODUCE_ARENA_BYTES = 48 << 20, /* for a batch in each of PORT_MAX_PARTITIONS */
    SMALL_READ_BYTES = 256,         /* a frame up to this size does not wait at the gate `reads` */
    MAX_REQUESTS = 1024,
    BACKLOG_BYTES = 2 << 20, /* of requests and replies; above it, no request begins */
    IDLE_MS = 600000,
    DOUBT_MS = 3000, /* for which a request waits until its client's ACLs are confirmed */
    /* Closing a socket with unread bytes may destroy the replies that are on their way. So a
     * connection closes when the client has paused, or takes no more requests after LINGER_MS. */
    PAUSE_MS = 50,
    LINGER_MS = 500
};

/* ---- The end of a request */

static void leave(struct request *r) {
    if (r->leave) r->leave(r);
    r->leave = NULL;
}

static void free_oldest(struct connection *c) {
    struct request *r = STAILQ_FIRST(&c->requests);
    CHECK(c->n_requests > 0 && c->request_bytes >= r->counted_bytes);
    STAILQ_REMOVE_HEAD(&c->requests, link);
    if (r == c->newest) c->newest = NULL;
    c->n_requests--;
    c->n_refusals = 0;
    c->request_bytes -= r->counted_bytes;
    frames_unpark(r);
    loans_release(r);
    if (r->release) r->release(r);
    topics_release(r->topics);
    usage_close(&r->caller);
    buffer_free(&r->frame);
    kafka_arena_free(&r->arena);
    free(r);
}

/* Only the first reply in `out` has gaps. */
static void encode(struct request *r, struct kafka_gaps *gaps) {
    struct buffer *out = &r->c->out;
    bool is_first = out->size_bytes == 0;
    if (!is_first) loans_copy(r);
    gaps->n = gaps->size_bytes = 0;
    (void)buffer_extend(out, 8);
    if (apis_reply_has_tags(r->api, r->version)) buffer_u8(out, 0);
    kafka_encode_with_gaps(r->api->reply, r->version, r->out, out, is_first ? gaps : NULL);
}

/* Returns false if out of memory. */
static bool reply(struct request *r) {
    struct connection *c = r->c;
    struct kafka_gaps gaps;
    size_t begin = c->out.size_bytes;
    if (begin == 0) c->written_ms = c->now_ms;
    if (r->is_bare) {
        const struct slice bytes = ((struct kafka_sasl_authenticate_reply *)r->out)->auth_bytes;
        buffer_u32(&c->out, __builtin_bswap32((uint32_t)bytes.size_bytes));
        buffer_append(&c->out, bytes.data, bytes.size_bytes);
        return !c->out.failed;
    }
    encode(r, &gaps);
    if (gaps.n == KAFKA_MAX_GAPS && r->n_loans) { /* the encoder may have copied an empty room */
        loans_copy(r);
        c->out.size_bytes = begin;
        encode(r, &gaps);
    }
    if (c->out.failed) return false;
    size_t size_bytes = c->out.size_bytes - begin + gaps.size_bytes;
    kafka_put(c->out.data + begin, 4, (int64_t)size_bytes - 4);
    kafka_put(c->out.data + begin + 4, 4, r->header.correlation_id);
    c->work_bytes += size_bytes / 4;
    if (gaps.n > 0) frames_write_gaps(r, &gaps);
    return !c->out.failed;
}

static void count_error(void *user, int64_t code) {
    struct api_stats *stats = user;
    if (code > 0 && code < KAFKA_ERROR_CODES) stats_add(&stats->errors[code], 1);
}

/* Also counts a reply that is not sent, as with acks=0. */
static void count_outcome(const struct request *r) {
    struct api_stats *stats = &r->c->port->api_stats[r->api - apis_at(0)];
    stats_observe(&stats->latency, clock_mono_ns() - r->timed_ns);
    kafka_each_error(r->api->reply, r->version, r->out, count_error, stats);
}

/* ---- Steps */

static void count(struct request *r) {
    size_t size_bytes = request_size_bytes(r);
    r->c->request_bytes += size_bytes - r->counted_bytes;
    r->counted_bytes = size_bytes;
}

static void drop_request(struct request *r, const char *why) {
    char text[200];
    (void)snprintf(text, sizeof text, "a request %s of version %d %s", r->api->name,
                   (int)r->header.version, why);
    connection_drop(r->c, text);
}

/* Returns true if the request has made progress. Only the oldest one can be done. */
static bool advance(struct request *r) {
    struct connection *c = r->c;
    bool is_oldest = r == STAILQ_FIRST(&c->requests);
    if (c->is_over || (r->is_submitted && !is_oldest)) return false;
    if (r->needs_answers && atomic_load(&r->n_awaited) > 0) return false;
    if (c->reads_store && c->pool != READ_BULK) {
        c->work_bytes = RUN_BYTES; /* the next run is in that pool */
        return true;
    }
    if (r->needs_answers && r->awaits_index) request_resume(r);
    r->needs_answers = false;
    if (r->idle_ns) r->timed_ns += clock_mono_ns() - r->idle_ns;
    r->due_ms = r->idle_ns = 0;
    c->work_bytes += STEP_BYTES;
    enum step step = r->step(r);
    count(r);
    if (r->arena.failed) drop_request(r, "needs too much memory: ask for less at once");
    if (step != STEP_DONE || c->is_over) return step != STEP_WAIT;
    count_outcome(r);
    if (!r->has_no_reply && !reply(r)) connection_drop(c, "out of memory for a reply");
    if (c->out.size_bytes == 0 || c->sent_bytes == 0) c->moved_ms = c->now_ms;
    leave(r);
    free_oldest(c);
    return true;
}

/* ---- The beginning of a request */

/* Returns true if a request with API_OVERLAPS could begin. */
static bool has_room(const struct connection *c) {
    if (c->closing_ms && c->now_ms >= c->closing_ms + LINGER_MS) return false;
    return (!c->newest || c->newest->is_submitted) && c->n_requests < MAX_REQUESTS &&
           c->request_bytes + c->out.size_bytes < BACKLOG_BYTES;
}

/* Returns false, after dropping the connection, if it lacks rights or a place. A client without
 * rights takes no place from others. Also returns false while its ACLs are doubtful. */
static bool admit(struct connection *c, const struct api *api) {
    replog_error err;
    bool is_public = api->flags & API_PUBLIC;
    replog_status status = connection_review(c, &err);
    if (status != REPLOG_UNAVAILABLE || is_public)
        c->doubt_ms = 0;
    else if (!c->doubt_ms)
        c->doubt_ms = c->now_ms + DOUBT_MS;
    else if (c->now_ms >= c->doubt_ms)
        connection_reset(c, err.text);
    if (status != REPLOG_OK) {
        if (!is_public && !c->doubt_ms) connection_drop(c, err.text);
        return is_public;
    }
    if (c->tunnel) return true;
    if (!is_public && c->port->s->access && c->client.is_anonymous)
        access_log_anonymous(c->port->s, c->peer);
    c->is_admitted = true;
    return crowd_begin(c);
}

static void decode(struct request *r) {
    const struct api *api = r->api;
    struct cursor in = {.data = r->frame.data, .size_bytes = r->frame.size_bytes};
    bool ok = kafka_decode(&kafka_header_type, 0, &in, &r->arena, &r->header);
    bool is_served =
        r->header.version >= api_lowest_version(api) && r->header.version <= api->highest_version;
    if (ok && !is_served && api->begin != api_versions_begin) {
        drop_request(r, "is not offered: let the client ask for the versions, or lower its own");
        return;
    }
    r->version = is_served ? (int)r->header.version : 0;
    if (kafka_is_flexible(api->request, r->version)) ok = ok && kafka_skip_tags(&in);
    r->in = kafka_allocate(&r->arena, 1, api->request->size_bytes);
    r->out = kafka_allocate(&r->arena, 1, api->reply->size_bytes);
    if (!ok || r->arena.failed || !kafka_decode(api->request, r->version, &in, &r->arena, r->in))
        drop_request(r, "is malformed, or has too many items");
    if (r->c->is_over && r->c->tunnel && !r->arena.failed)
        r->c->tunnel->drop_status = REPLOG_INVALID_ARGUMENT;
    r->c->work_bytes += r->arena.size_bytes;
}

static void take_bare(struct request *r) {
    struct kafka_sasl_authenticate_request *in = r->in =
        REQUEST_NEW(r, struct kafka_sasl_authenticate_request);
    r->out = REQUEST_NEW(r, struct kafka_sasl_authenticate_reply);
    if (in && r->out)
        in->auth_bytes = (struct slice){r->frame.data, r->frame.size_bytes};
    else
        connection_drop(r->c, "out of memory for a request");
}

static void begin_request(struct connection *c, const struct api *api) {
    struct request *r = calloc(1, sizeof *r);
    if (!r) {
        connection_drop(c, "out of memory for a request");
        return;
    }
    r->c = c;
    r->s = c->port->s;
    r->api = api;
    r->frame = frames_take(c);
    r->is_large = r->frame.size_bytes > BUDGET_ORDINARY_BYTES;
    r->arena.limit_bytes = api->flags & API_OVERLAPS ? PRODUCE_ARENA_BYTES : ARENA_BYTES;
    r->step = api->begin;
    r->began_ms = c->now_ms;
    r->timed_ns = clock_mono_ns();
    STAILQ_INSERT_TAIL(&c->requests, r, link);
    c->newest = r;
    c->n_requests++;
    c->may_wake_client = api->flags & API_PUBLIC;
    r->awaits_index = c->reads_store = api->flags & API_READS_STORE;
    r->is_bare = c->sasl == SASL_BARE;
    (r->is_bare ? take_bare : decode)(r);
    if (!c->is_over) quotas_begin(r);
    count(r);
}

/* Returns true if it has used the next frame. */
static bool begin_next(struct connection *c) {
    if (c->is_over || !frames_is_complete(c) || !has_room(c)) return false;
    size_t i;
    int64_t key = get_u32(c->size) && c->frame.size_bytes >= 2 ? kafka_get(c->frame.data, 2) : -1;
    const struct api *api = apis_find(c->sasl == SASL_BARE ? SASL_AUTHENTICATE_KEY : key, &i);
    if (api && (api->flags & API_OWN) && !c->tunnel) api = NULL;
    if (c->newest && !(api && (api->flags & API_OVERLAPS))) return false;
    quotas_identify(c);
    if (api && quotas_hold(c, quotas_kind_of(api))) return false;
    if (api && (api->flags & API_OVERLAPS) && frames_awaits_arena(c)) return false;
    /* Small replies have no reservation, so they must not pile up. */
    if (api && (api->flags & API_READS_STORE) && c->out.size_bytes > REPLIES_FREE_BYTES)
        return false;
    if (api && (api->flags & API_READS_STORE) && c->frame.size_bytes > SMALL_READ_BYTES &&
        (!admit(c, api) || gate_ticket_waits(&c->request_ticket, &c->port->reads)))
        return false;
    if (!api) {
        char text[80];
        (void)snprintf(text, sizeof text, "requests with the API key %d are not offered", (int)key);
        connection_drop(c, text);
    } else if (admit(c, api)) {
        stats_add(&c->port->api_stats[i].requests, 1);
        begin_request(c, api);
    }
    return !c->doubt_ms;
}

/* ---- The task */

static bool is_muted(const struct connection *c) {
    return c->now_ms < c->muted_ms && !c->closing_ms;
}

/* Closes a connection that has no rights after handshake_ms. Returns when to look again. */
static uint64_t check_handshake(struct connection *c) {
    uint64_t end_ms = c->opened_ms + c->port->s->options.handshake_ms;
    replog_error err;
    if (c->is_admitted) return UINT64_MAX;
    if (c->now_ms < end_ms) return end_ms;
    c->is_admitted = connection_review(c, &err) == REPLOG_OK;
    if (!c->is_admitted)
        connection_drop(c,
                        "it has shown no valid certificate, token or password within handshake_ms");
    return UINT64_MAX;
}

/* Closes the connection if its time has come. Otherwise returns when to look again. */
static uint64_t check_end(struct connection *c) {
    bool has_no_work = !c->newest && c->out.size_bytes == 0 && !is_muted(c) && !c->held_ms;
    uint64_t end_ms = min_u64(c->moved_ms + IDLE_MS, check_handshake(c));
    if (c->held_ms) c->moved_ms = c->out.size_bytes ? c->moved_ms : c->now_ms;
    if (c->doubt_ms) end_ms = min_u64(end_ms, max_u64(c->doubt_ms, c->now_ms + 1));
    if (has_no_work && !frames_is_complete(c)) crowd_end(c);
    if (has_no_work && c->closing_ms)
        end_ms = min_u64(max_u64(c->moved_ms, c->closing_ms) + PAUSE_MS, c->closing_ms + LINGER_MS);
    if (c->now_ms >= end_ms || (has_no_work && c->has_ended && !frames_is_complete(c)))
        connection_drop(c, NULL);
    if (has_no_work && !c->n_size) end_ms = min_u64(end_ms, waking_check(c));
    end_ms = min_u64(end_ms, quotas_count_wait(c));
    if (c->held_ms) end_ms = min_u64(end_ms, c->held_ms);
    if (is_muted(c)) return min_u64(end_ms, c->muted_ms);
    return c->newest && c->newest->due_ms ? min_u64(end_ms, c->newest->due_ms) : end_ms;
}

/* Brings the rights up to date for the requests that have begun. Those of a client that has lost
 * its role are refused. But a refusal could be wrong for doubtful ACLs. */
static void review(struct connection *c) {
    replog_error err;
    replog_status status = connection_review(c, &err);
    if (status == REPLOG_UNAVAILABLE && c->newest) connection_reset(c, err.text);
    if (status == REPLOG_UNAUTHENTICATED && c->client.ticket.user[0]) connection_drop(c, err.text);
}

/* Returns true if work is left. */
static bool serve(struct connection *c) {
    if (c->is_admitted) review(c);
    bool has_moved = !atomic_load(&c->port->is_handing_over);
    if (atomic_load(&c->eviction)) connection_drop(c, atomic_load(&c->eviction));
    if (atomic_load(&c->port->is_closed)) connection_reset(c, NULL);
    if (atomic_load(&c->port->is_draining)) connection_close_soon(c);
    c->held_ms = 0;
    while (has_moved && !c->is_over && c->work_bytes < RUN_BYTES) {
        has_moved = c->n_requests > 1 && advance(STAILQ_FIRST(&c->requests));
        has_moved |= c->newest && advance(c->newest);
        if (is_muted(c)) continue;
        has_moved |= begin_next(c);
        if (!has_moved && !c->is_over) has_moved = frames_read(c, has_room(c));
    }
    if (!c->is_over && frames_write(c)) has_moved |= frames_is_complete(c) || c->n_size == 4;
    uint64_t due_ms = frames_count(c);
    if (!has_moved) due_ms = min_u64(due_ms, frames_check_pace(c));
    atomic_store(&c->due_ms, has_moved ? UINT64_MAX : min_u64(due_ms, check_end(c)));
    return has_moved;
}

void connection_close(struct connection *c) {
    if (!c->stream) return;
    c->is_over = true;
    atomic_store(&c->due_ms, UINT64_MAX);
    c->stream->ops->close(c->stream);
    c->stream = NULL;
    if (c->newest) leave(c->newest);
    if (c->has_shared) share_sessions_end(c);
    gate_ticket_forget(&c->frame_ticket);
    gate_ticket_forget(&c->request_ticket);
    quotas_forget(c);
    if (c->follows_logs) replica_follow_logs(c->port->s->replica, -1);
    buffer_free(&c->frame);
    buffer_free(&c->out);
    (void)frames_count(c);
}

void connection_free(struct connection *c) {
    while (c->n_requests > 0) free_oldest(c);
    budget_end(&c->share);
    fetch_session_close(c);
    crowd_remove(c);
    mutex_destroy(&c->lock);
    access_client_free(&c->client);
    usage_close(&c->caller);
    sasl_free(c);
    free(c->authorization);
    free(c);
}

static bool awaits_answers_locked(struct connection *c) {
    for (struct request *r = STAILQ_FIRST(&c->requests); r; r = STAILQ_NEXT(r, link))
        if (atomic_load(&r->n_awaited) > 0) return true;
    return false;
}

static void run(struct task *task) {
    struct connection *c = (struct connection *)(void *)task;
    struct replica *replica = c->port->s->replica;
    mutex_lock(&c->lock);
    c->run = RUN_RUNNING;
    mutex_unlock(&c->lock);
    c->now_ms = clock_mono_ms();
    c->work_bytes = 0;
    c->has_asked = false;
    bool has_work = !c->is_over && serve(c);
    if (c->is_over || c->has_ended) c->is_deserted = true;
    if (c->is_over) connection_close(c);
    if (c->has_asked) replica_help(replica);
    mutex_lock(&c->lock);
    bool is_gone = c->is_over && !awaits_answers_locked(c);
    c->pool = c->reads_store ? READ_BULK : READ_KAFKA;
    c->run = is_gone || has_work || c->run == RUN_AGAIN ? RUN_QUEUED : RUN_PARKED;
    if (c->run == RUN_QUEUED && !is_gone)
        read_workers_push(replica_read_workers(replica, c->pool), task);
    mutex_unlock(&c->lock);
    if (is_gone) connection_free(c);
}

static void on_ready(void *user, unsigned events) {
    (void)events;
    connection_wake(user);
}

struct connection *connection_new(struct kafka_port *port, const char *listener,
                                  struct byte_stream *stream) {
    struct connection *c = calloc(1, sizeof *c);
    if (!c) return NULL;
    c->task.run = run;
    c->port = port;
    c->listener = listener;
    c->stream = stream;
    c->number = ++port->opened_connections;
    c->pool = READ_KAFKA;
    c->moved_ms = c->opened_ms = clock_mono_ms();
    c->due_ms = UINT64_MAX;
    c->request_ticket.c = c;
    frames_init(c);
    (void)snprintf(c->peer, sizeof c->peer, "%s", stream->peer);
    c->client.peer = c->peer;
    c->client.needs_login = options_take_passwords(&port->s->options, listener);
    mutex_init(&c->lock);
    STAILQ_INIT(&c->requests);
    stream->ready = on_ready;
    stream->user = c;
    return c;
}
