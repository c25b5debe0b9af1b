/* The store in memory: three sorted tables (user keys, named logs, meta entries) and an undo
 * journal of all writes since the last flush. A crash undoes the journal, a flush empties it. */
#include "store_mem.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/error.h"
#include "base/thread.h"

struct entry {
    uint64_t seq;
    size_t key_bytes, value_bytes;
    uint8_t bytes[]; /* key, value */
};

struct table {
    struct entry **entries; /* ascending by key */
    size_t n, capacity;
};

/* The change of one key by a write. */
struct undo {
    struct table *table;
    struct entry *before; /* owned by the journal; NULL: the key did not exist */
    struct entry *after;  /* owned by the table; NULL: the key was deleted */
};

struct store_mem {
    struct store base;
    struct mutex mutex;
    struct table user, logs, meta;
    struct undo *journal;
    size_t n_journal, journal_capacity;
    uint64_t applied, durable;
};

static struct store_mem *mem_of(const struct store *s) {
    return (struct store_mem *)s;
}

static struct slice key_of(const struct entry *entry) {
    return (struct slice){entry->bytes, entry->key_bytes};
}

static struct slice value_of(const struct entry *entry) {
    return (struct slice){entry->bytes + entry->key_bytes, entry->value_bytes};
}

/* Sets *there if the table has the key. Returns the index of the key, or the index at which to
 * insert it. */
