#include "client/kafka_import/net/brokers.h"

#include <inttypes.h>
#include <openssl/ssl.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"

void brokers_free(struct brokers *all) {
    for (size_t i = 0; i < all->n; i++) link_close(&all->items[i].link);
    free(all->items);
    if (all->login) rd_kafka_conf_destroy(all->login);
    SSL_CTX_free(all->rules.tls);
}

/* ---- Addresses */

static struct broker *find(struct brokers *all, int64_t id) {
    for (size_t i = 0; i < all->n; i++)
        if (all->items[i].id == id) return &all->items[i];
    return NULL;
}

static struct broker *add(struct brokers *all, int64_t id) {
    if (!ARRAY_GROW(all->items, all->n, all->capacity)) return NULL;
    all->items[all->n] = (struct broker){.id = id, .link.rules = &all->rules};
    return &all->items[all->n++];
}

replog_status brokers_add(struct brokers *all, struct slice address, replog_error *err) {
    struct broker *b = add(all, ANY_BROKER);
    if (!b) return error_no_memory(err, "the brokers");
    bool has_port = memchr(address.data, ':', address.size_bytes) &&
                    address.data[address.size_bytes - 1] != ']';
    (void)snprintf(b->link.address, sizeof b->link.address, "%.*s%s", (int)address.size_bytes,
                   (const char *)address.data, has_port ? "" : ":9092");
    /* getaddrinfo would take a larger number for the port with the same low 16 bits. */
    const char *colon = strrchr(b->link.address, ':'), *digits = colon ? colon + 1 : "";
    const unsigned long port = digits[strspn(digits, "0123456789")] ? 0 : strtoul(digits, NULL, 10);
    if (port >= 1 && port <= UINT16_MAX) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "Kafka's address %s needs a port from 1 to 65535: write HOST:PORT, without "
                     "quotes",
                     b->link.address);
}

static replog_status take_brokers(struct brokers *all, const struct kafka_metadata_reply *reply,
                                  replog_error *err) {
    char address[sizeof all->items->link.address];
    for (size_t i = 0; i < all->n; i++) all->items[i].is_listed = false;
    for (size_t i = 0; i < reply->brokers.n; i++) {
        const struct kafka_broker *listed = &reply->brokers.items[i];
        struct broker *b = find(all, listed->node_id);
        if (!b && !(b = add(all, listed->node_id))) return error_no_memory(err, "the brokers");
        bool is_ipv6 =
            memchr(listed->host.data, ':', listed->host.size_bytes) && listed->host.data[0] != '[';
        (void)snprintf(address, sizeof address, "%s%.*s%s:%" PRId64, is_ipv6 ? "[" : "",
                       (int)listed->host.size_bytes, (const char *)listed->host.data,
                       is_ipv6 ? "]" : "", listed->port);
        if (strcmp(address, b->link.address) != 0) link_close(&b->link);
        memcpy(b->link.address, address, sizeof address);
        b->is_listed = true;
    }
    return REPLOG_OK;
}

/* ---- Requests */

struct call {
    struct broker_api api;
    const void *request;
    struct broker_answer *answer;
    void *reply;
};

static replog_status connect_to(struct brokers *all, struct broker *b, replog_error *err) {
    struct broker_answer answer = {0};
    struct kafka_api_versions_reply reply = {0};
    replog_status status = link_open(&b->link, err);
    if (!status && all->rules.scram) status = login_with_scram(&b->link, err);
    if (!status && all->login) status = login_with_librdkafka(&b->link, all->login, err);
    if (!status)
        status = link_call(&b->link, BROKER_API_VERSIONS, &(struct kafka_api_versions_request){0},
                           &answer, &reply, err);
    memset(b->versions, 0, sizeof b->versions);
    for (size_t i = 0; !status && i < reply.api_keys.n; i++) {
        const struct kafka_api_range *range = &reply.api_keys.items[i];
        if ((uint64_t)range->api_key >= BROKER_APIS) continue;
        b->versions[range->api_key].first = (int16_t)range->min_version;
        b->versions[range->api_key].end = (int16_t)(range->max_version + 1);
    }
    broker_answer_free(&answer);
    return status;
}

static replog_status call_once(struct brokers *all, struct broker *b, const struct call *c,
                               replog_error *err) {
    replog_status status = b->link.stream ? REPLOG_OK : connect_to(all, b, err);
    if (status) return status;
    struct broker_api api = c->api;
    if (api.last_version >= b->versions[api.key].end)
        api.last_version = (int16_t)(b->versions[api.key].end - 1);
    if (api.last_version >= api.first_version && api.last_version >= b->versions[api.key].first)
        return link_call(&b->link, api, c->request, c->answer, c->reply, err);
    return error_set(err, REPLOG_UNIMPLEMENTED, "%s lacks the versions %d to %d of the request %s",
                     b->link.address, c->api.first_version, c->api.last_version, c->api.name);
}

/* A broker closes a connection that is idle, or whose login has expired. */
static replog_status call(struct brokers *all, struct broker *b, const struct call *c,
                          replog_error *err) {
    bool was_open = b->link.stream != NULL;
    replog_status status = call_once(all, b, c, err);
    return status == REPLOG_UNAVAILABLE && was_open ? call_once(all, b, c, err) : status;
}

replog_status brokers_call(struct brokers *all, int64_t id, struct broker_api api,
                           const void *request, struct broker_answer *answer, void *reply,
                           replog_error *err) {
    const struct call c = {api, request, answer, reply};
    struct broker *b = id == ANY_BROKER ? NULL : find(all, id);
    if (b) return call(all, b, &c, err);
    replog_status status = error_set(err, REPLOG_UNAVAILABLE, "broker %" PRId64 " is unknown", id);
    for (size_t i = 0; id == ANY_BROKER && i < all->n; i++) {
        b = &all->items[all->turn % all->n];
        if (b->id == ANY_BROKER || b->is_listed) status = call(all, b, &c, err);
        if (status != REPLOG_UNAVAILABLE) break;
        all->turn++;
    }
    return status;
}

/* Before version 4, a request with names may create their topics. */
replog_status brokers_describe(struct brokers *all, struct kafka_metadata_request_topic *topics,
                               size_t n_topics, struct broker_answer *answer,
                               struct kafka_metadata_reply *reply, replog_error *err) {
    const struct kafka_metadata_request request = {.topics = {topics, n_topics}};
    replog_status status =
        brokers_call(all, ANY_BROKER, BROKER_API(metadata, 3, 4, 12), &request, answer, reply, err);
    return status ? status : take_brokers(all, reply, err);
}
