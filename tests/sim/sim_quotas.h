/* sim_quotas.h: quotas that come and go for all clients, and a flood under a lasting one.
 *
 * The clients need the rights of administrators, whom no quota binds. So the linker passes
 * usage_open through this module, which removes that exemption. */
#ifndef SIM_QUOTAS_H
#define SIM_QUOTAS_H

#include "sim_client.h"

/* Resets the module. Called before each run. */
void sim_quotas_begin(struct sim *sim);
/* Starts the administrator and the flood, as threads of Kafka's client. */
void sim_quotas_start(struct sim_client *c);

#endif
