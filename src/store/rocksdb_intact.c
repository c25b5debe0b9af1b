/* A second store with the intact tables of a damaged one.
 *
 * An iterator merges all tables, so one damaged block fails it for all keys that the block spans.
 * RocksDB's C interface cannot read a single table. But its repair builds a store from the tables
 * of a directory, and leaves out the damaged ones. It gets hard links, so no table changes. */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "store/rocksdb_impl.h"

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

static replog_status link_tables(const struct store_rocksdb *r, struct slice from, struct slice to,
                                 const char *dir, replog_error *err) {
    const rocksdb_livefiles_t *files = rocksdb_livefiles(r->db);
    replog_status status = REPLOG_OK;
    for (int i = 0; status == REPLOG_OK && i < rocksdb_livefiles_count(files); i++) {
        size_t first_bytes, last_bytes;
        const char *first = rocksdb_livefiles_smallestkey(files, i, &first_bytes);
        const char *last = rocksdb_livefiles_largestkey(files, i, &last_bytes);
        if (compare_with_log_key(first, first_bytes, to) >= 0 ||
            compare_with_log_key(last, last_bytes, from) < 0)
            continue;
        char table[PATH_MAX], copy[2 * PATH_MAX];
        (void)snprintf(table, sizeof table, "%s/%s", r->dir, rocksdb_livefiles_name(files, i));
        (void)snprintf(copy, sizeof copy, "%s/%s", dir, rocksdb_livefiles_name(files, i));
        if (link(table, copy) && errno != ENOENT) status = error_errno(err, errno, "link %s", copy);
    }
    rocksdb_livefiles_destroy(files);
    return status;
}

static replog_status build(const struct store_rocksdb *r, struct slice from, struct slice to,
                           const char *dir, replog_error *err) {
    char mark[2 * PATH_MAX], *text = NULL;
    (void)snprintf(mark, sizeof mark, "%s/" STORE_DAMAGED, dir);
    int fd = mkdir(dir, 0700) ? -1 : open(mark, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    if (fd < 0) return error_errno(err, errno, "create %s", mark);
    (void)close(fd);
    replog_status status = link_tables(r, from, to, dir, err);
    if (status == REPLOG_OK) rocksdb_repair_db(r->options, dir, &text);
    return text ? rocks_fail(r, err, text, "collect the intact tables") : status;
}

replog_status rocks_open_intact(struct store *s, struct slice from, struct slice to,
                                struct store **intact, replog_error *err) {
    char dir[PATH_MAX];
    (void)snprintf(dir, sizeof dir, "%s/intact", rocks_of(s)->dir);
    rocks_remove_intact(dir); /* left by a crash */
    replog_status status = build(rocks_of(s), from, to, dir, err);
    if (status == REPLOG_OK)
        status = store_rocksdb_open(&(struct store_rocksdb_options){.dir = dir}, intact, err);
    if (status == REPLOG_OK)
        rocks_of(*intact)->is_temporary = true;
    else
        rocks_remove_intact(dir);
    return status;
}
