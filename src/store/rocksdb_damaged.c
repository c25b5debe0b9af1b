/* The damaged tables of a second store (rocksdb_intact.c).
 *
 * A copy of their intact blocks has neither deletions nor RocksDB's order of the entries. The
 * applied seq in a table shows whether it is newer than all others. Of an earlier flush, those
 * entries are the newest that no later flush changes. Of a compaction, those with a higher seq than
 * the intact tables have for them. Any other copy counts as the oldest table, so a reader has to
 * compare its entries with those of the store. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array.h"
#include "base/error.h"
#include "disk/disk.h"
#include "store/rocksdb_impl.h"
#include "store/rocksdb_table.h"

struct search {
    const char *dir;
    struct damaged_tables *d;
    uint64_t *flushes; /* the numbers of the intact tables of flushes */
    size_t n_flushes, capacity;
    uint64_t last_flush;                      /* the highest of these */
    uint64_t compacted_seq, compacted_number; /* the highest ones of compactions */
    bool has_failed;
};

static uint64_t applied_seq_of(struct rocks_table *table) {
    const char key = KEY_OF_APPLIED;
    struct rocks_key value = {0};
    (void)rocks_table_get(table, (struct rocks_key){&key, 1}, &value);
    return value.size_bytes == SEQ_BYTES ? get_u64((const uint8_t *)value.data) : 0;
}

static void note_origin(struct search *s, struct rocks_table *table, uint64_t number, uint64_t seq,
                        bool is_intact) {
    if (!rocks_table_is_flushed(table)) {
        s->compacted_seq = max_u64(s->compacted_seq, seq);
        s->compacted_number = max_u64(s->compacted_number, number);
    } else if (is_intact) {
        s->has_failed |= !ARRAY_GROW(s->flushes, s->n_flushes, s->capacity);
        if (!s->has_failed) s->flushes[s->n_flushes++] = number;
        s->last_flush = max_u64(s->last_flush, number);
    }
}

static void check_table(const char *name, void *user) {
    struct search *s = user;
    struct damaged_tables *d = s->d;
    if (!rocks_is_table(name)) return;
    const struct wal_path path = disk_path(s->dir, name);
    struct rocks_table *table = rocks_table_open(path.text);
    uint64_t number = strtoull(name, NULL, 10), seq = table ? applied_seq_of(table) : 0;
    bool is_intact = table && rocks_table_is_intact(table);
    if (table) note_origin(s, table, number, seq, is_intact);
    /* A compaction moves the applied seq without the other entries of its time. */
    if (is_intact || (table && !rocks_table_is_flushed(table)))
        d->other_seq = max_u64(d->other_seq, seq);
    if (is_intact && rocks_table_deletes(table))
        d->deleting_seq = min_u64(d->deleting_seq, rocks_table_is_flushed(table) ? seq : 0);
    d->has_lost_one |= !table;
    if (!is_intact) s->has_failed |= unlink(path.text) || !ARRAY_GROW(d->items, d->n, d->capacity);
    if (table && !is_intact && !s->has_failed)
        d->items[d->n++] = (struct damaged_table){number, seq, table};
    else
        rocks_table_close(table);
}

#define NEWEST "newest" /* a suffix that RocksDB's repair ignores */

static struct wal_path table_path(const char *dir, uint64_t number, const char *suffix) {
    char name[32];
    (void)snprintf(name, sizeof name, "%06" PRIu64 ".%s", number, suffix);
    return disk_path(dir, name);
}

struct later_store {
    rocksdb_t *db;
    rocksdb_readoptions_t *options;
    char *text;
};

static bool is_unchanged(struct rocks_key key, struct rocks_key value, void *user) {
    struct later_store *l = user;
    size_t n;
    char *found = rocksdb_get(l->db, l->options, key.data, key.size_bytes, &n, &l->text);
    bool is_same = found && n == value.size_bytes && !memcmp(found, value.data, n);
    rocksdb_free(found);
    return is_same;
}

/* A kill may leave the table of a flush that a compaction has replaced. */
static bool lies_between(const struct search *s, const struct damaged_table *t) {
    return rocks_table_is_flushed(t->table) && t->number < s->last_flush &&
           (t->applied_seq > s->compacted_seq || t->number > s->compacted_number);
}

