/* The store in RocksDB. Its only column family holds these keys:
 *
 *   'a'        the applied seq (8 bytes, little-endian)
 *   'b'        see rocksdb_purge.c
 *   'c'        see rocksdb_garbage.c
 *   'd' KEY    a user key: seq of the record that wrote it (8 bytes), value
 *   'l' KEY    an entry of the named logs, with a seq like a user key
 *   'm' KEY    a meta entry
 *
 * RocksDB's own write-ahead log is disabled. After a crash the store has the state of the last
 * completed flush. A write batch is never split between memtables, and memtables are flushed in
 * order, so this state always ends with a whole batch and has the matching applied seq. Closing
 * flushes as well (RocksDB's default), so there is nothing to replay after a clean shutdown. */
#include "store/store.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "store/rocksdb_impl.h"

enum {
    DEFAULT_WRITE_BUFFER_BYTES = 16 << 20,
    DEFAULT_BLOCK_CACHE_BYTES = 16 << 20,
    WRITE_BUFFERS = 2,
    BACKGROUND_THREADS = 2, /* one flush and one compaction */
    OPEN_FILES = 512,       /* opening one costs several reads */
    SMALLEST_FILE_BYTES =
        16 << 20,         /* in the two levels after level 0; it doubles with each further one */
    BEHIND_TIMES = 4,     /* a level is behind with this multiple of its planned size */
    CACHE_SHARD_BITS = 2, /* a block that is larger than a shard is never cached */
    TABLE_FORMAT = 5,     /* the default rises with RocksDB; older versions cannot read it */
    OPEN_BYTES = 1 << 20, /* more than RocksDB writes while it opens a store */
    INFO_LOG_FILES = 2,
    INFO_LOG_BYTES = 1 << 20,
    MANIFEST_BYTES = 4 << 20,
    SMALL_KEY_BYTES = 512,
    SORT_FROM_OPS = 256, /* sorting fewer costs as much as it saves */
    PERSISTED_TIER = 2,  /* RocksDB's ReadTier::kPersistedTier: reads skip the memtables */
    LEVEL_HEADER = 5     /* RocksDB's InfoLogLevel::HEADER_LEVEL */
};

static const char applied_key[1] = {KEY_OF_APPLIED};

/* ---- Writing */
static char prefix_of(enum store_op_type type) {
    if (type == STORE_PUT || type == STORE_DELETE) return PREFIX_USER;
    return type == STORE_META_PUT || type == STORE_META_DELETE ? PREFIX_META : PREFIX_LOG;
}

/* Deletes everything but the applied seq and the range that `op` spares. */
static void add_clear(rocksdb_writebatch_t *batch, const struct store_op *op) {
    const char first = PREFIX_USER, end = PREFIX_META + 1;
    char from[1 + STORE_RANGE_KEY_BYTES] = {PREFIX_LOG}, to[sizeof from] = {PREFIX_LOG};
    rocksdb_writebatch_delete(batch, "c", 1);
    if (op->value.size_bytes == 0) {
        rocksdb_writebatch_delete_range(batch, &first, 1, &end, 1);
        return;
    }
    memcpy(from + 1, op->key.data, op->key.size_bytes);
    memcpy(to + 1, op->value.data, op->value.size_bytes);
    rocksdb_writebatch_delete_range(batch, &first, 1, from, 1 + op->key.size_bytes);
    rocksdb_writebatch_delete_range(batch, to, 1 + op->value.size_bytes, &end, 1);
}

static void add_op(rocksdb_writebatch_t *batch, const struct store_op *op) {
    if (op->type == STORE_CLEAR) {
        add_clear(batch, op);
        return;
    }
    const char prefix = prefix_of(op->type);
    bool meta = prefix == PREFIX_META;
    const char *key[2] = {&prefix, (const char *)op->key.data};
    size_t key_bytes[2] = {1, op->key.size_bytes};
    int key_parts = op->key.size_bytes ? 2 : 1;
    if (op->type == STORE_LOG_DELETE_RANGE) {
        const char *end[2] = {&prefix, (const char *)op->value.data};
        size_t end_bytes[2] = {1, op->value.size_bytes};
        rocksdb_writebatch_delete_rangev(batch, 2, key, key_bytes, end, end_bytes);
        /* RocksDB before 8.1 ends a table only at a single key. One table with two ranges would
         * span all between them, and its compaction would rewrite that. */
        if (slice_compare(op->key, op->value) < 0)
            rocksdb_writebatch_deletev(batch, 2, key, key_bytes);
        return;
    }
    if (op->type == STORE_DELETE || op->type == STORE_META_DELETE || op->type == STORE_LOG_DELETE) {
        rocksdb_writebatch_deletev(batch, key_parts, key, key_bytes);
        return;
    }
    uint8_t seq[SEQ_BYTES];
    put_u64(seq, op->seq);
    const char *value[3] = {(const char *)seq, (const char *)op->value.data,
                            (const char *)op->tail.data};
    size_t value_bytes[3] = {SEQ_BYTES, op->value.size_bytes, op->tail.size_bytes};
    /* Meta entries are stored without a seq. */
    int skip = meta ? 1 : 0, value_parts = (op->tail.size_bytes    ? 3
                                            : op->value.size_bytes ? 2
                                                                   : 1) -
                                           skip;
    rocksdb_writebatch_putv(batch, key_parts, key, key_bytes, value_parts, value + skip,
                            value_bytes + skip);
}

