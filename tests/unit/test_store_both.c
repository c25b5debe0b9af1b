/* Tests both stores with the same cases: all functions must work the same on RocksDB and in memory.
 * To simulate a crash of RocksDB, its directory is copied while it is open, and the copy is opened
 * instead. */
#include <dirent.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <time.h>

#include <cmocka.h>

#include "base/hash.h"
#include "store/store.h"
#include "tmp_dir.h"
#include "store_mem.h"

struct fixture {
    struct store *store;
    bool rocks;
    unsigned generation; /* number of the current copy */
    char root[TMP_DIR_BYTES];
};

static struct slice text(const char *s) {
    return (struct slice){(const uint8_t *)s, strlen(s)};
}

static void data_dir(const struct fixture *f, char path[TMP_PATH_BYTES]) {
    char name[32];
    snprintf(name, sizeof name, "store%u", f->generation);
    tmp_dir_path(path, f->root, name);
}

static void open_rocks(struct fixture *f) {
    char path[TMP_PATH_BYTES];
    data_dir(f, path);
    struct store_rocksdb_options options = {.dir = path, .write_buffer_bytes = 1u << 20};
    replog_error err = {0};
    if (store_rocksdb_open(&options, &f->store, &err)) fail_msg("%s", err.text);
}

static int rocks_setup(void **state) {
    struct fixture *f = calloc(1, sizeof *f);
    if (!f) return -1;
    f->rocks = true;
    tmp_dir_make(f->root);
    open_rocks(f);
    *state = f;
    return 0;
}

static int mem_setup(void **state) {
    struct fixture *f = calloc(1, sizeof *f);
    if (!f) return -1;
    f->store = store_mem_new();
    *state = f;
    return f->store ? 0 : -1;
}

static int teardown(void **state) {
    struct fixture *f = *state;
    store_close(f->store);
    if (f->rocks) tmp_dir_remove(f->root);
    free(f);
    return 0;
}

/* Returns false if the file does not exist (any more). */
static bool copy_file(const char *from, const char *to) {
    FILE *in = fopen(from, "rb");
    if (!in) return false;
    FILE *out = fopen(to, "wb");
    assert_non_null(out);
    char bytes[65536];
    size_t n;
    while ((n = fread(bytes, 1, sizeof bytes, in)) > 0)
        assert_int_equal(fwrite(bytes, 1, n, out), n);
    fclose(in);
    assert_int_equal(fclose(out), 0);
    return true;
}

/* Copies the files of `from` to `to`, unless that is NULL. Returns a checksum of their names and
 * sizes, or 0 if a file disappeared. */
static uint64_t walk_files(const char *from, const char *to) {
    uint64_t sum = 1;
    DIR *dir = opendir(from);
    assert_non_null(dir);
    for (const struct dirent *entry; sum && (entry = readdir(dir));) {
        char a[2 * TMP_PATH_BYTES], b[2 * TMP_PATH_BYTES];
        if (entry->d_type != DT_REG || strcmp(entry->d_name, "LOCK") == 0) continue;
        snprintf(a, sizeof a, "%s/%s", from, entry->d_name);
        struct stat st;
        if (stat(a, &st)) {
            sum = 0;
            continue;
        }
        sum += (hash64(entry->d_name, strlen(entry->d_name)) ^ (uint64_t)st.st_size << 16) >> 8;
        if (!to) continue;
        snprintf(b, sizeof b, "%s/%s", to, entry->d_name);
        if (!copy_file(a, b)) sum = 0;
    }
    closedir(dir);
    return sum;
}

static void crash(struct fixture *f) {
    if (!f->rocks) {
        store_mem_crash(f->store);
        return;
    }
    char from[TMP_PATH_BYTES], to[TMP_PATH_BYTES];
    data_dir(f, from);
    /* RocksDB changes files in the background. Like after a crash, the copy must be consistent:
     * repeat it until no file was added, removed or extended meanwhile. */
    bool whole = false;
    for (int tries = 0; tries < 100 && !whole; tries++) {
        if (tries) nanosleep(&(struct timespec){.tv_nsec = 5000000}, NULL);
        f->generation++;
        data_dir(f, to);
        assert_int_equal(mkdir(to, 0700), 0);
        uint64_t before = walk_files(from, NULL);
        whole = before != 0 && walk_files(from, to) == before && walk_files(from, NULL) == before;
    }
    assert_true(whole);
    store_close(f->store);
    f->store = NULL;
    open_rocks(f);
}

