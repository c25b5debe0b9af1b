/* port.h: the port for Kafka's clients. README.md describes it. Before kafka_start, the other
 * functions do nothing. Thread-safe unless a comment excludes it. */
#ifndef SERVER_KAFKA_PORT_H
#define SERVER_KAFKA_PORT_H

#include "rpc/net/transport.h"
#include "server/call/state.h"
#include "server/kafka/connections/api_stats.h"

/* Listens on the addresses of the option kafka_listen. Follows appends_start. Fails like `listen`
 * of the transport, which it borrows. Without a transport, the port only coordinates, and serves
 * Admin.Kafka. */
replog_status kafka_start(struct server *s, const struct transport *transport, replog_error *err);
/* Applies the option max_connections. */
void kafka_set_limit(struct server *s);
/* Checks timers and memory. Called in each tick of the replica. */
void kafka_tick(struct server *s);
/* Closes the port while the member cannot serve. Called when its fitness may have changed. */
void kafka_review(struct server *s);
/* Wakes the fetches that wait for a log. Called by the applier. */
void kafka_log_changed(struct server *s, uint64_t id);
/* Sends the clients to the leader, which takes up to two seconds. A leader first hands over, within
 * transfer_ms. Precedes replica_drain, after which requests would get no read index. */
void kafka_dismiss(struct server *s, uint32_t transfer_ms);
/* Stops listening, and waits until the connections have sent their replies and have closed. Follows
 * replica_drain. */
void kafka_drain(struct server *s, uint32_t timeout_ms);

/* Closes all connections, before replica_free. Only for tests, in which no worker runs then. */
void kafka_stop(struct server *s);
/* Frees the port, after kafka_stop and replica_free. */
void kafka_free(struct server *s);

struct kafka_figures {
    uint64_t connections, held_bytes;
    uint64_t dropped; /* connections that were closed for a limit or an invalid request */
    uint64_t bytes_in, bytes_out, fetched_bytes;
    uint64_t readers, redirects;                         /* see steering.h */
    uint64_t sessions, session_bytes, declined_sessions; /* see fetch_session.h */
    uint64_t committed, aborted, timed_out, fenced;      /* transactions */
};
struct kafka_figures kafka_figures(struct server *s);
/* Returns the name of the API with that number, and finds its counters. NULL: after the last. */
const char *kafka_api_stats(struct server *s, size_t i, const struct api_stats **stats);

#endif
