/* sim_net.h: the network: connections between members and clients (sim.h), and its faults.
 *
 * The bytes of one direction arrive in order. A connection that breaks may lose what is in transit,
 * or deliver it late, even after the next connection has opened. No single message is lost: as with
 * TCP, what cannot be delivered ends the connection.
 *
 * Encapsulates connections and packets. */
#ifndef SIM_NET_H
#define SIM_NET_H

#include "sim_impl.h"

/* Ends of connections: members by their id, clients from SIM_END_CLIENT on. */
enum { SIM_END_CLIENT = SIM_MAX_NODES + 1, SIM_MAX_CLIENTS = 24 };
enum { SIM_MAX_ENDS = SIM_END_CLIENT + SIM_MAX_CLIENTS };

struct sim_net *sim_net_new(struct sim *sim);
void sim_net_free(struct sim_net *net);

/* ---- For members */
void sim_net_node_up(struct sim *sim, uint64_t id);
/* Ends the member's connections. After a power cut, the peers are not notified of half of them. */
void sim_net_node_down(struct sim *sim, uint64_t id, bool power);
void sim_net_node_resumed(struct sim *sim, uint64_t id);
void sim_net_latency(struct sim *sim, uint64_t low_us, uint64_t high_us);

/* ---- Faults. `from` and `to` are ends of connections. */
enum sim_block { SIM_CLOG, SIM_CUT /* connections may break */ };
/* Stops packets in one direction. Each call needs its own sim_net_unblock, so that faults may
 * overlap. */
void sim_net_block(struct sim *sim, unsigned from, unsigned to, enum sim_block how);
/* Does the same for good, in both directions: neither the end of another fault nor sim_net_heal
 * lifts it, and no new connection gets through. */
void sim_net_separate(struct sim *sim, unsigned a, unsigned b);
void sim_net_unblock(struct sim *sim, unsigned from, unsigned to);
void sim_net_block_for(struct sim *sim, unsigned from, unsigned to, enum sim_block how,
                       uint64_t length_us);
void sim_net_delay(struct sim *sim, unsigned from, unsigned to, uint64_t extra_us);
/* Sets the rate of a direction for good. */
void sim_net_limit(struct sim *sim, unsigned from, unsigned to, uint64_t bytes_per_s);
/* Returns when the last message arrives that needs an election timeout on its link; 0: none did. It
 * arrives in one piece, so unlike on a real network it is no sign of life meanwhile. */
uint64_t sim_net_jammed_us(const struct sim *sim);
/* Adds a delay to that of other faults. */
void sim_net_delay_for(struct sim *sim, unsigned from, unsigned to, uint64_t extra_us,
                       uint64_t length_us);
/* Breaks the connections between `a` and `b`, or all of `a` if `b` is 0. Returns false if there
 * were none. */
bool sim_net_break(struct sim *sim, unsigned a, unsigned b);
/* Ends all faults. */
void sim_net_heal(struct sim *sim);

#endif