/* ---- Shorthands */
static struct store_op op(enum store_op_type type, const char *key, const char *value,
                          uint64_t seq) {
    return (struct store_op){.type = type, .seq = seq, .key = text(key), .value = text(value)};
}

static void write_ops(struct fixture *f, const struct store_op *ops, size_t n, uint64_t applied) {
    replog_error err = {0};
    if (f->store->ops->write(f->store, ops, n, applied, &err)) fail_msg("%s", err.text);
}

static void write_one(struct fixture *f, enum store_op_type type, const char *key,
                      const char *value, uint64_t seq) {
    struct store_op one = op(type, key, value, seq);
    write_ops(f, &one, 1, seq);
}

static void assert_value(struct fixture *f, const char *key, const char *value, uint64_t seq) {
    struct buffer got = {0};
    uint64_t got_seq = 0;
    assert_int_equal(f->store->ops->get(f->store, text(key), &got, &got_seq, NULL), REPLOG_OK);
    assert_int_equal(got.size_bytes, strlen(value));
    if (*value) assert_memory_equal(got.data, value, strlen(value));
    assert_true(got_seq == seq);
    buffer_free(&got);
}

static void assert_absent(struct fixture *f, const char *key) {
    struct buffer got = {0};
    uint64_t seq = 77;
    replog_error err = {0};
    assert_int_equal(f->store->ops->get(f->store, text(key), &got, &seq, &err), REPLOG_NOT_FOUND);
    assert_int_equal(err.status, REPLOG_NOT_FOUND);
    assert_true(seq == 77 && got.size_bytes == 0);
    buffer_free(&got);
}

static void flush(struct fixture *f, uint64_t expected) {
    uint64_t durable = 0;
    assert_int_equal(f->store->ops->flush(f->store, &durable, NULL), REPLOG_OK);
    assert_true(durable == expected);
}

static void add_user(struct slice key, uint64_t seq, struct slice value, void *user) {
    buffer_printf(user, "%.*s=%.*s@%d ", (int)key.size_bytes, (const char *)key.data,
                  (int)value.size_bytes, (const char *)value.data, (int)seq);
}

static void add_meta(struct slice key, struct slice value, void *user) {
    buffer_printf(user, "%.*s=%.*s ", (int)key.size_bytes, (const char *)key.data,
                  (int)value.size_bytes, (const char *)value.data);
}

/* Checks all user keys, followed by all meta entries, in order. */
static void assert_all(struct fixture *f, const char *expected) {
    struct buffer all = {0};
    assert_int_equal(f->store->ops->each(f->store, add_user, &all, NULL), REPLOG_OK);
    buffer_printf(&all, "| ");
    assert_int_equal(f->store->ops->meta_each(f->store, add_meta, &all, NULL), REPLOG_OK);
    buffer_u8(&all, 0);
    assert_string_equal((const char *)all.data, expected);
    buffer_free(&all);
}

/* ---- Tests of both stores */
static void an_empty_store(void **state) {
    struct fixture *f = *state;
    assert_true(f->store->ops->applied(f->store) == 0);
    assert_absent(f, "a");
    assert_all(f, "| ");
    flush(f, 0);
}

static void keys_are_put_and_deleted(void **state) {
    struct fixture *f = *state;
    write_one(f, STORE_PUT, "b", "2", 1);
    write_one(f, STORE_PUT, "a", "1", 2);
    write_one(f, STORE_PUT, "ab", "", 3);
    assert_value(f, "a", "1", 2);
    assert_value(f, "ab", "", 3);
    assert_all(f, "a=1@2 ab=@3 b=2@1 | ");
    write_one(f, STORE_PUT, "a", "other", 4);
    write_one(f, STORE_DELETE, "b", "", 5);
    write_one(f, STORE_DELETE, "never there", "", 6);
    assert_absent(f, "b");
    assert_all(f, "a=other@4 ab=@3 | ");
    assert_true(f->store->ops->applied(f->store) == 6);
}

static void get_appends_to_the_buffer(void **state) {
    struct fixture *f = *state;
    struct buffer got = {0};
    uint64_t seq;
    write_one(f, STORE_PUT, "a", "value", 1);
    buffer_append(&got, "x=", 2);
    assert_int_equal(f->store->ops->get(f->store, text("a"), &got, &seq, NULL), REPLOG_OK);
    assert_int_equal(got.size_bytes, 7);
    assert_memory_equal(got.data, "x=value", 7);
    buffer_free(&got);
}

