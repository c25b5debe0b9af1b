/* dispatch.h: the task that serves one connection. */
#ifndef SERVER_KAFKA_DISPATCH_H
#define SERVER_KAFKA_DISPATCH_H

#include "server/kafka/connections/state.h"

/* Returns a connection that owns the stream, or NULL if out of memory. The caller passes it to
 * crowd_add. When the connection has ended, it leaves the port and frees itself. */
struct connection *connection_new(struct kafka_port *port, const char *listener,
                                  struct byte_stream *stream);
/* Closes the stream, and stops all work. Only for the task, or if no worker runs. */
void connection_close(struct connection *c);
/* Frees a closed connection that awaits no answers, with the same restriction. */
void connection_free(struct connection *c);

#endif
