/* sim_ailing.h: after all other faults, some runs lose a minority of their members for good. These
 * die, or stay half alive. The clients must go on with the others. */
#ifndef SIM_AILING_H
#define SIM_AILING_H

#include "sim.h"

/* Decides about the run, at sim_quiet_us. The members fail at once, or at sim_ailing_begin. */
void sim_ailing_plan(struct sim *sim);
/* Makes the members fail, if that is planned and has not happened, and the others are whole. */
void sim_ailing_begin(struct sim *sim);
bool sim_ailing_has_slow_link(void);
/* Returns true once after a member has got a slow link. The caller should make it fall behind. */
bool sim_ailing_needs_backlog(void);

#endif