static void one_batch_in_order(void **state) {
    struct fixture *f = *state;
    struct store_op ops[] = {
        op(STORE_PUT, "a", "1", 1),
        op(STORE_PUT, "a", "2", 2),
        op(STORE_DELETE, "a", "", 3),
        op(STORE_PUT, "b", "1", 4),
        op(STORE_DELETE, "c", "", 5),
        op(STORE_PUT, "c", "1", 6),
        op(STORE_META_PUT, "session", "s", 0),
        op(STORE_META_PUT, "gone", "s", 0),
        op(STORE_META_DELETE, "gone", "", 0),
    };
    write_ops(f, ops, sizeof ops / sizeof *ops, 9);
    assert_all(f, "b=1@4 c=1@6 | session=s ");
    assert_true(f->store->ops->applied(f->store) == 9);
    write_ops(f, NULL, 0, 12); /* a block without keyed records also advances the applied seq */
    assert_true(f->store->ops->applied(f->store) == 12);
}

static void meta_and_user_keys_do_not_meet(void **state) {
    struct fixture *f = *state;
    struct store_op ops[] = {op(STORE_PUT, "x", "user", 1), op(STORE_META_PUT, "x", "meta", 0),
                             op(STORE_META_PUT, "empty", "", 0),
                             op(STORE_PUT, "a", "not applied", 2)};
    write_ops(f, ops, 4, 2);
    assert_all(f, "a=not applied@2 x=user@1 | empty= x=meta ");
    struct store_op drop = op(STORE_META_DELETE, "x", "", 0);
    write_ops(f, &drop, 1, 3);
    assert_value(f, "x", "user", 1);
    assert_all(f, "a=not applied@2 x=user@1 | empty= ");
}

/* Keys may contain any byte, and may be long. */
static void keys_of_any_bytes_and_length(void **state) {
    struct fixture *f = *state;
    static uint8_t long_key[65536];
    memset(long_key, 0xff, sizeof long_key);
    struct slice keys[] = {{(const uint8_t *)"\0", 1},
                           {(const uint8_t *)"\0\0", 2},
                           {(const uint8_t *)"\xff", 1},
                           {long_key, 510},
                           {long_key, 511},
                           {long_key, 512},
                           {long_key, sizeof long_key}};
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        struct store_op one = {STORE_PUT, i + 1, keys[i], .value = text("v")};
        write_ops(f, &one, 1, i + 1);
    }
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        struct buffer got = {0};
        uint64_t seq = 0;
        assert_int_equal(f->store->ops->get(f->store, keys[i], &got, &seq, NULL), REPLOG_OK);
        assert_true(seq == i + 1);
        buffer_free(&got);
    }
}

/* Checks the entries of a scan that is open, and closes it. Meta entries have seq 0. */
static void assert_scan(struct fixture *f, struct store_scan *scan, const char *expected) {
    struct buffer all = {0};
    struct store_op entry;
    replog_status status;
    while ((status = f->store->ops->scan_next(scan, &entry, NULL)) == REPLOG_OK)
        add_user(entry.key, entry.seq, entry.value, &all);
    assert_int_equal(status, REPLOG_NOT_FOUND);
    buffer_u8(&all, 0);
    assert_string_equal((const char *)all.data, expected);
    buffer_free(&all);
    f->store->ops->scan_close(scan);
}

static struct store_scan *open_scan(struct fixture *f, const struct store_range *range,
                                    uint64_t applied) {
    struct store_scan *scan = NULL;
    uint64_t seq = 77;
    assert_int_equal(f->store->ops->scan_open(f->store, range, &scan, &seq, NULL), REPLOG_OK);
    assert_true(seq == applied);
    return scan;
}

static void assert_range(struct fixture *f, const char *from, const char *to, uint64_t applied,
                         const char *expected) {
    const struct store_range range = {.from = text(from), .to = text(to)};
    assert_scan(f, open_scan(f, &range, applied), expected);
}

