/* sim_watch.h: checkers of what members do. They run all the time, and end the run with a message
 * when a rule is broken.
 *
 * Encapsulates the committed blocks, and what each member has reported as durable. */
#ifndef SIM_WATCH_H
#define SIM_WATCH_H

#include "sim_node.h"

struct sim_watch *sim_watch_new(struct sim *sim);
void sim_watch_free(struct sim_watch *watch);

/* Handles the start of the process. Checks that it still has everything that it promised. */
void sim_watch_up(struct sim_member *m);
/* Handles the end of the process. Called before its log is closed. */
void sim_watch_down(struct sim_member *m);
/* Notes that the machine of a stopped member has lost power. */
void sim_watch_power_lost(struct sim_member *m);
/* Returns true if the member refuses the others because it has committed more than they have. This
 * can happen only with --sync none. */
bool sim_watch_is_apart(const struct sim_member *m);
/* Returns true if a scan that has ended still holds the record at `seq` on some member. */
bool sim_watch_scan_lingers(const struct sim *sim, uint64_t seq);
/* Returns true if the last hold of a replaced directory has just delayed a leader at `seq`. */
bool sim_watch_gone_holds(const struct sim *sim, uint64_t seq);
/* Checks the member after each turn of its loop. */
void sim_watch_turn(struct sim_member *m);
/* Checks an effect just before it is carried out. */
void sim_watch_effect(struct sim_member *m, const struct core_effect *fx);
/* Notes that a message was received from the directory with this incarnation. */
void sim_watch_received(struct sim_member *m, uint64_t incarnation);
/* Checks a result that a worker reports. */
void sim_watch_event(struct sim_member *m, const struct core_event *ev);
/* Checks the log after each step of the worker that writes it. */
void sim_watch_written(struct sim_member *m);
/* Notes the settings that the member is about to take. */
void sim_watch_limits(struct sim_member *m, const struct core_limits *limits);
/* Checks what the member does about a full disk. The callers are those of the functions above with
 * the same endings. */
void sim_watch_space_turn(struct sim_member *m);
void sim_watch_space_effect(struct sim_member *m, const struct core_effect *fx);
void sim_watch_space_event(struct sim_member *m, const struct core_event *ev);
/* Notes an operator's request for a transfer, which replaces the leader's own attempt. */
void sim_watch_space_request(struct sim_member *m);
void sim_watch_space_written(struct sim_member *m);
/* Checks that a member never deletes the last complete store. */
void sim_watch_space_discard(struct sim_member *m);
/* Checks the rules for standbys: before an effect, and after a start or a step of a promotion. */
void sim_watch_standby_effect(struct sim_member *m, const struct core_effect *fx);
void sim_watch_standby_saved(struct sim_member *m);
/* Notes that the log was wiped. Its promises no longer count. */
void sim_watch_destroyed(struct sim_member *m);
/* Saves the promises of a directory that is set aside. Returns false if it was in no cluster. */
bool sim_watch_set_aside(struct sim_member *m);
/* Restores them, and checks that its successor has made none. */
void sim_watch_returned(struct sim_member *m);
/* Reads the whole log of each member whose disk was damaged, as a scrubber does. */
void sim_watch_find_damage(struct sim *sim);
/* Checks that the cluster has recovered, and the end of the run. */
void sim_watch_healed(struct sim *sim);
void sim_watch_finish(struct sim *sim);
/* Handles a reply to the checkers' own requests. Returns false if it is for somebody else. */
bool sim_watch_reply(struct sim *sim, const struct replica_reply *reply);

#endif
