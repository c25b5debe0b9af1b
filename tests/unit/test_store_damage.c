/* Damages each file of a store in RocksDB in turn. Every scan must then be right, or fail before
 * its first wrong entry. */
#include <fcntl.h>
#include <glob.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/resource.h>

#include <cmocka.h>

#include "base/hash.h"
#include "disk/disk.h"
#include "store/rocksdb_impl.h"
#include "store/rocksdb_table.h"
#include "tmp_dir.h"

enum { FILES = 24, FILE_KEYS = 40, KEYS = FILES * FILE_KEYS, VALUE_WORDS = 64, PLACES = 8 };

static char dir[TMP_DIR_BYTES];
static uint64_t seqs[KEYS]; /* of each key; 0: it is deleted */

static struct store *open_store(void) {
    struct store *store = NULL;
    (void)store_rocksdb_open(&(struct store_rocksdb_options){.dir = dir}, &store, NULL);
    return store;
}

static struct slice key_of(uint8_t bytes[2], unsigned n) {
    bytes[0] = (uint8_t)(n >> 8);
    bytes[1] = (uint8_t)n;
    return (struct slice){bytes, 2};
}

static void put(struct store *store, unsigned n) {
    uint64_t value[VALUE_WORDS], rng = n + 1;
    uint8_t key[2];
    for (int i = 0; i < VALUE_WORDS; i++) value[i] = rng = hash64(&rng, sizeof rng);
    struct store_op op = {STORE_LOG_PUT, ++seqs[n], key_of(key, n),
                          .value = {(const uint8_t *)value, sizeof value}};
    assert_int_equal(store->ops->write(store, &op, 1, 0, NULL), REPLOG_OK);
}

static void delete_range(struct store *store, unsigned from, unsigned to) {
    uint8_t keys[2][2];
    struct store_op op = {STORE_LOG_DELETE_RANGE, 0, key_of(keys[0], from),
                          .value = key_of(keys[1], to)};
    assert_int_equal(store->ops->write(store, &op, 1, 0, NULL), REPLOG_OK);
    while (from < to) seqs[from++] = 0;
}

/* Makes a last level of many files, and two files above it with newer keys and deleted ranges. */
static int fill(void **state) {
    (void)state;
    uint64_t seq;
    tmp_dir_make(dir);
    struct store *store = open_store();
    for (unsigned n = 0; n < KEYS; n++) {
        put(store, n);
        if (n % FILE_KEYS == FILE_KEYS - 1)
            rocksdb_compact_range(rocks_of(store)->db, NULL, 0, NULL, 0);
    }
    for (unsigned n = 30; n + 15 < KEYS; n += 70) delete_range(store, n, n + 15);
    assert_int_equal(store->ops->flush(store, &seq, NULL), REPLOG_OK);
    for (unsigned n = 0; n < KEYS; n += 9) put(store, n);
    store_close(store);
    return 0;
}

static int finish(void **state) {
    (void)state;
    tmp_dir_remove(dir);
    return 0;
}

/* Returns the error of the scan. */
static replog_status check_scan(struct store *store, const struct store_range *range) {
    struct store_scan *scan = NULL;
    struct store_op entry;
    uint64_t seq;
    uint8_t key[2];
    replog_status status = store->ops->scan_open(store, range, &scan, &seq, NULL);
    for (unsigned i = 0; i < KEYS && status == REPLOG_OK; i++) {
        unsigned n = range && range->is_reversed ? KEYS - 1 - i : i;
        if (!seqs[n]) continue;
        status = store->ops->scan_next(scan, &entry, NULL);
        assert_int_not_equal(status, REPLOG_NOT_FOUND);
        if (status != REPLOG_OK) break;
        assert_int_equal(slice_compare(entry.key, key_of(key, n)), 0);
        assert_int_equal(entry.seq, seqs[n]);
    }
    if (scan) assert_int_not_equal(store->ops->scan_next(scan, &entry, NULL), REPLOG_OK);
    store->ops->scan_close(scan);
    return status;
}

/* Returns true if the store opens, and a scan fails. The scrub and the check before a purge must
 * then fail, too. They also have to find a damaged block that has only deleted entries. */
