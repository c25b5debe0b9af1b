/* Tests blocks and headers that are valid, but do not belong at their place. They remain if a disk
 * misdirects or loses a write. */
#include "wal_places.h"

#include "wal/repair.h"
#include "wal/salvage_reader.h"

/* The linker sends each call of block_check here. */
static size_t n_checks;
replog_status __real_block_check(const uint8_t *, size_t, struct block_header *, replog_error *);
replog_status __wrap_block_check(const uint8_t *, size_t, struct block_header *, replog_error *);
replog_status __wrap_block_check(const uint8_t *bytes, size_t size_bytes, struct block_header *h,
                                 replog_error *err) {
    n_checks++;
    return __real_block_check(bytes, size_bytes, h, err);
}

static void overwrite(struct world *w, uint64_t segment, uint64_t offset, struct iovec piece) {
    const struct disk *disk = w->options.disk;
    struct disk_file *file;
    char path[64];
    segment_file(segment, path);
    world_ok(w, disk->open(disk->ctx, path, DISK_WRITE, &file, &w->err));
    world_ok(w, disk->write(file, &piece, 1, offset, &w->err));
    disk->close(file);
}

/* Closes the log, and overwrites the block of `seq` with one that has another time. */
static void replace_block(struct world *w, uint64_t seq) {
    uint8_t bytes[WAL_PAGE_BYTES];
    struct block_header h = w->blocks[seq - 1].h;
    struct places *places = places_find(w);
    const struct place *at = &places->items[seq - 1];
    wal_close(w->wal);
    w->wal = NULL;
    memcpy(bytes, w->blocks[seq - 1].blob->data, h.length);
    h.timestamp_us++;
    block_seal(bytes, &h);
    overwrite(w, at->segment, at->offset, (struct iovec){bytes, h.length});
    free(places);
}

/* A log with the seqs 1 to 4 in one group. */
static struct world *make_log(void) {
    struct world *w = world_new();
    world_ok(w, world_open(w));
    append_group(w, 1, 4, 300);
    return w;
}

/* Checks that salvage finds the model's blocks of `seqs`, one digit each. Frees the world. */
static void expect_salvaged(struct world *w, const char *seqs) {
    struct salvage_reader *reader = NULL;
    struct block_header h;
    const uint8_t *bytes;
    world_ok(w, salvage_reader_open(w->options.disk, "log", &reader, &w->err));
    for (; *seqs; seqs++) {
        assert_int_equal(salvage_reader_next(reader, &h, &bytes, &w->err), REPLOG_OK);
        assert_int_equal(h.first_seq, *seqs - '0');
        assert_int_equal(h.hash, w->blocks[h.first_seq - 1].h.hash);
    }
    assert_int_equal(salvage_reader_next(reader, &h, &bytes, &w->err), REPLOG_NOT_FOUND);
    assert_int_equal(salvage_reader_last_seq(reader), w->n);
    salvage_reader_close(reader);
    world_free(w);
}

static void a_block_that_contradicts_the_seal_is_not_returned(void **state) {
    (void)state;
    struct world *w = make_log();
    world_ok(w, wal_seal(w->wal, &w->err));
    append_group(w, 1, 2, 300);
    replace_block(w, 4);
    world_ok(w, world_open(w));
    for (size_t from = 1; from <= 4; from++) {
        struct wal_reader *reader = NULL;
        struct block_header h;
        const uint8_t *bytes;
        size_t seq = from - 1;
        replog_status status = wal_reader_open(w->wal, from, &reader, &w->err);
        while (!status && !(status = wal_reader_next(reader, UINT64_MAX, &h, &bytes, &w->err)))
            assert_int_equal(h.hash, w->blocks[seq++].h.hash);
        assert_int_equal(status, REPLOG_DATA_LOSS);
        assert_int_equal(seq, 3);
        wal_reader_close(reader);
    }
    expect_salvaged(w, "12356");
}

static void a_block_that_contradicts_a_mark_is_not_salvaged(void **state) {
    (void)state;
    struct world *w = make_log();
    append_group(w, 1, 2, 300);
    replace_block(w, 4);
    expect_salvaged(w, "12356");
}

static void a_wrong_block_that_was_trimmed_costs_no_other(void **state) {
    (void)state;
    for (uint64_t base = 1; base <= 4; base++) {
        for (uint64_t seq = 1; seq <= base; seq++) {
            struct world *w = make_log();
            world_ok(w, wal_trim_head(w->wal, base, NULL, &w->err));
            append_group(w, 1, 2, 300);
            replace_block(w, seq);
            expect_salvaged(w, &"123456"[base]);
        }
    }
}