static void a_scan_returns_a_range(void **state) {
    struct fixture *f = *state;
    assert_range(f, "", "", 0, "");
    struct store_op ops[] = {op(STORE_PUT, "a", "1", 1),      op(STORE_PUT, "ab", "2", 2),
                             op(STORE_PUT, "b", "3", 3),      op(STORE_PUT, "\xff\xff", "4", 4),
                             op(STORE_PUT, "gone", "5", 5),   op(STORE_DELETE, "gone", "", 6),
                             op(STORE_META_PUT, "a", "m", 0), op(STORE_META_PUT, "b", "n", 0)};
    write_ops(f, ops, sizeof ops / sizeof *ops, 7);
    assert_scan(f, open_scan(f, NULL, 7), "a=1@1 ab=2@2 b=3@3 \xff\xff=4@4 a=m@0 b=n@0 ");
    assert_range(f, "", "", 7, "a=1@1 ab=2@2 b=3@3 \xff\xff=4@4 ");
    assert_range(f, "a", "b", 7, "a=1@1 ab=2@2 ");
    assert_range(f, "a", "ab", 7, "a=1@1 ");
    assert_range(f, "aa", "", 7, "ab=2@2 b=3@3 \xff\xff=4@4 ");
    assert_range(f, "", "a", 7, "");
    assert_range(f, "b", "b", 7, "");
    assert_range(f, "c", "h", 7, "");
    assert_range(f, "b", "a", 7, "");
    static const char *const reversed[][3] = {{"", "", "\xff\xff=4@4 b=3@3 ab=2@2 a=1@1 "},
                                              {"a", "b", "ab=2@2 a=1@1 "},
                                              {"aa", "h", "b=3@3 ab=2@2 "},
                                              {"", "a", ""},
                                              {"c", "h", ""}};
    for (int is_flushed = 0; is_flushed < 2; is_flushed++, flush(f, 7)) {
        for (size_t i = 0; i < sizeof reversed / sizeof *reversed; i++) {
            const struct store_range range = {text(reversed[i][0]), text(reversed[i][1]),
                                              .is_reversed = true};
            assert_scan(f, open_scan(f, &range, 7), reversed[i][2]);
        }
    }
}

static void writes_do_not_change_an_open_scan(void **state) {
    struct fixture *f = *state;
    struct store_op ops[] = {op(STORE_PUT, "a", "1", 1), op(STORE_PUT, "b", "1", 2)};
    write_ops(f, ops, 2, 2);
    const struct store_range range = {.from = text("a"), .to = text("c")};
    struct store_scan *scan = open_scan(f, &range, 2);
    struct store_op later[] = {op(STORE_PUT, "a", "2", 3), op(STORE_PUT, "aa", "2", 4),
                               op(STORE_DELETE, "b", "", 5)};
    write_ops(f, later, 3, 5);
    flush(f, 5);
    assert_scan(f, scan, "a=1@1 b=1@2 ");
    assert_range(f, "a", "c", 5, "a=2@3 aa=2@4 ");
}

/* Looks up one key for each letter. On RocksDB, which permits it, each step changes the store. */
struct letters {
    struct fixture *f;
    const char *rest;
    char found[64];
};

static bool next_letter(void *user, struct slice *key) {
    struct letters *l = user;
    struct store_op later[] = {op(STORE_LOG_DELETE, "ka", "", 8),
                               op(STORE_LOG_PUT, "kb", "new", 9)};
    if (l->f->rocks) write_ops(l->f, later, 2, 9);
    *key = (struct slice){(const uint8_t *)l->rest, 1};
    return *l->rest++ != 0;
}

static replog_status note_value(void *user, struct slice value, uint64_t seq, replog_error *err) {
    struct letters *l = user;
    size_t n = strlen(l->found);
    (void)err;
    snprintf(l->found + n, sizeof l->found - n, "%.*s@%d ", (int)value.size_bytes,
             value.size_bytes ? (const char *)value.data : "", (int)seq);
    return REPLOG_OK;
}

static void a_lookup_sees_one_moment(void **state) {
    struct fixture *f = *state;
    struct store_op ops[] = {op(STORE_LOG_PUT, "ka", "1", 1), op(STORE_LOG_PUT, "kc", "", 2),
                             op(STORE_PUT, "kb", "other", 3)};
    write_ops(f, ops, 3, 4);
    struct letters l = {.f = f, .rest = "caba"};
    const struct store_lookup lookup = {text("k"), next_letter, note_value, &l};
    uint64_t applied_seq = 0;
    assert_int_equal(f->store->ops->get_logs(f->store, &lookup, &applied_seq, NULL), REPLOG_OK);
    assert_int_equal(applied_seq, 4);
    assert_string_equal(l.found, "@2 1@1 @0 1@1 ");
}

