/* Tests how a damaged segment is rebuilt from the blocks of another member. */
#include "wal/repair.h"
#include "wal_world.h"

enum { N_BLOCKS = 40 };

static struct world *filled(void) {
    struct world *w = world_new();
    world_ok(w, world_open(w));
    world_fill(w, 1, N_BLOCKS / 2, 4000); /* several segments */
    world_fill(w, 2, N_BLOCKS / 2, 4000);
    return w;
}

/* Damages the block at index i in the file. Returns false if its place was not found. */
static void damage(struct world *w, size_t i) {
    uint8_t page[8192];
    const struct disk *disk = w->options.disk;
    const uint8_t *want = w->blocks[i].blob->data;
    for (unsigned number = 1; number < 20; number++) {
        char path[64];
        struct disk_file *file;
        size_t got;
        snprintf(path, sizeof path, "log/%016x.seg", number);
        if (disk->open(disk->ctx, path, DISK_READ, &file, &w->err)) continue;
        for (uint64_t at = 0; at < 1 << 20; at += 4096) {
            world_ok(w, disk->read(file, page, sizeof page, at, &got, &w->err));
            for (size_t k = 0; k + 12 < got && k < 4096; k++) {
                if (memcmp(page + k, want, 12) != 0) continue; /* hash and magic */
                disk->close(file);
                world_ok(w, disk_mem_damage(w->mem, path, at + k + 30, 1));
                return;
            }
        }
        disk->close(file);
    }
    fail_msg("block %zu is in no file", i);
}

/* Reads the whole log, and returns the seq at which it finds damage; 0: none. */
static uint64_t find_damage(struct world *w) {
    struct wal_reader *reader = NULL;
    struct block_header h;
    const uint8_t *bytes;
    wal_forget_damage(w->wal, 1, UINT64_MAX);
    replog_status status = wal_reader_open(w->wal, wal_first_seq(w->wal), &reader, &w->err);
    while (!status) status = wal_reader_next(reader, UINT64_MAX, &h, &bytes, &w->err);
    wal_reader_close(reader);
    return wal_damaged_seq(w->wal);
}

/* Rebuilds the segment that contains `seq` from the model. */
static replog_status repair(struct world *w, uint64_t seq) {
    struct wal_repair *r = NULL;
    replog_status status = wal_repair_begin(w->wal, seq, &r, &w->err);
    if (status == REPLOG_FAILED_PRECONDITION) {
        status = wal_seal(w->wal, &w->err);
        if (!status) status = wal_repair_begin(w->wal, seq, &r, &w->err);
    }
    if (status) return status;
    for (size_t i = 0; i < w->n && !status; i++) {
        const struct world_block *b = &w->blocks[i];
        if (b->h.first_seq <= wal_repair_from(r).seq || b->h.first_seq > wal_repair_to(r).seq)
            continue;
        status = wal_repair_add(r, (struct slice){b->blob->data, b->h.length}, &w->err);
    }
    if (!status) status = wal_repair_install(w->wal, r, &w->err);
    wal_repair_free(r);
    return status;
}

static void repairs_each_block(void **state) {
    (void)state;
    for (size_t i = 0; i < N_BLOCKS; i++) {
        struct world *w = filled();
        wal_close(w->wal); /* the write cache does not hide the damage any more */
        world_ok(w, world_open(w));
        damage(w, i);
        uint64_t seq = find_damage(w);
        assert_int_equal(seq, w->blocks[i].h.first_seq);
        struct wal_reader *reader = NULL; /* one that stands in the damaged segment */
        if (i > 0) world_ok(w, wal_reader_open(w->wal, 1, &reader, &w->err));
        world_ok(w, repair(w, seq));
        assert_int_equal(find_damage(w), 0);
        struct block_header h;
        const uint8_t *bytes;
        for (size_t k = 0; k < N_BLOCKS && reader; k++)
            world_ok(w, wal_reader_next(reader, UINT64_MAX, &h, &bytes, &w->err));
        wal_reader_close(reader);
        world_check(w);
        world_fill(w, 3, 5, 4000);
        world_reopen(w);
        world_check(w);
        world_free(w);
    }
}

/* The first segment contains blocks that were trimmed, and that nobody has any more. */
static void repairs_a_segment_that_is_partly_trimmed(void **state) {
    (void)state;
    for (size_t trimmed = 1; trimmed < 6; trimmed++) {
        struct world *w = filled();
        world_ok(w, wal_trim_head(w->wal, world_pos(w, trimmed).seq, NULL, &w->err));
        world_reopen(w);
        damage(w, trimmed + 1);
        uint64_t seq = find_damage(w);
        assert_int_equal(seq, w->blocks[trimmed + 1].h.first_seq);
        world_ok(w, repair(w, seq));
        world_check(w);
        world_reopen(w);
        world_check(w);
        world_free(w);
    }
}

