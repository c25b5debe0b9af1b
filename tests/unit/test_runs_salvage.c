/* Salvages an index in RocksDB whose tables have flipped bits. */
#include <fcntl.h>
#include <glob.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/hash.h"
#include "disk/disk_posix.h"
#include "runs/files.h"
#include "runs/runs.h"
#include "runs/salvage.h"
#include "tmp_dir.h"

enum { LOGS = 6, LOG_RUNS = 300, RUNS = LOGS * LOG_RUNS, FILE_RUNS = 100, ROUNDS = 30, FLIPS = 4 };
enum { TRIMMED = 100 };

static char dir[TMP_DIR_BYTES], old_dir[TMP_PATH_BYTES];

static struct store *open_store(const char *path) {
    struct store *store = NULL;
    replog_error err;
    if (store_rocksdb_open(&(struct store_rocksdb_options){.dir = path}, &store, &err))
        fail_msg("%s", err.text);
    return store;
}

static struct holes holes;

/* Salvages `old` into a new index. */
static replog_status salvage_into(struct store **index, struct store *old) {
    char new_dir[TMP_PATH_BYTES];
    tmp_dir_remove(tmp_dir_path(new_dir, dir, "new"));
    *index = open_store(new_dir);
    struct salvage_job job = {
        .disk = disk_posix(), .old_dir = old_dir, .old = old, .index = *index, .holes = &holes};
    return runs_salvage(&job, NULL);
}

static struct store *open_old(void) {
    struct store *store = NULL;
    const struct store_rocksdb_options options = {.dir = old_dir, .access = STORE_TO_READ};
    assert_int_equal(store_rocksdb_open(&options, &store, NULL), REPLOG_OK);
    return store;
}

static struct run_place place_of(unsigned run) {
    return (struct run_place){10 + 7 * (run / LOG_RUNS), 1000 + 40 * (run % LOG_RUNS)};
}

static const char *path_of_file(unsigned file) {
    static char path[2 * TMP_PATH_BYTES];
    (void)snprintf(path, sizeof path, "%s/" RUNS_DIR "/%08u.run", old_dir, file);
    return path;
}

static void touch(const char *path) {
    assert_int_equal(close(open(path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600)), 0);
}

/* Writes the batch and a header as one table. */
static void add_table(struct store_batch *batch, uint64_t applied_seq) {
    struct store *store = open_store(old_dir);
    runs_header_put(batch, &(struct runs_header){.last_file = RUNS / FILE_RUNS});
    assert_int_equal(store_batch_write(batch, store, applied_seq, NULL), REPLOG_OK);
    store_batch_free(batch);
    *batch = (struct store_batch){0};
    store_close(store);
}

/* The first table has the entries of all runs, and the second one has a newer header. */
static int begin(void **state) {
    (void)state;
    char path[TMP_PATH_BYTES];
    struct store_batch batch = {0};
    tmp_dir_make(dir);
    holes_init(&holes);
    tmp_dir_path(old_dir, dir, "old");
    for (unsigned n = 0; n < RUNS; n++)
        run_put(&batch, place_of(n),
                &(struct run){.first_seq = place_of(n).seq,
                              .file = 1 + n / FILE_RUNS,
                              .offset = (uint64_t)(n % FILE_RUNS) * RUN_PAGE_BYTES,
                              .raw_bytes = 100,
                              .stored_bytes = 100});
    add_table(&batch, 1);
    touch(tmp_dir_path(path, dir, "old/" STORE_DAMAGED));
    add_table(&(struct store_batch){0}, 2);
    assert_int_equal(mkdir(tmp_dir_path(path, dir, "old/" RUNS_DIR), 0700), 0);
    return 0;
}

static int end(void **state) {
    (void)state;
    tmp_dir_remove(dir);
    holes_free(&holes);
    return 0;
}

/* Flips a bit in a table, at a number of thousandths of its size. */
static void flip(unsigned table, unsigned permille) {
    char pattern[TMP_PATH_BYTES];
    glob_t files;
    uint8_t byte = 0;
    assert_int_equal(glob(tmp_dir_path(pattern, dir, "old/*.sst"), 0, NULL, &files), 0);
    int fd = open(files.gl_pathv[table], O_RDWR | O_CLOEXEC);
    off_t offset = lseek(fd, 0, SEEK_END) * permille / 1000;
    assert_int_equal(pread(fd, &byte, 1, offset), 1);
    byte ^= 1;
    assert_int_equal(pwrite(fd, &byte, 1, offset), 1);
    (void)close(fd);
    globfree(&files);
}