static void a_crash_keeps_what_was_flushed(void **state) {
    struct fixture *f = *state;
    struct store_op first[] = {op(STORE_PUT, "a", "1", 1), op(STORE_PUT, "b", "1", 2),
                               op(STORE_META_PUT, "m", "1", 0)};
    write_ops(f, first, 3, 2);
    flush(f, 2);
    struct store_op second[] = {op(STORE_PUT, "a", "2", 3), op(STORE_DELETE, "b", "", 4),
                                op(STORE_PUT, "c", "2", 5), op(STORE_META_PUT, "m", "2", 0),
                                op(STORE_META_PUT, "n", "2", 0)};
    write_ops(f, second, 5, 5);
    write_one(f, STORE_PUT, "a", "3", 6);
    crash(f);
    assert_true(f->store->ops->applied(f->store) == 2);
    assert_all(f, "a=1@1 b=1@2 | m=1 ");
    write_ops(f, second, 5, 5); /* after the replay, a crash finds everything flushed */
    flush(f, 5);
    crash(f);
    assert_true(f->store->ops->applied(f->store) == 5);
    assert_all(f, "a=2@3 c=2@5 | m=2 n=2 ");
    crash(f);
    assert_all(f, "a=2@3 c=2@5 | m=2 n=2 ");
}

static void a_crash_before_any_flush_leaves_nothing(void **state) {
    struct fixture *f = *state;
    write_one(f, STORE_PUT, "a", "1", 1);
    crash(f);
    assert_true(f->store->ops->applied(f->store) == 0);
    assert_all(f, "| ");
}

/* After a crash the store must have the state after a whole batch. Each batch writes the same
 * number to all keys. There is enough data for RocksDB to flush memtables by itself. */
struct all_same {
    uint64_t seq;
    unsigned n;
    bool differ;
};

static void see_same(struct slice key, uint64_t seq, struct slice value, void *user) {
    (void)key;
    struct all_same *seen = user;
    if (seen->n++ && seq != seen->seq) seen->differ = true;
    if (get_u64(value.data) != seq) seen->differ = true;
    seen->seq = seq;
}

static void write_numbered(struct fixture *f, uint64_t number) {
    enum { KEYS = 8 };
    static uint8_t value[16384];
    struct store_op ops[KEYS];
    char keys[KEYS][16];
    put_u64(value, number);
    for (int i = 0; i < KEYS; i++) {
        snprintf(keys[i], sizeof keys[i], "key%d", i);
        ops[i] =
            (struct store_op){STORE_PUT, number, text(keys[i]), .value = {value, sizeof value}};
    }
    write_ops(f, ops, KEYS, number);
}

static void a_crash_never_halves_a_batch(void **state) {
    struct fixture *f = *state;
    for (uint64_t number = 1; number <= 20; number++) write_numbered(f, number);
    flush(f, 20);
    for (int round = 0; round < 3; round++) {
        uint64_t before = f->store->ops->applied(f->store), number = before;
        for (int i = 0; i < 30; i++) write_numbered(f, ++number);
        crash(f);
        struct all_same seen = {0};
        assert_int_equal(f->store->ops->each(f->store, see_same, &seen, NULL), REPLOG_OK);
        assert_false(seen.differ);
        assert_int_equal(seen.n, 8);
        assert_true(seen.seq == f->store->ops->applied(f->store));
        assert_true(seen.seq >= before && seen.seq <= number);
    }
}

/* ---- RocksDB only */
static void an_orderly_close_keeps_everything(void **state) {
    struct fixture *f = *state;
    write_one(f, STORE_PUT, "a", "1", 1);
    store_close(f->store);
    open_rocks(f);
    assert_true(f->store->ops->applied(f->store) == 1);
    assert_value(f, "a", "1", 1);
    assert_true(f->store->ops->memory_bytes(f->store) == (2u << 20) + (16u << 20));
}

static void what_cannot_be_opened(void **state) {
    struct fixture *f = *state;
    char path[TMP_PATH_BYTES];
    struct store *second = NULL;
    replog_error err = {0};
    data_dir(f, path);
    struct store_rocksdb_options options = {.dir = path};
    /* the directory is locked */
    assert_int_equal(store_rocksdb_open(&options, &second, &err), REPLOG_UNAVAILABLE);
    assert_null(second);
    assert_non_null(strstr(err.text, path));
    options.dir = tmp_dir_path(path, f->root, "no/such");
    assert_int_equal(store_rocksdb_open(&options, &second, &err), REPLOG_NOT_FOUND);
    assert_non_null(strstr(err.text, path));
}

