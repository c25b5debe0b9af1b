/* Tests src/wal/wal.h without crashes: append, read, new segments, reopen, mark, prepare, a full
 * disk, real files, and concurrent readers. */
#include "base/error.h"
#include "wal/write_cache.h"
#include "wal_world.h"

#include <pthread.h>
#include <time.h>

#include "tmp_dir.h"

static void test_empty(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    assert_int_equal(wal_first_seq(w->wal), 1);
    assert_int_equal(wal_tail(w->wal).seq, 0);
    assert_int_equal(wal_term_runs(w->wal, NULL, 0), 0);
    assert_int_equal(wal_identity(w->wal).incarnation, 77);
    assert_int_equal(wal_identity(w->wal).bootstrap, WAL_STANDALONE);
    world_check(w);
    world_ok(w, wal_write_mark(w->wal, &w->err));
    world_ok(w, wal_sync(w->wal, &w->err));
    world_ok(w, wal_truncate_tail(w->wal, 0, &w->err));
    world_ok(w, wal_trim_head(w->wal, 10, NULL, &w->err));
    world_reopen(w);
    world_check(w);
    struct wal *second;
    assert_int_equal(wal_open(&w->options, &second, &w->err), REPLOG_FAILED_PRECONDITION);
    world_free(w);
}

static void test_append_roll_reopen(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    for (int round = 0; round < 4; round++) {
        for (size_t i = 0; i < 40; i++)
            world_ok(w, world_append(w, (uint64_t)(round + 1), 1 + i % 4, (i * 37) % 2500));
        assert_true(wal_durable(w->wal).seq < wal_tail(w->wal).seq);
        world_ok(w, world_sync(w));
        world_assert_pos(wal_durable(w->wal), wal_tail(w->wal));
        world_check(w);
        world_reopen(w);
        assert_int_equal(wal_torn_bytes(w->wal), 0);
        world_check(w);
    }
    assert_true(wal_n_segments(w->wal) > 5);
    assert_true(wal_size_bytes(w->wal) > UINT64_C(160) * 4096);
    world_free(w);
}

/* Appends several pieces at once, pieces with several blocks, and a block larger than a segment. */
static void test_pieces(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    struct slice pieces[40];
    for (size_t i = 0; i < 40; i++) pieces[i] = world_make(w, 1, 1, i == 20 ? 300000 : 100 * i);
    size_t written = 0;
    world_ok(w, wal_append(w->wal, pieces, 40, &written, &w->err));
    assert_int_equal(written, 40);
    w->n = 40;
    world_ok(w, world_sync(w));
    struct buffer joined = {0};
    for (size_t i = 0; i < 10; i++) {
        struct slice s = world_make(w, 2 + i / 3, 2, 700);
        buffer_append(&joined, s.data, s.size_bytes);
    }
    struct slice piece = {joined.data, joined.size_bytes};
    world_ok(w, wal_append(w->wal, &piece, 1, &written, &w->err));
    buffer_free(&joined);
    w->n = 50;
    world_check(w);
    world_reopen(w);
    world_check(w);
    world_free(w);
}

/* The term changes more often than a seal can hold, so an open must read the groups instead. */
static void test_many_terms(void **state) {
    (void)state;
    enum { N = 2500 };
    struct world *w = world_new();
    world_ok(w, world_open(w));
    struct buffer joined = {0};
    for (size_t i = 0; i < N; i++) {
        struct slice s = world_make(w, i + 1, 1, 3);
        buffer_append(&joined, s.data, s.size_bytes);
    }
    struct slice piece = {joined.data, joined.size_bytes};
    world_ok(w, wal_append(w->wal, &piece, 1, NULL, &w->err));
    buffer_free(&joined);
    w->n = N;
    world_fill(w, N + 1, 3, 5000);
    assert_true(wal_n_segments(w->wal) > 1);
    struct term_run *runs = calloc(N + 1, sizeof *runs);
    assert_non_null(runs);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(wal_term_runs(w->wal, runs, N + 1), N + 1);
        for (size_t k = 0; k <= N; k++) {
            assert_int_equal(runs[k].term, k + 1);
            assert_int_equal(runs[k].first_seq, k + 1);
        }
        world_reopen(w);
    }
    free(runs);
    world_read(w, 1, 0, w->n);
    world_free(w);
}

