/* Frees the disk space of deleted ranges. RocksDB drops their entries when a compaction meets the
 * deletion. That needs further writes, and it may never choose the file with the deletion, because
 * others are cheaper to move. So a thread requests the compaction of ranges that are worth it.
 *
 * The entry 'c' has the large ranges, as pairs of struct range_key. After a restart, the space of
 * the others returns with the next purge. */
#include "base/check.h"
#include "base/error.h"
#include "store/rocksdb_impl.h"

enum {
    LEAST_BYTES = 16 << 20, /* the ranges are worth it from this size on, */
    LEAST_PART = 16,        /* or from this part of the store */
    BUSY_BYTES = 256 << 20, /* while RocksDB has other work, they must have this size, */
    BUSY_PART = 4,          /* and this part */
    REWRITE_TIMES = 4       /* a range is left out if it would rewrite this multiple of its size */
};

enum { BOTTOMMOST_FORCE_OPTIMIZED = 3 }; /* of RocksDB's BottommostLevelCompaction */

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
    if (range[1].one_bytes > range->one_bytes) {
        range->one_from = range[1].one_from;
        range->one_to = range[1].one_to;
        range->one_bytes = range[1].one_bytes;
    }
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

static void add(struct garbage *g, struct garbage_range range) {
    unsigned at = g->n++;
    for (; at > 0 && compare(&g->ranges[at - 1].from, &range.from) > 0; at--)
        g->ranges[at] = g->ranges[at - 1];
    g->ranges[at] = range;
    if (at > 0 && compare(&g->ranges[at - 1].to, &range.from) >= 0) merge(g, at - 1);
    if (g->n > GARBAGE_RANGES) merge(g, smallest_pair(g));
}

static uint64_t note(struct store_rocksdb *r, struct range_key from, struct range_key to) {
    struct garbage_range range = {.from = from, .to = to, .one_from = from, .one_to = to};
    range.bytes = range.one_bytes = size_of(r, &range);
    add(&r->garbage, range);
    return range.bytes;
}

static const char saved_key[1] = {'c'};

static void save(struct store_rocksdb *r) {
    const struct garbage *lists[] = {&r->garbage, &r->sinking};
    struct range_key keys[4 * GARBAGE_RANGES];
    size_t n = 0;
    char *text = NULL;
    for (int k = 0; k < 2; k++)
        for (unsigned i = 0; i < lists[k]->n; i++) {
            if (lists[k]->ranges[i].bytes < LEAST_BYTES) continue;
            keys[n++] = lists[k]->ranges[i].one_from;
            keys[n++] = lists[k]->ranges[i].one_to;
        }
    if (n == 0) return;
    rocksdb_put(r->db, r->write_options, saved_key, sizeof saved_key, (const char *)keys,
                n * sizeof *keys, &text);
    rocksdb_free(text); /* the next write reports it */
}

void rocks_note_garbage(struct store_rocksdb *r, char prefix, struct slice from, struct slice to) {
    if (note(r, key_of(prefix, from), key_of(prefix, to)) >= LEAST_BYTES) save(r);
}

/* The store may have been filled again since the range was saved. */
static bool is_still_deleted(const struct store_rocksdb *r, const struct range_key pair[2]) {
    struct rocks_iterator it;
    if (max_u64(pair[0].size_bytes, pair[1].size_bytes) > sizeof pair->bytes) return false;
    rocks_iterator_open(&it, r, (struct slice){pair[0].bytes, pair[0].size_bytes},
                        (struct slice){pair[1].bytes, pair[1].size_bytes}, false, false);
    bool is_empty = rocks_iterator_seek(&it, it.first, NULL) == REPLOG_NOT_FOUND;
    rocks_iterator_close(&it);
    return is_empty;
}

void rocks_load_garbage(struct store_rocksdb *r) {
    char *text = NULL;
    size_t bytes = 0;
    struct range_key *keys = (struct range_key *)rocksdb_get(r->db, r->read_options, saved_key,
                                                             sizeof saved_key, &bytes, &text);
    for (size_t i = 0; keys && i + 2 <= bytes / sizeof *keys; i += 2)
        if (is_still_deleted(r, keys + i)) (void)note(r, keys[i], keys[i + 1]);
    rocksdb_free(keys);
    rocksdb_free(text);
}

