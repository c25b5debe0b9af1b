/* sim_port.h: the port for Kafka's clients (server/kafka), on the virtual network. */
#ifndef SIM_PORT_H
#define SIM_PORT_H

#include "server/call/state.h"
#include "sim.h"
#include "record/listeners.h"

/* Opens the port of a member. kafka_stop closes it. */
void sim_port_start(struct sim *sim, struct server *s);
/* Passes a connection that has just opened to the port of its member. `units` has the roles of the
 * client's certificate, as in sim_service_set_units. */
void sim_port_accept(struct sim_conn *conn, uint64_t member, unsigned listener, const char *units);
/* Returns the settings of a member. No two have the same rack. The member 0 has none. */
struct site sim_port_site(const struct sim *sim, uint64_t member);

enum { SIM_LISTENERS = 2, SIM_KAFKA_PORT = 9092 }; /* listener i has that port plus i */
struct listeners sim_port_listeners(uint64_t member);

#endif
