/* crowd.h: applies max_connections to the port, with the rules of rpc/admission.h. */
#ifndef SERVER_KAFKA_CONNECTIONS_CROWD_H
#define SERVER_KAFKA_CONNECTIONS_CROWD_H

#include "server/kafka/connections/state.h"

/* Sets the limit, and closes the idle connections beyond it. */
void crowd_set_limit(struct kafka_port *port, uint32_t limit);
/* Adds a new connection to the port, and wakes it. Returns the time for which the port should
 * accept no others, in ms. */
uint32_t crowd_add(struct connection *c);
/* Marks a connection as busy. Returns false, after dropping it, if it has no place. Only for its
 * task, like the next two functions. */
bool crowd_begin(struct connection *c);
/* Marks a connection as idle, so that a new client may take its place. */
void crowd_end(struct connection *c);
void crowd_remove(struct connection *c);
/* Returns true if the connection with that number has not been removed. Visits all connections. */
bool crowd_has(struct kafka_port *port, uint64_t number);

#endif
