/* holds.h: readers of this member's log, for which trimming waits. */
#ifndef CORE_CHECKPOINT_HOLDS_H
#define CORE_CHECKPOINT_HOLDS_H

#include "core/common/state.h"

void holds_request(struct core *c, const struct core_event *event, struct core_effects *fx);
void holds_move(struct core *c, const struct core_event *event);
void holds_tick(struct core *c);
/* Ends this member's holds at `seq`, and notes them as lost for their readers. */
void holds_revoke(struct core *c, uint64_t seq);

/* The last seqs that should be dropped; 0: none. */
struct hold_reach {
    uint64_t wal_seq;  /* from the WAL or the default log */
    uint64_t logs_seq; /* from named logs */
};
/* Appends the readers of all members that hold such records, up to RAFT_MAX_MEMBERS entries in all.
 * Of each member, lists only the slowest reader of a kind. Only for a leader. */
void holds_add_readers(const struct core *c, struct hold_reach reach,
                       struct replica_holder *held_by, unsigned *n_held_by);
/* Returns the disk space that a standby takes which needs the log from `seq` on, if that exceeds
 * the limit of a hold on the other members. Otherwise returns 0. Only for a leader. */
uint64_t holds_standby_excess(const struct core *c, uint64_t seq);

#endif
