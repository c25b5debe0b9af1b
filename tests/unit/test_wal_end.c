/* Tests the evidence of a log's end: a log that is shorter is damaged, and nothing else is. */
#include "wal_world.h"

#include "base/thread.h"
#include "wal/offline/salvage.h"
#include "wal/segment.h"
#include "wal/library/standalone.h"

#define FIRST_SEGMENT "log/0000000000000001.seg"

static void save_end(struct world *w, uint64_t commit_seq) {
    world_ok(w, wal_save_end(w->wal, commit_seq, NULL, &w->err));
}

static void close_log(struct world *w) {
    wal_close(w->wal);
    w->wal = NULL;
}

static void remove_file(const struct world *w, const char *path) {
    const struct disk *disk = w->options.disk;
    assert_int_equal(disk->unlink(disk->ctx, path, NULL), REPLOG_OK);
}

/* Returns a closed log of n groups of one page each, and their evidence. */
static struct world *closed_log(size_t n) {
    struct world *w = world_new();
    world_ok(w, world_open(w));
    world_fill(w, 1, n, 100);
    save_end(w, 0);
    close_log(w);
    return w;
}

/* Checks that the log does not open, and that a salvage keeps n_kept blocks and names the rest. */
static void assert_lost_after(struct world *w, size_t n_kept) {
    uint64_t kept_seq = world_pos(w, n_kept).seq, last_seq = world_pos(w, w->n).seq;
    for (int read_only = 0; read_only < 2; read_only++) {
        w->options.read_only = read_only;
        assert_int_equal(world_open(w), REPLOG_DATA_LOSS);
        assert_non_null(strstr(w->err.text, "log/END"));
    }
    struct wal_salvage s = {
        .disk = w->options.disk, .dir = "log", .new_dir = "new", .new_incarnation = 5};
    world_ok(w, wal_salvage(&s, &w->err));
    assert_int_equal(s.n_records, kept_seq);
    assert_int_equal(s.n_lost, 1);
    assert_int_equal(s.lost[0].from, kept_seq + 1);
    assert_int_equal(s.lost[0].to, last_seq);
    wal_salvage_free(&s);
    w->options.dir = "new";
    world_ok(w, world_open(w));
    assert_int_equal(wal_tail(w->wal).seq, last_seq); /* no seq is used twice */
    world_free(w);
}

static void a_segment_that_is_cut_short_is_damage(void **state) {
    (void)state;
    for (size_t kept = 0; kept < 5; kept++) {
        struct world *w = closed_log(5);
        uint64_t size = SEGMENT_DATA_OFFSET + kept * WAL_PAGE_BYTES + 100;
        world_ok(w, disk_mem_shorten(w->mem, FIRST_SEGMENT, size));
        assert_lost_after(w, kept);
    }
}

static void an_end_of_zeros_is_damage(void **state) {
    static const uint8_t zeros[3 * WAL_PAGE_BYTES];
    (void)state;
    struct world *w = closed_log(5);
    uint64_t offset = SEGMENT_DATA_OFFSET + 2 * WAL_PAGE_BYTES;
    world_ok(w, disk_mem_overwrite(w->mem, FIRST_SEGMENT, offset, zeros, sizeof zeros));
    assert_lost_after(w, 2);
}

static void a_missing_newest_segment_is_damage(void **state) {
    (void)state;
    struct world *w = closed_log(5);
    remove_file(w, FIRST_SEGMENT);
    assert_lost_after(w, 0);
}

static void evidence_that_is_missing_damaged_or_foreign_proves_nothing(void **state) {
    (void)state;
    for (int way = 0; way < 3; way++) {
        struct world *w = closed_log(5);
        remove_file(w, FIRST_SEGMENT);
        if (way == 0) remove_file(w, "log/END");
        if (way == 1) world_ok(w, disk_mem_damage(w->mem, "log/END", WAL_PAGE_BYTES + 40, 1));
        if (way == 2) {
            remove_file(w, "log/MANIFEST");
            w->options.new_incarnation++;
        }
        world_ok(w, world_open(w));
        assert_int_equal(wal_tail(w->wal).seq, 0);
        world_free(w);
    }
}

static void a_damaged_slot_leaves_the_other_one(void **state) {
    (void)state;
    struct world *w = closed_log(3);
    world_ok(w, world_open(w));
    world_fill(w, 1, 2, 100);
    save_end(w, 0);
    close_log(w);
    world_ok(w, disk_mem_damage(w->mem, "log/END", 40, 1));
    world_ok(w, disk_mem_shorten(w->mem, FIRST_SEGMENT, SEGMENT_DATA_OFFSET));
    assert_int_equal(world_open(w), REPLOG_DATA_LOSS);
    char text[64];
    (void)snprintf(text, sizeof text, "durable up to seq %d,", (int)world_pos(w, 3).seq);
    assert_non_null(strstr(w->err.text, text));
    world_free(w);
}

