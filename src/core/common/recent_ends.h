/* recent_ends.h: where this member's log ended some time ago, by its monotonic clock. A session
 * with a block after that end counts as in use. Followers track the ends, too, because they may
 * become the leader. A zero-initialised struct counts every block as recent. */
#ifndef CORE_COMMON_RECENT_ENDS_H
#define CORE_COMMON_RECENT_ENDS_H

#include <stdint.h>

enum { RECENT_ENDS = 10 };

struct recent_ends {
    uint64_t old_seq; /* the blocks up to here have been in the log for at least age_ms */
    struct {
        uint64_t at_ms, seq;
    } samples[RECENT_ENDS]; /* the oldest first */
    unsigned n;
};

/* Notes the present end of the log, and advances old_seq. old_seq lags by up to a tenth of
 * age_ms. */
void recent_ends_note(struct recent_ends *e, uint64_t now_ms, uint64_t end_seq, uint64_t age_ms);
/* Counts the blocks that will replace those after keep_seq as recent. */
void recent_ends_truncate_tail(struct recent_ends *e, uint64_t keep_seq);

#endif