static bool has_failing_scan(bool has_damaged_block) {
    struct store *store = open_store();
    struct buffer position = {0};
    uint64_t bytes;
    if (!store) return false;
    bool has_failed = check_scan(store, NULL) != REPLOG_OK;
    (void)check_scan(store, &(struct store_range){.is_of_logs = true});
    (void)check_scan(store, &(struct store_range){.is_of_logs = true, .is_reversed = true});
    replog_status status = REPLOG_OK;
    while (status == REPLOG_OK) status = store->ops->check(store, &position, &bytes, NULL);
    if (has_failed || has_damaged_block) assert_int_equal(status, REPLOG_DATA_LOSS);
    assert_int_equal(rocks_purge_check(rocks_of(store)), status == REPLOG_NOT_FOUND);
    buffer_free(&position);
    store_close(store);
    return has_failed;
}

static void flip(const char *path, unsigned place) {
    uint8_t byte = 0;
    int fd = open(path, O_RDWR | O_CLOEXEC);
    off_t offset = (lseek(fd, 0, SEEK_END) - 1) * place / (PLACES - 1);
    assert_int_equal(pread(fd, &byte, 1, offset), 1);
    byte ^= 0x55;
    assert_int_equal(pwrite(fd, &byte, 1, offset), 1);
    (void)close(fd);
}

static void no_damaged_or_missing_table_makes_a_scan_wrong(void **state) {
    (void)state;
    char pattern[TMP_PATH_BYTES], aside[TMP_PATH_BYTES];
    glob_t files;
    unsigned n_failed = 0;
    tmp_dir_path(pattern, dir, "*.sst");
    tmp_dir_path(aside, dir, "aside");
    assert_int_equal(glob(pattern, 0, NULL, &files), 0);
    assert_int_equal(files.gl_pathc, FILES + 2);
    assert_false(has_failing_scan(false));
    for (char **path = files.gl_pathv; *path; path++) {
        for (unsigned place = 0; place < PLACES; place++) {
            flip(*path, place);
            /* Blocks of entries fill the tables of the last level, except for their ends. */
            n_failed += has_failing_scan(path < files.gl_pathv + FILES && place < PLACES - 1);
            flip(*path, place);
        }
        assert_int_equal(rename(*path, aside), 0);
        assert_null(open_store());
        assert_int_equal(rename(aside, *path), 0);
    }
    assert_true(n_failed > FILES * PLACES / 2);
    globfree(&files);
}

/* RocksDB opens only some tables at its start. */
static void a_lack_of_descriptors_is_an_error_and_no_damage(void **state) {
    (void)state;
    const struct store_range range = {.is_of_logs = true, .may_skip_damage = true};
    struct store *store = open_store();
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, limit.rlim_max}), 0);
    replog_status status = check_scan(store, &range);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(status, REPLOG_UNAVAILABLE);
    assert_int_equal(check_scan(store, &range), REPLOG_OK);
    store_close(store);
}

static void a_table_that_vanishes_from_an_open_store_is_damage(void **state) {
    (void)state;
    char pattern[TMP_PATH_BYTES], aside[TMP_PATH_BYTES];
    glob_t files;
    unsigned n_failed = 0;
    tmp_dir_path(pattern, dir, "*.sst");
    tmp_dir_path(aside, dir, "aside");
    assert_int_equal(glob(pattern, 0, NULL, &files), 0);
    for (char **path = files.gl_pathv; *path; path++) {
        struct store *store = open_store();
        assert_int_equal(rename(*path, aside), 0);
        replog_status status = check_scan(store, NULL);
        assert_int_equal(rename(aside, *path), 0);
        if (status != REPLOG_OK) assert_int_equal(status, REPLOG_DATA_LOSS);
        n_failed += status != REPLOG_OK;
        store_close(store);
    }
    assert_true(n_failed > 0);
    globfree(&files);
}

/* The first text is that of RocksDB 7 to 10, the other two are those of version 11. */
static void a_newer_format_is_no_damage_in_any_version(void **state) {
    (void)state;
    static const struct {
        const char *text;
        replog_status status;
    } errors[] = {
        {"Corruption: Corrupt or unsupported format_version: 9", REPLOG_FAILED_PRECONDITION},
        {"Corruption: Corrupt or unsupported format_version 9 for", REPLOG_FAILED_PRECONDITION},
        {"Corruption: Corrupt or unsupported format_version 21765 for", REPLOG_DATA_LOSS},
    };
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++)
        assert_int_equal(rocks_fail(NULL, strdup(errors[i].text), "open"), errors[i].status);
}