static void damage_is_data_loss(void **state) {
    struct fixture *f = *state;
    char dir[TMP_PATH_BYTES], path[2 * TMP_PATH_BYTES] = "";
    write_one(f, STORE_PUT, "a", "a value that will be damaged", 1);
    flush(f, 1);
    store_close(f->store);
    f->store = NULL;
    data_dir(f, dir);
    DIR *stream = opendir(dir);
    assert_non_null(stream);
    for (const struct dirent *entry; (entry = readdir(stream));)
        if (strstr(entry->d_name, ".sst")) snprintf(path, sizeof path, "%s/%s", dir, entry->d_name);
    closedir(stream);
    FILE *file = fopen(path, "r+b");
    assert_non_null(file);
    assert_int_equal(fseek(file, 12, SEEK_SET), 0);
    assert_int_equal(fwrite("!!!!", 1, 4, file), 4);
    assert_int_equal(fclose(file), 0);
    struct store_rocksdb_options options = {.dir = dir};
    replog_error err = {0};
    replog_status status = store_rocksdb_open(&options, &f->store, &err);
    assert_int_equal(status, REPLOG_DATA_LOSS); /* detected when the applied seq is read */
    assert_non_null(strstr(err.text, "orruption"));
}

static void a_flush_in_the_background_reports_only_durable_writes(void **state) {
    struct fixture *f = *state;
    uint64_t durable = 0;
    write_one(f, STORE_PUT, "a", "1", 1);
    flush(f, 1);
    write_one(f, STORE_PUT, "b", "2", 2);
    for (int i = 0; i < 10000 && durable < 2; i++) {
        assert_int_equal(f->store->ops->poll_flush(f->store, 2, &durable, NULL), REPLOG_OK);
        if (i == 0) assert_int_equal(durable, 1);
        nanosleep(&(struct timespec){.tv_nsec = 2000000}, NULL);
    }
    write_one(f, STORE_PUT, "c", "3", 3);
    assert_int_equal(f->store->ops->poll_flush(f->store, 2, &durable, NULL), REPLOG_OK);
    assert_int_equal(durable, 2);
    crash(f);
    assert_int_equal(f->store->ops->applied(f->store), 2);
}

/* Returns the bytes that this thread has read from files. */
static uint64_t thread_read_bytes(void) {
    char line[64] = "";
    FILE *file = fopen("/proc/thread-self/io", "r");
    if (!file) skip();
    assert_non_null(fgets(line, sizeof line, file));
    fclose(file);
    return strtoull(line + strlen("rchar:"), NULL, 10);
}

/* The filter of the file is much larger than the cache, as with millions of keys by default. */
static void a_get_reads_little_of_a_large_store(void **state) {
    enum { N_KEYS = 200000, BATCH = 1000, N_GETS = 500 };
    struct fixture *f = *state;
    static char keys[BATCH][16];
    static struct store_op ops[BATCH];
    char dir[TMP_PATH_BYTES];
    data_dir(f, dir);
    struct store_rocksdb_options options = {
        .dir = dir, .write_buffer_bytes = 4 << 20, .block_cache_bytes = 64 << 10};
    store_close(f->store);
    assert_int_equal(store_rocksdb_open(&options, &f->store, NULL), REPLOG_OK);
    for (unsigned i = 0; i < N_KEYS; i++) {
        snprintf(keys[i % BATCH], sizeof keys[0], "key%07u", i);
        ops[i % BATCH] = op(STORE_PUT, keys[i % BATCH], "value", 1);
        if (i % BATCH == BATCH - 1) write_ops(f, ops, BATCH, 0);
    }
    /* Files in level 0 keep their filters in memory. RocksDB empties it at four files. */
    flush(f, 0);
    for (unsigned i = 0; i < 4; i++) {
        write_one(f, STORE_PUT, "zero", "", 0);
        flush(f, 0);
    }
    store_close(f->store);
    assert_int_equal(store_rocksdb_open(&options, &f->store, NULL), REPLOG_OK);
    uint64_t before = thread_read_bytes(), seq;
    for (unsigned i = 0; i < N_GETS; i++) {
        snprintf(keys[0], sizeof keys[0], "key%07u", i * 7919 % N_KEYS);
        assert_int_equal(f->store->ops->get(f->store, text(keys[0]), NULL, &seq, NULL), REPLOG_OK);
    }
    assert_in_range((thread_read_bytes() - before) / N_GETS, 1, 16 << 10);
}

static uint64_t directory_bytes(const struct fixture *f) {
    char path[TMP_PATH_BYTES];
    uint64_t bytes = 0;
    struct stat st;
    data_dir(f, path);
    DIR *dir = opendir(path);
    for (const struct dirent *entry; (entry = readdir(dir));)
        if (strstr(entry->d_name, ".sst") && !fstatat(dirfd(dir), entry->d_name, &st, 0))
            bytes += (uint64_t)st.st_size;
    closedir(dir);
    return bytes;
}

/* With 2 MiB, the store has only level 0. */
enum { BULK_WORDS = 2048, BULK_BYTES = 8 * BULK_WORDS };

