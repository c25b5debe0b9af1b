/* trim_points.h: the reads that a leader needs to keep its logs small: where a log may be cut, and
 * which blocks of the default log have to be carried. The core asks (core/retention/trimmer.c,
 * carry.c), and a worker calls these functions, which wait for the disk. Thread-safe. */
#ifndef STATE_TRIM_POINTS_H
#define STATE_TRIM_POINTS_H

#include "state/ages.h"
#include "state/compaction.h"
#include "state/retention.h"

struct trim_point {
    struct log_state log; /* as of the commit seq. The store may have less of it */
    struct retention_settings settings;
    struct retention_facts facts; /* size.seq is a result */
    uint64_t upto_bytes; /* the blocks within these first bytes of the log exceed size.limit */
    /* Results */
    replog_error error; /* status OK: the next ones are set */
    struct retention_verdict verdict;
    struct history_place place, wanted; /* where the log may begin now; and without its consumers */
    uint64_t held_bytes;                /* of the blocks between hold_seq and wanted_seq */
    /* Only for trim_point_find_for_leader, and a compacted log */
    struct compaction_pass pass; /* if it has an end, the cut only continues this pass */
    struct buffer kept;          /* for KEEP records; the owner of the cut frees it */
    bool is_short;               /* the budget has ended before the place that is permitted */
};
/* Returns by how much a named log exceeds its retain_bytes. */
uint64_t trim_excess_bytes(const struct log_state *log);
/* Prepares the cut of a named log, as if no member or scan needed it. Does not wait. */
void trim_point_prepare(const struct log_state *log, const struct consumer_table *consumers,
                        const struct ages *ages, uint64_t now_ms, struct trim_point *point);
/* Sets the results. */
void trim_point_find(struct store *store, struct trim_point *point);
/* Does the same for a leader, and prepares the KEEP records of a compacted log. */
void trim_point_find_for_leader(struct store *store, struct trim_point *point,
                                struct compaction_budget *budget);

#endif
