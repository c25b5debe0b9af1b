/* copy.h: keeps the history of a store while the store is filled with a copy of another one.
 *
 * Such a store has the applied seq 0. Its blocks stay through restarts, and all else is cleared.
 * A write with an applied seq before runs_end_copy clears everything.
 *
 * For the thread that writes the store, which is that of runs_open. */
#ifndef RUNS_COPY_H
#define RUNS_COPY_H

#include "runs/format.h"
#include "state/entries/prefixes.h"

/* Clears all but the history, and lists that in *prefixes. Drops damaged runs at the end of a log.
 * Sets *needed_seq to the applied seq that a source must have: an older one would lack logs and
 * trims that the history reflects. */
replog_status runs_begin_copy(struct store *store, struct prefixes *prefixes, uint64_t *needed_seq,
                              replog_error *err);
/* Adds an operation that raises needed_seq. It must precede the blocks and trims of that source. */
void runs_copy_needs(struct store_batch *batch, uint64_t seq);
/* Adds an operation that drops the blocks of a prefix below `seq`, if it has any. */
void runs_copy_trim(struct store_batch *batch, struct log_prefix *prefix, uint64_t seq);
/* Declares that the state is complete, and fits the history. */
void runs_end_copy(struct store *store);

/* Makes a scan of everything omit blocks. Borrows the prefixes. For the thread of the scan. */
void runs_scan_omit(struct store_scan *scan, const struct prefixes *omitted);
/* Returns the end of the omitted blocks that the last call for the scan has passed, also if it has
 * failed; the id is 0 if there are none. A scan with the same prefixes can be rewound to there. */
struct run_place runs_scan_passed(struct store_scan *scan);

#endif
