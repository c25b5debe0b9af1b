/* sim_timers.h: the client that sets, lists and cancels timers. It also moves the wall clocks of
 * the members, and checks after the faults that all due timers end. */
#ifndef SIM_TIMERS_H
#define SIM_TIMERS_H

/* Runs the main thread of that client. `arg` is its struct sim_client. */
void sim_timers_main(void *arg);

#endif
