/* times.h: timestamps of new blocks, ages of old blocks. */
#ifndef CORE_COMMON_TIMES_H
#define CORE_COMMON_TIMES_H

#include "core/common/state.h"

void times_load(struct core *c);
void times_tick(struct core *c);
/* Updates clock_us. Call it before the first block of a new leader: timestamps never fall, so one
 * timestamp in the future would freeze all later timestamps. */
void times_compare_clocks(struct core *c);
/* Returns the timestamp for a new block of this leader, in microseconds since 1970. It is never
 * lower than an earlier timestamp. */
uint64_t times_stamp(struct core *c);
/* Returns the cluster's time on any member. Unlike times_stamp, it does not keep a later timestamp
 * from being lower. */
uint64_t times_now_us(const struct core *c);
/* Returns the cluster's time for reads. A follower takes the time of its last leader, because it
 * may not know the clocks of a majority. */
uint64_t times_read_us(const struct core *c);
/* Prepares the first block after a restore or recovery. If the timestamps are frozen, advances them
 * by up to a second, according to the cluster's random id. Otherwise two clusters from one backup
 * would give new records the same seqs and times, which are the ids of jobs. */
void times_begin_adopted(struct core *c);
/* Notes the timestamp of a block that was added to the log. */
void times_note_block(struct core *c, uint64_t timestamp_us);
/* Adds clock and ages to a message, at most every 100 ms for each peer. */
void times_send(struct core *c, struct core_peer *p, struct peer_msg *msg);
/* Lets the next message have clock and ages. */
void times_send_soon(struct core_peer *p);
void times_received(struct core *c, struct core_peer *p, const struct peer_msg *msg);
/* Returns the last seq that is older than retain_ms; 0: none. */
uint64_t times_old_seq(const struct core *c);

#endif
