/* clocks.h: compares the clocks that the members send. A *clock* is a time minus this member's
 * monotonic clock, in microseconds, so it stays the same while the time passes. */
#ifndef CORE_COMMON_CLOCKS_H
#define CORE_COMMON_CLOCKS_H

#include "core/common/state.h"

enum { CLOCKS_AGREE_US = TIME_AGREES_MS * 1000 };

/* Returns the clock of a time since 1970 that is valid now. */
static inline int64_t clocks_of(const struct core *c, uint64_t time_us) {
    return (int64_t)time_us - (int64_t)(c->now_ms * 1000);
}
/* Returns true if a time from a message is set, and so low that no sum of times overflows. */
static inline bool clocks_is_valid(uint64_t time_ms) {
    return time_ms > 0 && time_ms <= (uint64_t)INT64_MAX / 4000;
}
/* Notes the clock of a message. A late message looks like a clock that is behind, so a step back
 * counts only after all messages have shown it for late_ms. */
void clocks_hear(struct heard_clock *heard, int64_t clock_us, uint64_t now_ms, uint64_t late_ms);
/* Notes the wall clock and the estimate in a message. */
void clocks_received(struct core *c, struct core_peer *p, const struct peer_msg *msg);
/* Finds the wall clock of a member. Returns false if it is unknown, or the member is not online. */
bool clocks_find_wall(const struct core *c, uint64_t incarnation, int64_t *clock_us);
/* Finds the median of the voters' wall clocks. Returns false unless most voters agree with it. */
bool clocks_find_median(const struct core *c, int64_t *median_us);
/* Returns the clock of the cluster's time, for a member that does not remember it. Takes it from
 * a peer that has it from a leader of min_term or later, or else from the voters' estimates. own_us
 * is this member's estimate, and floor_us is a clock that the cluster's time has reached. */
int64_t clocks_estimate(const struct core *c, uint64_t min_term, int64_t own_us, int64_t floor_us);

#endif