static void test_refused_appends(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    world_fill(w, 3, 2, 10);
    size_t written = 9;
    struct slice good = world_make(w, 3, 1, 50);
    uint8_t copy[4096];
    memcpy(copy, good.data, good.size_bytes);
    copy[good.size_bytes - 1] ^= 1;
    struct slice bad = {copy, good.size_bytes};
    assert_int_equal(wal_append(w->wal, &bad, 1, &written, &w->err), REPLOG_DATA_LOSS);
    assert_int_equal(written, 0);
    struct slice twice[2] = {good, good};
    assert_int_equal(wal_append(w->wal, twice, 2, &written, &w->err), REPLOG_DATA_LOSS);
    assert_int_equal(written, 0);
    world_forget(w, w->n);
    assert_int_equal(world_append(w, 2, 1, 5), REPLOG_DATA_LOSS); /* the term must not decrease */
    world_forget(w, w->n);
    struct slice empty = {copy, 0};
    assert_int_equal(wal_append(w->wal, &empty, 1, NULL, &w->err), REPLOG_INVALID_ARGUMENT);
    world_check(w);
    world_ok(w, world_append(w, 3, 1, 5));
    assert_false(wal_broken(w->wal));
    world_free(w);
}

static void test_read_bounds(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    world_fill(w, 1, 30, 900);
    struct wal_reader *reader;
    uint64_t tail = wal_tail(w->wal).seq;
    assert_int_equal(wal_reader_open(w->wal, 0, &reader, &w->err), REPLOG_OUT_OF_RANGE);
    assert_int_equal(wal_reader_open(w->wal, tail + 2, &reader, &w->err), REPLOG_OUT_OF_RANGE);
    struct block_header h;
    const uint8_t *bytes;
    world_ok(w, wal_reader_open(w->wal, 2, &reader, &w->err));
    assert_int_equal(wal_reader_next(reader, 1, &h, &bytes, NULL), REPLOG_NOT_FOUND);
    assert_int_equal(wal_reader_next(reader, 3, &h, &bytes, NULL), REPLOG_NOT_FOUND);
    assert_int_equal(wal_reader_next(reader, 4, &h, &bytes, NULL), REPLOG_OK);
    assert_int_equal(h.first_seq, 2); /* seqs 2 and 3, and a COMMIT */
    wal_reader_close(reader);
    /* A reader at the end must find new blocks, also in new segments. */
    world_ok(w, wal_reader_open(w->wal, tail + 1, &reader, &w->err));
    for (int i = 0; i < 60; i++) {
        assert_int_equal(wal_reader_next(reader, UINT64_MAX, &h, &bytes, NULL), REPLOG_NOT_FOUND);
        world_ok(w, world_append(w, 1, 1, 2000));
        if (i % 7 == 0) world_ok(w, world_sync(w));
        if (i % 14 == 0) world_ok(w, wal_write_mark(w->wal, &w->err));
        assert_int_equal(wal_reader_next(reader, UINT64_MAX, &h, &bytes, NULL), REPLOG_OK);
        assert_int_equal(h.hash, w->blocks[w->n - 1].h.hash);
    }
    wal_reader_close(reader);
    world_free(w);
}

/* Appends 5 MB as one group, which takes several writes. */
static replog_status append_large(struct world *w) {
    struct buffer piece = {0};
    size_t before = w->n_tried;
    for (size_t i = 0; i < 5; i++) {
        struct slice block = world_make(w, 1, 1, 1000000 + i);
        buffer_append(&piece, block.data, block.size_bytes);
    }
    assert_true(!piece.failed && piece.size_bytes > (size_t)2 * WRITE_CACHE_WRITE_BYTES);
    struct slice whole = {piece.data, piece.size_bytes};
    replog_status status = wal_append(w->wal, &whole, 1, NULL, &w->err);
    if (!status) w->n = w->n_tried;
    if (status == REPLOG_RESOURCE_EXHAUSTED) world_forget(w, before);
    buffer_free(&piece);
    return status;
}

static struct world *large_world(bool buffered) {
    struct world *w = world_new();
    w->options.segment_bytes = 16 << 20;
    w->options.buffered = buffered;
    world_ok(w, world_open(w));
    world_fill(w, 1, 2, 100);
    return w;
}

