/* histogram.h: a histogram of latencies with a precision of 1.6 % (1/64) and a fixed size. Not
 * thread-safe. */
#ifndef CLIENT_CLI_COMMON_HISTOGRAM_H
#define CLIENT_CLI_COMMON_HISTOGRAM_H

#include <stdint.h>

enum { HISTOGRAM_SUB_BITS = 6, HISTOGRAM_BUCKETS = (64 - HISTOGRAM_SUB_BITS + 1) << 6 };

struct histogram {
    uint64_t count, max;
    uint64_t buckets[HISTOGRAM_BUCKETS];
};

/* Returns the bucket of a value. Each value below 64 has its own bucket. From there on, each power
 * of two is divided into 64 buckets. */
static inline unsigned histogram_bucket(uint64_t value) {
    if (value < 1u << HISTOGRAM_SUB_BITS) return (unsigned)value;
    unsigned top = 63u - (unsigned)__builtin_clzll(value);
    unsigned shift = top - HISTOGRAM_SUB_BITS;
    return ((shift + 1) << HISTOGRAM_SUB_BITS) +
           (unsigned)((value >> shift) & ((1u << HISTOGRAM_SUB_BITS) - 1));
}

/* Returns the largest value in a bucket. */
static inline uint64_t histogram_bucket_max(unsigned bucket) {
    if (bucket < 1u << HISTOGRAM_SUB_BITS) return bucket;
    unsigned shift = (bucket >> HISTOGRAM_SUB_BITS) - 1;
    uint64_t sub = (bucket & ((1u << HISTOGRAM_SUB_BITS) - 1)) + (1u << HISTOGRAM_SUB_BITS);
    return (sub << shift) + ((1ull << shift) - 1);
}

static inline void histogram_add_many(struct histogram *h, uint64_t value, uint64_t n) {
    h->buckets[histogram_bucket(value)] += n;
    h->count += n;
    if (n && value > h->max) h->max = value;
}

static inline void histogram_add(struct histogram *h, uint64_t value) {
    histogram_add_many(h, value, 1);
}

/* Adds the values of `other` to `h`. */
static inline void histogram_merge(struct histogram *h, const struct histogram *other) {
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++) h->buckets[i] += other->buckets[i];
    h->count += other->count;
    if (other->max > h->max) h->max = other->max;
}

/* Returns a percentile, given in per mille: 990 returns the 99th percentile. Returns 0 if the
 * histogram is empty. */
static inline uint64_t histogram_at(const struct histogram *h, unsigned per_mille) {
    uint64_t want = (h->count * per_mille + 999) / 1000, seen = 0;
    for (unsigned i = 0; h->count && i < HISTOGRAM_BUCKETS; i++) {
        seen += h->buckets[i];
        if (seen >= want && seen) {
            uint64_t most = histogram_bucket_max(i);
            return most < h->max ? most : h->max;
        }
    }
    return 0;
}

#endif
