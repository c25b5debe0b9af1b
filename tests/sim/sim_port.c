/* A read or a write often takes only a part of the bytes, so that frames arrive in pieces. */
#include "sim_port.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/clock.h"
#include "rpc/rpc.h"
#include "server/kafka/port.h"
#include "sim_impl.h"
#include "sim_thread.h"

struct listener {
    struct transport transport; /* must be the first field */
    uint32_t (*accepted)(void *user, struct byte_stream *stream);
    void *users[SIM_LISTENERS];
    struct sim *sim;
    uint64_t member, rng;
};
static struct listener listeners[SIM_MAX_NODES + 1];

struct stream {
    struct byte_stream base; /* must be the first field */
    struct listener *listener;
    struct sim_conn *conn; /* NULL: it has ended */
    struct rpc_identity identity;
    struct buffer in;
    size_t read_bytes;
    bool is_awaited;
};

static size_t draw_piece(struct stream *s, size_t size_bytes) {
    uint64_t *rng = &s->listener->rng;
    return rng_between(rng, 0, 3) ? size_bytes : rng_between(rng, 1, size_bytes);
}

static ssize_t stream_read(struct byte_stream *base, void *bytes, size_t capacity) {
    struct stream *s = (struct stream *)(void *)base;
    if (s->in.size_bytes == 0) return s->conn ? STREAM_AGAIN : STREAM_FAILED;
    size_t n = draw_piece(s, min_u64(capacity, s->in.size_bytes - s->read_bytes));
    memcpy(bytes, s->in.data + s->read_bytes, n);
    s->read_bytes += n;
    if (s->read_bytes == s->in.size_bytes) s->read_bytes = s->in.size_bytes = 0;
    return (ssize_t)n;
}

static ssize_t stream_writev(struct byte_stream *base, const struct iovec *iov, unsigned n) {
    struct stream *s = (struct stream *)(void *)base;
    (void)n;
    if (!s->conn) return STREAM_FAILED;
    size_t size_bytes = draw_piece(s, iov->iov_len);
    sim_conn_answer(s->conn, iov->iov_base, size_bytes);
    return (ssize_t)size_bytes;
}

/* Only follows a read that has found nothing, because writes never wait. */
static void stream_wait(struct byte_stream *base, unsigned events) {
    struct stream *s = (struct stream *)(void *)base;
    CHECK(events == STREAM_READABLE && s->conn && s->in.size_bytes == 0);
    s->is_awaited = true;
}

static void stream_close(struct byte_stream *base) {
    struct stream *s = (struct stream *)(void *)base;
    if (s->conn) sim_conn_hang_up(s->conn);
    buffer_free(&s->in);
    free(s);
}

static void report(struct stream *s) {
    if (!s->is_awaited) return;
    s->is_awaited = false;
    struct sim_clock before = sim_clock_enter((struct sim_clock){.node = s->listener->member});
    s->base.ready(s->base.user, STREAM_READABLE);
    sim_clock_enter(before);
}

static void on_bytes(void *user, const uint8_t *data, size_t n) {
    struct stream *s = user;
    buffer_append(&s->in, data, n);
    report(s);
}

static void on_down(void *user, const char *why) {
    struct stream *s = user;
    (void)why;
    s->conn = NULL;
    report(s);
}

void sim_port_accept(struct sim_conn *conn, uint64_t member, unsigned listener, const char *units) {
    static const struct byte_stream_ops ops = {stream_read, stream_writev, stream_wait,
                                               stream_close};
    static const struct sim_conn_ops conn_ops = {.bytes = on_bytes, .down = on_down};
    struct listener *l = &listeners[member];
    if (!l->accepted) { /* the member cannot serve */
        sim_conn_hang_up(conn);
        return;
    }
    struct stream *s = calloc(1, sizeof *s);
    CHECK(s);
    s->base = (struct byte_stream){.ops = &ops, .peer = "client:1", .is_encrypted = true};
    s->listener = l;
    s->conn = conn;
    if (units) {
        (void)snprintf(s->identity.name, sizeof s->identity.name, "kafka");
        (void)snprintf(s->identity.units, sizeof s->identity.units, "%s", units);
        s->base.identity = &s->identity;
    }
    sim_conn_serve(conn, &conn_ops, s);
    struct sim_clock before = sim_clock_enter((struct sim_clock){.node = member});
    (void)l->accepted(l->users[listener], &s->base);
    sim_clock_enter(before);
}

static replog_status listen_on(const struct transport *transport, const char *address,
                               uint32_t (*accepted)(void *user, struct byte_stream *stream),
                               void *user, struct listener **listener, uint16_t *port,
                               replog_error *err) {
    struct address parsed;
    CHECK(address_parse(address, &parsed));
    (void)err;
    *port = 0;
    *listener = &listeners[((const struct listener *)(const void *)transport)->member];
    (*listener)->accepted = accepted;
    (*listener)->users[parsed.port - SIM_KAFKA_PORT] = user;
    return REPLOG_OK;
}

static void stop(struct listener *listener) {
    listener->accepted = NULL;
}

/* In some runs, one member lacks the settings, like an older program. */
struct site sim_port_site(const struct sim *sim, uint64_t member) {
    struct site site = {.spreads_reads = sim->options.seed % 17 < 8};
    if (!sim->has_kafka || member == 0 || member == sim->options.seed % 11) return (struct site){0};
    (void)snprintf(site.rack, sizeof site.rack, "rack%u", (unsigned)member);
    return site;
}

struct listeners sim_port_listeners(uint64_t member) {
    struct listeners all = {{{.name = ""}, {.name = "outside"}}, SIM_LISTENERS};
    for (unsigned i = 0; i < SIM_LISTENERS; i++)
        (void)snprintf(all.items[i].address, sizeof all.items[i].address, "node%u:%u",
                       (unsigned)member, SIM_KAFKA_PORT + i);
    return all;
}

void sim_port_start(struct sim *sim, struct server *s) {
    struct listener *l = &listeners[s->options.id];
    *l = (struct listener){.transport = {.listen = listen_on, .stop = stop},
                           .sim = sim,
                           .member = s->options.id,
                           .rng = sim_fork_rng(sim, "port") + sim_now_us(sim)};
    s->options.max_connections = 1000;
    s->options.handshake_ms = 10000;
    s->options.election_ms = sim->core_options.election_ms;
    s->options.site = sim_port_site(sim, s->options.id);
    s->options.kafka_bound = sim_port_listeners(s->options.id);
    CHECK(kafka_start(s, &l->transport, NULL) == REPLOG_OK);
}