/* Writes n entries that cannot be compressed. Keys begin with 'b', and every 16th with 'c'. */
static void write_bulk(struct fixture *f, unsigned n) {
    static uint64_t value[BULK_WORDS], counter;
    char key[32];
    for (unsigned i = 0; i < n; i++) {
        for (size_t k = 0; k < BULK_WORDS; k++) value[k] = hash64(&(uint64_t){++counter}, 8);
        snprintf(key, sizeof key, "%c%u/%04u", i % 16 ? 'b' : 'c', n, i);
        write_ops(f,
                  &(struct store_op){STORE_LOG_PUT, 1, text(key),
                                     .value = {(const uint8_t *)value, BULK_BYTES}},
                  1, f->store->ops->applied(f->store));
    }
}

static void a_deleted_range_frees_the_disk_of_an_idle_store(void **state) {
    struct fixture *f = *state;
    uint64_t seq;
    for (unsigned n = 128; n <= 1024; n *= 8) {
        write_bulk(f, n);
        flush(f, 0);
        uint64_t before = directory_bytes(f);
        write_one(f, STORE_LOG_DELETE_RANGE, "b", "c", 0);
        for (int i = 0; i < 3000 && directory_bytes(f) > before / 4; i++) {
            assert_int_equal(f->store->ops->reclaim(f->store, false, UINT64_MAX, NULL), REPLOG_OK);
            nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);
        }
        assert_in_range(directory_bytes(f), n / 16 * BULK_BYTES, before / 4);
    }
    assert_int_equal(f->store->ops->get_log(f->store, text("c128/0000"), NULL, &seq, NULL),
                     REPLOG_OK);
    assert_int_equal(f->store->ops->get_log(f->store, text("b128/0001"), NULL, &seq, NULL),
                     REPLOG_NOT_FOUND);
    assert_int_equal(f->store->ops->get(f->store, text("c128/0000"), NULL, &seq, NULL),
                     REPLOG_NOT_FOUND);
}

static void a_large_range_is_freed_without_room_after_a_restart(void **state) {
    struct fixture *f = *state;
    uint64_t seq;
    write_bulk(f, 4096);
    flush(f, 0);
    write_one(f, STORE_LOG_DELETE_RANGE, "b", "c", 1);
    store_close(f->store);
    open_rocks(f);
    for (int i = 0; i < 3000 && directory_bytes(f) > 8 << 20; i++) {
        assert_int_equal(f->store->ops->reclaim(f->store, true, 10 << 20, NULL), REPLOG_OK);
        nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);
    }
    assert_in_range(directory_bytes(f), 4 << 20, 8 << 20);
    for (unsigned i = 0; i < 4096; i++) {
        char key[32];
        snprintf(key, sizeof key, "%c4096/%04u", i % 16 ? 'b' : 'c', i);
        assert_int_equal(f->store->ops->get_log(f->store, text(key), NULL, &seq, NULL),
                         i % 16 ? REPLOG_NOT_FOUND : REPLOG_OK);
    }
}

/* A get that outlasts a compaction leaves its input behind. The test makes such a file itself. */
static void an_idle_store_deletes_the_tables_that_it_no_longer_uses(void **state) {
    struct fixture *f = *state;
    char dir[TMP_PATH_BYTES], unused[2 * TMP_PATH_BYTES];
    uint64_t seq;
    write_one(f, STORE_PUT, "a", "1", 1);
    flush(f, 1);
    uint64_t used_bytes = directory_bytes(f);
    data_dir(f, dir);
    snprintf(unused, sizeof unused, "%s/000002.sst", dir);
    const uint64_t free_bytes[] = {UINT64_MAX, 0};
    for (int is_short = 0; is_short < 2; is_short++) {
        FILE *file = fopen(unused, "wbx");
        assert_non_null(file);
        assert_true(fputs("deleted records", file) >= 0);
        assert_int_equal(fclose(file), 0);
        for (int i = 0; i < 3000 && directory_bytes(f) > used_bytes; i++) {
            assert_int_equal(f->store->ops->reclaim(f->store, is_short, free_bytes[is_short], NULL),
                             REPLOG_OK);
            nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);
        }
        assert_int_equal(directory_bytes(f), used_bytes);
    }
    crash(f);
    assert_int_equal(f->store->ops->get(f->store, text("a"), NULL, &seq, NULL), REPLOG_OK);
}

