/* The damaged tables of a second store (rocksdb_intact.c).
 *
 * A copy of their intact blocks has neither deletions nor RocksDB's order of the entries. The
 * applied seq in a table shows whether it is newer than all others. Any other copy counts as the
 * oldest table, so a reader has to compare its entries with those of the store. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/array.h"
#include "base/error.h"
#include "disk/disk.h"
#include "store/rocksdb_impl.h"
#include "store/rocksdb_table.h"

struct search {
    const char *dir;
    struct damaged_tables *d;
    bool has_failed;
};

static uint64_t applied_seq_of(struct rocks_table *table) {
    const char key = KEY_OF_APPLIED;
    struct rocks_key value = {0};
    (void)rocks_table_get(table, (struct rocks_key){&key, 1}, &value);
    return value.size_bytes == SEQ_BYTES ? get_u64((const uint8_t *)value.data) : 0;
}

static void check_table(const char *name, void *user) {
    struct search *s = user;
    struct damaged_tables *d = s->d;
    if (!rocks_is_table(name)) return;
    const struct wal_path path = disk_path(s->dir, name);
    struct rocks_table *table = rocks_table_open(path.text);
    uint64_t seq = table ? applied_seq_of(table) : 0;
    bool is_intact = table && rocks_table_is_intact(table);
    /* A compaction moves the applied seq without the other entries of its time. */
    if (is_intact || (table && !rocks_table_is_flushed(table)))
        d->other_seq = max_u64(d->other_seq, seq);
    if (is_intact && rocks_table_deletes(table))
        d->deleting_seq = min_u64(d->deleting_seq, rocks_table_is_flushed(table) ? seq : 0);
    d->has_lost_one |= !table;
    if (!is_intact) s->has_failed |= unlink(path.text) || !ARRAY_GROW(d->items, d->n, d->capacity);
    if (table && !is_intact && !s->has_failed)
        d->items[d->n++] = (struct damaged_table){seq, strtoull(name, NULL, 10), table};
    else
        rocks_table_close(table);
}

/* RocksDB's repair ignores a file with the first suffix. */
static struct wal_path copy_path(const char *dir, const struct damaged_tables *d, size_t i) {
    char name[32];
    (void)snprintf(name, sizeof name, "%06" PRIu64 ".%s", d->items[i].number,
                   d->items[i].applied_seq > d->other_seq ? "newest" : "sst");
    return disk_path(dir, name);
}

replog_status rocks_copy_damaged(const char *dir, bool omits_newest, struct damaged_tables *d,
                                 replog_error *err) {
    const struct disk *disk = disk_posix();
    struct search s = {.dir = dir, .d = d};
    d->deleting_seq = UINT64_MAX;
    replog_status status = disk->list(disk->ctx, dir, check_table, &s, err);
    if (d->n) qsort(d->items, d->n, sizeof *d->items, array_compare_u64);
    size_t n_all = d->n;
    while (omits_newest && d->n && d->items[d->n - 1].applied_seq > d->other_seq)
        rocks_table_close(d->items[--d->n].table);
    if (!status && omits_newest && d->n == n_all)
        status = error_set(err, REPLOG_NOT_FOUND, "store: %s has no earlier state", dir);
    for (size_t i = 0; !status && !s.has_failed && i < d->n; i++)
        s.has_failed = !rocks_table_copy_intact(d->items[i].table, copy_path(dir, d, i).text);
    if (status || !s.has_failed) return status;
    return error_set(err, REPLOG_RESOURCE_EXHAUSTED,
                     "store: cannot copy a damaged table to %s: free some disk space", dir);
}

void rocks_add_newest(rocksdb_t *db, const char *dir, const struct damaged_tables *d, char **text) {
    rocksdb_ingestexternalfileoptions_t *options = rocksdb_ingestexternalfileoptions_create();
    rocksdb_ingestexternalfileoptions_set_move_files(options, 1);
    for (size_t i = 0; !*text && i < d->n; i++) {
        const struct wal_path path = copy_path(dir, d, i);
        if (d->items[i].applied_seq > d->other_seq)
            rocksdb_ingest_external_file(db, &(const char *){path.text}, 1, options, text);
    }
    rocksdb_ingestexternalfileoptions_destroy(options);
}

void rocks_close_damaged(struct damaged_tables *d) {
    while (d->n) rocks_table_close(d->items[--d->n].table);
    free(d->items);
}

/* The tables of flushes are newer than those of compactions. */
static bool precedes_deletions(const struct damaged_tables *d, const struct damaged_table *t) {
    return t->applied_seq < d->deleting_seq &&
           (t->applied_seq || !rocks_table_is_flushed(t->table));
}

enum store_trace rocks_trace(struct store *s, struct store_op *entry, struct buffer *value) {
    const struct damaged_tables *d = &rocks_of(s)->damaged;
    struct buffer key = {0};
    buffer_u8(&key, entry->type == STORE_PUT ? PREFIX_USER : PREFIX_LOG);
    buffer_append(&key, entry->key.data, entry->key.size_bytes);
    enum store_trace worst = d->has_lost_one || key.failed ? STORE_CANNOT_READ : STORE_IS_ELSEWHERE;
    entry->seq = 0;
    buffer_clear(value);
    for (size_t i = 0; !key.failed && i < d->n; i++) {
        struct rocks_key found = {0};
        enum store_trace trace = rocks_table_get(
            d->items[i].table, (struct rocks_key){(const char *)key.data, key.size_bytes}, &found);
        if (trace == STORE_HAS_KEY && precedes_deletions(d, &d->items[i]))
            trace = STORE_HAS_OLD_KEY;
        if (trace > worst) worst = trace;
        const uint8_t *bytes = (const uint8_t *)found.data;
        if (found.size_bytes < SEQ_BYTES || get_u64(bytes) < entry->seq) continue;
        entry->seq = get_u64(bytes);
        buffer_clear(value);
        buffer_append(value, bytes + SEQ_BYTES, found.size_bytes - SEQ_BYTES);
    }
    buffer_free(&key);
    return worst;
}
