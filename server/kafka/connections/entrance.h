/* entrance.h: listens only while this member can serve. Kafka's protocol has no answer that sends a
 * new client to its next address, but every client does that if its connection is refused.
 * Thread-safe, except for the first two functions. */
#ifndef SERVER_KAFKA_CONNECTIONS_ENTRANCE_H
#define SERVER_KAFKA_CONNECTIONS_ENTRANCE_H

#include "server/kafka/connections/state.h"

/* Works like `accepted` of a transport. The calls of different listeners may overlap. */
typedef uint32_t accept_fn(struct kafka_port *port, const char *listener,
                           struct byte_stream *stream);

/* Sets `entrance` of the port, and opens all listeners. Fails like the transport. */
replog_status entrance_start(struct kafka_port *port, const struct transport *transport,
                             accept_fn *accepted, replog_error *err);
void entrance_free(struct entrance *e); /* these two ignore NULL */
void entrance_stop(struct entrance *e);
/* Has the port closed or opened soon, if the fitness of the member demands it. Never blocks. */
void entrance_review(struct entrance *e);
void entrance_tick(struct entrance *e, uint64_t now_ms);
/* Reports that a client has waited long for a read index, in vain. */
void entrance_note_delay(struct entrance *e);

#endif
