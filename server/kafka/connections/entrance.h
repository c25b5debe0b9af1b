/* entrance.h: listens only while this member can serve. Kafka's protocol has no answer that sends a
 * new client to its next address, but every client moves on if its connection is refused.
 * Thread-safe, except for entrance_start and entrance_free. */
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
/* Schedules the check that closes or opens the port, according to the member's fitness. Never
 * blocks. */
void entrance_review(struct entrance *e);
void entrance_tick(struct entrance *e, uint64_t now_ms);
/* Reports that a client has waited long for a read index, in vain. */
void entrance_note_delay(struct entrance *e);

#endif