static bool is_working(const struct store_rocksdb *r) {
    return rocks_property(r, "rocksdb.num-immutable-mem-table") ||
           rocks_property(r, "rocksdb.num-running-compactions") ||
           rocks_property(r, "rocksdb.compaction-pending");
}

static bool is_enough(const struct store_rocksdb *r, uint64_t bytes, uint64_t total_bytes) {
    if (bytes >= BUSY_BYTES && bytes >= total_bytes / BUSY_PART) return true;
    return (bytes >= LEAST_BYTES || bytes > total_bytes / LEAST_PART) && !is_working(r);
}

static uint64_t bytes_of(const struct garbage *g) {
    uint64_t bytes = 0;
    for (unsigned i = 0; i < g->n; i++) bytes += g->ranges[i].bytes;
    return bytes;
}

/* Forgets what other compactions have freed. */
static void measure_again(struct store_rocksdb *r) {
    struct garbage *g = &r->garbage;
    unsigned n = 0;
    for (unsigned i = 0; i < g->n; i++) {
        struct garbage_range range = g->ranges[i];
        range.all_bytes = size_of(r, &range);
        if (range.bytes > range.all_bytes) range.bytes = range.all_bytes;
        if (range.bytes > 0) g->ranges[n++] = range;
    }
    g->n = n;
}

/* The deletion must be durable, and its own table must stay. That one has the first key of the
 * range, which is therefore left out. */
static replog_status drop_tables(struct store_rocksdb *r, struct garbage_range *range,
                                 replog_error *err) {
    char from[sizeof range->one_from.bytes + 1] = {0}, to[sizeof from], *text = NULL;
    size_t last = range->one_to.size_bytes - 1u;
    memcpy(from, range->one_from.bytes, range->one_from.size_bytes);
    /* RocksDB includes the end. */
    memset(to, 0xff, sizeof to);
    while (range->one_to.bytes[last] == 0) last--;
    memcpy(to, range->one_to.bytes, last);
    to[last] = (char)(range->one_to.bytes[last] - 1);
    rocksdb_flush(r->db, r->flush_options, &text);
    if (!text)
        rocksdb_delete_file_in_range(r->db, from, range->one_from.size_bytes + 1u, to, sizeof to,
                                     &text);
    if (text) return rocks_fail(err, text, "drop tables");
    range->one_bytes = 0;
    return REPLOG_OK;
}

replog_status rocks_drop_garbage(struct store_rocksdb *r, uint64_t *bytes, replog_error *err) {
    struct garbage *g = &r->garbage;
    replog_status status = REPLOG_OK;
    for (unsigned i = 0; status == REPLOG_OK && i < g->n; i++)
        if (g->ranges[i].one_bytes >= LEAST_BYTES) status = drop_tables(r, &g->ranges[i], err);
    measure_again(r);
    *bytes = bytes_of(g);
    return status;
}

/* Moves the ranges that are worth it to `sinking`. Small ones count together. */
static void choose(struct store_rocksdb *r, uint64_t total_bytes) {
    struct garbage *g = &r->garbage, kept = {0};
    if (!is_enough(r, bytes_of(g), total_bytes)) return;
    measure_again(r);
    uint64_t bytes = bytes_of(g);
    if (!is_enough(r, bytes, total_bytes)) return;
    for (const struct garbage_range *range = g->ranges; range < g->ranges + g->n; range++) {
        bool is_worth = range->bytes >= bytes / (2 * (uint64_t)GARBAGE_RANGES) &&
                        range->bytes >= range->all_bytes / REWRITE_TIMES;
        struct garbage *to = is_worth ? &r->sinking : &kept;
        to->ranges[to->n++] = *range;
    }
    *g = kept;
}