static bool is_sortable(const struct store_op *op) {
    return op->type == STORE_PUT || op->type == STORE_DELETE || op->type == STORE_LOG_PUT ||
           op->type == STORE_LOG_DELETE;
}

struct sorted_op {
    const struct store_op *op;
};

/* Operations on one key keep their order. */
static int by_key(const void *left, const void *right) {
    const struct store_op *a = ((const struct sorted_op *)left)->op;
    const struct store_op *b = ((const struct sorted_op *)right)->op;
    int order = slice_compare(a->key, b->key);
    return order ? order : (a > b) - (a < b);
}

static bool is_replaced(const struct store_op *op, const struct store_op *next) {
    return prefix_of(op->type) == prefix_of(next->type) && slice_compare(op->key, next->key) == 0;
}

/* Adds the leading operations on single keys in the order of these keys, if they are many. Each
 * search of the write buffer then finds most of its path in the processor's cache, and only the
 * last operation on a key is needed. Returns the number of these operations.
 *
 * Do not add memtable_insert_with_hint_prefix_extractor: before RocksDB 9.2, keys and deleted
 * ranges share its hints, which corrupts the write buffer. */
static size_t add_sorted(rocksdb_writebatch_t *batch, const struct store_op *ops, size_t n_all) {
    size_t n = 0;
    while (n < n_all && is_sortable(&ops[n])) n++;
    struct sorted_op *sorted = n >= SORT_FROM_OPS ? malloc(n * sizeof *sorted) : NULL;
    if (!sorted) return 0;
    for (size_t i = 0; i < n; i++) sorted[i].op = &ops[i];
    qsort(sorted, n, sizeof *sorted, by_key);
    for (size_t i = 0; i < n; i++)
        if (i + 1 == n || !is_replaced(sorted[i].op, sorted[i + 1].op)) add_op(batch, sorted[i].op);
    free(sorted);
    return n;
}

static replog_status rocks_write(struct store *s, const struct store_op *ops, size_t n,
                                 uint64_t applied_seq, replog_error *err) {
    struct store_rocksdb *r = rocks_of(s);
    const bool clears = n > 0 && ops->type == STORE_CLEAR;
    replog_status status = r->is_cleared && !clears ? rocks_sink_cleared(r, err) : REPLOG_OK;
    if (status != REPLOG_OK) return status;
    rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
    bool deletes = false;
    rocksdb_set_perf_level(rocksdb_disable); /* or this thread counts each comparison of keys */
    size_t n_added = n >= SORT_FROM_OPS ? add_sorted(batch, ops, n) : 0;
    for (size_t i = 0; i < n; i++) {
        if (i >= n_added) add_op(batch, &ops[i]);
        deletes |= ops[i].type == STORE_LOG_DELETE || ops[i].type == STORE_LOG_DELETE_RANGE;
    }
    uint8_t applied[SEQ_BYTES];
    put_u64(applied, applied_seq);
    /* A store that is being filled receives its keys in order. RocksDB then only moves files
     * instead of merging them, unless each file has this key, too. */
    if (applied_seq != atomic_load(&r->applied))
        rocksdb_writebatch_put(batch, applied_key, sizeof applied_key, (const char *)applied,
                               sizeof applied);
    char *text = NULL;
    if (deletes) status = rocks_purge_before_deletion(r, err);
    if (status == REPLOG_OK) rocksdb_write(r->db, r->write_options, batch, &text);
    rocksdb_writebatch_destroy(batch);
    if (status != REPLOG_OK) return status;
    if (text) return rocks_fail(err, text, "write");
    atomic_store(&r->applied, applied_seq);
    r->is_cleared = clears;
    if (clears) r->garbage.n = 0; /* these keys may return */
    for (size_t i = 0; deletes && i < n; i++)
        if (ops[i].type == STORE_LOG_DELETE_RANGE)
            rocks_note_garbage(r, PREFIX_LOG, ops[i].key, ops[i].value);
    return REPLOG_OK;
}

