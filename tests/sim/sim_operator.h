/* sim_operator.h: the person who runs the cluster: gives members with lost or damaged disks empty
 * ones, and has them replaced. In some runs, also moves healthy members. */
#ifndef SIM_OPERATOR_H
#define SIM_OPERATOR_H

#include "sim.h"

/* Begins to watch the cluster, in most runs. */
void sim_operator_start(struct sim *sim);

#endif
