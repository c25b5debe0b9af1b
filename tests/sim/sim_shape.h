/* sim_shape.h: draws the number of members of a run, and their options. */
#ifndef SIM_SHAPE_H
#define SIM_SHAPE_H

#include "sim.h"

void sim_shape_draw(struct sim *sim, uint64_t *rng);

#endif