static void large_group(bool buffered) {
    struct world *w = large_world(buffered);
    world_ok(w, append_large(w));
    world_check(w);
    world_ok(w, world_sync(w));
    world_fill(w, 1, 3, 100);
    world_check(w);
    world_crash(w, DISK_LOSE_ALL, 1);
    world_check(w);
    world_free(w);
}

static void test_large_group(void **state) {
    (void)state;
    large_group(false);
    large_group(true);
}

static struct {
    struct disk table;
    const struct disk *under;
    uint64_t bytes;
} paged;

static replog_status count_paged(struct disk_file *file, const struct iovec *pieces, size_t n,
                                 uint64_t offset, replog_error *err) {
    for (size_t i = 0; i < n; i++) paged.bytes += pieces[i].iov_len;
    return paged.under->write(file, pieces, n, offset, err);
}

/* Returns the pages that an append and its sync have written through the page cache. */
static uint64_t count_paged_pages(struct world *w, bool is_large) {
    paged.bytes = 0;
    world_ok(w, is_large ? append_large(w) : world_append(w, 1, 1, 100));
    world_ok(w, world_sync(w));
    return paged.bytes / 4096;
}

static void only_large_groups_pass_the_page_cache_and_only_for_a_reader_that_lags(void **state) {
    (void)state;
    struct world *w = large_world(false);
    paged.table = *(paged.under = w->options.disk);
    paged.table.write = count_paged;
    w->options.disk = &paged.table;
    world_reopen(w);
    (void)count_paged_pages(w, false);
    assert_int_equal(count_paged_pages(w, true), 0);
    world_check(w); /* the group is larger than the write cache */
    assert_int_equal(count_paged_pages(w, false), 0);
    assert_in_range(count_paged_pages(w, true), 5000000 / 4096, 5000000 / 4096 + 2);
    world_crash(w, DISK_LOSE_ALL, 1);
    world_check(w);
    world_free(w);
}

/* The power fails at each write of the group, or at its sync. */
static void test_large_group_cut(void **state) {
    (void)state;
    unsigned n_cut = 0;
    for (unsigned call = 1; call <= 8; call++) {
        for (int loss = DISK_LOSE_ALL; loss <= DISK_LOSE_RANDOM; loss++) {
            struct world *w = large_world(false);
            disk_mem_cut_at(w->mem, disk_mem_calls(w->mem) + call);
            replog_status status = append_large(w);
            if (!status) status = world_sync(w);
            n_cut += status != REPLOG_OK;
            world_crash(w, (enum disk_mem_loss)loss, call);
            world_check(w);
            world_fill(w, 1, 3, 100);
            world_check(w);
            world_free(w);
        }
    }
    assert_true(n_cut >= 3 * 3);
}

/* A disk that is full at one of the direct writes. */
static struct {
    struct disk table;
    const struct disk *under;
    unsigned n_direct, full_at;
    bool writes_back; /* each write is durable at once, even the one that fails */
    bool is_read_only;
    uint64_t cached_offset; /* offset of the last write through the page cache; UINT64_MAX: synced
                               since */
} full;

static replog_status full_write_direct(struct disk_file *file, const struct iovec *pieces, size_t n,
                                       uint64_t offset, replog_error *err) {
    assert_int_not_equal(offset, full.cached_offset); /* a rule of disk.h */
    bool is_full = ++full.n_direct == full.full_at;
    replog_status status = REPLOG_OK;
    if (!is_full || full.writes_back)
        status = full.under->write_direct(file, pieces, n, offset, err);
    if (!status && full.writes_back) status = full.under->sync(file, err);
    if (status || !is_full) return status;
    return error_set(err, REPLOG_RESOURCE_EXHAUSTED, "the disk is full");
}

static replog_status full_write(struct disk_file *file, const struct iovec *pieces, size_t n,
                                uint64_t offset, replog_error *err) {
    if (full.is_read_only) return error_set(err, REPLOG_UNAVAILABLE, "the disk is read-only");
    full.cached_offset = offset;
    return full.under->write(file, pieces, n, offset, err);
}

static replog_status full_sync(struct disk_file *file, replog_error *err) {
    full.cached_offset = UINT64_MAX;
    return full.under->sync(file, err);
}

