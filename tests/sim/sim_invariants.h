/* sim_invariants.h: assertions on the state and the effects of the protocol core, after each
 * core_step and core_pump. They concern one process; sim_watch.h compares members and disks.
 *
 * The linker redirects both functions here (--wrap), so the simulator runs the objects of the
 * product. The assertions change nothing, and a seed has the same trace without them.
 *
 *   sim_invariants_raft.c      terms, votes, the commit seq, members, the progress of followers
 *   sim_invariants_log.c       the order of the seqs, the tail, replay, trimming, streams
 *   sim_invariants_tables.c    sessions, named logs, consumers
 *   sim_invariants_requests.c  waiting requests
 *   sim_invariants_jobs.c      the jobs of a leader
 *   sim_invariants_effects.c   the conditions under which the core may return an effect */
#ifndef SIM_INVARIANTS_H
#define SIM_INVARIANTS_H

struct sim_member;

/* Begins the checks of a member whose core was just opened. */
void sim_invariants_begin(struct sim_member *m);

#endif