/* The page of the truncated seqs 5 and 6 replaces that of the new seqs 5 to 7. */
static void a_misdirected_page_brings_no_truncated_block_back(void **state) {
    (void)state;
    for (int trims = 0; trims < 2; trims++) {
        struct world *w = make_log();
        size_t size;
        append_group(w, 1, 2, 300);
        uint8_t *old = read_file(w, "log/0000000000000001.seg", &size);
        world_ok(w, wal_truncate_tail(w->wal, 4, &w->err));
        world_forget(w, 4);
        append_group(w, 2, 3, 300);
        append_group(w, 2, 2, 300);
        if (trims) world_ok(w, wal_trim_head(w->wal, 4, NULL, &w->err));
        overwrite(w, 2, SEGMENT_DATA_OFFSET,
                  (struct iovec){old + SEGMENT_DATA_OFFSET + WAL_PAGE_BYTES, WAL_PAGE_BYTES});
        free(old);
        expect_salvaged(w, trims ? "89" : "123489");
    }
}

/* Appends n blocks as one group, without a sync. */
static void append_unsynced(struct world *w, uint64_t term, size_t n, size_t value_bytes) {
    struct slice *pieces = calloc(n, sizeof *pieces);
    assert_non_null(pieces);
    for (size_t i = 0; i < n; i++) pieces[i] = world_make(w, term, 1, value_bytes);
    world_ok(w, wal_append(w->wal, pieces, n, NULL, &w->err));
    w->n = w->n_tried;
    free(pieces);
}

/* The page has the seqs 1 to 4, which a mark or the base proves, and the truncated 5 and 6. It
 * replaces that of the new seqs 5 to 7. */
static void a_proved_stray_block_does_not_prove_the_next(void **state) {
    (void)state;
    enum { WHOLE_PAGE, NO_GROUP_HEADER, ONLY_COPY, TRIMMED, N_CASES };
    for (int kind = 0; kind < N_CASES; kind++) {
        struct world *w = world_new();
        size_t size, skipped = kind == NO_GROUP_HEADER ? GROUP_HEADER_BYTES : 0;
        world_ok(w, world_open(w));
        append_group(w, 1, 6, 300);
        uint8_t *old = read_file(w, "log/0000000000000001.seg", &size);
        uint8_t page[WAL_PAGE_BYTES] = {0};
        memcpy(page, old + SEGMENT_DATA_OFFSET + skipped, sizeof page - skipped);
        free(old);
        world_ok(w, wal_truncate_tail(w->wal, 4, &w->err));
        world_forget(w, 4);
        append_unsynced(w, 2, 3, 300);
        append_group(w, 2, 2, 300);
        world_ok(w, wal_write_mark(w->wal, &w->err));
        if (kind == TRIMMED) world_ok(w, wal_trim_head(w->wal, 4, NULL, &w->err));
        if (kind == ONLY_COPY) spoil(w, 1, SEGMENT_DATA_OFFSET, SEGMENT_DATA_OFFSET + 4096);
        if (kind == TRIMMED || kind == ONLY_COPY) spoil(w, 2, 0, 64); /* hides its first seq */
        overwrite(w, 2, SEGMENT_DATA_OFFSET, (struct iovec){page, sizeof page});
        expect_salvaged(w, kind == TRIMMED ? "89" : "123489");
    }
}

/* An open drops the seqs 5 to 7. The disk then loses the next write to their page. */
static void a_lost_write_brings_no_dropped_block_back(void **state) {
    (void)state;
    enum { PAGE = SEGMENT_DATA_OFFSET + 2 * WAL_PAGE_BYTES };
    struct world *w = make_log();
    size_t size;
    world_ok(w, wal_write_mark(w->wal, &w->err));
    append_unsynced(w, 1, 3, 300);
    spoil(w, 1, PAGE + 1200, PAGE + 1201); /* seq 7 */
    world_reopen(w);
    world_forget(w, 4);
    uint8_t *old = read_file(w, "log/0000000000000001.seg", &size);
    append_group(w, 2, 3, 300);
    append_group(w, 2, 2, 300);
    overwrite(w, 1, PAGE, (struct iovec){old + PAGE, WAL_PAGE_BYTES});
    free(old);
    expect_salvaged(w, "123489");
}

