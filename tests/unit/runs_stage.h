/* runs_stage.h: a store with runs and a plain one, which apply the same WAL. The runs have a disk
 * of their own, and the test sets the time. For the one source file of a test program. */
#ifndef RUNS_STAGE_H
#define RUNS_STAGE_H

#include <stdatomic.h>

#include "base/error.h"
#include "record/levels.h"
#include "runs/runs_impl.h"
#include "state_stage.h"

enum { BUFFER_BYTES = 64 << 10, MINUTE_MS = 60000 };

static _Atomic uint64_t now_ms = 1;
uint64_t clock_mono_ms(void) {
    return now_ms;
}
uint64_t clock_mono_ns(void) {
    return now_ms * 1000000;
}
uint64_t clock_wall_us(void) {
    return now_ms * 1000;
}
uint64_t random_u64(void) {
    return 1;
}

static struct {
    struct stage *plain;
    struct disk_mem *mem;
    struct disk disk;
    struct store *index, *store;
    struct applier *applier;
    size_t buffer_bytes;
    uint64_t rng;
    void (*suspect)(void *user, uint64_t log_id, uint64_t seq, uint64_t lost_file);
    replog_error err;
} t;
#define OK(call) world_ok(&t, call)

static inline void ignore(void *user) {
    (void)user;
}

static inline replog_status open_runs(void) {
    const struct runs_options options = {.index = t.index,
                                         .wal = t.plain->w->wal,
                                         .disk = &t.disk,
                                         .dir = ".",
                                         .buffer_bytes = t.buffer_bytes,
                                         .wake = ignore,
                                         .suspect = t.suspect};
    replog_status status = runs_open(&options, &t.store, &t.err);
    return status ? status : apply_open(options.wal, t.store, 0, &t.applier, &t.err);
}

static inline void lose_power(enum disk_mem_loss loss) {
    apply_close(t.applier);
    store_close(t.store);
    t.applier = NULL;
    t.store = NULL;
    store_mem_crash(t.index);
    disk_mem_crash(t.mem, loss, t.rng);
}

static inline void permit_runs(void) {
    OK(wal_save_level(t.plain->w->wal, LEVEL_RUNS, &t.err));
}
static inline void catch_up(void) {
    (void)apply_all(t.plain, t.applier, 20000);
}
static inline void flush(struct store *store) {
    OK(store->ops->flush(store, &(uint64_t){0}, &t.err));
}

static inline int begin(void **state) {
    (void)setup(state);
    t.plain = *state;
    t.mem = disk_mem_new(0);
    t.disk = *disk_mem_table(t.mem);
    t.index = store_mem_new();
    t.buffer_bytes = BUFFER_BYTES;
    t.rng = 1;
    OK(open_runs());
    create(t.plain, "a");
    create(t.plain, "b");
    catch_up();
    flush(t.store);
    return 0;
}

static inline int end(void **state) {
    lose_power(DISK_LOSE_NONE);
    store_close(t.index);
    disk_mem_free(t.mem);
    apply_close(t.plain->applier);
    store_close(t.plain->store);
    world_free(t.plain->w);
    free(*state);
    return 0;
}

/* Appends a record that cannot be compressed, and begins with `text`. */
static inline uint64_t put_noise(const char *log, const char *text, size_t bytes) {
    static uint8_t value[16 << 10];
    struct block_builder b;
    for (size_t i = 0; i < bytes; i += 8) put_u64(value + i, rng_next(&t.rng));
    memcpy(value, text, strlen(text) + 1);
    block_begin(&b);
    OK(block_add(&b, REPLOG_OP_PUT, (struct slice){0}, (struct slice){value, bytes}, &t.err));
    return add(t.plain, log, &b);
}

static inline void fill(unsigned n) {
    for (unsigned i = 0; i < n; i++)
        put_noise(i % 2 ? "b" : "a", i % 2 ? "of log b" : "of log a", 3000);
}

static inline void trim(const char *log, uint64_t upto) {
    change(t.plain, log,
           trim_at(state_of(t.plain, log).id, find(t.plain, log, HISTORY_BY_SEQ, upto)));
}

static inline void delete_log(const char *log) {
    change(t.plain, log,
           (struct log_record){.change = LOG_DELETE, .id = state_of(t.plain, log).id});
}

static inline void check_equal(void) {
    catch_up();
    assert_int_equal(sum_of(t.store).hash, sum_of(t.plain->store).hash);
}

static inline void clean_for(unsigned minutes) {
    for (bool has_more = false; has_more || minutes-- > 0;) {
        if (!has_more) now_ms += MINUTE_MS;
        OK(runs_clean(t.store, &has_more, &t.err));
        runs_seal(t.store);
    }
}

static inline void read_file(const char *name, void *content) {
    struct disk_file *file;
    char path[64];
    uint64_t bytes;
    snprintf(path, sizeof path, "./runs/%s", name);
    OK(t.disk.open(t.disk.ctx, path, DISK_READ, &file, &t.err));
    OK(t.disk.size(file, &bytes, &t.err));
    OK(t.disk.read(file, buffer_extend(content, bytes), bytes, 0, &(size_t){0}, &t.err));
    t.disk.close(file);
}

/* Returns the size of all files if they contain the text, and otherwise 0. */
static inline size_t files_with(const char *text) {
    struct buffer all = {0};
    (void)t.disk.list(t.disk.ctx, "./runs", read_file, &all, NULL);
    size_t bytes =
        all.data && memmem(all.data, all.size_bytes, text, strlen(text)) ? all.size_bytes : 0;
    buffer_free(&all);
    return bytes;
}

/* Reads the rest of a scan, and closes it. */
static inline replog_status finish_scan(struct store_scan *scan, struct seed_sum *sum) {
    struct buffer entries = {0};
    struct store_op entry;
    replog_status status;
    while (!(status = t.store->ops->scan_next(scan, &entry, &t.err)))
        seed_add_entry(&entries, &entry, sum);
    t.store->ops->scan_close(scan);
    buffer_free(&entries);
    return status;
}

static inline struct store_scan *scan_all(struct store *store) {
    struct store_scan *scan;
    OK(store->ops->scan_open(store, NULL, &scan, &(uint64_t){0}, &t.err));
    return scan;
}

static inline void fill_files(void) {
    permit_runs();
    fill(60);
    catch_up();
    flush(t.store);
    assert_true(files_with("of log a"));
}

#endif