/* Leaves the inputs of a compaction next to its outputs, as a kill does. */
static void leave_replaced_tables(struct store *store, bool changes_values) {
    char pattern[TMP_DIR_BYTES + 8], kept[TMP_DIR_BYTES + 32];
    glob_t old;
    (void)snprintf(pattern, sizeof pattern, "%s/*.sst", dir);
    assert_int_equal(glob(pattern, 0, NULL, &old), 0);
    for (size_t i = 0; i < old.gl_pathc; i++) {
        (void)snprintf(kept, sizeof kept, "%s.kept", old.gl_pathv[i]);
        assert_int_equal(link(old.gl_pathv[i], kept), 0);
    }
    for (unsigned n = 0; n < KEYS; n++) {
        if (!seqs[n]) continue;
        seqs[n] -= !changes_values;
        put(store, n);
    }
    rocksdb_compact_range(rocks_of(store)->db, NULL, 0, NULL, 0);
    store_close(store);
    for (size_t i = 0; i < old.gl_pathc; i++) {
        (void)snprintf(kept, sizeof kept, "%s.kept", old.gl_pathv[i]);
        assert_int_equal(rename(kept, old.gl_pathv[i]), 0);
    }
    globfree(&old);
}

static void check_intact_tables(void) {
    struct store *intact = NULL;
    const struct store_rocksdb_options options = {.dir = dir, .access = STORE_INTACT_TABLES};
    assert_int_equal(store_rocksdb_open(&options, &intact, NULL), REPLOG_OK);
    assert_int_equal(check_scan(intact, &(struct store_range){.is_of_logs = true}), REPLOG_OK);
    store_close(intact);
}

static void the_intact_tables_have_no_replaced_one(void **state) {
    (void)state;
    struct store *store = open_store();
    for (unsigned n = 0; n < KEYS; n += 9) put(store, n);
    assert_int_equal(store->ops->flush(store, &(uint64_t){0}, NULL), REPLOG_OK);
    leave_replaced_tables(store, true);
    check_intact_tables();
}

static void without_their_list_the_intact_tables_have_each_key_once(void **state) {
    (void)state;
    char current[TMP_DIR_BYTES + 8];
    struct store *store = open_store();
    rocksdb_compact_range(rocks_of(store)->db, NULL, 0, NULL, 0);
    leave_replaced_tables(store, false);
    (void)snprintf(current, sizeof current, "%s/CURRENT", dir);
    assert_int_equal(unlink(current), 0);
    check_intact_tables();
}

/* Numbers, decimal text, hashes, and hashes after a long prefix. */
static struct slice shaped_key(uint8_t bytes[128], unsigned shape, unsigned n) {
    size_t prefix_bytes = shape == 3 ? 100 : 0;
    if (shape == 0) return key_of(bytes, n);
    if (shape == 1) return (struct slice){bytes, (size_t)snprintf((char *)bytes, 128, "k%u", n)};
    memset(bytes, 'p', prefix_bytes);
    put_u64(bytes + prefix_bytes, hash64(&n, sizeof n));
    return (struct slice){bytes, prefix_bytes + 8};
}

static struct store *open_as(const char *path, enum store_access access) {
    struct store *store = NULL;
    const struct store_rocksdb_options options = {.dir = path, .access = access};
    assert_int_equal(store_rocksdb_open(&options, &store, NULL), REPLOG_OK);
    return store;
}

static void count_key(struct slice key, void *n) {
    (void)key;
    ++*(unsigned *)n;
}

static bool has_key(struct store *store, unsigned shape, unsigned n) {
    uint8_t bytes[128];
    return !store->ops->get_log(store, shaped_key(bytes, shape, n), NULL, &(uint64_t){0}, NULL);
}

/* The store itself does not open if its first block is damaged. */
static void check_intact_blocks(const char *path, unsigned shape, bool opens) {
    struct store *whole = opens ? open_as(path, STORE_TO_READ) : NULL;
    struct store *copy = open_as(path, STORE_INTACT_BLOCKS);
    unsigned n_copied = 0, n_listed = 0;
    for (unsigned n = 0; n < KEYS; n++) {
        n_copied += has_key(copy, shape, n);
        if (whole) assert_int_equal(has_key(copy, shape, n), has_key(whole, shape, n));
    }
    assert_in_range(n_copied, KEYS - 2 * 8, KEYS - 2); /* a block has up to eight */
    store_close(copy);
    if (!whole) return;
    assert_true(whole->ops->each_table_key(whole, &(struct store_range){.is_of_logs = true},
                                           count_key, &n_listed));
    assert_int_equal(n_listed, n_copied);
    store_close(whole);
}

