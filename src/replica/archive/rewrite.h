/* rewrite.h: prepares a new first object for a log, for the mover. It lacks the blocks that were
 * dropped. If the retention of the log ends within a piece, that piece is divided there, so
 * that a TRIM can follow. */
#ifndef REPLICA_ARCHIVE_REWRITE_H
#define REPLICA_ARCHIVE_REWRITE_H

#include "replica/archive/duty.h"

/* Fills a REWRITE, except for its object, and appends the content of that to *blocks. `log` is from
 * `store`. NOT_FOUND: nothing would change, or the old object is damaged. */
replog_status rewrite_prepare(struct duty *d, struct store *store, const struct log_state *log,
                              struct archive_record *r, struct buffer *blocks, replog_error *err);
/* Returns true if the store still has the object that `r` replaces. Once the store has applied the
 * PLAN of `r`, no other REWRITE can change that. */
bool rewrite_is_current(struct store *store, const struct archive_record *r);

#endif