static size_t find(const struct table *table, struct slice key, bool *there) {
    size_t low = 0, high = table->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (slice_compare(key_of(table->entries[middle]), key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    *there = low < table->n && slice_compare(key_of(table->entries[low]), key) == 0;
    return low;
}

/* Sets the entry of `key`, or removes it if `entry` is NULL. Returns the previous one. The table
 * must have room for one more entry. */
static struct entry *replace(struct table *table, struct slice key, struct entry *entry) {
    bool there;
    size_t at = find(table, key, &there);
    struct entry *before = there ? table->entries[at] : NULL;
    CHECK(table->entries);
    struct entry **place = table->entries + at;
    if (there && entry) {
        *place = entry;
    } else if (there) {
        memmove(place, place + 1, (table->n - at - 1) * sizeof(void *));
        table->n--;
    } else if (entry) {
        memmove(place + 1, place, (table->n - at) * sizeof(void *));
        *place = entry;
        table->n++;
    }
    return before;
}

static struct entry *entry_new(const struct store_op *op) {
    struct entry *entry =
        malloc(sizeof *entry + op->key.size_bytes + op->value.size_bytes + op->tail.size_bytes);
    if (!entry) return NULL;
    entry->seq = op->seq;
    entry->key_bytes = op->key.size_bytes;
    entry->value_bytes = op->value.size_bytes + op->tail.size_bytes;
    if (op->key.size_bytes) memcpy(entry->bytes, op->key.data, op->key.size_bytes);
    if (op->value.size_bytes)
        memcpy(entry->bytes + op->key.size_bytes, op->value.data, op->value.size_bytes);
    if (op->tail.size_bytes)
        memcpy(entry->bytes + op->key.size_bytes + op->value.size_bytes, op->tail.data,
               op->tail.size_bytes);
    return entry;
}

/* Removes the entries with the indexes from `first` to `end` - 1. */
static bool remove_range(struct store_mem *m, struct table *table, size_t first, size_t end) {
    for (; end > first; end--) {
        if (!ARRAY_GROW(m->journal, m->n_journal, m->journal_capacity)) return false;
        struct entry *last = replace(table, key_of(table->entries[end - 1]), NULL);
        m->journal[m->n_journal++] = (struct undo){table, last, NULL};
    }
    return true;
}

static bool clear(struct store_mem *m, struct table *table) {
    return remove_range(m, table, 0, table->n);
}

static bool apply(struct store_mem *m, const struct store_op *op) {
    bool there;
    if (op->type == STORE_CLEAR)
        return clear(m, &m->user) && clear(m, &m->meta) &&
               remove_range(m, &m->logs, find(&m->logs, op->value, &there), m->logs.n) &&
               remove_range(m, &m->logs, 0, find(&m->logs, op->key, &there));
    if (op->type == STORE_LOG_DELETE_RANGE) {
        CHECK(slice_compare(op->key, op->value) < 0); /* RocksDB would fail */
        return remove_range(m, &m->logs, find(&m->logs, op->key, &there),
                            find(&m->logs, op->value, &there));
    }
    bool meta = op->type == STORE_META_PUT || op->type == STORE_META_DELETE;
    bool logs = op->type >= STORE_LOG_PUT;
    bool put = op->type == STORE_PUT || op->type == STORE_META_PUT || op->type == STORE_LOG_PUT ||
               op->type == STORE_LOG_PUT_END;
    struct table *table = meta ? &m->meta : logs ? &m->logs : &m->user;
    if (!ARRAY_GROW(m->journal, m->n_journal, m->journal_capacity) ||
        !ARRAY_GROW(table->entries, table->n, table->capacity))
        return false;
    struct entry *after = put ? entry_new(op) : NULL;
    if (put && !after) return false;
    struct entry *before = replace(table, op->key, after);
    if (before || after) m->journal[m->n_journal++] = (struct undo){table, before, after};
    return true;
}

static void undo_to(struct store_mem *m, size_t n_journal) {
    while (m->n_journal > n_journal) {
        const struct undo *undo = &m->journal[--m->n_journal];
        struct entry *known = undo->after ? undo->after : undo->before;
        struct entry *was = replace(undo->table, key_of(known), undo->before);
        CHECK(was == undo->after);
        free(was);
    }
}

/* ---- store_ops */
static replog_status mem_write(struct store *s, const struct store_op *ops, size_t n,
                               uint64_t applied_seq, replog_error *err) {
    struct store_mem *m = mem_of(s);
    replog_status status = REPLOG_OK;
    mutex_lock(&m->mutex);
    size_t mark = m->n_journal;
    for (size_t i = 0; i < n && !status; i++)
        if (!apply(m, &ops[i])) status = error_no_memory(err, "an entry of the store");
    if (status)
        undo_to(m, mark);
    else
        m->applied = applied_seq;
    mutex_unlock(&m->mutex);
    return status;
}

static replog_status get(struct store_mem *m, const struct table *table, struct slice key,
                         struct buffer *value, uint64_t *seq, replog_error *err) {
    replog_status status = REPLOG_OK;
    bool there;
    mutex_lock(&m->mutex);
    size_t at = find(table, key, &there);
    if (!there) {
        status = error_set(err, REPLOG_NOT_FOUND, "no such key");
    } else {
        const struct entry *entry = table->entries[at];
        struct slice found = value_of(entry);
        if (value) buffer_append(value, found.data, found.size_bytes);
        if (value && value->failed)
            status = error_no_memory(err, "a value of %zu bytes", found.size_bytes);
        else
            *seq = entry->seq;
    }
    mutex_unlock(&m->mutex);
    return status;
}

static replog_status mem_get(struct store *s, struct slice key, struct buffer *value, uint64_t *seq,
                             replog_error *err) {
    return get(mem_of(s), &mem_of(s)->user, key, value, seq, err);
}

static replog_status mem_get_log(struct store *s, struct slice key, struct buffer *value,
                                 uint64_t *seq, replog_error *err) {
    return get(mem_of(s), &mem_of(s)->logs, key, value, seq, err);
}

static replog_status mem_get_logs(struct store *s, const struct store_lookup *lookup,
                                  uint64_t *applied_seq, replog_error *err) {
    struct store_mem *m = mem_of(s);
    struct buffer whole = {0};
    replog_status status = REPLOG_OK;
    mutex_lock(&m->mutex);
    *applied_seq = m->applied;
    for (struct slice key; status == REPLOG_OK && lookup->next(lookup->user, &key);) {
        bool there;
        buffer_clear(&whole);
        buffer_append(&whole, lookup->prefix.data, lookup->prefix.size_bytes);
        buffer_append(&whole, key.data, key.size_bytes);
        size_t at = find(&m->logs, (struct slice){whole.data, whole.size_bytes}, &there);
        const struct entry *entry = there ? m->logs.entries[at] : NULL;
        status = whole.failed ? error_no_memory(err, "a key")
                 : entry      ? lookup->take(lookup->user, value_of(entry), entry->seq, err)
                              : lookup->take(lookup->user, (struct slice){0}, 0, err);
    }
    mutex_unlock(&m->mutex);
    buffer_free(&whole);
    return status;
}

static replog_status mem_meta_each(struct store *s,
                                   void (*fn)(struct slice key, struct slice value, void *user),
                                   void *user, replog_error *err) {
    (void)err;
    struct store_mem *m = mem_of(s);
    mutex_lock(&m->mutex);
    for (size_t i = 0; i < m->meta.n; i++)
        fn(key_of(m->meta.entries[i]), value_of(m->meta.entries[i]), user);
    mutex_unlock(&m->mutex);
    return REPLOG_OK;
}

static replog_status mem_each(struct store *s,
                              void (*fn)(struct slice key, uint64_t seq, struct slice value,
                                         void *user),
                              void *user, replog_error *err) {
    (void)err;
    struct store_mem *m = mem_of(s);
    mutex_lock(&m->mutex);
    for (size_t i = 0; i < m->user.n; i++) {
        const struct entry *entry = m->user.entries[i];
        fn(key_of(entry), entry->seq, value_of(entry), user);
    }
    mutex_unlock(&m->mutex);
    return REPLOG_OK;
}

/* A copy of the entries. */
struct store_scan {
    struct store_op *entries;
    size_t n, next;
};

static void mem_scan_close(struct store_scan *scan) {
    if (!scan) return;
    for (size_t i = 0; i < scan->n; i++) free((void *)scan->entries[i].key.data);
    free(scan->entries);
    free(scan);
}

/* Copies an entry: its key, and its value after it. */
static bool copy_entry(struct store_scan *scan, enum store_op_type type,
                       const struct entry *entry) {
    uint8_t *bytes = malloc(entry->key_bytes + entry->value_bytes + 1);
    if (!bytes) return false;
    memcpy(bytes, entry->bytes, entry->key_bytes + entry->value_bytes);
    scan->entries[scan->n++] =
        (struct store_op){.type = type,
                          .seq = entry->seq,
                          .key = {bytes, entry->key_bytes},
                          .value = {bytes + entry->key_bytes, entry->value_bytes}};
    return true;
}

static replog_status mem_scan_open(struct store *s, const struct store_range *range,
                                   struct store_scan **scan, uint64_t *applied_seq,
                                   replog_error *err) {
    struct store_mem *m = mem_of(s);
    struct store_scan *made = calloc(1, sizeof *made);
    bool there;
    mutex_lock(&m->mutex);
    bool is_of_logs = range && range->is_of_logs;
    const struct table *table = is_of_logs ? &m->logs : &m->user;
    size_t first = range ? find(table, range->from, &there) : 0, end = table->n;
    if (range && range->to.size_bytes) end = find(table, range->to, &there);
    size_t most = range ? table->n : m->user.n + m->logs.n + m->meta.n;
    if (made) made->entries = calloc(most + 1, sizeof *made->entries);
    bool ok = made && made->entries;
    for (size_t i = first; ok && i < end; i++)
        ok = copy_entry(made, is_of_logs ? STORE_LOG_PUT : STORE_PUT,
                        table->entries[range && range->is_reversed ? first + end - 1 - i : i]);
    for (size_t i = 0; ok && !range && i < m->logs.n; i++)
        ok = copy_entry(made, STORE_LOG_PUT, m->logs.entries[i]);
    for (size_t i = 0; ok && !range && i < m->meta.n; i++)
        ok = copy_entry(made, STORE_META_PUT, m->meta.entries[i]);
    *applied_seq = m->applied;
    mutex_unlock(&m->mutex);
    if (!ok) {
        mem_scan_close(made);
        return error_no_memory(err, "a scan of the store");
    }
    *scan = made;
    return REPLOG_OK;
}

static replog_status mem_scan_rewind(struct store_scan *scan, const struct store_op *last,
                                     replog_error *err) {
    static const int ranks[STORE_LOG_DELETE_RANGE + 1] = {
        [STORE_LOG_PUT] = 1, [STORE_META_PUT] = 2};
    for (scan->next = 0; scan->next < scan->n;) {
        const struct store_op *entry = &scan->entries[scan->next];
        int order = ranks[entry->type] - ranks[last->type];
        if (order == 0) order = slice_compare(entry->key, last->key);
        if (order > 0) break;
        scan->next++;
        if (order == 0) return REPLOG_OK;
    }
    return error_set(err, REPLOG_INVALID_ARGUMENT, "no such entry");
}

static replog_status mem_scan_next(struct store_scan *scan, struct store_op *entry,
                                   replog_error *err) {
    (void)err;
    if (scan->next == scan->n) return REPLOG_NOT_FOUND;
    *entry = scan->entries[scan->next++];
    return REPLOG_OK;
}

static replog_status mem_flush(struct store *s, uint64_t *durable_seq, replog_error *err) {
    (void)err;
    struct store_mem *m = mem_of(s);
    mutex_lock(&m->mutex);
    while (m->n_journal) free(m->journal[--m->n_journal].before);
    m->durable = m->applied;
    *durable_seq = m->durable;
    mutex_unlock(&m->mutex);
    return REPLOG_OK;
}

static uint64_t mem_applied(const struct store *s) {
    struct store_mem *m = mem_of(s);
    mutex_lock(&m->mutex);
    uint64_t applied = m->applied;
    mutex_unlock(&m->mutex);
    return applied;
}

static uint64_t mem_memory_bytes(const struct store *s) {
    (void)s;
    return 0;
}

static void table_free(struct table *table) {
    for (size_t i = 0; i < table->n; i++) free(table->entries[i]);
    free(table->entries);
}

static void mem_close(struct store *s) {
    struct store_mem *m = mem_of(s);
    while (m->n_journal) free(m->journal[--m->n_journal].before);
    free(m->journal);
    table_free(&m->user);
    table_free(&m->logs);
    table_free(&m->meta);
    mutex_destroy(&m->mutex);
    free(m);
}

struct store *store_mem_new(void) {
    static const struct store_ops ops = {
        .write = mem_write,
        .get = mem_get,
        .get_log = mem_get_log,
        .get_logs = mem_get_logs,
        .meta_each = mem_meta_each,
        .flush = mem_flush,
        .applied = mem_applied,
        .each = mem_each,
        .scan_open = mem_scan_open,
        .scan_next = mem_scan_next,
        .scan_rewind = mem_scan_rewind,
        .scan_close = mem_scan_close,
        .memory_bytes = mem_memory_bytes,
        .close = mem_close,
    };
    struct store_mem *m = calloc(1, sizeof *m);
    if (!m) return NULL;
    mutex_init(&m->mutex);
    m->base.ops = &ops;
    return &m->base;
}

void store_mem_crash(struct store *store) {
    struct store_mem *m = mem_of(store);
    mutex_lock(&m->mutex);
    undo_to(m, 0);
    m->applied = m->durable;
    mutex_unlock(&m->mutex);
}

uint64_t store_mem_durable(const struct store *store) {
    struct store_mem *m = mem_of(store);
    mutex_lock(&m->mutex);
    uint64_t durable = m->durable;
    mutex_unlock(&m->mutex);
    return durable;
}
