/* sim_store_rot.h: damages the runs and the tables of stores, also on all members at once, and
 * checks their repair. Some member can always read each block and each key. So this damage excuses
 * no member: all must be whole at the end, and none may give up the last copy of anything. */
#ifndef SIM_STORE_ROT_H
#define SIM_STORE_ROT_H

#include "sim_node.h"

/* Does nothing unless the run has that feature. Puts off the phases after the faults. */
void sim_store_rot_start(struct sim *sim);
/* Returns true if a store is damaged, and another one was just replaced: members do that in
 * turn. */
bool sim_store_rot_takes_turns(const struct sim *sim);
/* Checks at healed_us that no damage is left. */
void sim_store_rot_check_repaired(struct sim *sim);
void sim_store_rot_free(struct sim *sim);

bool sim_store_rot_has_hit(const struct sim_member *m);  /* at any time */
bool sim_store_rot_has_runs(const struct sim_member *m); /* that are still damaged */
/* Returns true while any such damage is unrepaired. No store may be destroyed then. */
bool sim_store_rot_lasts(const struct sim *sim);
/* Checks that a member may set its store aside. */
void sim_store_rot_check_aside(struct sim_member *m);

#endif
