/* sim_kafka_call.h: a connection of a client's thread to the port for Kafka's clients. Checks that
 * the replies have the order of the requests. */
#ifndef SIM_KAFKA_CALL_H
#define SIM_KAFKA_CALL_H

#include "base/thread.h"
#include "kafka/errors.h"
#include "kafka/messages.h"
#include "sim_logs.h"

struct sim_kafka {
    struct sim_tenant *t;
    const char *units;     /* see sim_port_accept */
    uint64_t member;       /* 0: the next connection goes to any */
    struct sim_conn *conn; /* NULL: it is closed */
    unsigned listener;     /* of that connection */
    bool is_open;
    int version;     /* of requests and replies; 0: the highest with the names of topics */
    bool holds_back; /* the next request waits in `held` for sim_kafka_release */
    int64_t n_sent, n_taken;
    size_t last_request_bytes;
    struct buffer in, reply, held;
    struct kafka_arena arena; /* of the last reply */
    struct mutex lock;
    struct cond changed;
};

void sim_kafka_init(struct sim_kafka *k, struct sim_tenant *t, const char *units);
void sim_kafka_free(struct sim_kafka *k);
/* Connects, unless the connection is open. Returns false if that has failed. */
bool sim_kafka_connect(struct sim_kafka *k);
/* Closes the connection. The next one goes to any member. */
void sim_kafka_close(struct sim_kafka *k);

/* Sends a request, if the connection is open. */
void sim_kafka_send(struct sim_kafka *k, const char *api, const void *request);
void sim_kafka_release(struct sim_kafka *k);
/* Returns the next reply, which is valid until the one after it. After the timeout or the end of
 * the connection, closes that and returns NULL. */
const void *sim_kafka_receive(struct sim_kafka *k, const char *api, uint32_t timeout_ms);
/* Connects, sends and receives. */
const void *sim_kafka_call(struct sim_kafka *k, const char *api, const void *request);

#endif
