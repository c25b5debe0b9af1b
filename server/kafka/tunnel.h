/* tunnel.h: serves the requests of Admin.Kafka. Each one gets a connection of its own, whose stream
 * is in memory, and whose client has the rights of the gRPC caller.
 *
 * A request outlasts its call: with a ticket, further calls get its progress and the parts of its
 * reply. A change that has begun is completed even if its caller has gone. Thread-safe. */
#ifndef SERVER_KAFKA_TUNNEL_H
#define SERVER_KAFKA_TUNNEL_H

#include "server/kafka/connections/state.h"

/* Begins or continues a request, and answers the call within about TUNNEL_WAIT_MS. */
enum { TUNNEL_WAIT_MS = 250 };
carry_fn tunnels_carry;
/* Answers the calls that have waited for TUNNEL_WAIT_MS, and frees abandoned replies. With
 * UINT64_MAX, frees all tunnels whose connections are closed. */
void tunnels_tick(struct kafka_port *port, uint64_t now_ms);

#endif
