/* checkpoint.h: flushes of the store, CHECKPOINT records, trimming of the WAL. */
#ifndef CORE_CHECKPOINT_CHECKPOINT_H
#define CORE_CHECKPOINT_CHECKPOINT_H

#include "core/common/state.h"

void checkpoint_load(struct core *c, uint64_t durable_seq);
/* Notes where the WAL begins, when this member has joined a cluster. */
void checkpoint_begin(struct core *c);
/* Notes that the store was filled, and is durable up to seq. */
void checkpoint_seeded(struct core *c, uint64_t seq);
/* Has the store flushed until it is durable up to seq. A leader asks that of all members. */
void checkpoint_want_flush(struct core *c, uint64_t seq);
void checkpoint_request(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Answers a committed request to truncate any log and returns true, once the records are gone that
 * consumers, absent members and scans permit to drop. Does the same after 5 s, or at the deadline.
 * Otherwise returns false, and the caller tries again. */
bool checkpoint_answer_truncate(struct core *c, const struct wait *w, const struct named_log *log,
                                uint64_t upto, struct core_effects *fx);
/* Appends a CHECKPOINT record that drops the default log up to `upto`. Returns false, and remembers
 * nothing, if that is not possible now. */
bool checkpoint_drop(struct core *c, uint64_t upto, struct core_effects *fx);
/* Starts all actions that are possible now: flushes, CHECKPOINT records, trimming, replies. Call it
 * after each event that may permit such an action. */
void checkpoint_advance(struct core *c, struct core_effects *fx);
void checkpoint_applied(struct core *c, uint64_t bytes);
void checkpoint_flushed(struct core *c, uint64_t seq);
void checkpoint_trimmed(struct core *c, bool is_short);
/* Processes the checkpoint fields in a message of the leader. */
void checkpoint_from_leader(struct core *c, const struct peer_msg *msg, struct core_effects *fx);
/* Fails all waiting calls, because this member has stepped down. */
void checkpoint_leader_lost(struct core *c, struct core_effects *fx);
/* Returns the lowest checkpoint of the members. With only_online, leaves out the members from which
 * no flush can be expected. */
uint64_t checkpoint_lowest(struct core *c, bool only_online);
/* Returns the last seq that no member, backup or scan needs in the WAL. */
uint64_t checkpoint_unneeded_seq(struct core *c);
/* Returns the last seq that no member or scan needs in a named log. */
uint64_t checkpoint_logs_unneeded_seq(struct core *c);
/* Returns the last seq that should leave a named log, or leave the WAL by a CARRY or for the
 * archive. */
uint64_t checkpoint_logs_wanted_seq(const struct core *c);
/* Returns the last seq that a client or the retention wants to drop from the default log. */
uint64_t checkpoint_wanted_seq(const struct core *c);
/* Returns checkpoint_wanted_seq for status and metrics: on any member, and without uncommitted
 * requests. */
uint64_t checkpoint_shown_seq(const struct core *c);
/* Returns the size of the log that could be dropped without this member; 0 unless the member is
 * absent. */
uint64_t checkpoint_held_bytes(struct core *c, const struct config_member *m);
/* Makes truncation wait for the member, which needs the whole log. Returns false if the log is
 * being truncated at this moment. */
bool checkpoint_keep_log(const struct core *c, struct config_member *m);
/* Lists the members whose stores are not durable up to `upto`. */
void checkpoint_fill_holders(struct core *c, uint64_t upto, struct replica_holder *held_by,
                             unsigned *n_held_by);

#endif