static bool has_run(struct store *store, unsigned run) {
    const struct run_key key = run_block_key(place_of(run));
    return !store->ops->get_log(store, run_key_slice(&key), NULL, &(uint64_t){0}, NULL);
}

static bool has_file(unsigned file) {
    return access(path_of_file(file), F_OK) == 0;
}

/* Stands for tables that do not open on their own. */
static bool list_no_key(struct store *s, const struct store_range *range,
                        void (*visit)(struct slice key, void *user), void *user) {
    (void)s;
    (void)range;
    (void)visit;
    (void)user;
    return true;
}

/* Checks that a salvage keeps each readable entry, and its file. Returns the number of others. */
static unsigned salvage(bool tables_open_alone) {
    unsigned n_lost = 0;
    for (unsigned file = 1; file <= RUNS / FILE_RUNS; file++) touch(path_of_file(file));
    struct store *old = open_old(), *index;
    struct store_ops ops = *old->ops;
    if (!tables_open_alone) ops.each_table_key = list_no_key;
    old->ops = &ops;
    assert_int_equal(salvage_into(&index, old), REPLOG_OK);
    for (unsigned n = 0; n < RUNS; n++) {
        bool is_readable = has_run(old, n);
        assert_int_equal(has_run(index, n), is_readable);
        assert_true(!is_readable || has_file(1 + n / FILE_RUNS));
        n_lost += !is_readable;
    }
    store_close(index);
    store_close(old);
    return n_lost;
}

static void the_entries_between_damaged_blocks_are_kept(void **state) {
    (void)state;
    uint64_t rng = 1;
    for (unsigned round = 0; round < ROUNDS; round++) {
        unsigned places[FLIPS];
        for (unsigned i = 0; i < FLIPS; i++) {
            rng = hash64(&rng, sizeof rng);
            flip(0, places[i] = 50 + 220 * i + (unsigned)(rng % 220));
        }
        assert_in_range(salvage(true), 1, RUNS / 5);
        assert_in_range(salvage(false), 1, RUNS / 5);
        for (unsigned i = 0; i < FLIPS; i++) flip(0, places[i]);
    }
}

/* That block has an old applied seq, which each scan passes. */
static void the_first_block_of_a_table_costs_only_its_own_entries(void **state) {
    (void)state;
    flip(0, 1);
    assert_in_range(salvage(true), 1, FILE_RUNS);
}

static bool is_suspect(struct run_place place) {
    return !holes_add(&holes, place.id, place.seq, 0);
}

/* Writes a file with one run for each of `n` places from `first` on, `step` apart. Frees the first
 * runs of the second log, as a trim does. */
static void seal(struct store_batch *batch, unsigned file, unsigned first, unsigned step,
                 unsigned n) {
    const struct run_dir run_dir = run_dir_of(disk_posix(), old_dir);
    struct run_writer writer = {.dir = &run_dir, .number = file};
    struct run trimmed[TRIMMED];
    for (unsigned i = first; i < first + n * step; i += step) {
        struct run run = {.first_seq = place_of(i).seq, .bytes = {(const uint8_t *)&i, sizeof i}};
        assert_int_equal(run_writer_add(&writer, &run, NULL), REPLOG_OK);
        run_put(batch, place_of(i), &run);
        if (i >= LOG_RUNS && i < LOG_RUNS + TRIMMED) trimmed[i - LOG_RUNS] = run;
    }
    assert_int_equal(run_writer_finish(&writer, NULL), REPLOG_OK);
    run_writer_close(&writer, true);
    if (first == LOG_RUNS)
        assert_int_equal(run_free(&run_dir, trimmed, TRIMMED, false, NULL), REPLOG_OK);
    index_meta_set(batch, INDEX_META_FILE, file, n);
}

/* Three tables have: most runs of each log; the last but one run of each log, and a trim; the last
 * runs. The only block of the middle one spans all logs. */