/* Large batches are sorted. A store in memory that gets each operation singly is the reference. */
static void a_large_batch_has_the_effect_of_its_order(void **state) {
    enum { N = 600, KEYS = 40 };
    static const enum store_op_type types[] = {STORE_PUT, STORE_DELETE, STORE_LOG_PUT,
                                               STORE_LOG_DELETE};
    struct fixture *f = *state, single = {.store = store_mem_new()};
    struct store_op ops[N], got, expected;
    char keys[KEYS][12];
    for (int i = 0; i < KEYS; i++) snprintf(keys[i], sizeof keys[i], "%d", i);
    for (uint64_t i = 0; i < N; i++) {
        uint64_t dice = hash64(&i, sizeof i);
        ops[i] = op(types[dice % 4], keys[dice / 4 % KEYS], "", i);
    }
    ops[N - 2] = op(STORE_LOG_DELETE_RANGE, "1", "2", 0);
    ops[N - 1] = op(STORE_LOG_PUT, "0", "", N);
    write_ops(f, ops, N, N);
    for (size_t i = 0; i < N; i++) write_ops(&single, &ops[i], 1, N);
    struct store_scan *a, *b;
    assert_false(f->store->ops->scan_open(f->store, NULL, &a, &(uint64_t){0}, NULL));
    assert_false(single.store->ops->scan_open(single.store, NULL, &b, &(uint64_t){0}, NULL));
    while (single.store->ops->scan_next(b, &expected, NULL) == REPLOG_OK) {
        assert_int_equal(f->store->ops->scan_next(a, &got, NULL), REPLOG_OK);
        assert_int_equal(got.seq, expected.seq);
    }
    assert_int_equal(f->store->ops->scan_next(a, &got, NULL), REPLOG_NOT_FOUND);
    f->store->ops->scan_close(a);
    single.store->ops->scan_close(b);
    store_close(single.store);
}

#define ON_ROCKS(test)                                                                             \
    { "rocksdb: " #test, test, rocks_setup, teardown, NULL }
#define ON_MEM(test)                                                                               \
    { "memory: " #test, test, mem_setup, teardown, NULL }
#define ON_BOTH(test) ON_ROCKS(test), ON_MEM(test)

static void a_store_may_be_closed_while_it_frees_a_range(void **state) {
    struct fixture *f = *state;
    uint64_t seq;
    for (uint64_t round = 1; round <= 4; round++) {
        write_bulk(f, 256);
        flush(f, round - 1);
        write_one(f, STORE_LOG_DELETE_RANGE, "b", "c", round);
        assert_int_equal(f->store->ops->reclaim(f->store, false, UINT64_MAX, NULL), REPLOG_OK);
        nanosleep(&(struct timespec){.tv_nsec = (long)(round - 1) * 3000000}, NULL);
        store_close(f->store);
        open_rocks(f);
        assert_int_equal(f->store->ops->applied(f->store), round);
        assert_int_equal(f->store->ops->get_log(f->store, text("c256/0000"), NULL, &seq, NULL),
                         REPLOG_OK);
        assert_int_equal(f->store->ops->get_log(f->store, text("b256/0001"), NULL, &seq, NULL),
                         REPLOG_NOT_FOUND);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        ON_BOTH(an_empty_store),
        ON_ROCKS(a_deleted_range_frees_the_disk_of_an_idle_store),
        ON_ROCKS(a_large_range_is_freed_without_room_after_a_restart),
        ON_ROCKS(an_idle_store_deletes_the_tables_that_it_no_longer_uses),
        ON_ROCKS(a_store_may_be_closed_while_it_frees_a_range),
        ON_BOTH(keys_are_put_and_deleted),
        ON_BOTH(get_appends_to_the_buffer),
        ON_BOTH(one_batch_in_order),
        ON_ROCKS(a_large_batch_has_the_effect_of_its_order),
        ON_BOTH(meta_and_user_keys_do_not_meet),
        ON_BOTH(keys_of_any_bytes_and_length),
        ON_BOTH(a_scan_returns_a_range),
        ON_BOTH(writes_do_not_change_an_open_scan),
        ON_BOTH(a_lookup_sees_one_moment),
        ON_BOTH(a_crash_keeps_what_was_flushed),
        ON_BOTH(a_crash_before_any_flush_leaves_nothing),
        ON_BOTH(a_crash_never_halves_a_batch),
        ON_ROCKS(an_orderly_close_keeps_everything),
        ON_ROCKS(a_flush_in_the_background_reports_only_durable_writes),
        ON_ROCKS(a_get_reads_little_of_a_large_store),
        ON_ROCKS(what_cannot_be_opened),
        ON_ROCKS(damage_is_data_loss),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