static void the_commit_is_durable_and_never_falls(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    world_fill(w, 1, 4, 100);
    world_ok(w, world_append(w, 1, 1, 100));
    save_end(w, world_pos(w, 5).seq); /* the last block is not durable */
    world_crash(w, DISK_LOSE_ALL, 1);
    assert_int_equal(wal_saved_commit(w->wal), world_pos(w, 4).seq);
    world_fill(w, 1, 1, 100);
    save_end(w, 0);
    world_reopen(w);
    assert_int_equal(wal_saved_commit(w->wal), world_pos(w, 4).seq);
    uint64_t calls = disk_mem_calls(w->mem);
    save_end(w, 0);
    assert_int_equal(disk_mem_calls(w->mem), calls); /* an idle log writes nothing */
    world_free(w);
}

static bool append_and_save(struct world *w, uint64_t term) {
    return !world_append(w, term, 2, 9000) && !wal_save_end(w->wal, 0, NULL, &w->err) &&
           !world_sync(w) && !wal_save_end(w->wal, 0, NULL, &w->err);
}

static bool truncate_to(struct world *w, size_t n) {
    w->n_durable = n;
    if (wal_truncate_tail(w->wal, world_pos(w, n).seq, &w->err)) return false;
    world_forget(w, n);
    return true;
}

static bool cut_power(uint64_t call, uint64_t seed) {
    struct world *w = world_new();
    w->options.buffered = seed / 1000 % 2;
    world_ok(w, world_open(w));
    disk_mem_cut_at(w->mem, disk_mem_calls(w->mem) + call);
    bool is_on = true;
    for (uint64_t term = 1; is_on && term <= 2; term++) {
        for (int i = 0; is_on && i < 4; i++) is_on = append_and_save(w, term);
        is_on = is_on && truncate_to(w, w->n - 3);
    }
    is_on = is_on && !wal_save_end(w->wal, 0, NULL, &w->err);
    world_crash(w, DISK_LOSE_RANDOM, seed); /* fails if the log does not open */
    world_free(w);
    return !is_on;
}

static void no_power_cut_and_no_truncation_raises_an_alarm(void **state) {
    (void)state;
    world_cut_every_call(cut_power, 4);
}

static void a_full_disk_delays_the_evidence_and_a_failed_sync_breaks_the_log(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    world_fill(w, 1, 1, 100);
    disk_mem_set_capacity(w->mem, 1);
    assert_int_equal(wal_save_end(w->wal, 0, NULL, &w->err), REPLOG_RESOURCE_EXHAUSTED);
    assert_false(wal_broken(w->wal));
    disk_mem_set_capacity(w->mem, 0);
    save_end(w, 0);
    world_fill(w, 1, 1, 100);
    disk_mem_fail_syncs(w->mem, 1);
    assert_int_equal(wal_save_end(w->wal, 0, NULL, &w->err), REPLOG_UNAVAILABLE);
    assert_true(wal_broken(w->wal));
    world_free(w);
}

/* Returns what opening a copy of the log gives after its segment has lost all records. */
static replog_status open_emptied_copy(struct disk_mem *mem) {
    struct disk_mem *copy = disk_mem_copy(mem);
    replog_wal *wal = NULL;
    assert_int_equal(disk_mem_shorten(copy, FIRST_SEGMENT, SEGMENT_DATA_OFFSET), REPLOG_OK);
    replog_status status = wal_open_standalone(disk_mem_table(copy), "log", NULL, &wal, NULL);
    (void)replog_wal_close(wal, NULL);
    disk_mem_free(copy);
    return status;
}

static void the_library_saves_the_end_by_itself_in_every_sync_mode(void **state) {
    (void)state;
    for (int round = 0; round < 6; round++) {
        struct disk_mem *mem = disk_mem_new(0);
        replog_wal_options options = {.sync = (replog_sync_mode)(round % 3)};
        replog_write record = {REPLOG_OP_PUT, "k", 1, "v", 1};
        replog_wal *wal = NULL;
        bool is_closed = round >= 3;
        assert_false(wal_open_standalone(disk_mem_table(mem), "log", &options, &wal, NULL));
        assert_false(replog_wal_append(wal, &record, NULL, NULL));
        if (is_closed) assert_false(replog_wal_close(wal, NULL));
        if (!is_closed && options.sync == REPLOG_SYNC_NONE)
            assert_false(replog_wal_sync(wal, NULL));
        for (int i = 0; !is_closed && i < 600 && open_emptied_copy(mem) == REPLOG_OK; i++)
            thread_sleep_ms(50);
        assert_int_equal(open_emptied_copy(mem), REPLOG_DATA_LOSS);
        if (!is_closed) assert_false(replog_wal_close(wal, NULL));
        disk_mem_free(mem);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_segment_that_is_cut_short_is_damage),
        cmocka_unit_test(an_end_of_zeros_is_damage),
        cmocka_unit_test(a_missing_newest_segment_is_damage),
        cmocka_unit_test(evidence_that_is_missing_damaged_or_foreign_proves_nothing),
        cmocka_unit_test(a_damaged_slot_leaves_the_other_one),
        cmocka_unit_test(the_commit_is_durable_and_never_falls),
        cmocka_unit_test(no_power_cut_and_no_truncation_raises_an_alarm),
        cmocka_unit_test(a_full_disk_delays_the_evidence_and_a_failed_sync_breaks_the_log),
        cmocka_unit_test(the_library_saves_the_end_by_itself_in_every_sync_mode),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