static replog_status rocks_flush(struct store *s, uint64_t *durable_seq, replog_error *err) {
    struct store_rocksdb *r = rocks_of(s);
    /* Read before the flush, which may not include concurrent writes. */
    uint64_t sample = atomic_load(&r->applied),
             errors = rocks_property(r, "rocksdb.background-errors");
    char *text = NULL;
    rocksdb_flush(r->db, r->flush_options, &text);
    if (text) return rocks_fail(err, text, "flush");
    atomic_store(&r->solved_errors, errors);
    *durable_seq = sample;
    return REPLOG_OK;
}

static replog_status read_applied(struct store_rocksdb *r, const rocksdb_readoptions_t *options,
                                  uint64_t *seq, replog_error *err) {
    char *text = NULL;
    size_t size_bytes = 0;
    char *bytes = rocksdb_get(r->db, options, applied_key, sizeof applied_key, &size_bytes, &text);
    *seq = 0;
    if (text) return rocks_fail(err, text, "read the applied seq");
    if (!bytes) return REPLOG_OK; /* a new store */
    replog_status status = REPLOG_OK;
    if (size_bytes == SEQ_BYTES)
        *seq = get_u64((const uint8_t *)bytes);
    else
        status = error_set(err, REPLOG_DATA_LOSS, "store: applied seq has %zu bytes, expected %d",
                           size_bytes, (int)SEQ_BYTES);
    rocksdb_free(bytes);
    return status;
}

static replog_status rocks_poll_flush(struct store *s, uint64_t seq, uint64_t *durable_seq,
                                      replog_error *err) {
    struct store_rocksdb *r = rocks_of(s);
    if (rocks_property(r, "rocksdb.background-errors") != atomic_load(&r->solved_errors))
        return error_set(err, REPLOG_UNAVAILABLE, "store: a flush or a compaction has failed");
    replog_status status = read_applied(r, r->durable_options, durable_seq, err);
    return status || *durable_seq >= seq ? status : rocks_start_flush(r, err);
}

/* ---- Reading */
static replog_status read_value(const char *bytes, size_t size_bytes, struct buffer *value,
                                uint64_t *seq, replog_error *err) {
    if (size_bytes < SEQ_BYTES)
        return error_set(err, REPLOG_DATA_LOSS,
                         "store: entry of %zu bytes is too short for its seq", size_bytes);
    if (value) buffer_append(value, bytes + SEQ_BYTES, size_bytes - SEQ_BYTES);
    if (value && value->failed)
        return error_no_memory(err, "a value of %zu bytes", size_bytes - SEQ_BYTES);
    *seq = get_u64((const uint8_t *)bytes);
    return REPLOG_OK;
}

static replog_status get(struct store_rocksdb *r, const rocksdb_readoptions_t *options, char prefix,
                         struct slice key, struct buffer *value, uint64_t *seq, replog_error *err) {
    char small[SMALL_KEY_BYTES], *prefixed = small;
    if (key.size_bytes >= sizeof small) prefixed = malloc(key.size_bytes + 1);
    if (!prefixed) return error_no_memory(err, "a key of %zu bytes", key.size_bytes);
    prefixed[0] = prefix;
    if (key.size_bytes) memcpy(prefixed + 1, key.data, key.size_bytes);
    char *text = NULL;
    rocksdb_set_perf_level(rocksdb_disable);
    rocksdb_pinnableslice_t *found =
        rocksdb_get_pinned(r->db, options, prefixed, key.size_bytes + 1, &text);
    if (prefixed != small) free(prefixed);
    if (text) return rocks_fail(err, text, "get");
    if (!found) return error_set(err, REPLOG_NOT_FOUND, "no such key");
    size_t size_bytes = 0;
    const char *bytes = rocksdb_pinnableslice_value(found, &size_bytes);
    replog_status status = read_value(bytes, size_bytes, value, seq, err);
    rocksdb_pinnableslice_destroy(found);
    return status;
}

static replog_status rocks_get(struct store *s, struct slice key, struct buffer *value,
                               uint64_t *seq, replog_error *err) {
    return get(rocks_of(s), rocks_of(s)->read_options, PREFIX_USER, key, value, seq, err);
}

static replog_status rocks_get_log(struct store *s, struct slice key, struct buffer *value,
                                   uint64_t *seq, replog_error *err) {
    return get(rocks_of(s), rocks_of(s)->read_options, PREFIX_LOG, key, value, seq, err);
}

