#include "sim_kafka_call.h"

#include <inttypes.h>

#include "base/check.h"
#include "base/clock.h"
#include "server/kafka/apis.h"
#include "server/kafka/records/fetch_ids.h"
#include "sim_port.h"

enum { CONNECT_MS = 400, CALL_MS = 1500, AT_CORRELATION = 8 };

void sim_kafka_init(struct sim_kafka *k, struct sim_tenant *t, const char *units) {
    *k = (struct sim_kafka){.t = t, .units = units, .arena.limit_bytes = 1 << 20};
    mutex_init(&k->lock);
    cond_init(&k->changed);
}

void sim_kafka_close(struct sim_kafka *k) {
    if (k->conn) sim_conn_close(k->conn);
    k->conn = NULL;
    k->member = 0;
    k->n_sent = k->n_taken = 0;
    buffer_free(&k->in);
}

void sim_kafka_free(struct sim_kafka *k) {
    sim_kafka_close(k);
    buffer_free(&k->reply);
    buffer_free(&k->held);
    kafka_arena_free(&k->arena);
    cond_destroy(&k->changed);
    mutex_destroy(&k->lock);
}

static void on_opened(void *user) {
    struct sim_kafka *k = user;
    k->is_open = true;
    sim_port_accept(k->conn, k->member, k->listener, k->units);
    cond_signal(&k->changed);
}

static void on_bytes(void *user, const uint8_t *data, size_t n) {
    struct sim_kafka *k = user;
    buffer_append(&k->in, data, n);
    cond_signal(&k->changed);
}

static void on_down(void *user, const char *why) {
    struct sim_kafka *k = user;
    (void)why;
    k->conn = NULL;
    cond_signal(&k->changed);
}

static bool is_open(const struct sim_kafka *k) {
    return k->conn && k->is_open;
}

static bool has_reply(const struct sim_kafka *k) {
    return k->in.size_bytes >= 4 && (int64_t)k->in.size_bytes >= 4 + kafka_get(k->in.data, 4);
}

static bool await(struct sim_kafka *k, bool (*is_done)(const struct sim_kafka *k), uint32_t ms) {
    uint64_t until_ms = clock_mono_ms() + ms;
    mutex_lock(&k->lock);
    while (k->conn && !is_done(k) && cond_wait_until(&k->changed, &k->lock, until_ms)) continue;
    mutex_unlock(&k->lock);
    if (is_done(k)) return true;
    sim_kafka_close(k);
    return false;
}

bool sim_kafka_connect(struct sim_kafka *k) {
    static const struct sim_conn_ops ops = {on_opened, on_bytes, on_down};
    struct sim_tenant *t = k->t;
    if (k->conn) return true;
    uint64_t member = k->member ? k->member : rng_between(&t->rng, 1, sim_n_nodes(t->sim));
    sim_kafka_close(k);
    k->member = member;
    k->listener = (k->listener + 1) % SIM_LISTENERS;
    k->is_open = false;
    k->conn = sim_connect(t->sim, sim_client_end(t->caller.who), member, &ops, k);
    return await(k, is_open, CONNECT_MS);
}

static const struct api *find_api(const char *name) {
    size_t i = 0;
    while (strcmp(apis_at(i)->name, name) != 0) i++;
    return apis_at(i);
}

static int version_of(const struct sim_kafka *k, const struct api *api) {
    if (k->version) return k->version;
    return api->request == &kafka_fetch_request_type ? FETCH_IDS_VERSION - 1 : api->highest_version;
}

void sim_kafka_send(struct sim_kafka *k, const char *name, const void *request) {
    const struct api *api = find_api(name);
    int version = version_of(k, api);
    struct kafka_header header = {api->key, version, 0, {0}};
    if (k->t->caller.client_id) header.client_id = slice_of_text(k->t->caller.client_id);
    struct buffer frame = {0};
    buffer_u32(&frame, 0);
    kafka_encode(&kafka_header_type, 0, &header, &frame);
    if (kafka_is_flexible(api->request, version)) buffer_u8(&frame, 0);
    kafka_encode(api->request, version, request, &frame);
    kafka_put(frame.data, 4, (int64_t)frame.size_bytes - 4);
    k->held = frame;
    k->last_request_bytes = frame.size_bytes - 4;
    if (!k->holds_back) sim_kafka_release(k);
}

void sim_kafka_release(struct sim_kafka *k) {
    kafka_put(k->held.data + AT_CORRELATION, 4, k->n_sent++);
    if (k->conn) sim_conn_send(k->conn, k->held.data, k->held.size_bytes);
    buffer_free(&k->held);
}

const void *sim_kafka_receive(struct sim_kafka *k, const char *name, uint32_t timeout_ms) {
    const struct api *api = find_api(name);
    int version = version_of(k, api);
    if (!await(k, has_reply, timeout_ms)) return NULL;
    size_t size_bytes = 4 + (size_t)kafka_get(k->in.data, 4);
    buffer_clear(&k->reply);
    buffer_append(&k->reply, k->in.data, size_bytes);
    k->in.size_bytes -= size_bytes;
    memmove(k->in.data, k->in.data + size_bytes, k->in.size_bytes);
    if (kafka_get(k->reply.data + 4, 4) != k->n_taken++)
        sim_fail(k->t->sim, "[kafka-order] member %" PRIu64 " replies to a later %s first",
                 k->member, name);
    sim_check_no_key(k->t->sim, name, (struct slice){k->reply.data, size_bytes});
    struct cursor in = {.data = k->reply.data + 8, .size_bytes = size_bytes - 8};
    kafka_arena_free(&k->arena);
    void *reply = kafka_allocate(&k->arena, 1, api->reply->size_bytes);
    CHECK(!apis_reply_has_tags(api, version) || kafka_skip_tags(&in));
    CHECK(kafka_decode(api->reply, version, &in, &k->arena, reply));
    CHECK(in.offset == in.size_bytes);
    return reply;
}

const void *sim_kafka_call(struct sim_kafka *k, const char *api, const void *request) {
    if (!sim_kafka_connect(k)) return NULL;
    sim_kafka_send(k, api, request);
    return sim_kafka_receive(k, api, CALL_MS);
}
