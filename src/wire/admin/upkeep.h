/* upkeep.h: MemberUpkeep (proto/replog.proto), the state of a member's scrub, repairs and copy. */
#ifndef WIRE_ADMIN_UPKEEP_H
#define WIRE_ADMIN_UPKEEP_H

#include <stdbool.h>
#include <stdint.h>

#include "replog/limits.h"

enum { UPKEEP_MAX_RANGES = 8 };

/* Records that a member cannot read, and has failed to repair. */
struct upkeep_range {
    char log[REPLOG_MAX_NAME_BYTES + 1]; /* empty: the default log, unless is_hidden */
    bool is_hidden;                      /* the caller may not see the name */
    bool is_lost;                        /* all other members lack them, too */
    uint64_t first_seq, last_seq;
    uint64_t first_offset, end_offset; /* of a named log; the end is the next readable record */
};

static inline bool upkeep_has_offsets(const struct upkeep_range *range) {
    return range->log[0] || range->is_hidden;
}

/* All zero for a member that is absent. */
struct upkeep {
    bool is_known;
    bool scrubs, has_scrubbed;
    uint64_t scrub_age_ms; /* since the last complete round, or else since the first start */
    uint64_t scrub_done_bytes, scrub_total_bytes; /* both are 0 between two rounds */
    uint64_t seeding_left_ms;                     /* 0: unknown, or no copy runs */
    bool has_damaged_table;
    bool has_lost_state;  /* no member can give the entries of that table */
    bool has_lost_blocks; /* nor the damaged part of its WAL */
    bool has_wal_aside;   /* it waits for a cluster, because its earlier WAL does not open */
    uint32_t n_unrepaired, n_lost; /* ranges; the first number includes the second */
    uint32_t n_ranges;
    struct upkeep_range ranges[UPKEEP_MAX_RANGES]; /* the lost ones first */
};

/* Removes the name of a named log. */
static inline void upkeep_hide_name(struct upkeep_range *range) {
    range->is_hidden = upkeep_has_offsets(range);
    range->log[0] = '\0';
}

#endif
