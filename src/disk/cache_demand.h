/* cache_demand.h: decides which writes pass the page cache. A direct write costs less processor
 * time, but each later reader then costs bandwidth of the disk. So large writes use the cache while
 * readers take new records from the files. Thread-safe; all zero at first. */
#ifndef DISK_CACHE_DEMAND_H
#define DISK_CACHE_DEMAND_H

#include <stdatomic.h>

#include "base/bytes.h"

enum {
    CACHE_DEMAND_LEAST_BYTES = 128 << 10, /* of a write: smaller ones need a low latency */
    CACHE_DEMAND_TIMES = 8,               /* bytes that are cached for each one that was read */
    CACHE_DEMAND_MOST_BYTES = 256 << 20   /* that are cached after the last reader has left */
};

struct cache_demand {
    _Atomic int64_t bytes;
};

/* Counts bytes that a reader has taken from a file, whether the page cache had them or not. */
static inline void cache_demand_add(struct cache_demand *d, uint64_t read_bytes) {
    if (atomic_load_explicit(&d->bytes, memory_order_relaxed) < CACHE_DEMAND_MOST_BYTES)
        atomic_fetch_add(&d->bytes, (int64_t)(CACHE_DEMAND_TIMES * read_bytes));
}

/* Returns true if a write of this size should pass the page cache, and counts it then. */
static inline bool cache_demand_take(struct cache_demand *d, uint64_t write_bytes) {
    if (write_bytes < CACHE_DEMAND_LEAST_BYTES || atomic_load(&d->bytes) <= 0) return false;
    atomic_fetch_sub(&d->bytes, (int64_t)write_bytes);
    return true;
}

#endif