static void a_copy_of_a_table_lacks_only_the_keys_of_its_damaged_blocks(void **state) {
    (void)state;
    for (unsigned shape = 0; shape < 4; shape++) {
        char path[TMP_DIR_BYTES], pattern[TMP_PATH_BYTES];
        uint64_t value[VALUE_WORDS], rng = 1;
        glob_t files;
        tmp_dir_make(path);
        struct store *store = open_as(path, STORE_TO_WRITE);
        for (unsigned n = 0; n < KEYS; n++) {
            uint8_t key[128];
            for (int i = 0; i < VALUE_WORDS; i++) value[i] = rng = hash64(&rng, sizeof rng);
            struct store_op op = {STORE_LOG_PUT, 1, shaped_key(key, shape, n),
                                  .value = {(const uint8_t *)value, sizeof value}};
            assert_int_equal(store->ops->write(store, &op, 1, 1, NULL), REPLOG_OK);
        }
        store_close(store);
        tmp_dir_path(pattern, path, "*.sst");
        assert_int_equal(glob(pattern, 0, NULL, &files), 0);
        for (unsigned place = 0; place < PLACES - 1; place++) {
            unsigned other = (place + 5) % (PLACES - 1);
            flip(files.gl_pathv[0], place);
            flip(files.gl_pathv[0], other);
            check_intact_blocks(path, shape, place && other);
            flip(files.gl_pathv[0], other);
            flip(files.gl_pathv[0], place);
        }
        globfree(&files);
        tmp_dir_remove(path);
    }
}

/* ---- Tables of several levels, without their list */

/* Compacts a store, and gives its only table a second name in `to`. */
static struct wal_path export_table(struct store *store, const char *to, const char *name) {
    const struct wal_path copy = disk_path(to, name);
    rocksdb_compact_range(rocks_of(store)->db, NULL, 0, NULL, 0);
    const rocksdb_livefiles_t *files = rocksdb_livefiles(rocks_of(store)->db);
    assert_int_equal(rocksdb_livefiles_count(files), 1);
    assert_int_equal(
        link(disk_path(rocks_of(store)->dir, rocksdb_livefiles_name(files, 0)).text, copy.text), 0);
    rocksdb_livefiles_destroy(files);
    return copy;
}

/* Deletes single keys and a range, which depend on `turn`. */
static void delete_some(struct store *store, unsigned turn) {
    for (unsigned n = turn; n < KEYS; n += 5) {
        uint8_t key[2];
        const struct store_op op = {.type = STORE_LOG_DELETE, .key = key_of(key, n)};
        assert_int_equal(store->ops->write(store, &op, 1, 0, NULL), REPLOG_OK);
        seqs[n] = 0;
    }
    delete_range(store, 100 + 200 * turn, 200 + 200 * turn);
}

static unsigned count_wrong_keys(const char *path) {
    struct store *store = open_as(path, STORE_INTACT_BLOCKS);
    unsigned n_wrong = 0;
    for (unsigned n = 0; n < KEYS; n++) {
        uint8_t key[2];
        uint64_t seq = 0;
        replog_status status = store->ops->get_log(store, key_of(key, n), NULL, &seq, NULL);
        n_wrong += (status ? 0 : seq) != seqs[n];
    }
    store_close(store);
    return n_wrong;
}

/* An early snapshot makes compactions keep seqs and deletions, as they do above the last level. */
static void a_damaged_table_of_a_compaction_keeps_its_place_among_the_others(void **state) {
    (void)state;
    char path[TMP_DIR_BYTES], tables[TMP_DIR_BYTES];
    tmp_dir_make(path);
    tmp_dir_make(tables);
    struct store *store = open_as(path, STORE_TO_WRITE);
    for (unsigned n = 0; n < KEYS; n++) {
        seqs[n] = 0;
        put(store, n);
    }
    const rocksdb_snapshot_t *early = rocksdb_create_snapshot(rocks_of(store)->db);
    delete_some(store, 0);
    const struct wal_path older = export_table(store, tables, "000020.sst");
    for (unsigned n = 0; n < KEYS; n++) {
        seqs[n] = 2;
        put(store, n);
    }
    const struct wal_path newer = export_table(store, tables, "000010.sst");
    flip(newer.text, 3);
    assert_in_range(count_wrong_keys(tables), 0, 8); /* one block */
    flip(newer.text, 3);
    assert_int_equal(unlink(older.text), 0);
    delete_some(store, 1);
    (void)export_table(store, tables, "000030.sst");
    flip(newer.text, 3);
    assert_int_equal(count_wrong_keys(tables), 0);
    rocksdb_release_snapshot(rocks_of(store)->db, early);
    store_close(store);
    tmp_dir_remove(path);
    tmp_dir_remove(tables);
}

