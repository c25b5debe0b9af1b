/* Frees the disk space of deleted ranges. RocksDB drops their entries when a compaction meets the
 * deletion, which needs further writes, and does not take their size into account. So ranges that
 * are worth it are marked for compaction, again and again, until the deletion has sunk to the last
 * level.
 *
 * A step waits until RocksDB has nothing else to do. A store that is never idle compacts anyway.
 * The ranges are not saved: after a restart, their space returns with later writes. */
#include "base/check.h"
#include "store/rocksdb_impl.h"

enum {
    LEAST_BYTES = 16 << 20, /* a range is worth it from this size on, */
    LEAST_PART = 16,        /* or from this part of the store, */
    REWRITE_TIMES = 4       /* unless it has to rewrite this multiple of its size */
};

static struct range_key key_of(char prefix, struct slice key) {
    struct range_key made = {.bytes = {(uint8_t)prefix},
                             .size_bytes = (uint8_t)(1 + key.size_bytes)};
    CHECK(key.size_bytes <= STORE_RANGE_KEY_BYTES);
    memcpy(made.bytes + 1, key.data, key.size_bytes);
    return made;
}

static int compare(const struct range_key *a, const struct range_key *b) {
    return slice_compare((struct slice){a->bytes, a->size_bytes},
                         (struct slice){b->bytes, b->size_bytes});
}

/* Returns the size of a range in the files, including deleted entries. */
static uint64_t size_of(const struct store_rocksdb *r, const struct garbage_range *range) {
    const char *from = (const char *)range->from.bytes, *to = (const char *)range->to.bytes;
    size_t from_bytes = range->from.size_bytes, to_bytes = range->to.size_bytes;
    uint64_t bytes = 0;
    char *text = NULL;
    rocksdb_approximate_sizes(r->db, 1, &from, &from_bytes, &to, &to_bytes, &bytes, &text);
    rocksdb_free(text);
    return bytes;
}

/* Unites a range with the next one. */
static void merge(struct garbage *g, unsigned i) {
    struct garbage_range *range = &g->ranges[i];
    if (compare(&range[1].to, &range->to) > 0) range->to = range[1].to;
    range->bytes += range[1].bytes;
    memmove(range + 1, range + 2, (--g->n - i - 1) * sizeof *range);
}

/* Returns the first of the two neighbours that are smallest together. */
static unsigned smallest_pair(const struct garbage *g) {
    unsigned best = 0;
    for (unsigned i = 1; i + 1 < g->n; i++)
        if (g->ranges[i].bytes + g->ranges[i + 1].bytes <
            g->ranges[best].bytes + g->ranges[best + 1].bytes)
            best = i;
    return best;
}

void rocks_note_garbage(struct store_rocksdb *r, char prefix, struct slice from, struct slice to) {
    struct garbage *g = &r->garbage;
    struct garbage_range range = {key_of(prefix, from), key_of(prefix, to), 0};
    range.bytes = size_of(r, &range);
    unsigned at = g->n++;
    for (; at > 0 && compare(&g->ranges[at - 1].from, &range.from) > 0; at--)
        g->ranges[at] = g->ranges[at - 1];
    g->ranges[at] = range;
    if (at > 0 && compare(&g->ranges[at - 1].to, &range.from) >= 0) merge(g, at - 1);
    if (g->n > GARBAGE_RANGES) merge(g, smallest_pair(g));
}

/* Moves the ranges that are worth it to `sinking`. Small ones count together. */
static void choose(struct store_rocksdb *r, uint64_t total_bytes) {
    struct garbage *g = &r->garbage, kept = {0};
    uint64_t bytes = 0;
    for (unsigned i = 0; i < g->n; i++) bytes += g->ranges[i].bytes;
    if (bytes < LEAST_BYTES && bytes <= total_bytes / LEAST_PART) return;
    for (unsigned i = 0; i < g->n; i++) {
        struct garbage_range range = g->ranges[i];
        uint64_t now_bytes = size_of(r, &range);
        if (range.bytes > now_bytes) range.bytes = now_bytes;
        bool is_worth = range.bytes >= bytes / (2 * (uint64_t)GARBAGE_RANGES) &&
                        range.bytes >= now_bytes / REWRITE_TIMES;
        struct garbage *to = is_worth ? &r->sinking : &kept;
        if (range.bytes > 0) to->ranges[to->n++] = range;
    }
    *g = kept;
    r->n_steps = 0;
}

static bool is_working(const struct store_rocksdb *r) {
    return rocks_property(r, "rocksdb.num-immutable-mem-table") ||
           rocks_property(r, "rocksdb.num-running-compactions") ||
           rocks_property(r, "rocksdb.compaction-pending");
}

replog_status rocks_sink_garbage(struct store_rocksdb *r, unsigned n_levels, uint64_t total_bytes,
                                 bool *is_busy, replog_error *err) {
    struct garbage *g = &r->sinking;
    *is_busy = g->n > 0;
    if (is_working(r)) return REPLOG_OK;
    if (r->n_steps > n_levels + 1) g->n = 0;
    if (g->n == 0) choose(r, total_bytes);
    *is_busy = g->n > 0;
    if (g->n == 0) return REPLOG_OK;
    if (r->n_steps++ == 0) return rocks_start_flush(r, err);
    char *text = NULL;
    for (const struct garbage_range *range = g->ranges; range < g->ranges + g->n && !text; range++)
        rocksdb_suggest_compact_range(r->db, (const char *)range->from.bytes,
                                      range->from.size_bytes, (const char *)range->to.bytes,
                                      range->to.size_bytes, &text);
    return text ? rocks_fail(r, err, text, "compact") : REPLOG_OK;
}