static struct world *full_world(unsigned full_at) {
    struct world *w = large_world(false);
    memset(&full, 0, sizeof full);
    full.table = *w->options.disk;
    full.under = w->options.disk;
    full.table.write_direct = full_write_direct;
    full.table.write = full_write;
    full.table.sync = full_sync;
    w->options.disk = &full.table;
    world_reopen(w);
    full.n_direct = 0;
    full.full_at = full_at;
    return w;
}

static void a_group_that_found_no_space_does_not_return(void **state) {
    (void)state;
    struct world *w = full_world(1);
    full.writes_back = true;
    assert_int_equal(world_append(w, 1, 1, 100), REPLOG_RESOURCE_EXHAUSTED);
    world_forget(w, w->n);
    world_crash(w, DISK_LOSE_ALL, 1);
    world_check(w);
    world_free(w);
}

static void a_group_that_cannot_be_erased_breaks_the_log(void **state) {
    (void)state;
    struct world *w = full_world(1);
    full.is_read_only = true;
    assert_int_equal(world_append(w, 1, 1, 100), REPLOG_UNAVAILABLE);
    assert_non_null(strstr(w->err.text, "read-only"));
    assert_true(wal_broken(w->wal));
    world_free(w);
}

/* The disk is full at the second write of the group, and has space again later. */
static void test_large_group_full(void **state) {
    (void)state;
    struct world *w = full_world(2);
    assert_int_equal(append_large(w), REPLOG_RESOURCE_EXHAUSTED);
    assert_int_equal(full.n_direct, 2);
    world_check(w);
    world_ok(w, append_large(w));
    world_check(w);
    world_ok(w, world_sync(w));
    world_crash(w, DISK_LOSE_ALL, 1);
    world_check(w);
    world_free(w);
}

static void test_mark_and_prepare(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    world_fill(w, 1, 3, 100);
    uint64_t size = wal_size_bytes(w->wal);
    world_ok(w, wal_write_mark(w->wal, &w->err));
    assert_int_equal(wal_size_bytes(w->wal), size + 4096);
    world_ok(w, wal_write_mark(w->wal, &w->err)); /* everything is already covered by a mark */
    assert_int_equal(wal_size_bytes(w->wal), size + 4096);
    bool more = true;
    for (int i = 0; more && i < 10; i++) world_ok(w, wal_prepare(w->wal, &more, &w->err));
    assert_false(more);
    world_fill(w, 1, 60, 1500);
    world_check(w);
    world_reopen(w);
    world_check(w);
    world_free(w);
}

static void full_disk(uint64_t capacity_bytes) {
    struct world *w = world_new();
    world_ok(w, world_open(w));
    disk_mem_set_capacity(w->mem, capacity_bytes);
    replog_status status = REPLOG_OK;
    while (!status) {
        status = world_append(w, 1, 1, 5000);
        if (!status) status = world_sync(w);
    }
    assert_int_equal(status, REPLOG_RESOURCE_EXHAUSTED);
    assert_false(wal_broken(w->wal));
    world_forget(w, w->n);
    world_check(w);
    assert_int_equal(world_append(w, 1, 1, 5000), REPLOG_RESOURCE_EXHAUSTED);
    world_forget(w, w->n);
    disk_mem_set_capacity(w->mem, 0);
    world_fill(w, 1, 20, 5000);
    world_check(w);
    world_reopen(w);
    world_check(w);
    world_free(w);
}

/* The disk is full at each page of a segment, and at the start of a new one. */
static void test_full_disk(void **state) {
    (void)state;
    for (uint64_t pages = 50; pages < 70; pages++) full_disk(pages * 4096 + 100);
}