/* A compaction that fails counts as a background error of RocksDB, like its own ones. */
static void *sink(void *arg) {
    struct store_rocksdb *r = arg;
    const struct garbage *g = &r->sinking;
    rocksdb_compactoptions_t *options = rocksdb_compactoptions_create();
    rocksdb_compactoptions_set_exclusive_manual_compaction(options, 0); /* writes would stop */
    /* The last level may have old values, too, if a snapshot has needed them. */
    if (r->purge.is_running)
        rocksdb_compactoptions_set_bottommost_level_compaction(options, BOTTOMMOST_FORCE_OPTIMIZED);
    unsigned n = !r->purge.is_running || rocks_purge_check(r) ? g->n : 0;
    for (const struct garbage_range *range = g->ranges; range < g->ranges + n; range++)
        rocksdb_compact_range_opt(r->db, options, (const char *)range->from.bytes,
                                  range->from.size_bytes, (const char *)range->to.bytes,
                                  range->to.size_bytes);
    rocksdb_compactoptions_destroy(options);
    atomic_store(&r->has_sunk, true);
    return NULL;
}

static void choose_purge(struct store_rocksdb *r, uint64_t total_bytes) {
    const struct garbage_range all = {.from = {{PREFIX_USER}, 1}, .to = {{PREFIX_LOG + 1}, 1}};
    if (!rocks_purge_begin(r, total_bytes)) return;
    r->sinking.ranges[r->sinking.n++] = all;
}

replog_status rocks_sink_garbage(struct store_rocksdb *r, uint64_t total_bytes, bool has_room,
                                 replog_error *err) {
    if (r->sinking.n && !atomic_exchange(&r->has_sunk, false)) return REPLOG_OK;
    if (r->sinking.n) thread_join(r->sinker);
    r->sinking.n = 0;
    replog_status status = rocks_purge_end(r, err);
    if (status != REPLOG_OK) return status;
    if (has_room) choose_purge(r, total_bytes);
    if (r->garbage.n && !r->sinking.n) choose(r, total_bytes);
    if (r->sinking.n == 0) return REPLOG_OK;
    status = thread_start(&r->sinker, "garbage", sink, r, err);
    if (status != REPLOG_OK) (void)rocks_purge_end(r, NULL);
    for (; status != REPLOG_OK && r->sinking.n > 0; r->sinking.n--)
        add(&r->garbage, r->sinking.ranges[r->sinking.n - 1]);
    return status;
}

/* Only RocksDB's list of tables orders a deleted range before the keys that are put into it later:
 * a table may hold more of the range than it covers, and a compaction resets the seqs of the keys.
 * So without the list, the range would hide them. */
replog_status rocks_sink_cleared(struct store_rocksdb *r, replog_error *err) {
    if (r->is_damaged) return REPLOG_OK; /* a compaction would end the process */
    char *text = NULL;
    rocksdb_flush(r->db, r->flush_options, &text);
    if (text) return rocks_fail(err, text, "flush");
    const uint64_t errors = rocks_property(r, "rocksdb.background-errors");
    rocksdb_compactoptions_t *options = rocksdb_compactoptions_create();
    rocksdb_compactoptions_set_bottommost_level_compaction(options, BOTTOMMOST_FORCE_OPTIMIZED);
    rocksdb_compact_range_opt(r->db, options, NULL, 0, NULL, 0);
    rocksdb_compactoptions_destroy(options);
    r->is_cleared = errors != rocks_property(r, "rocksdb.background-errors");
    return r->is_cleared ? error_set(err, REPLOG_UNAVAILABLE, "store: a compaction has failed")
                         : REPLOG_OK;
}

void rocks_end_sinking(struct store_rocksdb *r) {
    if (r->sinking.n == 0) return;
    r->purge.is_cancelled = true;
    /* Closing would cancel a flush that the thread has begun. If this fails, more is replayed. */
    char *text = NULL;
    rocksdb_flush(r->db, r->flush_options, &text);
    rocksdb_free(text);
    rocksdb_cancel_all_background_work(r->db, 0);
    thread_join(r->sinker);
}
