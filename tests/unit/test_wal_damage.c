/* Tests damage to records below the first seq, and trimming next to damaged records. */
#include "wal_places.h"

#include "base/error.h"

/* ---- Damage below the first seq */

struct damaged_log {
    struct world *w;
    struct places *places; /* before the damage */
    size_t base;           /* number of blocks that were trimmed */
};

enum shape { LAST_UNSEALED, LAST_SEALED, INNER, INNER_WITHOUT_SEAL, EMPTY, N_SHAPES };

/* A log whose first seq lies within a segment and within a group. */
static struct damaged_log make_trimmed(enum shape shape, size_t base) {
    struct world *w = world_new();
    world_ok(w, world_open(w));
    for (int i = 0; i < 4; i++) append_group(w, 1, 4, 1500);
    if (shape == LAST_SEALED) { /* truncation seals it */
        append_group(w, 1, 2, 1500);
        world_ok(w, wal_truncate_tail(w->wal, world_pos(w, 16).seq, &w->err));
        world_forget(w, 16);
    }
    if (shape >= INNER && shape != EMPTY) world_fill(w, 2, 4, 20000);
    if (shape == EMPTY) base = w->n;
    world_ok(w, wal_trim_head(w->wal, world_pos(w, base).seq, NULL, &w->err));
    wal_close(w->wal);
    w->wal = NULL;
    struct places *places = places_find(w);
    assert_int_equal(places->items[base - 1].segment, 1);
    if (shape == INNER_WITHOUT_SEAL) spoil(w, 1, SEGMENT_SEAL_OFFSET, SEGMENT_SEAL_OFFSET + 100);
    return (struct damaged_log){w, places, base};
}

static void free_log(struct damaged_log *t) {
    free(t->places);
    world_free(t->w);
}

/* Opens the log read-only and for writing, reads it, and uses it. */
static void expect_sound(struct world *w) {
    w->options.read_only = true;
    world_ok(w, world_open(w));
    world_check(w);
    w->options.read_only = false;
    world_reopen(w);
    world_check(w);
    world_fill(w, 7, 3, 300);
    world_reopen(w);
    world_check(w);
    if (w->n > 2) {
        world_ok(w, wal_truncate_tail(w->wal, world_pos(w, w->n - 3).seq, &w->err));
        world_forget(w, w->n - 3);
    }
    world_crash(w, DISK_LOSE_ALL, 1);
    world_check(w);
}

static void damage_to_one_trimmed_block_is_ignored(void **state) {
    (void)state;
    for (enum shape shape = 0; shape < N_SHAPES; shape++) {
        for (size_t base = 5; base <= 12; base++) {
            for (size_t hurt = 0; hurt < base; hurt++) {
                struct damaged_log t = make_trimmed(shape, base);
                const struct place *at = &t.places->items[hurt];
                spoil(t.w, 1, at->offset, at->end);
                expect_sound(t.w);
                free_log(&t);
            }
        }
    }
}

static void damage_to_all_trimmed_groups_is_ignored(void **state) {
    (void)state;
    for (enum shape shape = 0; shape < N_SHAPES; shape++) {
        for (size_t base = 5; base <= 12; base++) {
            struct damaged_log t = make_trimmed(shape, base);
            const struct place *next = &t.places->items[t.base];
            const struct place *last = &t.places->items[t.base - 1];
            spoil(t.w, 1, SEGMENT_DATA_OFFSET, last->group);
            if (t.base == t.w->n || next->group != last->group) /* header included */
                spoil(t.w, 1, last->group, last->group_end);
            else
                spoil(t.w, 1, last->group + GROUP_HEADER_BYTES, next->offset);
            expect_sound(t.w);
            free_log(&t);
        }
    }
}

/* ---- Pages that the disk cannot read: bytes bad_from .. bad_to of the first segment */
static const struct disk *disk_under;
static struct disk_file *bad_file;
static uint64_t bad_from, bad_to;

static replog_status open_and_note(void *ctx, const char *path, enum disk_open how,
                                   struct disk_file **file, replog_error *err) {
    replog_status status = disk_under->open(ctx, path, how, file, err);
    if (!status && strstr(path, "0001.seg"))
        bad_file = *file;
    else if (!status && bad_file == *file)
        bad_file = NULL;
    return status;
}

