/* lag_history.h: the lags of the rows of one list in the last half hour. A row needs memory for its
 * values only once it has lagged. Not thread-safe. */
#ifndef SERVER_INVENTORY_LAG_HISTORY_H
#define SERVER_INVENTORY_LAG_HISTORY_H

#include "base/bytes.h"

enum { LAG_HISTORY_STEP_MS = 15000, LAG_HISTORY_STEPS = 120 };

/* Begins as zeros. */
struct lag_history {
    struct lag_series *series; /* sorted by their ids */
    size_t n;
    uint64_t n_samples, times_ms[LAG_HISTORY_STEPS]; /* a ring */
};

/* Adds a sample if the last one is a step old, and then forgets all other rows. Each row begins
 * with a struct inventory_row. Leaves out values if out of memory. */
void lag_history_add(struct lag_history *h, const void *rows, size_t n, size_t row_bytes,
                     uint64_t now_ms);
/* Appends the JSON array of a row's samples, each as [age in ms, lag], the oldest first. */
void lag_history_json(const struct lag_history *h, uint64_t id, uint64_t now_ms, const char *name,
                      struct buffer *out);

#endif