static void a_get_finds_the_newer_entry_in_the_table_with_the_lower_last_seq(void **state) {
    (void)state;
    static const unsigned writes[2][3] = {{0, 1, 1}, {0, 0, KEYS}};
    char path[TMP_DIR_BYTES], tables[TMP_DIR_BYTES];
    tmp_dir_make(tables);
    memset(seqs, 0, sizeof seqs);
    for (size_t i = 0; i < 2; i++) {
        tmp_dir_make(path);
        struct store *store = open_as(path, STORE_TO_WRITE);
        const rocksdb_snapshot_t *early = rocksdb_create_snapshot(rocks_of(store)->db);
        for (size_t at = 0; at < 3 && writes[i][at] < KEYS; at++) put(store, writes[i][at]);
        (void)export_table(store, tables, i ? "000020.sst" : "000010.sst");
        rocksdb_release_snapshot(rocks_of(store)->db, early);
        store_close(store);
        tmp_dir_remove(path);
    }
    assert_int_equal(count_wrong_keys(tables), 0);
    tmp_dir_remove(tables);
}

/* The table of the flush would otherwise have both the deleted range and a later seq. */
static void a_clear_hides_no_later_key_of_a_damaged_table(void **state) {
    (void)state;
    for (int restarts = 0; restarts < 2; restarts++) {
        char path[TMP_DIR_BYTES];
        uint64_t seq;
        tmp_dir_make(path);
        struct store *store = open_as(path, STORE_TO_WRITE);
        for (unsigned n = 0; n < KEYS; n++) put(store, n);
        rocksdb_compact_range(rocks_of(store)->db, NULL, 0, NULL, 0);
        const struct store_op clear = {.type = STORE_CLEAR};
        assert_int_equal(store->ops->write(store, &clear, 1, 0, NULL), REPLOG_OK);
        if (restarts) {
            store_close(store);
            store = open_as(path, STORE_TO_WRITE);
        }
        for (unsigned n = 0; n < KEYS; n++) put(store, n);
        assert_int_equal(store->ops->flush(store, &seq, NULL), REPLOG_OK);
        const rocksdb_livefiles_t *files = rocksdb_livefiles(rocks_of(store)->db);
        assert_int_equal(rocksdb_livefiles_count(files), 1);
        const struct wal_path only = disk_path(path, rocksdb_livefiles_name(files, 0));
        rocksdb_livefiles_destroy(files);
        store_close(store);
        struct rocks_table *table = rocks_table_open(only.text);
        assert_false(rocks_table_deletes(table));
        rocks_table_close(table);
        flip(only.text, 3);
        assert_in_range(count_wrong_keys(path), 1, 8); /* one block */
        tmp_dir_remove(path);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_damaged_or_missing_table_makes_a_scan_wrong),
        cmocka_unit_test(a_lack_of_descriptors_is_an_error_and_no_damage),
        cmocka_unit_test(a_table_that_vanishes_from_an_open_store_is_damage),
        cmocka_unit_test(a_newer_format_is_no_damage_in_any_version),
        cmocka_unit_test(the_intact_tables_have_no_replaced_one),
        cmocka_unit_test(without_their_list_the_intact_tables_have_each_key_once),
        cmocka_unit_test(a_copy_of_a_table_lacks_only_the_keys_of_its_damaged_blocks),
        cmocka_unit_test(a_damaged_table_of_a_compaction_keeps_its_place_among_the_others),
        cmocka_unit_test(a_get_finds_the_newer_entry_in_the_table_with_the_lower_last_seq),
        cmocka_unit_test(a_clear_hides_no_later_key_of_a_damaged_table),
    };
    return cmocka_run_group_tests(tests, fill, finish);
}
