/* vitals.h: notices that this member is only half alive: its disk hangs, or its messages reach
 * nobody. Members exchange these findings, and a stalled leader lets another member lead. */
#ifndef CORE_LOG_VITALS_H
#define CORE_LOG_VITALS_H

#include "core/common/state.h"

void vitals_tick(struct core *c, struct core_effects *fx);
void vitals_set_read_offer(struct core *c, uint32_t offer);
/* Carries out CORE_EV_READS_WAIT. */
void vitals_reads_wait(struct core *c, uint64_t waited_ms);
/* Carries out CORE_EV_WHOLENESS. */
void vitals_set_wholeness(struct core *c, enum wholeness wholeness);
/* Returns what is known about gaps in the store of another member. */
enum wholeness vitals_wholeness_of(const struct core *c, const struct core_peer *p);

/* Notes an APPEND of the leader, after it was processed. */
void vitals_leader_appends(struct core *c, const struct peer_msg *msg);
/* Notes that a message of the leader has been arriving for some time. */
void vitals_leader_sends(struct core *c, uint64_t for_ms);

#endif