/* Copies the entries that remain in a store of only the copy and the later flushes. */
static bool copy_unchanged(const struct search *s, const struct damaged_table *t) {
    if (access(table_path(s->dir, t->number, "sst").text, F_OK)) return true;
    const struct wal_path dir = disk_path(s->dir, "later");
    bool is_ok = !mkdir(dir.text, 0700);
    for (size_t i = 0; is_ok && i <= s->n_flushes; i++) {
        uint64_t number = i < s->n_flushes ? s->flushes[i] : t->number;
        is_ok = number < t->number || !link(table_path(s->dir, number, "sst").text,
                                            table_path(dir.text, number, "sst").text);
    }
    struct later_store l = {.options = rocksdb_readoptions_create()};
    if (is_ok) l.db = rocks_repair(dir.text, true, &l.text);
    is_ok = l.db && rocks_table_copy_intact(t->table, table_path(s->dir, t->number, NEWEST).text,
                                            is_unchanged, &l);
    is_ok &= !l.text;
    if (l.db) rocksdb_close(l.db);
    rocksdb_readoptions_destroy(l.options);
    rocksdb_free(l.text);
    rocks_remove_intact(dir.text);
    return is_ok;
}

static bool copy_table(const struct search *s, const struct damaged_table *t) {
    const bool is_newest = t->applied_seq > s->d->other_seq;
    const struct wal_path path = table_path(s->dir, t->number, is_newest ? NEWEST : "sst");
    return rocks_table_copy_intact(t->table, path.text, NULL, NULL) &&
           (is_newest || !lies_between(s, t) || copy_unchanged(s, t));
}

static replog_status cannot_copy(const char *dir, replog_error *err) {
    return error_set(err, REPLOG_RESOURCE_EXHAUSTED,
                     "store: cannot copy a damaged table to %s: the disk is full, or fails", dir);
}

replog_status rocks_copy_damaged(const char *dir, bool omits_newest, struct damaged_tables *d,
                                 replog_error *err) {
    const struct disk *disk = disk_posix();
    struct search s = {.dir = dir, .d = d};
    d->deleting_seq = UINT64_MAX;
    replog_status status = disk->list(disk->ctx, dir, check_table, &s, err);
    if (d->n) qsort(d->items, d->n, sizeof *d->items, array_compare_u64);
    const size_t n_all = d->n;
    d->n = 0;
    for (size_t i = 0; i < n_all; i++)
        if (omits_newest && d->items[i].applied_seq > d->other_seq)
            rocks_table_close(d->items[i].table);
        else
            d->items[d->n++] = d->items[i];
    if (!status && omits_newest && d->n == n_all)
        status = error_set(err, REPLOG_NOT_FOUND, "store: %s has no earlier state", dir);
    for (size_t i = 0; !status && !s.has_failed && i < d->n; i++)
        s.has_failed = !copy_table(&s, &d->items[i]);
    free(s.flushes);
    return status || !s.has_failed ? status : cannot_copy(dir, err);
}

replog_status rocks_copy_later(const char *dir, const struct damaged_tables *d, replog_error *err) {
    for (size_t i = 0; i < d->n; i++) {
        const struct damaged_table *t = &d->items[i];
        if (!rocks_table_is_flushed(t->table) &&
            !rocks_table_copy_later(t->table, dir, table_path(dir, t->number, NEWEST).text))
            return cannot_copy(dir, err);
    }
    return REPLOG_OK;
}

void rocks_add_newest(rocksdb_t *db, const char *dir, const struct damaged_tables *d, char **text) {
    rocksdb_ingestexternalfileoptions_t *options = rocksdb_ingestexternalfileoptions_create();
    rocksdb_ingestexternalfileoptions_set_move_files(options, 1);
    for (size_t i = 0; !*text && i < 2 * d->n; i++) { /* those of compactions first */
        const struct damaged_table *t = &d->items[i < d->n ? i : i - d->n];
        const struct wal_path path = table_path(dir, t->number, NEWEST);
        if (rocks_table_is_flushed(t->table) == (i >= d->n) && !access(path.text, F_OK))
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