/* A trim next to damage searches in the same way, and appends wait for it. */
static void a_long_chain_without_proof_is_followed_once(void **state) {
    (void)state;
    enum { N_BLOCKS = 300, N_BYTES = 10 * WAL_PAGE_BYTES };
    struct world *w = world_new();
    size_t size;
    w->options.segment_bytes = 1 << 20;
    world_ok(w, world_open(w));
    append_group(w, 1, 4, 300);
    append_unsynced(w, 1, N_BLOCKS, 16);
    world_ok(w, world_sync(w));
    uint8_t *old = read_file(w, "log/0000000000000001.seg", &size);
    world_ok(w, wal_truncate_tail(w->wal, 4, &w->err));
    world_forget(w, 4);
    world_ok(w, world_append(w, 2, 1, N_BYTES));
    world_ok(w, world_sync(w));
    world_ok(w, wal_seal(w->wal, &w->err));
    overwrite(w, 2, SEGMENT_DATA_OFFSET,
              (struct iovec){old + SEGMENT_DATA_OFFSET + WAL_PAGE_BYTES, N_BYTES});
    free(old);
    n_checks = 0;
    expect_salvaged(w, "1234");
    assert_in_range(n_checks, N_BLOCKS, 2 * N_BLOCKS);
}

static void a_copy_of_a_later_page_hides_no_block(void **state) {
    (void)state;
    for (int has_header = 0; has_header < 2; has_header++) {
        struct world *w = make_log();
        size_t size;
        for (size_t n = 1; n <= 3; n++) append_group(w, 1, n == 2 ? 2 : 1, 300);
        uint8_t *data = read_file(w, "log/0000000000000001.seg", &size);
        uint8_t *page = &data[SEGMENT_DATA_OFFSET + 2 * WAL_PAGE_BYTES];
        if (!has_header) memset(page, 0, GROUP_HEADER_BYTES);
        overwrite(w, 1, SEGMENT_DATA_OFFSET, (struct iovec){page, WAL_PAGE_BYTES});
        free(data);
        expect_salvaged(w, "5678");
    }
}

static void a_group_in_half_a_page_is_not_stray(void **state) {
    (void)state;
    struct world *w = make_log();
    const struct disk *disk = w->options.disk;
    struct disk_file *file;
    append_group(w, 1, 2, 300);
    world_ok(w, wal_seal(w->wal, &w->err));
    world_ok(w, disk->open(disk->ctx, "log/0000000000000001.seg", DISK_WRITE, &file, &w->err));
    world_ok(w, disk->resize(file, SEGMENT_DATA_OFFSET + WAL_PAGE_BYTES / 2, &w->err));
    disk->close(file);
    expect_salvaged(w, "1234");
}

/* Its epoch is below that of the truncation, like that of a segment which an open must delete. */
static void a_misdirected_header_drops_no_segment(void **state) {
    (void)state;
    for (int of_other_log = 0; of_other_log < 2; of_other_log++) {
        struct world *w = make_log();
        struct segment_header header;
        size_t size;
        world_ok(w, wal_truncate_tail(w->wal, 3, &w->err));
        world_forget(w, 3);
        append_group(w, 2, 2, 300);
        wal_close(w->wal);
        uint8_t *page = read_file(w, "log/0000000000000001.seg", &size);
        assert_true(segment_header_decode(page, &header));
        if (of_other_log) {
            header.number = 2;
            header.incarnation++;
        }
        segment_header_encode(&header, page);
        overwrite(w, 2, 0, (struct iovec){page, WAL_PAGE_BYTES});
        free(page);
        assert_int_equal(world_open(w),
                         of_other_log ? REPLOG_FAILED_PRECONDITION : REPLOG_DATA_LOSS);
        assert_non_null(strstr(w->err.text, "0000000000000002.seg"));
        expect_salvaged(w, "12345");
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_block_that_contradicts_the_seal_is_not_returned),
        cmocka_unit_test(a_block_that_contradicts_a_mark_is_not_salvaged),
        cmocka_unit_test(a_wrong_block_that_was_trimmed_costs_no_other),
        cmocka_unit_test(a_misdirected_page_brings_no_truncated_block_back),
        cmocka_unit_test(a_proved_stray_block_does_not_prove_the_next),
        cmocka_unit_test(a_lost_write_brings_no_dropped_block_back),
        cmocka_unit_test(a_long_chain_without_proof_is_followed_once),
        cmocka_unit_test(a_copy_of_a_later_page_hides_no_block),
        cmocka_unit_test(a_group_in_half_a_page_is_not_stray),
        cmocka_unit_test(a_misdirected_header_drops_no_segment),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
