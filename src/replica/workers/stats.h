/* stats.h: the counters of a replica, for /metrics. Thread-safe. */
#ifndef REPLICA_WORKERS_STATS_H
#define REPLICA_WORKERS_STATS_H

#include <stdatomic.h>
#include <stdint.h>

enum { STATS_BUCKETS = 19, STATS_FIRST_BOUND_US = 50 };

/* Durations. Each one is counted in a single bucket: the counters are not cumulative. */
struct stats_histogram {
    _Atomic uint64_t buckets[STATS_BUCKETS], sum_ns;
};

struct replica_stats {
    struct stats_histogram sync; /* fdatasync of the log */
    /* Appends that this member has committed as leader: from the turn of the run loop that takes
     * the request to the turn that replies. */
    struct stats_histogram append;
    _Atomic uint64_t turn_ns; /* for which turns have held the lock of the run loop */
    /* The file system of the log, and the limit for space_low, when the writer checked last. All
     * are unknown while disk_total_bytes is 0. */
    _Atomic uint64_t disk_free_bytes, disk_reserve_bytes, disk_total_bytes;
    _Atomic uint64_t store_room_bytes; /* store_ops.room_bytes, when it was measured last */
    /* Writes to the log, the core's WRITE effects that they combine, and their bytes. */
    _Atomic uint64_t groups, group_writes, group_bytes;
    _Atomic uint64_t requests, requests_refused; /* refused: the event queue was full */
    _Atomic uint64_t feeds, feed_bytes;          /* from log files, for followers that lag */
    _Atomic uint64_t store_read_bytes;           /* from log files, for the store */
    /* The cost (apply_cost_of) of the applied blocks with keys, and the time that they took. */
    _Atomic uint64_t store_cost, store_busy_ns;
    _Atomic uint64_t peer_messages_in, peer_messages_out, peer_reconnects;
    _Atomic uint64_t scrubbed_bytes, scrubbed_store_bytes, scrub_errors;
    /* The present round of the scrub; scrub_total_bytes is 0 between two rounds. */
    _Atomic uint64_t scrub_done_bytes, scrub_total_bytes;
    /* clock_mono_ms() when the last complete round ended, or else at the first start; may be
     * negative. has_scrubbed: there was such a round. */
    _Atomic int64_t scrubbed_ms;
    atomic_bool has_scrubbed;
    _Atomic uint64_t repairs, repaired_bytes; /* of holes in the history */
    _Atomic uint64_t copied_bytes;            /* received to fill the store */
    _Atomic uint64_t certificate_expires_s;   /* since 1970; 0: no TLS */
    atomic_bool has_wal_aside;  /* it waits for a cluster, and its earlier WAL does not open */
    atomic_bool has_lost_state; /* a table is damaged, and no member can give those entries */
    atomic_bool cannot_open_kafka;
    atomic_bool has_invalid_access_file;
    atomic_bool has_undecodable_batch; /* see invalid_batches.h */
};

static inline void stats_add(_Atomic uint64_t *counter, uint64_t n) {
    atomic_fetch_add_explicit(counter, n, memory_order_relaxed);
}
static inline uint64_t stats_get(const _Atomic uint64_t *counter) {
    return atomic_load_explicit(counter, memory_order_relaxed);
}
/* Returns the upper bound of a bucket, which is inclusive. The last bucket has none. */
static inline uint64_t stats_bound_us(unsigned bucket) {
    return (uint64_t)STATS_FIRST_BOUND_US << bucket;
}
/* Counts one duration. */
static inline void stats_observe(struct stats_histogram *histogram, uint64_t duration_ns) {
    uint64_t first_ns = stats_bound_us(0) * 1000;
    unsigned i = 0;
    if (duration_ns > first_ns) i = 64 - (unsigned)__builtin_clzll((duration_ns - 1) / first_ns);
    stats_add(&histogram->buckets[i < STATS_BUCKETS ? i : STATS_BUCKETS - 1], 1);
    stats_add(&histogram->sum_ns, duration_ns);
}

#endif
