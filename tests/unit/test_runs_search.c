/* Tests searches in runs against those in a plain store, and what they cost the disk. */
#include "runs_stage.h"

static struct { uint64_t read_bytes, paged_bytes; } counts;

static replog_status count_read(struct disk_file *file, void *data, size_t size_bytes,
                                uint64_t offset, size_t *got, replog_error *err) {
    counts.read_bytes += size_bytes;
    return disk_mem_table(t.mem)->read(file, data, size_bytes, offset, got, err);
}

static replog_status count_paged(struct disk_file *file, const struct iovec *pieces, size_t n,
                                 uint64_t offset, replog_error *err) {
    for (size_t i = 0; i < n; i++) counts.paged_bytes += pieces[i].iov_len;
    return disk_mem_table(t.mem)->write(file, pieces, n, offset, err);
}

static void use_outlines(void) {
    OK(wal_save_level(t.plain->w->wal, LEVEL_OUTLINES, &t.err));
    t.disk.read = count_read;
    t.disk.write = count_paged;
    counts.read_bytes = counts.paged_bytes = 0;
}

static struct history_place search(bool is_near, enum history_measure by, uint64_t limit) {
    const struct log_state log = state_of(t.plain, "a");
    struct history_place place;
    OK((is_near ? history_find_near : history_find)(t.store, &log, by, limit, &place, &t.err));
    return place;
}

static uint64_t draw_limit(enum history_measure by) {
    const struct log_state log = state_of(t.plain, "a");
    struct history_cursor c;
    OK(history_open(&c, t.plain->store, &log, rng_between(&t.rng, 1, log.last_seq), &t.err));
    history_close(&c);
    const uint64_t limits[] = {[HISTORY_BY_SEQ] = c.first.header.first_seq,
                               [HISTORY_BY_BYTES] = c.first.before.bytes,
                               [HISTORY_BY_TIME] = c.first.header.timestamp_us,
                               [HISTORY_BY_COUNT] = c.first.before.records};
    return max_u64(limits[by] + rng_between(&t.rng, 0, 3), 1) - 1;
}

static void compare_searches(void) {
    const uint64_t dropped_bytes = state_of(t.plain, "a").dropped.bytes;
    for (unsigned i = 0; i < 40; i++) {
        const enum history_measure by = (enum history_measure)(i % 4);
        const uint64_t limit = draw_limit(by);
        const struct history_place wanted = find(t.plain, "a", by, limit),
                                   exact = search(false, by, limit), near = search(true, by, limit),
                                   there = find(t.plain, "a", HISTORY_BY_BYTES, near.before.bytes);
        assert_memory_equal(&exact, &wanted, sizeof wanted);
        assert_memory_equal(&near, &there, sizeof there);
        assert_in_range(wanted.before.bytes - near.before.bytes, 0, BUFFER_BYTES);
        assert_true(near.before.bytes > dropped_bytes || wanted.before.bytes == dropped_bytes);
    }
}

/* The log has plain blocks, runs without an outline, and runs with one. */
static void searches_agree_with_those_of_a_plain_store(void **state) {
    for (unsigned round = 0; round < 40; round++) {
        if (round == 2) permit_runs();
        if (round == 5) use_outlines();
        for (uint64_t n = rng_between(&t.rng, 1, 24); n > 0; n--) {
            if (rng_between(&t.rng, 0, 3) == 0) put(*state, "a", 3, 10);
            put_noise(n % 3 ? "a" : "b", "", rng_between(&t.rng, 8, round % 2 ? 16000 : 2000));
        }
        if (round % 4 == 3)
            trim("a", state_of(t.plain, "a").first_seq + rng_between(&t.rng, 0, 30));
        catch_up();
        if (rng_between(&t.rng, 0, 1)) flush(t.store);
        if (round % 8 == 7) clean_for(12);
        compare_searches();
    }
}

static void retention_reads_no_run_and_a_search_only_one(void **state) {
    (void)state;
    use_outlines();
    fill(400);
    catch_up();
    flush(t.store);
    const uint64_t middle = state_of(t.plain, "a").end.bytes / 2;
    const struct history_place near = search(true, HISTORY_BY_BYTES, middle);
    assert_int_equal(search(true, HISTORY_BY_SEQ, near.before.data_seq).seq, near.seq);
    assert_int_equal(counts.read_bytes, 0);
    (void)search(false, HISTORY_BY_BYTES, middle);
    assert_in_range(counts.read_bytes, 1, 5 * BUFFER_BYTES / 2); /* at most five times */
}

static replog_status read_zeros(struct disk_file *file, void *data, size_t size_bytes,
                                uint64_t offset, size_t *got, replog_error *err) {
    replog_status status = disk_mem_table(t.mem)->read(file, data, size_bytes, offset, got, err);
    memset(data, 0, size_bytes);
    return status;
}

/* A trim would otherwise drop records that other members can read. */
static void a_search_passes_no_damaged_run_that_follows_its_limit(void **state) {
    (void)state;
    use_outlines();
    fill(400);
    catch_up();
    flush(t.store);
    t.disk.read = read_zeros;
    for (unsigned i = 0; i < 40; i++) {
        const uint64_t limit = i < 2 ? 0 : draw_limit(HISTORY_BY_SEQ);
        assert_in_range(search(i % 2, HISTORY_BY_SEQ, limit).before.data_seq, 0, limit);
    }
    use_outlines();
}

static void write_runs(void) {
    for (unsigned i = 0; i < 32; i++) put_noise("a", "", 16000);
    catch_up();
    flush(t.store);
}

static void runs_pass_the_page_cache_only_after_a_client_has_read_a_file(void **state) {
    (void)state;
    lose_power(DISK_LOSE_NONE);
    t.buffer_bytes = 1 << 20;
    use_outlines();
    OK(open_runs());
    write_runs();
    check_equal();
    write_runs();
    assert_int_equal(counts.paged_bytes, 0);
    const struct log_state log = state_of(t.plain, "a");
    struct history_cursor c;
    OK(history_open_for_client(&c, t.store, &log, 1, &t.err));
    history_close(&c);
    for (unsigned i = 0; i < 4; i++) write_runs();
    assert_in_range(counts.paged_bytes, 512 << 10, 1536 << 10);
    lose_power(DISK_LOSE_ALL);
    OK(open_runs());
    check_equal();
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)
    const struct CMUnitTest tests[] = {
        TEST(searches_agree_with_those_of_a_plain_store),
        TEST(retention_reads_no_run_and_a_search_only_one),
        TEST(a_search_passes_no_damaged_run_that_follows_its_limit),
        TEST(runs_pass_the_page_cache_only_after_a_client_has_read_a_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