static replog_status rocks_get_logs(struct store *s, const struct store_lookup *lookup,
                                    uint64_t *applied_seq, replog_error *err) {
    struct store_rocksdb *r = rocks_of(s);
    const rocksdb_snapshot_t *snapshot = rocksdb_create_snapshot(r->db);
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    rocksdb_readoptions_set_snapshot(options, snapshot);
    struct buffer whole = {0}, value = {0};
    replog_status status = read_applied(r, options, applied_seq, err);
    for (struct slice key; status == REPLOG_OK && lookup->next(lookup->user, &key);) {
        uint64_t seq = 0;
        buffer_clear(&whole);
        buffer_clear(&value);
        buffer_append(&whole, lookup->prefix.data, lookup->prefix.size_bytes);
        buffer_append(&whole, key.data, key.size_bytes);
        key = (struct slice){whole.data, whole.size_bytes};
        status = whole.failed ? error_no_memory(err, "a key")
                              : get(r, options, PREFIX_LOG, key, &value, &seq, err);
        if (status == REPLOG_OK || status == REPLOG_NOT_FOUND)
            status =
                lookup->take(lookup->user, (struct slice){value.data, value.size_bytes}, seq, err);
    }
    buffer_free(&whole);
    buffer_free(&value);
    rocksdb_readoptions_destroy(options);
    rocksdb_release_snapshot(r->db, snapshot);
    return status;
}

typedef replog_status (*entry_fn)(struct slice key, struct slice value, void *user,
                                  replog_error *err);

