/* salvage.h: rescues the history of a store whose index is damaged, or whose WAL is lost. */
#ifndef RUNS_SALVAGE_H
#define RUNS_SALVAGE_H

#include "runs/runs.h"

/* Returns true if the store in `dir` has a directory for runs. */
bool runs_have_dir(const struct disk *disk, const char *dir);
/* Replaces the content of new_store->index, durably, with the readable entries of the history in
 * `old`, the index in old_dir. The result is an unfinished copy (copy.h). Frees the runs whose
 * entries are unreadable, and reports these places to new_store->suspect. The caller then moves the
 * directory of the runs to the new store, where it is empty. Sets *kept_bytes to their size.
 * DATA_LOSS: no entry can be read, and no run was freed. */
replog_status runs_salvage(struct store *old, const char *old_dir,
                           const struct runs_options *new_store, uint64_t *kept_bytes,
                           replog_error *err);

#endif
