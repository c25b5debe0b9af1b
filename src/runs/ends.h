/* ends.h: the ends: the newest states (struct log_state) of the logs that have only grown since the
 * index stored their state. The ends stay in memory until the next seal, because with many logs,
 * writing a state for each append would cost more than the append. After a crash, recover.c
 * computes them again from the WAL.
 *
 * The table is a blob, or NULL if it is empty. A further reference to the blob is a snapshot:
 * run_ends_set copies a shared blob before it changes it. */
#ifndef RUNS_ENDS_H
#define RUNS_ENDS_H

#include "state/entries/store_batch.h"

/* Returns true if this is the key of a log's state. */
bool run_ends_is_key(struct slice key);
/* Sets the state of a log. An empty value removes the state. */
void run_ends_set(struct blob **ends, struct slice key, uint64_t seq, struct slice value);
/* Replaces *seq and *value if the table has that key. */
bool run_ends_get(const struct blob *ends, struct slice key, uint64_t *seq, struct slice *value);
void run_ends_put_all(const struct blob *ends, struct store_batch *batch);

#endif
