/* server_stage.h: one member (tests/sim/one_member.h) for fuzz targets. It serves all inputs of a
 * run. The seed of each input decides when its disk is full and which of its workers are delayed.
 * All failures that clients see have real causes. */
#ifndef TESTS_FUZZ_SERVER_STAGE_H
#define TESTS_FUZZ_SERVER_STAGE_H

#include "tests/sim/one_member.h"

/* Starts the member. Called once, before the first input. */
struct server *stage_start(void);
/* Prepares the faults of an input. Called before each one. With seed 0 nothing fails. */
void stage_begin(uint64_t seed);
/* Lets the member work. */
void stage_step(void);
/* Closes all connections, and checks that no call is left. Called after each input. */
void stage_end(void);

#endif
