/* epochs.h: the leader epochs of a log, from LEVEL_EPOCHS on. They tell Kafka's consumers that an
 * offset now means another record.
 *
 * The epoch of a log is its base plus the term of the last committed record. A *break* is a rise of
 * the base: at the log's creation, at the beginning of the level, and at each restore or recovery.
 * A consumer with an epoch from before a break must go back to the offset of that break.
 *
 * A restored cluster does not know the epochs that it has lost. So a base is the time of its break
 * in seconds, which outruns the elections. All functions are pure. */
#ifndef STATE_TABLES_EPOCHS_H
#define STATE_TABLES_EPOCHS_H

#include "base/bytes.h"

enum {
    EPOCHS_MAX_BREAKS = 4,
    /* No log has a lower epoch. So those count as none: some clients send 0 instead of -1. */
    EPOCHS_LOWEST = 65536
};

struct epochs {
    uint64_t base; /* 0: the log has no epochs */
    unsigned n_breaks;
    struct epoch_break {
        uint64_t epoch, offset;
    } breaks[EPOCHS_MAX_BREAKS]; /* the oldest first */
};

/* Returns the epoch in that term, or -1 if there is none. */
static inline int64_t epochs_at(const struct epochs *e, uint64_t term) {
    return e->base ? (int64_t)min_u64(e->base + term, INT32_MAX) : -1;
}
/* Returns the base for a break of all logs at that time. `base` is the highest one so far. */
uint64_t epochs_next_base(uint64_t base, uint64_t time_us);
/* Adds a break at the end of a log. If there is no room, the two oldest breaks become one. */
void epochs_break(struct epochs *e, uint64_t base, uint64_t term, uint64_t end_offset);
/* Returns the offset up to which the records of an epoch are unchanged; UINT64_MAX: all are. */
uint64_t epochs_valid_end(const struct epochs *e, int64_t epoch);

/* Appends the base, and the epoch and the offset of each break, in 8 bytes each. */
void epochs_encode(const struct epochs *e, struct buffer *out);
/* Returns false if the value is malformed. */
bool epochs_decode(struct slice value, struct epochs *e);

#endif