static replog_status read_good_pages(struct disk_file *file, void *data, size_t size_bytes,
                                     uint64_t offset, size_t *got, replog_error *err) {
    if (file == bad_file && offset < bad_to && offset + size_bytes > bad_from)
        return error_set(err, REPLOG_UNAVAILABLE, "read: Input/output error");
    return disk_under->read(file, data, size_bytes, offset, got, err);
}

/* Fails once, as a disk does that delivers a weak sector at a later attempt. */
static replog_status read_weak_pages(struct disk_file *file, void *data, size_t size_bytes,
                                     uint64_t offset, size_t *got, replog_error *err) {
    if (!read_good_pages(file, data, size_bytes, offset, got, err)) return REPLOG_OK;
    bad_to = 0;
    return error_set(err, REPLOG_DATA_LOSS, "read: Input/output error");
}

static void an_unreadable_end_is_no_torn_write(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    append_group(w, 1, 4, 1500);
    wal_close(w->wal);
    w->wal = NULL;
    struct disk disk = *w->options.disk;
    disk_under = w->options.disk;
    disk.open = open_and_note;
    disk.read = read_weak_pages;
    w->options.disk = &disk;
    bad_from = SEGMENT_DATA_OFFSET;
    bad_to = bad_from + WAL_PAGE_BYTES;
    assert_int_equal(world_open(w), REPLOG_DATA_LOSS);
    assert_null(strstr(w->err.text, "proves")); /* a mark may be missing */
    world_ok(w, world_open(w));
    world_check(w);
    world_free(w);
}

static void unreadable_trimmed_pages_are_ignored(void **state) {
    (void)state;
    for (enum shape shape = 0; shape < N_SHAPES; shape++) {
        for (size_t base = 5; base <= 12; base++) {
            struct damaged_log t = make_trimmed(shape, base);
            struct disk disk = *t.w->options.disk;
            disk_under = t.w->options.disk;
            disk.open = open_and_note;
            disk.read = read_good_pages;
            t.w->options.disk = &disk;
            bad_from = SEGMENT_DATA_OFFSET;
            bad_to = t.places->items[t.base - 1].end / WAL_PAGE_BYTES * WAL_PAGE_BYTES;
            if (t.base < t.w->n && t.places->items[t.base].group < bad_to)
                bad_from = t.places->items[t.base].group + WAL_PAGE_BYTES; /* keep its header */
            t.w->options.read_only = true;
            world_ok(t.w, world_open(t.w));
            world_check(t.w);
            free_log(&t);
        }
    }
}

/* ---- Damage above the first seq */
static void expect_loss(struct world *w, size_t hurt) {
    char where[64];
    assert_int_equal(world_open(w), REPLOG_DATA_LOSS);
    snprintf(where, sizeof where, "seq %" PRIu64, w->blocks[hurt].h.first_seq);
    if (!strstr(w->err.text, where)) fail_msg("not %s: %s", where, w->err.text);
}

/* The last group has no later mark. But if the first seq is inside, it was durable as a whole. */
static void damage_above_the_first_seq_is_data_loss(void **state) {
    (void)state;
    for (enum shape shape = 0; shape < INNER; shape++) {
        for (size_t base = 5; base < 16; base++) {
            for (size_t hurt = base; hurt < 16; hurt++) {
                struct damaged_log t = make_trimmed(shape, base);
                const struct place *at = t.places->items;
                spoil(t.w, 1, at[hurt].offset + 100, at[hurt].offset + 101);
                bool in_last = at[hurt].group == at[15].group;
                if (shape == LAST_SEALED || !in_last || at[base - 1].group == at[15].group)
                    expect_loss(t.w, hurt);
                free_log(&t);
            }
        }
    }
}

/* ---- Trimming next to damage */