static void test_broken(void **state) {
    (void)state;
    for (int i = 0; i < 2; i++) {
        struct world *w = world_new();
        world_ok(w, world_open(w));
        world_fill(w, 1, 5, 100);
        if (i) disk_mem_fail_writes(w->mem, 1);
        replog_status status = world_append(w, 1, 1, 100);
        if (!i) {
            disk_mem_fail_syncs(w->mem, 1);
            status = world_sync(w);
        }
        assert_int_equal(status, REPLOG_UNAVAILABLE);
        assert_true(wal_broken(w->wal));
        struct slice piece = {w->blocks[0].blob->data, w->blocks[0].blob->size_bytes};
        assert_int_equal(wal_append(w->wal, &piece, 1, NULL, &w->err), REPLOG_UNAVAILABLE);
        assert_non_null(strstr(w->err.text, i ? "write" : "fdatasync"));
        assert_int_equal(wal_sync(w->wal, &w->err), REPLOG_UNAVAILABLE);
        assert_int_equal(wal_truncate_tail(w->wal, 0, &w->err), REPLOG_UNAVAILABLE);
        assert_int_equal(wal_trim_head(w->wal, 1, NULL, &w->err), REPLOG_UNAVAILABLE);
        struct wal_vote vote = {5, 1};
        assert_int_equal(wal_save_vote(w->wal, vote, &w->err), REPLOG_UNAVAILABLE);
        world_read(w, 1, 0, w->n); /* reads still work */
        world_crash(w, DISK_LOSE_ALL, 1);
        world_check(w);
        world_free(w);
    }
}

/* After a failed fdatasync, the page cache has data that the disk does not have. An open must write
 * them again. */
static void test_failed_sync_then_reopen(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    world_fill(w, 1, 5, 100);
    world_ok(w, world_append(w, 1, 1, 6000));
    disk_mem_fail_syncs(w->mem, 1);
    assert_int_equal(world_sync(w), REPLOG_UNAVAILABLE);
    world_reopen(w); /* without a crash, the block is still in the page cache */
    w->n_durable = w->n;
    world_check(w);
    /* also checks that all blocks up to n_durable have survived */
    world_crash(w, DISK_LOSE_ALL, 1);
    world_check(w);
    world_free(w);
}

/* Opens a copy of the disk, and closes it again. */
static replog_status open_copy(struct world *w, struct wal_options options, replog_error *err) {
    struct wal *wal = NULL;
    options.disk = w->options.disk;
    options.dir = "log";
    replog_status status = wal_open(&options, &wal, err);
    wal_close(wal);
    return status;
}

static void the_copy_of_a_member_is_refused_until_it_is_declared_as_moved(void **state) {
    (void)state;
    for (uint64_t member_id = 0; member_id <= 3; member_id += 3) {
        struct world *w = world_new();
        replog_error err = {0};
        w->options.member_id = member_id;
        world_ok(w, world_open(w));
        world_fill(w, 1, 3, 100);
        wal_close(w->wal);
        w->wal = NULL;
        struct disk_mem *original = w->mem;
        w->mem = disk_mem_copy(original);
        w->options.disk = disk_mem_table(w->mem);
        struct wal_options options = {.member_id = member_id};
        if (member_id) {
            assert_int_equal(open_copy(w, options, &err), REPLOG_FAILED_PRECONDITION);
            assert_non_null(strstr(err.text, "log is a copy"));
            world_ok(w, open_copy(w, (struct wal_options){.read_only = true}, &w->err));
            assert_int_equal(open_copy(w, options, NULL), REPLOG_FAILED_PRECONDITION);
            options.is_moved = true;
            world_ok(w, open_copy(w, options, &w->err));
        }
        world_ok(w, world_open(w));
        world_check(w);
        disk_mem_free(original);
        world_free(w);
    }
}

static uint64_t drop_seq(const struct world *w, uint64_t keep_bytes, uint64_t before_us) {
    struct wal_retention retention = {.keep_bytes = keep_bytes, .before_us = before_us};
    return wal_retention_seq(w->wal, &retention);
}

static void test_retention(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    assert_int_equal(drop_seq(w, 0, 0), 0);
    world_fill(w, 1, 40, 3000);
    assert_true(wal_n_segments(w->wal) >= 5);
    uint64_t all = drop_seq(w, 0, 0);
    uint64_t some = drop_seq(w, 64 << 10, 0);
    assert_true(all > some && some > 0);
    assert_int_equal(drop_seq(w, 1 << 30, 0), 0);
    assert_int_equal(drop_seq(w, 0, 1), 0); /* no record is that old */
    size_t last = world_index(w, some + 1) - 1;
    uint64_t by_age = drop_seq(w, 0, w->blocks[last].h.timestamp_us);
    assert_true(by_age < some); /* the age of a segment is that of its last block */
    struct wal_retention by_seq = {.upto_seq = some};
    assert_int_equal(wal_retention_seq(w->wal, &by_seq), some);
    by_seq.upto_seq--;
    assert_true(wal_retention_seq(w->wal, &by_seq) < some);
    world_ok(w, wal_trim_head(w->wal, some, NULL, &w->err));
    assert_int_equal(wal_first_seq(w->wal), some + 1);
    assert_int_equal(drop_seq(w, 64 << 10, 0), 0);
    world_free(w);
}

