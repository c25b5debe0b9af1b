/* ends.h: the states of the logs that have only grown since the index got theirs. They wait for the
 * next seal: with many logs, writing one for each append would cost more than the append.
 *
 * The table is a blob, or NULL if it is empty. A further reference to it is a snapshot. */
#ifndef RUNS_ENDS_H
#define RUNS_ENDS_H

#include "state/store_batch.h"

/* Returns true if this is the key of a log's state. */
bool run_ends_is_key(struct slice key);
/* Sets a state. An empty one removes it. */
void run_ends_set(struct blob **ends, struct slice key, struct slice value);
/* Replaces *value if the table has that key. */
bool run_ends_get(const struct blob *ends, struct slice key, struct slice *value);
void run_ends_put_all(const struct blob *ends, struct store_batch *batch);

#endif
