/* leadership.h: transfers of leadership to another member. */
#ifndef CORE_LOG_LEADERSHIP_H
#define CORE_LOG_LEADERSHIP_H

#include "core/common/state.h"

/* Returns true if the member could lead: it works, is a voter that stays one, and its store has
 * all records that were dropped from the log. */
bool leadership_is_possible(const struct core *c, const struct core_peer *p);
/* Returns true if a member that could lead has the disk space and the records to take over at
 * once. */
bool leadership_can_succeed(const struct core *c, const struct core_peer *p);
/* Returns the member with the most complete store among the members that can lead, or NULL. With
 * `at_once`, considers only members that have disk space and almost the whole log. */
const struct core_peer *leadership_find_successor(const struct core *c, bool at_once);
/* Asks a member to lead, because its disk is better, and logs the reason as a warning. Does nothing
 * while a transfer is in progress. */
void leadership_transfer(struct core *c, const struct core_peer *to, const char *reason,
                         struct core_effects *fx);
/* Asks the best successor to lead, for reasons that need no attention. */
void leadership_give_up(struct core *c, const char *reason, struct core_effects *fx);
/* Carries out CORE_EV_TRANSFER, even if another transfer is in progress. */
void leadership_request(struct core *c, uint64_t id, struct core_effects *fx);

/* Carries out CORE_EV_MOVE_LEADER. Only the member that should lead answers it with OK. */
void leadership_move(struct core *c, const struct core_event *event, struct core_effects *fx);
void leadership_tick(struct core *c, struct core_effects *fx);
/* Notes a broken connection. A preferred member that keeps crashing must not keep taking over. */
void leadership_peer_down(struct core *c, struct core_peer *p);
void leadership_lost(struct core *c, struct core_effects *fx);
/* Returns the number of the member that is about to lead, or 0. Appends are refused meanwhile. */
uint64_t leadership_next(const struct core *c);

#endif