/* ---- Real files, and a concurrent reader */
static void test_real_files(void **state) {
    (void)state;
    char dir[TMP_DIR_BYTES], path[TMP_PATH_BYTES];
    tmp_dir_make(dir);
    struct world *w = world_new();
    w->options.disk = disk_posix();
    w->options.dir = tmp_dir_path(path, dir, "log");
    world_ok(w, world_open(w));
    world_fill(w, 1, 60, 2500);
    bool more;
    world_ok(w, wal_prepare(w->wal, &more, &w->err));
    world_check(w);
    world_reopen(w);
    world_check(w);
    world_ok(w, wal_truncate_tail(w->wal, world_pos(w, 50).seq, &w->err));
    world_forget(w, 50);
    world_ok(w, wal_trim_head(w->wal, world_pos(w, 30).seq, NULL, &w->err));
    world_fill(w, 2, 30, 2500);
    world_check(w);
    world_reopen(w);
    world_check(w);
    world_free(w);
    tmp_dir_remove(dir);
}

struct follower {
    struct world *w;
    uint64_t until;
    uint64_t seen;
    replog_status status;
};

static void *follow(void *user) {
    struct follower *f = user;
    struct wal_reader *reader = NULL;
    f->status = wal_reader_open(f->w->wal, 1, &reader, NULL);
    while (!f->status && f->seen < f->until) {
        struct block_header h;
        const uint8_t *bytes;
        replog_status status = wal_reader_next(reader, UINT64_MAX, &h, &bytes, NULL);
        if (status == REPLOG_NOT_FOUND) {
            nanosleep(&(struct timespec){.tv_nsec = 100000}, NULL);
        } else if (status || h.first_seq != f->seen + 1) {
            f->status = status ? status : REPLOG_INTERNAL;
        } else {
            f->seen = block_last_seq(&h);
        }
    }
    wal_reader_close(reader);
    return NULL;
}

static void test_reader_thread(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    struct follower f[2] = {{.w = w, .until = 500}, {.w = w, .until = 500}};
    pthread_t threads[2];
    for (int i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, follow, &f[i]), 0);
    for (int i = 0; i < 500; i++) {
        world_ok(w, world_append(w, 1, 1, (size_t)(i % 50) * 40));
        if (i % 5 == 0) world_ok(w, world_sync(w));
        if (i % 25 == 0) world_ok(w, wal_write_mark(w->wal, &w->err));
    }
    for (int i = 0; i < 2; i++) {
        pthread_join(threads[i], NULL);
        assert_int_equal(f[i].status, REPLOG_OK);
        assert_int_equal(f[i].seen, 500);
    }
    world_free(w);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_empty),
        cmocka_unit_test(test_append_roll_reopen),
        cmocka_unit_test(test_pieces),
        cmocka_unit_test(test_many_terms),
        cmocka_unit_test(test_refused_appends),
        cmocka_unit_test(test_read_bounds),
        cmocka_unit_test(test_large_group),
        cmocka_unit_test(only_large_groups_pass_the_page_cache_and_only_for_a_reader_that_lags),
        cmocka_unit_test(test_large_group_cut),
        cmocka_unit_test(test_large_group_full),
        cmocka_unit_test(a_group_that_found_no_space_does_not_return),
        cmocka_unit_test(a_group_that_cannot_be_erased_breaks_the_log),
        cmocka_unit_test(test_mark_and_prepare),
        cmocka_unit_test(test_full_disk),
        cmocka_unit_test(test_broken),
        cmocka_unit_test(test_failed_sync_then_reopen),
        cmocka_unit_test(the_copy_of_a_member_is_refused_until_it_is_declared_as_moved),
        cmocka_unit_test(test_retention),
        cmocka_unit_test(test_real_files),
        cmocka_unit_test(test_reader_thread),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
