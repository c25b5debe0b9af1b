/* sim_priority.h: in some runs the members differ in leader_priority. After the faults, a member
 * that claims leadership from one with a lower priority must get it. */
#ifndef SIM_PRIORITY_H
#define SIM_PRIORITY_H

#include "sim.h"

/* Draws the priorities, before the members start. */
void sim_priority_plan(struct sim *sim);
/* Begins the checks, at sim_healed_us. */
void sim_priority_watch(struct sim *sim);

#endif
