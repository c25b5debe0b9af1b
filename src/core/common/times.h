/* times.h: the cluster's time, and the ages of old blocks. */
#ifndef CORE_COMMON_TIMES_H
#define CORE_COMMON_TIMES_H

#include "core/common/state.h"

void times_load(struct core *c);
void times_tick(struct core *c);
/* Continues the time of the last leader. Call it before the first block of a new leader. */
void times_begin_leading(struct core *c);
/* Returns the timestamp for a new block of this leader, in microseconds since 1970. It is never
 * lower than an earlier timestamp. */
uint64_t times_stamp(struct core *c);
/* Returns the cluster's time on any member. Unlike times_stamp, it does not keep a later timestamp
 * from being lower. */
uint64_t times_now_us(const struct core *c);
/* Prepares the first block after a restore or recovery. If the time continues from the last
 * timestamp, advances it by up to a second, according to the cluster's random id. Otherwise two
 * clusters from one backup would give new records the same seqs and times, which are the ids of
 * jobs. */
void times_begin_adopted(struct core *c);
/* Notes the timestamp of a block that was added to the log. */
void times_note_block(struct core *c, uint64_t timestamp_us);
/* Adds clock and ages to a message, at most every 100 ms for each peer. */
void times_send(struct core *c, struct core_peer *p, struct peer_msg *msg);
/* Lets the next message have clock and ages. */
void times_send_soon(struct core_peer *p);
/* Takes the time and the ages from a message of the leader. */
void times_follow(struct core *c, const struct peer_msg *msg);

/* Returns how the voters' clocks differ from the cluster's time. */
struct time_figures times_figures(const struct core *c);
/* Returns how the clock of a member differs from it. */
struct clock_offset times_offset_of(const struct core *c, uint64_t incarnation);
/* Returns true if this member leads, and the same clocks have been ahead for time_step_ms. */
bool times_is_step_due(const struct core *c);
/* Steps the time of a leader forward to the median of times_figures, which must be known. `cause`
 * is for the log line. */
void times_step(struct core *c, const char *cause);
/* Halves the speed of a leader's time until the clocks reach it, or ends that. */
void times_set_slow(struct core *c, bool is_slow);

/* Returns the last seq that is older than retain_ms; 0: none. */
uint64_t times_old_seq(const struct core *c);

#endif