/* Calls fn for each entry whose key begins with `prefix`, in key order, without that prefix. */
static replog_status walk(struct store_rocksdb *r, char prefix, entry_fn fn, void *user,
                          replog_error *err) {
    const uint8_t first = (uint8_t)prefix, end = (uint8_t)(prefix + 1);
    struct rocks_iterator it;
    rocks_iterator_open(&it, r, (struct slice){&first, 1}, (struct slice){&end, 1}, true, false);
    replog_status status = rocks_iterator_seek(&it, it.first, err);
    while (status == REPLOG_OK) {
        status = fn((struct slice){it.key.data + 1, it.key.size_bytes - 1}, it.value, user, err);
        if (status == REPLOG_OK) status = rocks_iterator_next(&it, err);
    }
    rocks_iterator_close(&it);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

struct meta_call {
    void (*fn)(struct slice key, struct slice value, void *user);
    void *user;
};

static replog_status on_meta(struct slice key, struct slice value, void *user, replog_error *err) {
    (void)err;
    const struct meta_call *call = user;
    call->fn(key, value, call->user);
    return REPLOG_OK;
}

static replog_status rocks_meta_each(struct store *s,
                                     void (*fn)(struct slice key, struct slice value, void *user),
                                     void *user, replog_error *err) {
    struct meta_call call = {fn, user};
    return walk(rocks_of(s), PREFIX_META, on_meta, &call, err);
}

struct user_call {
    void (*fn)(struct slice key, uint64_t seq, struct slice value, void *user);
    void *user;
};

static replog_status on_user(struct slice key, struct slice value, void *user, replog_error *err) {
    const struct user_call *call = user;
    if (value.size_bytes < SEQ_BYTES)
        return error_set(err, REPLOG_DATA_LOSS,
                         "store: entry of %zu bytes is too short for its seq", value.size_bytes);
    struct slice rest = {value.data + SEQ_BYTES, value.size_bytes - SEQ_BYTES};
    call->fn(key, get_u64(value.data), rest, call->user);
    return REPLOG_OK;
}

static replog_status rocks_each(struct store *s,
                                void (*fn)(struct slice key, uint64_t seq, struct slice value,
                                           void *user),
                                void *user, replog_error *err) {
    struct user_call call = {fn, user};
    return walk(rocks_of(s), PREFIX_USER, on_user, &call, err);
}

struct store_scan {
    struct rocks_iterator iterator;
    bool is_started, is_reversed;
    bool is_ahead;    /* the entry at the iterator is still to be returned */
    uint8_t bounds[]; /* the first key, and the end, which the iterator points to */
};

static struct slice put_bound(uint8_t *bound, char prefix, struct slice key) {
    bound[0] = (uint8_t)prefix;
    if (key.size_bytes) memcpy(bound + 1, key.data, key.size_bytes);
    return (struct slice){bound, key.size_bytes + 1};
}

/* Returns NULL if out of memory. */
static struct store_scan *scan_new(const struct store_rocksdb *r, const struct store_range *range) {
    static const struct store_range all;
    char prefix = range && range->is_of_logs ? PREFIX_LOG : PREFIX_USER;
    char end_prefix = (char)(!range ? PREFIX_META + 1 : prefix + !range->to.size_bytes);
    if (!range) range = &all;
    struct store_scan *scan =
        calloc(1, sizeof *scan + range->from.size_bytes + range->to.size_bytes + 2);
    if (!scan) return NULL;
    scan->is_reversed = range->is_reversed;
    struct slice first = put_bound(scan->bounds, prefix, range->from);
    struct slice end = put_bound(scan->bounds + first.size_bytes, end_prefix, range->to);
    rocks_iterator_open(&scan->iterator, r, first, end, !range->may_skip_damage,
                        range->fills_cache);
    return scan;
}

static void rocks_scan_close(struct store_scan *scan) {
    if (!scan) return;
    rocks_iterator_close(&scan->iterator);
    free(scan);
}

/* A seek reads the first block of every table, so damage in one of them would fail all scans. A get
 * stops at the newest table, but needs a snapshot. */
static replog_status seek_applied(struct store_rocksdb *r, struct rocks_iterator *it, uint64_t *seq,
                                  replog_error *err) {
    const struct slice key = {(const uint8_t *)applied_key, sizeof applied_key};
    replog_status status = rocks_iterator_seek(it, key, err);
    if (status == REPLOG_DATA_LOSS) {
        rocks_iterator_pin(it);
        return read_applied(r, it->options, seq, err);
    }
    bool is_there =
        !status && slice_compare(it->key, key) == 0 && it->value.size_bytes == SEQ_BYTES;
    *seq = is_there ? get_u64(it->value.data) : 0;
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status rocks_scan_open(struct store *s, const struct store_range *range,
                                     struct store_scan **scan, uint64_t *applied_seq,
                                     replog_error *err) {
    struct store_scan *made = scan_new(rocks_of(s), range);
    if (!made) return error_no_memory(err, "a scan of the store");
    replog_status status = seek_applied(rocks_of(s), &made->iterator, applied_seq, err);
    if (status == REPLOG_OK)
        *scan = made;
    else
        rocks_scan_close(made);
    return status;
}

static replog_status rocks_scan_next(struct store_scan *scan, struct store_op *entry,
                                     replog_error *err) {
    struct rocks_iterator *it = &scan->iterator;
    replog_status status = scan->is_ahead      ? REPLOG_OK
                           : scan->is_started  ? rocks_iterator_next(it, err)
                           : scan->is_reversed ? rocks_iterator_seek_last(it, err)
                                               : rocks_iterator_seek(it, it->first, err);
    scan->is_started = true;
    scan->is_ahead = false;
    if (status != REPLOG_OK) return status;
    size_t key_bytes = it->key.size_bytes, value_bytes = it->value.size_bytes;
    const uint8_t *key = it->key.data, *value = it->value.data;
    bool is_meta = key[0] == PREFIX_META;
    if (!is_meta && value_bytes < SEQ_BYTES)
        return error_set(err, REPLOG_DATA_LOSS,
                         "store: entry of %zu bytes is too short for its seq", value_bytes);
    size_t skip = is_meta ? 0 : SEQ_BYTES;
    *entry = (struct store_op){.type = is_meta                ? STORE_META_PUT
                                       : key[0] == PREFIX_LOG ? STORE_LOG_PUT
                                                              : STORE_PUT,
                               .seq = is_meta ? 0 : get_u64(value),
                               .key = {key + 1, key_bytes - 1},
                               .value = {value + skip, value_bytes - skip}};
    return REPLOG_OK;
}

static replog_status rocks_scan_rewind(struct store_scan *scan, const struct store_op *last,
                                       replog_error *err) {
    uint8_t *bytes = malloc(last->key.size_bytes + 1);
    if (!bytes) return error_no_memory(err, "a key of %zu bytes", last->key.size_bytes);
    struct slice key = put_bound(bytes, prefix_of(last->type), last->key);
    replog_status status = rocks_iterator_seek(&scan->iterator, key, err);
    scan->is_started = true;
    bool is_there = status == REPLOG_OK && slice_compare(scan->iterator.key, key) == 0;
    scan->is_ahead = status == REPLOG_OK && !is_there;
    free(bytes);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return status;
    return is_there ? REPLOG_OK : error_set(err, REPLOG_INVALID_ARGUMENT, "no such entry");
}

static uint64_t rocks_applied(const struct store *s) {
    return atomic_load(&rocks_of(s)->applied);
}

static uint64_t number_after(const char *text, const char *label) {
    const char *at = text ? strstr(text, label) : NULL;
    return at ? strtoull(at + strlen(label), NULL, 10) : 0;
}

static uint64_t rocks_content_bytes(const struct store *s) {
    rocksdb_t *db = rocks_of(s)->db;
    uint64_t bytes = 0;
    (void)rocksdb_property_int(db, "rocksdb.cur-size-all-mem-tables", &bytes);
    char *tables = rocksdb_property_value(db, "rocksdb.aggregated-table-properties");
    bytes += number_after(tables, "raw key size=") + number_after(tables, "raw value size=");
    rocksdb_free(tables);
    return bytes;
}

static uint64_t rocks_range_bytes(const struct store *s, struct slice from, struct slice to) {
    uint8_t bounds[2][1 + STORE_RANGE_KEY_BYTES];
    const char *first = (const char *)bounds[0], *end = (const char *)bounds[1];
    size_t first_bytes = put_bound(bounds[0], PREFIX_LOG, from).size_bytes;
    size_t end_bytes = put_bound(bounds[1], PREFIX_LOG, to).size_bytes;
    uint64_t bytes = 0;
    char *text = NULL;
    rocksdb_approximate_sizes(rocks_of(s)->db, 1, &first, &first_bytes, &end, &end_bytes, &bytes,
                              &text);
    rocksdb_free(text);
    return bytes;
}

static uint64_t rocks_memory_bytes(const struct store *s) {
    return rocks_of(s)->memory_bytes;
}

/* ---- Opening and closing */
static void rocks_close(struct store *s) {
    struct store_rocksdb *r = rocks_of(s);
    rocks_end_sinking(r);
    if (r->db) rocksdb_close(r->db);
    if (r->is_temporary) rocks_remove_intact(r->dir);
    rocks_close_damaged(&r->damaged);
    if (r->flush_options) rocksdb_flushoptions_destroy(r->flush_options);
    if (r->start_options) rocksdb_flushoptions_destroy(r->start_options);
    if (r->durable_options) rocksdb_readoptions_destroy(r->durable_options);
    if (r->read_options) rocksdb_readoptions_destroy(r->read_options);
    if (r->write_options) rocksdb_writeoptions_destroy(r->write_options);
    if (r->cache) rocksdb_cache_destroy(r->cache);
    if (r->options) rocksdb_options_destroy(r->options);
    free(r);
}

/* Creates the directory and makes its name durable: otherwise a crash could lose the whole store.
 * Syncs the parent even if the directory exists, because its creator may have crashed before
 * that. */
static replog_status make_dir(const char *dir, replog_error *err) {
    bool created = mkdir(dir, 0750) == 0, existed = !created && errno == EEXIST;
    if (!created && !existed) return error_errno(err, errno, "create directory %s", dir);
    size_t length = strlen(dir);
    while (length > 1 && dir[length - 1] == '/') length--;
    while (length && dir[length - 1] != '/') length--;
    char *parent = length ? strndup(dir, length) : strdup(".");
    if (!parent) return error_no_memory(err, "opening %s", dir);
    int fd = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    replog_status status = REPLOG_OK;
    bool not_ours = fd < 0 && errno == EACCES && existed; /* created by another user */
    if (!not_ours && (fd < 0 || fsync(fd) < 0))
        status = error_errno(err, errno, "fsync directory %s", parent);
    if (fd >= 0) close(fd);
    free(parent);
    return status;
}

/* Returns RESOURCE_EXHAUSTED if the disk or a quota has no space for opening a store. RocksDB would
 * end the process. */
static replog_status check_space(const char *dir, replog_error *err) {
    size_t size = strlen(dir) + sizeof "/space";
    char *path = malloc(size);
    if (!path) return error_no_memory(err, "opening %s", dir);
    (void)snprintf(path, size, "%s/space", dir);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    int errnum = fd < 0 ? errno : posix_fallocate(fd, 0, OPEN_BYTES);
    if (fd >= 0) (void)close(fd);
    (void)unlink(path);
    free(path);
    if (errnum == 0) return REPLOG_OK;
    bool is_full = errnum == ENOSPC || errnum == EDQUOT;
    return error_set(err, is_full ? REPLOG_RESOURCE_EXHAUSTED : REPLOG_UNAVAILABLE,
                     "no %d KiB of disk space to open the store in %s: %s", OPEN_BYTES >> 10, dir,
                     strerror(errnum));
}

static rocksdb_cache_t *set_tables(rocksdb_options_t *options, uint64_t cache_bytes) {
    rocksdb_block_based_table_options_t *table = rocksdb_block_based_options_create();
    rocksdb_lru_cache_options_t *lru = rocksdb_lru_cache_options_create();
    rocksdb_lru_cache_options_set_capacity(lru, cache_bytes);
    rocksdb_lru_cache_options_set_num_shard_bits(lru, CACHE_SHARD_BITS);
    rocksdb_cache_t *cache = rocksdb_cache_create_lru_opts(lru);
    rocksdb_lru_cache_options_destroy(lru);
    rocksdb_block_based_options_set_block_cache(table, cache);
    rocksdb_block_based_options_set_format_version(table, TABLE_FORMAT);
    /* Stores index and filter blocks in the cache. Otherwise memory use grows with the store. */
    rocksdb_block_based_options_set_cache_index_and_filter_blocks(table, 1);
    rocksdb_block_based_options_set_pin_l0_filter_and_index_blocks_in_cache(table, 1);
    /* Divides both into blocks of 4 KiB. Otherwise a miss in the cache reads megabytes. */
    rocksdb_block_based_options_set_index_type(
        table, rocksdb_block_based_table_index_type_two_level_index_search);
    rocksdb_block_based_options_set_partition_filters(table, 1);
    rocksdb_block_based_options_set_pin_top_level_index_and_filter(table, 1);
    rocksdb_block_based_options_set_filter_policy(table,
                                                  rocksdb_filterpolicy_create_bloom_full(10));
    rocksdb_options_set_block_based_table_factory(options, table);
    /* The options have their own references to the table options and the cache. */
    rocksdb_block_based_options_destroy(table);
    return cache;
}

/* Returns the planned size of the level after level 0. Each merge of level 0 rewrites all of it. */
static uint64_t next_level_bytes(uint64_t write_buffer_bytes) {
    return LEVEL0_MERGE_FILES * (write_buffer_bytes > DEFAULT_WRITE_BUFFER_BYTES
                                     ? write_buffer_bytes
                                     : DEFAULT_WRITE_BUFFER_BYTES);
}

static rocksdb_options_t *make_options(uint64_t write_buffer_bytes) {
    rocksdb_options_t *o = rocksdb_options_create();
    rocksdb_options_set_create_if_missing(o, 1);
    rocksdb_options_set_write_buffer_size(o, write_buffer_bytes);
    rocksdb_options_set_max_write_buffer_number(o, WRITE_BUFFERS);
    rocksdb_options_set_max_background_jobs(o, BACKGROUND_THREADS);
    rocksdb_options_set_max_open_files(o, OPEN_FILES);
    rocksdb_options_set_table_cache_numshardbits(o, CACHE_SHARD_BITS);
    rocksdb_options_set_level0_file_num_compaction_trigger(o, LEVEL0_MERGE_FILES);
    rocksdb_options_set_max_compaction_bytes(o, MERGE_BYTES);
    rocksdb_options_set_level0_slowdown_writes_trigger(o, LEVEL0_SLOW_FILES);
    rocksdb_options_set_keep_log_file_num(o, INFO_LOG_FILES);
    rocksdb_options_set_max_log_file_size(o, INFO_LOG_BYTES);
    /* Writes nothing to the file LOG while the store is open. RocksDB ends the process if it cannot
     * write to that file. Its errors are returned, too. */
    rocksdb_options_set_info_log_level(o, LEVEL_HEADER);
    rocksdb_options_set_max_manifest_file_size(o, MANIFEST_BYTES);
    rocksdb_options_set_stats_dump_period_sec(o, 0);
    rocksdb_options_set_stats_persist_period_sec(o, 0);
    /* Writes files back in small amounts, to keep syncs of the log short. */
    rocksdb_options_set_bytes_per_sync(o, 1 << 20);
    rocksdb_options_set_level_compaction_dynamic_level_bytes(o, 1);
    rocksdb_options_set_max_bytes_for_level_base(o, next_level_bytes(write_buffer_bytes));
    rocksdb_options_set_target_file_size_base(o, SMALLEST_FILE_BYTES);
    rocksdb_options_set_target_file_size_multiplier(o, 2);
    return o;
}

rocksdb_options_t *rocks_default_options(rocksdb_cache_t **cache) {
    rocksdb_options_t *options = make_options(DEFAULT_WRITE_BUFFER_BYTES);
    *cache = set_tables(options, DEFAULT_BLOCK_CACHE_BYTES);
    return options;
}

static rocksdb_t *try_open(const struct store_rocksdb *r, bool writes, char **text) {
    return writes ? rocksdb_open(r->options, r->dir, text)
                  : rocksdb_open_for_read_only(r->options, r->dir, false, text);
}

/* Opens the database with LZ4, or without compression if the library lacks it. Level 0 is never
 * compressed: its files are soon merged, and writes may wait for them. */
static replog_status open_db(struct store_rocksdb *r, bool writes, replog_error *err) {
    const char *dir = r->dir;
    int levels[2] = {rocksdb_no_compression, rocksdb_lz4_compression};
    char *text = NULL, mark[PATH_MAX];
    (void)snprintf(mark, sizeof mark, "%s/" STORE_DAMAGED, dir);
    r->is_damaged = access(mark, F_OK) == 0;
    rocksdb_options_set_disable_auto_compactions(r->options, r->is_damaged);
    rocksdb_options_set_compression_per_level(r->options, levels, 2);
    /* rocksdb_intact.c puts tables of all levels into level 0, where no order by age exists. */
    if (r->is_damaged) {
        rocksdb_options_t *base = r->options;
        r->options = rocksdb_options_create();
        rocksdb_get_options_from_string(base, "force_consistency_checks=false", r->options, &text);
        rocksdb_options_destroy(base);
    }
    if (!text) r->db = try_open(r, writes, &text);
    if (text && strstr(text, "not linked")) {
        rocksdb_free(text);
        text = NULL;
        rocksdb_options_set_compression_per_level(r->options, levels, 1);
        r->db = try_open(r, writes, &text);
    }
    if (text) return rocks_fail(err, text, "open");
    uint64_t seq;
    replog_status status = read_applied(r, r->read_options, &seq, err);
    atomic_store(&r->applied, seq);
    if (status != REPLOG_OK) return status;
    r->base.has_unlisted_tables = !writes && rocks_has_unlisted_tables(r);
    r->is_cleared = seq == 0 && rocks_property(r, "rocksdb.live-sst-files-size") > 0;
    if (writes) rocks_load_garbage(r);
    return writes ? rocks_purge_load(r, err) : REPLOG_OK;
}

replog_status store_rocksdb_open(const struct store_rocksdb_options *options, struct store **store,
                                 replog_error *err) {
    static const struct store_ops ops = {
        .write = rocks_write,
        .get = rocks_get,
        .get_log = rocks_get_log,
        .get_logs = rocks_get_logs,
        .meta_each = rocks_meta_each,
        .flush = rocks_flush,
        .poll_flush = rocks_poll_flush,
        .applied = rocks_applied,
        .each = rocks_each,
        .scan_open = rocks_scan_open,
        .scan_next = rocks_scan_next,
        .scan_rewind = rocks_scan_rewind,
        .scan_close = rocks_scan_close,
        .content_bytes = rocks_content_bytes,
        .range_bytes = rocks_range_bytes,
        .memory_bytes = rocks_memory_bytes,
        .room_bytes = rocks_room_bytes,
        .reclaim = rocks_reclaim,
        .erase = rocks_erase,
        .check = rocks_check,
        .open_intact = rocks_open_intact,
        .each_table_key = rocks_each_table_key,
        .trace = rocks_trace,
        .close = rocks_close,
    };
    uint64_t write_buffer_bytes =
        options->write_buffer_bytes ? options->write_buffer_bytes : DEFAULT_WRITE_BUFFER_BYTES;
    uint64_t cache_bytes =
        options->block_cache_bytes ? options->block_cache_bytes : DEFAULT_BLOCK_CACHE_BYTES;
    if (options->access >= STORE_INTACT_TABLES)
        return rocks_open_tables(options->dir, options->access, store, err);
    bool writes = options->access == STORE_TO_WRITE;
    replog_status status = writes ? make_dir(options->dir, err) : REPLOG_OK;
    if (!status) status = rocks_check_current(options->dir, writes, err);
    if (!status && writes) status = check_space(options->dir, err);
    if (status) return status;
    size_t dir_bytes = strlen(options->dir) + 1;
    struct store_rocksdb *r = calloc(1, sizeof *r + dir_bytes);
    if (!r) return error_no_memory(err, "opening %s", options->dir);
    memcpy(r->dir, options->dir, dir_bytes);
    r->base.ops = &ops;
    r->merge_files = LEVEL0_MERGE_FILES;
    r->behind_bytes = BEHIND_TIMES * next_level_bytes(write_buffer_bytes);
    r->memory_bytes = WRITE_BUFFERS * write_buffer_bytes + cache_bytes;
    r->options = make_options(write_buffer_bytes);
    r->cache = set_tables(r->options, cache_bytes);
    r->write_options = rocksdb_writeoptions_create();
    rocksdb_writeoptions_disable_WAL(r->write_options, 1);
    r->read_options = rocksdb_readoptions_create();
    r->flush_options = rocksdb_flushoptions_create();
    rocksdb_flushoptions_set_wait(r->flush_options, 1);
    r->start_options = rocksdb_flushoptions_create();
    rocksdb_flushoptions_set_wait(r->start_options, 0);
    r->durable_options = rocksdb_readoptions_create();
    rocksdb_readoptions_set_read_tier(r->durable_options, PERSISTED_TIER);
    status = open_db(r, writes, err);
    if (status)
        rocks_close(&r->base);
    else
        *store = &r->base;
    return status;
}
