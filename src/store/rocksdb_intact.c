/* A second store with the intact tables of a damaged one, and the keys of its other tables.
 *
 * An iterator merges all tables, so one damaged block fails it for all keys that the block spans.
 * RocksDB's C interface cannot read a single table. But its repair builds a store from the tables
 * of a directory, and leaves out the damaged ones. It gets hard links, so no table changes. */
#include <dirent.h>
#include <errno.h>
#include <ftw.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "disk/disk.h"
#include "store/rocksdb_impl.h"
#include "store/rocksdb_table.h"

static int remove_entry(const char *path, const struct stat *st, int kind, struct FTW *walk) {
    (void)st;
    (void)kind;
    (void)walk;
    (void)remove(path);
    return 0;
}

void rocks_remove_intact(const char *dir) {
    (void)nftw(dir, remove_entry, 4, FTW_DEPTH | FTW_PHYS);
}

/* Compares a key of RocksDB with the key of an entry of the named logs. */
static int compare_with_log_key(const char *bytes, size_t size_bytes, struct slice log_key) {
    if (bytes[0] != PREFIX_LOG) return bytes[0] < PREFIX_LOG ? -1 : 1;
    return slice_compare((struct slice){(const uint8_t *)bytes + 1, size_bytes - 1}, log_key);
}

static replog_status link_table(const char *from, const char *name, const char *to,
                                replog_error *err) {
    const struct wal_path copy = disk_path(to, name);
    if (link(disk_path(from, name).text, copy.text) == 0 || errno == ENOENT) return REPLOG_OK;
    return error_errno(err, errno, "link %s", copy.text);
}

/* Makes an empty directory for the second store. */
static replog_status begin(const char *dir, replog_error *err) {
    rocks_remove_intact(dir); /* left by a crash */
    if (mkdir(dir, 0700)) return error_errno(err, errno, "create %s", dir);
    return disk_put_mark(disk_posix(), dir, STORE_DAMAGED, 0, err);
}

/* ---- The tables of the second store */

struct table {
    uint64_t number, first_seq, last_seq; /* RocksDB's seqs */
    struct slice first_key, last_key;
    int level;
};

struct tables {
    const rocksdb_livefiles_t *files;
    struct table *items;
    size_t n;
};

static void free_tables(struct tables *t) {
    rocksdb_livefiles_destroy(t->files);
    free(t->items);
}

/* Only the text of a property has the seqs, as " NUMBER:SIZE[FIRST .. LAST]". */
static struct tables list_tables(rocksdb_t *db) {
    struct tables t = {.files = rocksdb_livefiles(db)};
    char *text = rocksdb_property_value(db, "rocksdb.sstables"), head[64], *rest;
    int n = rocksdb_livefiles_count(t.files);
    t.items = calloc((size_t)n + 1, sizeof *t.items);
    for (int i = 0; text && t.items && i < n; i++) {
        struct table *table = &t.items[t.n++];
        struct slice *first = &table->first_key, *last = &table->last_key;
        first->data =
            (const uint8_t *)rocksdb_livefiles_smallestkey(t.files, i, &first->size_bytes);
        last->data = (const uint8_t *)rocksdb_livefiles_largestkey(t.files, i, &last->size_bytes);
        table->level = rocksdb_livefiles_level(t.files, i);
        table->number = strtoull(rocksdb_livefiles_name(t.files, i) + 1, NULL, 10);
        (void)snprintf(head, sizeof head, " %" PRIu64 ":%zu[", table->number,
                       rocksdb_livefiles_size(t.files, i));
        if (!(rest = strstr(text, head))) continue;
        table->first_seq = strtoull(rest + strlen(head), &rest, 10);
        table->last_seq = strtoull(rest + strspn(rest, " ."), NULL, 10);
    }
    rocksdb_free(text);
    return t;
}

/* Returns true if the seqs do not order two tables that may share a key. A get asks the one with
 * the higher last seq, which may have the older entry. And RocksDB gives the seq 0 to entries that
 * have no older version. After a kill during a compaction, two tables can have such an entry for
 * the same key, at which an iterator fails an assertion. */
static bool lacks_order(rocksdb_t *db) {
    struct tables t = list_tables(db);
    bool lacks = !t.items;
    for (const struct table *a = t.items; a && a < t.items + t.n; a++)
        for (const struct table *b = t.items; a->level == 0 && b < a; b++)
            lacks |= a->first_seq <= b->last_seq && b->first_seq <= a->last_seq &&
                     slice_compare(a->last_key, b->first_key) >= 0 &&
                     slice_compare(b->last_key, a->first_key) >= 0;
    free_tables(&t);
    return lacks;
}

/* Returns true if there are tables before this number, and the later ones have only newer
 * entries. */
