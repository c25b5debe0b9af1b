/* brokers.h: sends the requests of kafka/messages.h to Kafka's brokers. It connects and logs in as
 * needed. Not thread-safe. */
#ifndef CLIENT_KAFKA_IMPORT_NET_BROKERS_H
#define CLIENT_KAFKA_IMPORT_NET_BROKERS_H

#include "client/kafka_import/net/login.h"

enum { ANY_BROKER = -1, BROKER_APIS = 128 };

struct broker {
    int64_t id;     /* ANY_BROKER for an address of bootstrap.servers */
    bool is_listed; /* in the last metadata, so it was alive */
    struct link link;
    struct {
        int16_t first, end;
    } versions[BROKER_APIS]; /* by the key of a request; `end` is excluded */
};

/* Begins as zeros, and must not move. The owner sets the first two fields, which brokers_free
 * frees. */
struct brokers {
    struct link_rules rules;
    rd_kafka_conf_t *login; /* for login_with_librdkafka; NULL: none */
    struct broker *items;
    size_t n, capacity;
    size_t turn; /* the one that ANY_BROKER tries first */
};
void brokers_free(struct brokers *all);
/* Adds an address of bootstrap.servers. Its port is 9092 unless it has one. Returns
 * INVALID_ARGUMENT for a malformed port. */
replog_status brokers_add(struct brokers *all, struct slice address, replog_error *err);

/* Sends a request to the broker with that id, in the latest version that both sides have. The
 * caller checks the error codes of the reply. The request may be sent twice. UNIMPLEMENTED: the
 * broker has none of the versions. UNAVAILABLE: a repetition may succeed. It also has the errors of
 * login.h. */
replog_status brokers_call(struct brokers *all, int64_t id, struct broker_api api,
                           const void *request, struct broker_answer *answer, void *reply,
                           replog_error *err);
/* Requests the metadata of those topics, and renews the addresses of the brokers. NULL: all topics.
 * It creates no topic. */
replog_status brokers_describe(struct brokers *all, struct kafka_metadata_request_topic *topics,
                               size_t n_topics, struct broker_answer *answer,
                               struct kafka_metadata_reply *reply, replog_error *err);

#endif