/* A log of 24 blocks, one in each group, in several segments. Damages blocks hurt .. hurt + n. */
static struct damaged_log make_damaged(size_t hurt, size_t n) {
    struct world *w = world_new();
    world_ok(w, world_open(w));
    world_fill(w, 1, 12, 5000);
    world_fill(w, 2, 12, 5000);
    struct places *places = places_find(w);
    for (size_t i = hurt; i < hurt + n; i++) {
        const struct place *at = &places->items[i];
        assert_true(at->segment < wal_n_segments(w->wal)); /* the last one is read at open */
        spoil(w, at->segment, at->offset + 30, at->offset + 200);
    }
    return (struct damaged_log){w, places, 0};
}

static void expect_base(struct world *w, size_t n) {
    world_assert_pos(wal_base(w->wal), world_pos(w, n));
    world_reopen(w);
    world_assert_pos(wal_base(w->wal), world_pos(w, n));
}

static void trimming_next_to_a_damaged_block_is_exact(void **state) {
    (void)state;
    for (size_t hurt = 0; hurt < 16; hurt++) {
        for (size_t n = 1; n < 20; n++) {
            struct damaged_log t = make_damaged(hurt, 1);
            struct world *w = t.w;
            world_ok(w, wal_trim_head(w->wal, world_pos(w, n).seq, NULL, &w->err));
            expect_base(w, n);
            if (n > hurt) world_check(w);
            free_log(&t);
        }
    }
}

static void trimming_after_a_damaged_block_of_a_group_is_exact(void **state) {
    (void)state;
    for (size_t hurt = 0; hurt < 11; hurt++) {
        struct world *w = world_new();
        world_ok(w, world_open(w));
        append_group(w, 1, 12, 1500);
        world_fill(w, 1, 2, 300);
        struct places *places = places_find(w);
        spoil(w, 1, places->items[hurt].offset + hurt, places->items[hurt].offset + 200);
        world_ok(w, wal_trim_head(w->wal, world_pos(w, hurt + 1).seq, NULL, &w->err));
        expect_base(w, hurt + 1);
        world_check(w);
        free(places);
        world_free(w);
    }
}

static void trimming_within_damage_keeps_it(void **state) {
    (void)state;
    for (size_t hurt = 0; hurt < 13; hurt++) {
        for (size_t n = hurt; n <= hurt + 4; n++) {
            struct damaged_log t = make_damaged(hurt, 4);
            struct world *w = t.w;
            const struct place *at = t.places->items;
            size_t expected = hurt;
            for (size_t i = hurt + 1; i <= n; i++) /* the next segment proves a boundary, too */
                if (i == hurt + 4 || at[i].segment != at[i - 1].segment) expected = i;
            world_ok(w, wal_trim_head(w->wal, world_pos(w, n).seq, NULL, &w->err));
            expect_base(w, expected);
            world_ok(w, wal_trim_head(w->wal, world_pos(w, 18).seq, NULL, &w->err));
            expect_base(w, 18);
            world_check(w);
            free_log(&t);
        }
    }
}

static void trimming_next_to_unreadable_pages_succeeds(void **state) {
    (void)state;
    struct damaged_log t = make_damaged(0, 0);
    struct world *w = t.w;
    struct disk disk = *w->options.disk;
    disk_under = w->options.disk;
    disk.open = open_and_note;
    disk.read = read_good_pages;
    w->options.disk = &disk;
    bad_to = 0;
    world_reopen(w);
    assert_int_equal(t.places->items[1].segment, 1);
    bad_from = t.places->items[0].group;
    bad_to = t.places->items[1].group;
    world_ok(w, wal_trim_head(w->wal, world_pos(w, 1).seq, NULL, &w->err));
    world_assert_pos(wal_base(w->wal), world_pos(w, 1));
    world_check(w);
    free_log(&t);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(damage_to_one_trimmed_block_is_ignored),
        cmocka_unit_test(damage_to_all_trimmed_groups_is_ignored),
        cmocka_unit_test(unreadable_trimmed_pages_are_ignored),
        cmocka_unit_test(an_unreadable_end_is_no_torn_write),
        cmocka_unit_test(damage_above_the_first_seq_is_data_loss),
        cmocka_unit_test(trimming_next_to_a_damaged_block_is_exact),
        cmocka_unit_test(trimming_after_a_damaged_block_of_a_group_is_exact),
        cmocka_unit_test(trimming_within_damage_keeps_it),
        cmocka_unit_test(trimming_next_to_unreadable_pages_succeeds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