static bool is_state_before(rocksdb_t *db, uint64_t number) {
    struct tables t = list_tables(db);
    uint64_t early_end = 0, late_seq = UINT64_MAX;
    for (const struct table *a = t.items; a && a < t.items + t.n; a++) {
        if (a->number < number) early_end = max_u64(early_end, a->last_seq + 1);
        if (a->number > number) late_seq = min_u64(late_seq, a->first_seq);
    }
    free_tables(&t);
    return early_end > 0 && early_end <= late_seq;
}

static void note_lost(const char *name, void *user) {
    uint64_t *first = user;
    if (rocks_is_table(name)) *first = min_u64(*first, strtoull(name, NULL, 10));
}

/* Returns the number of the first table that the repair has moved away, or UINT64_MAX. */
static uint64_t find_first_lost(const char *dir) {
    const struct disk *disk = disk_posix();
    uint64_t first = UINT64_MAX;
    (void)disk->list(disk->ctx, disk_path(dir, "lost").text, note_lost, &first, NULL);
    return first;
}

/* ---- Building it */

rocksdb_t *rocks_repair(const char *dir, bool opens, char **text) {
    rocksdb_cache_t *cache;
    rocksdb_options_t *options = rocks_default_options(&cache), *lenient = rocksdb_options_create();
    rocksdb_repair_db(options, dir, text);
    if (!*text)
        rocksdb_get_options_from_string(
            options, "force_consistency_checks=false;disable_auto_compactions=true", lenient, text);
    rocksdb_t *db = *text || !opens ? NULL : rocksdb_open(lenient, dir, text);
    rocksdb_options_destroy(lenient);
    rocksdb_options_destroy(options);
    rocksdb_cache_destroy(cache);
    return db;
}

/* Builds and opens the store, unless `status` is an error. `damaged` is NULL if `dir` has only the
 * tables of a range, and is otherwise taken over. A compaction orders the tables, and needs as
 * much space as they have. */
static replog_status finish(const char *dir, replog_status status, struct damaged_tables *damaged,
                            struct store **intact, replog_error *err) {
    char *text = NULL;
    rocksdb_t *db = status ? NULL : rocks_repair(dir, damaged, &text);
    if (db) status = rocks_copy_later(dir, damaged, err);
    if (db && !status && lacks_order(db)) {
        rocksdb_compact_range(db, NULL, 0, NULL, 0);
        if (lacks_order(db))
            status = error_set(err, REPLOG_RESOURCE_EXHAUSTED,
                               "store: cannot merge the tables in %s: free some disk space", dir);
    }
    if (db && !status) rocks_add_newest(db, dir, damaged, &text);
    if (db) rocksdb_close(db);
    if (text) status = rocks_fail(err, text, "collect the intact tables");
    if (status == REPLOG_OK)
        status = store_rocksdb_open(
            &(struct store_rocksdb_options){.dir = dir, .access = STORE_TO_READ}, intact, err);
    if (status != REPLOG_OK) {
        if (damaged) rocks_close_damaged(damaged);
        rocks_remove_intact(dir);
        return status;
    }
    struct store_rocksdb *r = rocks_of(*intact);
    r->is_temporary = true;
    if (damaged) r->damaged = *damaged;
    r->damaged.has_lost_one |= find_first_lost(dir) != UINT64_MAX;
    r->base.lacks_tables = r->damaged.n || r->damaged.has_lost_one;
    return REPLOG_OK;
}

replog_status rocks_open_intact(struct store *s, struct slice from, struct slice to,
                                struct store **intact, replog_error *err) {
    const struct store_rocksdb *r = rocks_of(s);
    const struct wal_path dir = disk_path(r->dir, STORE_INTACT_DIR);
    const rocksdb_livefiles_t *files = rocksdb_livefiles(r->db);
    replog_status status = begin(dir.text, err);
    for (int i = 0; status == REPLOG_OK && i < rocksdb_livefiles_count(files); i++) {
        size_t first_bytes, last_bytes;
        const char *first = rocksdb_livefiles_smallestkey(files, i, &first_bytes);
        const char *last = rocksdb_livefiles_largestkey(files, i, &last_bytes);
        if (compare_with_log_key(first, first_bytes, to) < 0 &&
            compare_with_log_key(last, last_bytes, from) >= 0)
            status = link_table(r->dir, rocksdb_livefiles_name(files, i), dir.text, err);
    }
    rocksdb_livefiles_destroy(files);
    return finish(dir.text, status, NULL, intact, err);
}

/* Returns the tables that the store in `dir` lists, or NULL unless it has all of them. */
static const rocksdb_livefiles_t *read_list(const char *dir) {
    char *text = NULL;
    rocksdb_cache_t *cache;
    rocksdb_options_t *options = rocks_default_options(&cache);
    rocksdb_options_set_paranoid_checks(options, 0); /* a table need not open */
    rocksdb_t *db = rocksdb_open_for_read_only(options, dir, false, &text);
    const rocksdb_livefiles_t *files = db ? rocksdb_livefiles(db) : NULL;
    bool has_all = files;
    for (int i = 0; has_all && i < rocksdb_livefiles_count(files); i++)
        has_all = access(disk_path(dir, rocksdb_livefiles_name(files, i)).text, F_OK) == 0;
    if (files && !has_all) rocksdb_livefiles_destroy(files);
    if (db) rocksdb_close(db);
    rocksdb_free(text);
    rocksdb_options_destroy(options);
    rocksdb_cache_destroy(cache);
    return has_all ? files : NULL;
}