static void write_three_ages(void) {
    char path[TMP_PATH_BYTES];
    struct store_batch batch = {0};
    tmp_dir_remove(old_dir);
    assert_int_equal(mkdir(old_dir, 0700), 0);
    assert_int_equal(mkdir(tmp_dir_path(path, dir, "old/" RUNS_DIR), 0700), 0);
    touch(tmp_dir_path(path, dir, "old/" STORE_DAMAGED));
    for (unsigned log = 0; log < LOGS; log++)
        seal(&batch, 1 + log, log * LOG_RUNS, 1, LOG_RUNS - 2);
    add_table(&batch, 1);
    seal(&batch, LOGS + 1, LOG_RUNS - 2, LOG_RUNS, LOGS);
    const struct run_key from = run_block_key(place_of(LOG_RUNS)),
                         to = run_block_key(place_of(LOG_RUNS + TRIMMED));
    store_batch_add(&batch, STORE_LOG_DELETE_RANGE, 0, run_key_slice(&from), run_key_slice(&to));
    add_table(&batch, 2);
    seal(&batch, LOGS + 2, LOG_RUNS - 1, LOG_RUNS, LOGS);
    add_table(&batch, 3);
}

static void a_damaged_block_costs_no_entry_of_another_table(void **state) {
    (void)state;
    write_three_ages();
    flip(1, 10);
    struct store *old = open_old(), *index;
    const struct run_dir run_dir = run_dir_of(disk_posix(), old_dir);
    assert_int_equal(salvage_into(&index, old), REPLOG_OK);
    for (unsigned n = 0; n < RUNS; n++) {
        const struct run_key key = run_block_key(place_of(n));
        struct store_op op = {.type = STORE_LOG_PUT, .key = run_key_slice(&key)};
        struct buffer value = {0};
        struct blob *memory = NULL;
        struct run run;
        bool is_gone = n % LOG_RUNS == LOG_RUNS - 2 || (n >= LOG_RUNS && n < LOG_RUNS + TRIMMED);
        assert_int_equal(index->ops->get_log(index, op.key, &value, &op.seq, NULL),
                         is_gone ? REPLOG_NOT_FOUND : REPLOG_OK);
        if (is_gone) continue;
        op.value = (struct slice){value.data, value.size_bytes};
        assert_int_equal(run_decode(&op, &run, NULL), REPLOG_OK);
        assert_int_equal(run_read(&run_dir, &run, &memory, NULL), REPLOG_OK);
        assert_true(n % LOG_RUNS != LOG_RUNS - 1 || is_suspect(place_of(n)));
        blob_unref(memory);
        buffer_free(&value);
    }
    assert_true(has_file(LOGS + 1)); /* its runs are orphans now */
    assert_int_equal(access(tmp_dir_path((char[TMP_PATH_BYTES]){0}, dir, "old/intact"), F_OK), -1);
    store_close(index);
    store_close(old);
}

static void a_salvage_that_can_read_no_entry_frees_no_run(void **state) {
    (void)state;
    struct store_batch batch = {0};
    store_batch_add(&batch, STORE_META_PUT, 0, slice_of_text("k"), slice_of_text("v"));
    add_table(&batch, 3);
    add_table(&(struct store_batch){0}, 4);
    flip(2, 10);
    flip(0, 500);
    touch(path_of_file(1));
    struct store *old = open_old(), *index;
    assert_int_equal(salvage_into(&index, old), REPLOG_OK);
    assert_true(has_run(index, 0) && has_file(1));
    store_close(index);
    struct store_ops ops = *old->ops;
    ops.each_table_key = list_no_key;
    old->ops = &ops;
    replog_status status = salvage_into(&index, old);
    assert_true(has_run(old, 0) && has_file(1));
    assert_int_equal(status, REPLOG_NOT_FOUND);
    store_close(index);
    store_close(old);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)
    const struct CMUnitTest tests[] = {
        TEST(the_entries_between_damaged_blocks_are_kept),
        TEST(the_first_block_of_a_table_costs_only_its_own_entries),
        TEST(a_damaged_block_costs_no_entry_of_another_table),
        TEST(a_salvage_that_can_read_no_entry_frees_no_run),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
