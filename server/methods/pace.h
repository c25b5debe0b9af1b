/* pace.h: admits appends with keys no faster than the stores apply them.
 *
 * Each append adds its cost (apply_cost_of) to a debt. Ticks reduce the debt at the measured speed
 * of the leader's store, and more slowly while a store lags. While the debt is high, appends are
 * parked. They leave in the order of fair queueing, so that a light writer passes heavy ones.
 * Callers have equal shares, which their streams divide.
 *
 * Thread-safe. Has no clock. */
#ifndef SERVER_METHODS_PACE_H
#define SERVER_METHODS_PACE_H

#include "core/core.h"

struct pace;

/* The state of one stream, guarded by the pace. Its owner sets n_parked, and `tag` begins at 0. */
struct pace_flow {
    uint64_t tag; /* virtual time up to which the stream has used its share; 0: none */
    uint32_t
        *n_parked; /* counts the parked appends of its caller; NULL: it is a caller of its own */
};

/* The first field of a parked append. The caller sets the fields up to `cannot_wait`. */
struct pace_entry {
    uint64_t cost, size_bytes;
    /* For appends_tick: lets it enter the log, or refuses it; and finds those to refuse. */
    void (*leave)(struct pace_entry *entry, replog_status status, const char *text);
    bool (*cannot_wait)(const struct pace_entry *entry);
    uint64_t tag, number;    /* the order of leaving */
    uint64_t weighted_cost;  /* its part of the virtual time */
    uint32_t *n_parked;      /* of its flow */
    struct pace_entry *next; /* in the result of pace_remove */
};

struct pace_sample {
    uint64_t now_ns;
    uint64_t busy_ns, cost; /* counters of the work of this member's store */
    struct store_lags lags;
};

/* Returns NULL if out of memory. floor_ns: the lowest time for a unit of cost; 0 means 1. */
struct pace *pace_new(uint64_t floor_ns);
/* Frees a pace without parked entries. Ignores NULL. */
void pace_free(struct pace *p);

/* Returns true if an append may enter the log now, and adds its cost. `flow` may be NULL. */
bool pace_admit(struct pace *p, struct pace_flow *flow, uint64_t cost);
/* Parks an append that was not admitted. Returns false if out of memory, or if the parked ones
 * would exceed limit_bytes. Small ones may exceed it by half, and a single one by any amount. */
bool pace_park(struct pace *p, struct pace_flow *flow, struct pace_entry *entry,
               uint64_t limit_bytes);
/* Reduces the debt for the time since the last tick. A member that does not lead has no debt. */
void pace_tick(struct pace *p, const struct pace_sample *sample);
/* Removes the next parked append and adds its cost. Returns NULL if none may enter the log now. */
struct pace_entry *pace_take(struct pace *p);
/* Removes the parked appends for which `is_over` returns true, and returns them as a list. NULL
 * selects all. The function must not use the pace. */
struct pace_entry *pace_remove(struct pace *p, bool (*is_over)(const struct pace_entry *entry));
uint64_t pace_parked_bytes(struct pace *p);

#endif
