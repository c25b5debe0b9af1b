/* sim_health.h: checks the health statement of replogd against the true state of the members. */
#ifndef SIM_HEALTH_H
#define SIM_HEALTH_H

#include "server/server.h"
#include "sim.h"

/* Lets a member that has just started gather the status regularly, in some of the runs. */
void sim_health_watch(struct sim *sim, struct server *server);

/* Returns true if the leader reports "Healthy", with this member. For the thread of a client. */
bool sim_health_is_healthy_with(struct sim *sim, uint64_t id);

#endif
