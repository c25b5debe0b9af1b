/* timer.h: the timers of a named log, and how the parts of blocks change their count.
 *
 * A part for later sets one timer for all its records. A PUT with a TTL sets a timer when it enters
 * its log. A leader ends timers (core/requests/timers.c), so applying a block needs no clock. */
#ifndef STATE_TABLES_TIMER_H
#define STATE_TABLES_TIMER_H

#include "record/block_parts.h"

/* Identifies a timer. The timers of a log fire in the order of these two numbers. */
struct timer_place {
    uint64_t due_us; /* never before the timestamp of the block that has set it */
    uint64_t seq;    /* the last seq of its part; of an expiry, the seq of the PUT */
};

/* The last PUT of a key. */
struct key_version {
    uint64_t seq;        /* 0: the key does not exist */
    uint64_t expires_us; /* 0: no expiry is known */
};
static inline bool key_has_expired(struct key_version key, uint64_t now_us) {
    return key.expires_us && key.expires_us <= now_us;
}

/* All zero for a log without timers. */
struct log_timers {
    uint64_t n, bytes;
    /* No timer precedes this place. Scans begin here, and so avoid deleted entries. */
    struct timer_place bound;
};

/* Returns what a timer with these encoded records adds to `bytes` of struct log_timers. */
static inline uint32_t timer_bytes(size_t records_bytes) {
    return (uint32_t)records_bytes + 64;
}
/* Returns the place of the timer that a part of the block `h` sets. */
struct timer_place timer_place_of(const struct block_header *h, const struct part *part);
/* Returns the time at which a record of the block `h` expires; 0: it has no TTL. */
uint64_t timer_expiry_of(const struct block_header *h, const replog_record *r);
/* Finds the next expiry that a part sets, and its key. *at must be zero at the first call. */
bool timer_next_expiry(const struct block_header *h, const struct part *part, struct block_walk *at,
                       struct timer_place *place, struct slice *key);

/* The effect of one part on the timers of its log. */
struct timer_change {
    struct log_timers added;
    uint32_t ended_bytes;      /* of the timer that the part ends; 0: it ends no timer */
    struct timer_place passed; /* a new `bound` for the log; its seq is 0 after a cancellation */
};
static inline bool timer_is_changed_by(const struct part *part) {
    return part_has_timer(part) || (part->flags & BLOCK_TTL);
}
struct timer_change timer_change_of(const struct block_header *h, const struct part *part);
void timer_change_apply(struct log_timers *timers, const struct timer_change *change);

#endif
