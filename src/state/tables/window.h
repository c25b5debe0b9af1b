/* window.h: a window of unacknowledged blocks, for flow control: blocks sent to a follower, or
 * given to the store. Counts the bytes of each slice of blocks, and keeps no references. A
 * zero-initialised window is empty. */
#ifndef STATE_TABLES_WINDOW_H
#define STATE_TABLES_WINDOW_H

#include <stdbool.h>
#include <stdint.h>

#include "base/check.h"

enum { WINDOW_MAX_SLICES = 256 };

struct window {
    uint64_t bytes;
    unsigned n, head;
    struct {
        uint64_t last_seq, bytes;
    } slices[WINDOW_MAX_SLICES]; /* a ring */
};

static inline void window_clear(struct window *w) {
    w->bytes = 0;
    w->n = 0;
}

/* Returns true if more blocks may be sent. The next blocks may exceed max_bytes. */
static inline bool window_open(const struct window *w, uint64_t max_bytes) {
    return w->bytes < max_bytes && w->n < WINDOW_MAX_SLICES;
}

/* Adds blocks up to last_seq. The window must be open. */
static inline void window_add(struct window *w, uint64_t last_seq, uint64_t bytes) {
    CHECK(w->n < WINDOW_MAX_SLICES);
    unsigned at = (w->head + w->n++) % WINDOW_MAX_SLICES;
    w->slices[at].last_seq = last_seq;
    w->slices[at].bytes = bytes;
    w->bytes += bytes;
}

/* Removes the blocks up to seq, which were acknowledged. */
static inline void window_acked(struct window *w, uint64_t seq) {
    while (w->n > 0 && w->slices[w->head].last_seq <= seq) {
        w->bytes -= w->slices[w->head].bytes;
        w->head = (w->head + 1) % WINDOW_MAX_SLICES;
        w->n--;
    }
}

#endif