/* The write cache and the log of another process know the old offsets of the groups. */
static void all_readers_find_the_blocks_of_a_rebuilt_segment(void **state) {
    (void)state;
    struct world *w = filled();
    struct wal *other = NULL;
    struct wal_options options = w->options;
    options.read_only = true;
    options.create = false;
    world_fill(w, 2, 8, 10);
    world_ok(w, wal_open(&options, &other, &w->err));
    world_ok(w, repair(w, wal_tail(w->wal).seq));
    assert_int_equal(find_damage(w), 0);
    for (size_t i = w->n; i-- > 0;)
        world_ok(w, wal_read_from(other, w->blocks[i].h.first_seq, &w->err));
    wal_close(other);
    world_free(w);
}

/* Cuts the power in disk call `call` of an erasure. Returns false if the power stayed on. */
static bool cut_erasure(uint64_t call, uint64_t seed) {
    struct world *w = filled();
    world_ok(w, wal_trim_head(w->wal, world_pos(w, N_BLOCKS / 2).seq, NULL, &w->err));
    world_fill(w, 2, N_BLOCKS / 2, 4000); /* in reused files */
    disk_mem_cut_at(w->mem, disk_mem_calls(w->mem) + call);
    while (wal_erase_unused(w->wal, &w->err) && !disk_mem_is_off(w->mem)) continue;
    bool is_off = disk_mem_is_off(w->mem);
    wal_close(w->wal);
    disk_mem_crash(w->mem, DISK_LOSE_RANDOM, seed);
    world_ok(w, world_open(w));
    world_check(w);
    world_fill(w, 3, 5, 4000);
    world_reopen(w);
    world_check(w);
    world_free(w);
    return is_off;
}

static void an_erasure_survives_a_power_cut_in_every_call(void **state) {
    (void)state;
    world_cut_every_call(cut_erasure, 3);
}

static void refuses_other_blocks(void **state) {
    (void)state;
    struct world *w = filled();
    struct wal_repair *r = NULL;
    world_ok(w, wal_repair_begin(w->wal, 1, &r, &w->err));
    struct slice second = {w->blocks[1].blob->data, w->blocks[1].h.length};
    assert_int_equal(wal_repair_add(r, second, &w->err), REPLOG_DATA_LOSS);
    assert_int_equal(wal_repair_install(w->wal, r, &w->err), REPLOG_FAILED_PRECONDITION);
    wal_repair_free(r);
    assert_int_equal(wal_repair_begin(w->wal, 100000, &r, &w->err), REPLOG_OUT_OF_RANGE);
    world_ok(w, wal_repair_begin(w->wal, 1, &r, &w->err));
    for (size_t i = 0; w->blocks[i].h.first_seq <= wal_repair_to(r).seq; i++) {
        struct slice block = {w->blocks[i].blob->data, w->blocks[i].h.length};
        world_ok(w, wal_repair_add(r, block, &w->err));
    }
    world_ok(w, wal_trim_head(w->wal, wal_repair_to(r).seq + 10, NULL, &w->err));
    assert_int_equal(wal_repair_install(w->wal, r, &w->err), REPLOG_ABORTED);
    wal_repair_free(r);
    world_check(w);
    world_free(w);
}

/* Cuts the power in disk call `call` of a repair. Returns false if the power stayed on. */
static bool cut(uint64_t call, uint64_t seed) {
    struct world *w = filled();
    world_reopen(w);
    damage(w, 3);
    disk_mem_cut_at(w->mem, disk_mem_calls(w->mem) + call);
    bool is_done = repair(w, w->blocks[3].h.first_seq) == REPLOG_OK;
    bool is_off = disk_mem_is_off(w->mem);
    wal_close(w->wal);
    disk_mem_crash(w->mem, DISK_LOSE_RANDOM, seed);
    world_ok(w, world_open(w));
    uint64_t seq = find_damage(w);
    assert_true(seq == 0 || !is_done);
    if (seq) world_ok(w, repair(w, seq));
    world_check(w);
    world_free(w);
    return is_off;
}

static void survives_a_power_cut_in_every_call(void **state) {
    (void)state;
    world_cut_every_call(cut, 5);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(repairs_each_block),
        cmocka_unit_test(repairs_a_segment_that_is_partly_trimmed),
        cmocka_unit_test(all_readers_find_the_blocks_of_a_rebuilt_segment),
        cmocka_unit_test(an_erasure_survives_a_power_cut_in_every_call),
        cmocka_unit_test(refuses_other_blocks),
        cmocka_unit_test(survives_a_power_cut_in_every_call)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