/* A kill leaves tables that a compaction has replaced. Their entries would hide newer ones that
 * have the seq 0. Tables after the listed ones count, because the list may have lost its end. */
static bool is_replaced(const rocksdb_livefiles_t *listed, uint64_t number) {
    bool is_early = false;
    for (int i = 0; listed && i < rocksdb_livefiles_count(listed); i++) {
        uint64_t other = strtoull(rocksdb_livefiles_name(listed, i) + 1, NULL, 10);
        if (other == number) return false;
        is_early |= other > number;
    }
    return is_early;
}

/* Begins a second store with the tables before a number. */
static replog_status link_tables(const char *dir, uint64_t end, const char *second,
                                 replog_error *err) {
    DIR *files = opendir(dir);
    if (!files) return error_errno(err, errno, "open directory %s", dir);
    replog_status status = begin(second, err);
    const rocksdb_livefiles_t *listed = read_list(dir);
    for (const struct dirent *entry; status == REPLOG_OK && (entry = readdir(files));) {
        uint64_t number = strtoull(entry->d_name, NULL, 10);
        if (rocks_is_table(entry->d_name) && number < end && !is_replaced(listed, number))
            status = link_table(dir, entry->d_name, second, err);
    }
    if (listed) rocksdb_livefiles_destroy(listed);
    (void)closedir(files);
    return status;
}

/* Sets *end to the number of the first damaged table. */
static replog_status find_early_end(const char *dir, const char *second, uint64_t *end,
                                    replog_error *err) {
    char *text = NULL;
    replog_status status = link_tables(dir, UINT64_MAX, second, err);
    rocksdb_t *db = status ? NULL : rocks_repair(second, true, &text);
    if (!db) return status ? status : rocks_fail(err, text, "collect the intact tables");
    *end = find_first_lost(second);
    if (*end == UINT64_MAX || !is_state_before(db, *end))
        status = error_set(err, REPLOG_NOT_FOUND, "store: %s has no earlier state", dir);
    rocksdb_close(db);
    return status;
}

replog_status rocks_open_tables(const char *dir, enum store_access access, struct store **intact,
                                replog_error *err) {
    const bool is_early = access == STORE_EARLY_TABLES;
    const struct wal_path all = disk_path(dir, STORE_INTACT_DIR);
    const struct wal_path second = is_early ? disk_path(all.text, "early") : all;
    uint64_t end = UINT64_MAX;
    replog_status status = is_early ? find_early_end(dir, second.text, &end, err) : REPLOG_OK;
    bool copies = access == STORE_INTACT_BLOCKS || (is_early && status == REPLOG_NOT_FOUND);
    if (copies || !status) status = link_tables(dir, copies ? UINT64_MAX : end, second.text, err);
    struct damaged_tables damaged = {0};
    if (copies && !status) status = rocks_copy_damaged(second.text, is_early, &damaged, err);
    return finish(second.text, status, &damaged, intact, err);
}

/* ---- The keys of single tables */

struct visitor {
    void (*visit)(struct slice key, void *user);
    void *user;
};

static void pass_key(struct rocks_key key, void *user) {
    const struct visitor *v = user;
    v->visit((struct slice){(const uint8_t *)key.data + 1, key.size_bytes - 1}, v->user);
}

bool rocks_each_table_key(struct store *s, const struct store_range *range,
                          void (*visit)(struct slice key, void *user), void *user) {
    const struct store_rocksdb *r = rocks_of(s);
    const uint8_t prefix = range->is_of_logs ? PREFIX_LOG : PREFIX_USER;
    struct buffer from = {0}, to = {0};
    buffer_u8(&from, prefix);
    buffer_append(&from, range->from.data, range->from.size_bytes);
    buffer_u8(&to, (uint8_t)(prefix + !range->to.size_bytes));
    buffer_append(&to, range->to.data, range->to.size_bytes);
    const struct slice first = {from.data, from.size_bytes}, end = {to.data, to.size_bytes};
    struct tables t = list_tables(r->db);
    bool has_memory = t.items && !from.failed && !to.failed;
    for (size_t i = 0; has_memory && i < t.n; i++)
        if (slice_compare(t.items[i].first_key, end) < 0 &&
            slice_compare(t.items[i].last_key, first) >= 0)
            rocks_table_each(disk_path(r->dir, rocksdb_livefiles_name(t.files, (int)i)).text,
                             (struct rocks_key){(const char *)first.data, first.size_bytes},
                             (struct rocks_key){(const char *)end.data, end.size_bytes}, pass_key,
                             &(struct visitor){visit, user});
    free_tables(&t);
    buffer_free(&from);
    buffer_free(&to);
    return has_memory;
}
