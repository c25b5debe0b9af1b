/* Tests wal/offline/salvage.h: which records it copies from a damaged log, and which it reports as
 * lost. */
#include "wal_places.h"

#include "base/error.h"
#include "base/hash.h"
#include "wal/offline/salvage.h"
#include "wal/library/standalone.h"
#include "wal/manifest.h"
#include "wal/repair.h"

/* ---- Helpers */

/* Closes the log like a program that ends normally: with a durable mark after the last block. */
static void close_log(struct world *w) {
    world_ok(w, wal_write_mark(w->wal, &w->err));
    world_ok(w, wal_sync(w->wal, &w->err));
    wal_close(w->wal);
    w->wal = NULL;
}

/* A log in several segments, with groups of one block and of several, and with batches. */
static struct world *make_log(void) {
    struct world *w = world_new();
    world_ok(w, world_open(w));
    world_fill(w, 1, 8, 5000);
    append_group(w, 1, 6, 1500);
    append_group(w, 1, 6, 1500);
    world_fill(w, 1, 9, 3000);
    append_group(w, 1, 12, 300);
    world_fill(w, 1, 3, 300);
    append_group(w, 1, 4, 900);
    assert_true(wal_n_segments(w->wal) >= 3);
    return w;
}

static void unlink_name(const char *name, void *user) {
    struct world *w = user;
    char path[300];
    snprintf(path, sizeof path, "new/%s", name);
    world_ok(w, w->options.disk->unlink(w->options.disk->ctx, path, &w->err));
}

static void remove_new(struct world *w) {
    w->options.disk->list(w->options.disk->ctx, "new", unlink_name, w, NULL);
}

static struct wal_salvage settings(const struct world *w) {
    return (struct wal_salvage){.disk = w->options.disk,
                                .dir = "log",
                                .new_dir = "new",
                                .new_incarnation = 99,
                                .segment_bytes = 64 << 10};
}

static bool is_lost(const struct wal_salvage *s, uint64_t seq) {
    for (size_t i = 0; i < s->n_lost; i++)
        if (seq >= s->lost[i].from && seq <= s->lost[i].to) return true;
    return false;
}

/* Checks one block of the new log: it is equal to that of the model, or it fills lost seqs. */
static uint64_t check_block(const struct world *w, const struct wal_salvage *s,
                            const struct block_header *h, const uint8_t *bytes) {
    bool lost = is_lost(s, h->first_seq);
    assert_int_equal(lost, is_lost(s, block_last_seq(h)));
    if (lost) {
        assert_false(h->flags & BLOCK_KEYED);
        assert_true(h->flags & BLOCK_CONTROL);
        return 0;
    }
    const struct world_block *b = &w->blocks[world_index(w, h->first_seq)];
    assert_int_equal(h->first_seq, b->h.first_seq);
    assert_int_equal(h->length, b->h.length);
    assert_int_equal(h->timestamp_us, b->h.timestamp_us);
    assert_memory_equal(bytes + BLOCK_HEADER_BYTES, b->blob->data + BLOCK_HEADER_BYTES,
                        h->length - BLOCK_HEADER_BYTES);
    return h->n_records;
}

/* Reads the new log, and checks that its content and the lost ranges complement each other. Returns
 * the number of the model's blocks that are not in it. */
static size_t check_new(struct world *w, const struct wal_salvage *s) {
    struct wal_options options = w->options;
    struct wal *wal = NULL;
    struct wal_reader *reader = NULL;
    struct block_header h;
    const uint8_t *bytes;
    uint64_t n_records = 0, n_blocks = 0;
    replog_status status;
    options.dir = "new";
    options.create = options.read_only = false;
    world_ok(w, wal_open(&options, &wal, &w->err));
    assert_int_equal(wal_first_seq(wal), s->first_seq);
    assert_int_equal(wal_tail(wal).seq, s->last_seq);
    world_ok(w, wal_reader_open(wal, s->first_seq, &reader, &w->err));
    while (!(status = wal_reader_next(reader, UINT64_MAX, &h, &bytes, &w->err))) {
        uint64_t n = check_block(w, s, &h, bytes);
        n_records += n;
        n_blocks += n > 0;
    }
    assert_int_equal(status, REPLOG_NOT_FOUND);
    assert_int_equal(n_records, s->n_records);
    wal_reader_close(reader);
    wal_close(wal);
    return w->n - world_index(w, s->first_seq) - n_blocks;
}

/* Salvages the log and returns the number of lost blocks. */
static size_t salvage(struct world *w) {
    struct wal_salvage s = settings(w);
    world_ok(w, wal_salvage(&s, &w->err));
    size_t n = check_new(w, &s);
    if (s.last_seq != world_pos(w, w->n).seq)
        fail_msg("the new log ends with seq %d, not %d", (int)s.last_seq,
                 (int)world_pos(w, w->n).seq);
    assert_false(s.end_is_missing);
    assert_int_equal(n > 0, s.n_lost > 0);
    wal_salvage_free(&s);
    remove_new(w);
    return n;
}

/* Checks that the new log is equal to the model, including all hashes. */
static void expect_equal(struct world *w) {
    struct wal_salvage s = settings(w);
    world_ok(w, wal_salvage(&s, &w->err));
    assert_int_equal(s.n_lost, 0);
    w->options.dir = "new";
    world_ok(w, world_open(w));
    world_check(w);
    world_fill(w, 1, 3, 300);
    world_reopen(w);
    world_check(w);
    world_free(w);
}

/* ---- Logs without damage */

static void a_sound_log_is_copied_as_it_is(void **state) {
    (void)state;
    struct world *w = make_log();
    close_log(w);
    expect_equal(w);
}

static void a_trimmed_log_keeps_its_first_seq(void **state) {
    (void)state;
    for (size_t base = 1; base <= 48; base++) {
        struct world *w = make_log();
        assert_int_equal(w->n, 48);
        world_ok(w, wal_trim_head(w->wal, world_pos(w, base).seq, NULL, &w->err));
        close_log(w);
        expect_equal(w);
    }
}

static void an_empty_log_is_copied(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    close_log(w);
    expect_equal(w);
}

static void a_torn_write_is_dropped_as_at_open(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct world *w = make_log();
        close_log(w);
        world_ok(w, world_open(w));
        for (int i = 0; i < 5; i++) world_ok(w, world_append(w, 1, 2, 4000));
        world_crash(w, DISK_LOSE_RANDOM, seed);
        wal_close(w->wal); /* this open has dropped the torn write */
        w->wal = NULL;
        expect_equal(w);
    }
}

static void a_truncated_tail_does_not_return(void **state) {
    (void)state;
    for (size_t keep = 20; keep < 48; keep++) {
        struct world *w = make_log();
        world_ok(w, wal_truncate_tail(w->wal, world_pos(w, keep).seq, &w->err));
        world_forget(w, keep);
        if (keep % 2) world_fill(w, 1, 3, 700);
        close_log(w);
        expect_equal(w);
    }
}

/* ---- Damage */

static size_t file_bytes(struct world *w, uint64_t segment) {
    char path[64];
    size_t size;
    segment_file(segment, path);
    free(read_file(w, path, &size));
    return size;
}

static void one_damaged_byte_loses_at_most_one_batch(void **state) {
    (void)state;
    struct world *w = make_log();
    close_log(w);
    struct places *places = places_find(w);
    uint64_t last_segment = places->items[w->n - 1].segment;
    free(places);
    for (uint64_t segment = 1; segment <= last_segment; segment++) {
        for (uint64_t at = 3, size = file_bytes(w, segment); at < size;
             at += at < SEGMENT_DATA_OFFSET ? 1009 : 113) {
            spoil(w, segment, at, at + 1);
            size_t n = salvage(w);
            if (n > 1) fail_msg("segment %d, offset %d: %d lost", (int)segment, (int)at, (int)n);
            spoil(w, segment, at, at + 1);
        }
    }
    world_free(w);
}

static void only_the_damaged_batch_is_lost(void **state) {
    (void)state;
    struct world *w = make_log();
    close_log(w);
    struct places *places = places_find(w);
    for (size_t i = 0; i < w->n; i++) {
        const struct place *at = &places->items[i];
        uint64_t spots[][2] = {{at->offset, at->offset + BLOCK_HEADER_BYTES},
                               {at->offset + BLOCK_HEADER_BYTES, at->end},
                               {at->offset, at->end}};
        for (size_t k = 0; k < 3; k++) {
            spoil(w, at->segment, spots[k][0], spots[k][1]);
            struct wal_salvage s = settings(w);
            world_ok(w, wal_salvage(&s, &w->err));
            assert_int_equal(check_new(w, &s), 1);
            assert_int_equal(s.n_lost, 1);
            assert_int_equal(s.lost[0].from, w->blocks[i].h.first_seq);
            assert_int_equal(s.lost[0].to, block_last_seq(&w->blocks[i].h));
            wal_salvage_free(&s);
            remove_new(w);
            spoil(w, at->segment, spots[k][0], spots[k][1]);
        }
    }
    free(places);
    world_free(w);
}

static void damaged_headers_of_groups_and_segments_lose_nothing(void **state) {
    (void)state;
    struct world *w = make_log();
    close_log(w);
    struct places *places = places_find(w);
    for (size_t i = 0; i < w->n; i++) {
        const struct place *at = &places->items[i];
        spoil(w, at->segment, at->group, at->group + GROUP_HEADER_BYTES);
        assert_int_equal(salvage(w), 0);
        spoil(w, at->segment, at->group, at->group + GROUP_HEADER_BYTES);
        spoil(w, at->segment, 0, SEGMENT_DATA_OFFSET);
        assert_int_equal(salvage(w), 0);
        spoil(w, at->segment, 0, SEGMENT_DATA_OFFSET);
    }
    free(places);
    world_free(w);
}

static void a_damaged_manifest_loses_nothing(void **state) {
    (void)state;
    struct world *w = make_log();
    close_log(w);
    assert_int_equal(disk_mem_damage(w->mem, "log/MANIFEST", 60, 1), REPLOG_OK);
    assert_int_equal(salvage(w), 0);
    spoil(w, 1, 0, SEGMENT_DATA_OFFSET);
    assert_int_equal(salvage(w), 0);
    assert_int_equal(disk_mem_shorten(w->mem, "log/VOTE", 0), REPLOG_OK);
    struct wal_salvage s = settings(w);
    assert_int_equal(wal_salvage(&s, &w->err), REPLOG_DATA_LOSS);
    assert_non_null(strstr(w->err.text, "VOTE"));
    world_free(w);
}

static void a_missing_segment_is_lost(void **state) {
    (void)state;
    struct world *w = make_log();
    close_log(w);
    struct places *places = places_find(w);
    size_t n[32] = {0};
    for (size_t i = 0; i < w->n; i++) n[places->items[i].segment]++;
    char path[64];
    segment_file(2, path);
    world_ok(w, w->options.disk->unlink(w->options.disk->ctx, path, &w->err));
    assert_int_equal(salvage(w), n[2]);
    segment_file(1, path);
    world_ok(w, w->options.disk->unlink(w->options.disk->ctx, path, &w->err));
    assert_int_equal(salvage(w), n[1] + n[2]);
    free(places);
    world_free(w);
}

/* The manifest has only the last truncation. The seal is the only proof of an earlier one. */
static void a_truncated_tail_does_not_return_without_headers(void **state) {
    (void)state;
    for (size_t keep = 20; keep < 48; keep++) {
        struct world *w = make_log();
        for (size_t n = keep; n <= keep + 30; n += 30) {
            world_ok(w, wal_truncate_tail(w->wal, world_pos(w, n).seq, &w->err));
            world_forget(w, n);
            world_fill(w, 2, 32, 4000);
        }
        close_log(w);
        struct places *places = places_find(w);
        uint64_t next = places->items[keep].segment;
        char path[64];
        size_t n_lost = 0;
        for (size_t i = 0; i < w->n; i++) n_lost += places->items[i].segment == next;
        spoil(w, places->items[keep - 1].segment, 0, WAL_PAGE_BYTES);
        segment_file(next, path);
        world_ok(w, w->options.disk->unlink(w->options.disk->ctx, path, &w->err));
        assert_int_equal(salvage(w), n_lost);
        free(places);
        world_free(w);
    }
}

/* Checks that the seal of the trimmed segment 1 is valid. With `as_0_4`, then clears its flags. */
static void check_trimmed_seal(struct world *w, bool as_0_4) {
    const struct disk *disk = w->options.disk;
    struct segment_header header;
    struct segment_seal seal;
    struct disk_file *file;
    char path[64];
    size_t size;
    segment_file(1, path);
    uint8_t *data = read_file(w, path, &size), *slot = data + SEGMENT_SEAL_OFFSET;
    assert_true(segment_header_decode(data, &header));
    assert_true(segment_seal_decode(slot, &header, &seal, NULL, NULL));
    if (as_0_4) {
        struct iovec piece = {slot, SEGMENT_SEAL_BYTES};
        put_u16(slot + 14, 0);
        put_u64(slot, hash64(slot + 8, SEGMENT_SEAL_BYTES - 8));
        world_ok(w, disk->open(disk->ctx, path, DISK_WRITE, &file, &w->err));
        world_ok(w, disk->write(file, &piece, 1, SEGMENT_SEAL_OFFSET, &w->err));
        disk->close(file);
    }
    free(data);
}

static void a_truncated_tail_does_not_return_after_a_trim(void **state) {
    (void)state;
    for (int as_0_4 = 0; as_0_4 < 2; as_0_4++) {
        struct world *w = world_new();
        world_ok(w, world_open(w));
        append_group(w, 1, 4, 300);
        world_ok(w, wal_trim_head(w->wal, 2, NULL, &w->err));
        for (size_t n = 2; n <= 4; n += 2) {
            world_ok(w, wal_truncate_tail(w->wal, n, &w->err));
            world_forget(w, n);
            append_group(w, n, 3, 400);
        }
        close_log(w);
        check_trimmed_seal(w, as_0_4);
        char path[64];
        segment_file(2, path);
        world_ok(w, w->options.disk->unlink(w->options.disk->ctx, path, &w->err));
        assert_int_equal(salvage(w), 2);
        world_free(w);
    }
}

static void records_after_a_trimmed_seal_are_kept(void **state) {
    (void)state;
    for (int as_0_4 = 0; as_0_4 < 2; as_0_4++) {
        struct world *w = world_new();
        world_ok(w, world_open(w));
        append_group(w, 1, 2, 300);
        world_ok(w, wal_trim_head(w->wal, 2, NULL, &w->err));
        world_ok(w, wal_seal(w->wal, &w->err));
        close_log(w);
        check_trimmed_seal(w, as_0_4);
        for (int i = 0; i < 2; i++) {
            world_ok(w, world_open(w));
            assert_int_equal(wal_tail(w->wal).seq, w->n);
            append_group(w, 1, 2, 300);
            close_log(w);
            assert_int_equal(salvage(w), 0);
        }
        world_free(w);
    }
}

/* No mark follows the last group, so only the base proves that the damage is no torn write. */
static void damage_before_the_first_seq_does_not_end_the_log(void **state) {
    (void)state;
    enum { N_GROUPS = 4 }; /* of one page each: blocks, a mark, blocks, a mark */
    for (unsigned hurt = 0; hurt < 1U << N_GROUPS; hurt++) {
        struct world *w = world_new();
        world_ok(w, world_open(w));
        for (int i = 0; i < N_GROUPS / 2; i++) {
            append_group(w, 1, 2, 300);
            world_ok(w, wal_write_mark(w->wal, &w->err));
        }
        world_ok(w, wal_trim_head(w->wal, w->n, NULL, &w->err));
        append_group(w, 1, 2, 300);
        wal_close(w->wal);
        w->wal = NULL;
        for (uint64_t i = 0; i < N_GROUPS; i++) {
            uint64_t at = SEGMENT_DATA_OFFSET + i * WAL_PAGE_BYTES;
            if (hurt >> i & 1) spoil(w, 1, at, at + GROUP_HEADER_BYTES);
        }
        expect_equal(w);
    }
}

/* A repair writes smaller groups, which need more padding. A crash keeps the old manifest. */
static void an_interrupted_repair_of_a_truncated_segment_loses_nothing(void **state) {
    (void)state;
    struct world *w = world_new();
    struct wal_repair *repair = NULL;
    struct manifest old, new;
    bool renamed;
    w->options.segment_bytes = 8 << 20;
    world_ok(w, world_open(w));
    append_group(w, 1, 5, 1 << 19);
    append_group(w, 1, 1, 300);
    world_ok(w, wal_truncate_tail(w->wal, 5, &w->err));
    world_forget(w, 5);
    world_ok(w, manifest_load(w->options.disk, "log", &old, &w->err));
    world_ok(w, wal_repair_begin(w->wal, 1, &repair, &w->err));
    for (const struct world_block *b = w->blocks; b < w->blocks + w->n; b++)
        world_ok(w, wal_repair_add(repair, (struct slice){b->blob->data, b->h.length}, &w->err));
    world_ok(w, wal_repair_install(w->wal, repair, &w->err));
    wal_repair_free(repair);
    close_log(w);
    world_ok(w, manifest_load(w->options.disk, "log", &new, &w->err));
    assert_true(new.truncation.end_offset > page_align(old.truncation.end_offset));
    world_ok(w, manifest_store(w->options.disk, "log", &old, &renamed, &w->err));
    expect_equal(w);
}

static void a_missing_end_is_reported(void **state) {
    (void)state;
    struct world *w = make_log();
    close_log(w);
    world_ok(w, world_open(w)); /* writes the number of the last segment to the manifest */
    close_log(w);
    struct places *places = places_find(w);
    char path[64];
    segment_file(places->items[w->n - 1].segment, path);
    world_ok(w, w->options.disk->unlink(w->options.disk->ctx, path, &w->err));
    struct wal_salvage s = settings(w);
    world_ok(w, wal_salvage(&s, &w->err));
    assert_true(s.end_is_missing);
    assert_int_equal(s.n_lost, 0);
    check_new(w, &s);
    wal_salvage_free(&s);
    free(places);
    world_free(w);
}

/* Damages several ranges. The helpers check that records and lost ranges are complementary. */
static void random_damage_is_survived(void **state) {
    (void)state;
    struct world *w = make_log();
    close_log(w);
    struct places *places = places_find(w);
    uint64_t rng = 7, last = places->items[w->n - 1].segment;
    for (int round = 0; round < 1500; round++) {
        uint64_t spots[4][3];
        size_t n = 2 + (size_t)(rng_next(&rng) % 3);
        for (size_t i = 0; i < n; i++) {
            spots[i][0] = 1 + rng_next(&rng) % last;
            uint64_t end = file_bytes(w, spots[i][0]), from = round % 4 ? SEGMENT_DATA_OFFSET : 0;
            spots[i][1] = from + rng_next(&rng) % (end - from);
            spots[i][2] = spots[i][1] + 1 + rng_next(&rng) % (round % 2 ? 20 : 9000);
            if (spots[i][2] > end) spots[i][2] = end;
            spoil(w, spots[i][0], spots[i][1], spots[i][2]);
        }
        struct wal_salvage s = settings(w);
        world_ok(w, wal_salvage(&s, &w->err));
        size_t lost = check_new(w, &s);
        /* Between two damaged batches of a group, some cannot be proved. */
        if (round % 2 && lost > 2 * n) fail_msg("round %d: %d batches lost", round, (int)lost);
        wal_salvage_free(&s);
        remove_new(w);
        for (size_t i = 0; i < n; i++) spoil(w, spots[i][0], spots[i][1], spots[i][2]);
    }
    free(places);
    world_free(w);
}

/* ---- Pages that the disk cannot read: every fifth one of the data */
static const struct disk *disk_under;

static replog_status read_some_pages(struct disk_file *file, void *data, size_t size_bytes,
                                     uint64_t offset, size_t *got, replog_error *err) {
    for (uint64_t page = offset / 4096; page <= (offset + size_bytes - 1) / 4096; page++)
        if (page > 8 && page % 5 == 4)
            return error_set(err, REPLOG_UNAVAILABLE, "read: Input/output error");
    return disk_under->read(file, data, size_bytes, offset, got, err);
}

static void unreadable_pages_count_as_damage(void **state) {
    (void)state;
    struct world *w = make_log();
    close_log(w);
    struct places *places = places_find(w);
    size_t expected = 0;
    for (size_t i = 0; i < w->n; i++) {
        bool hurt = false;
        const struct place *at = &places->items[i];
        for (uint64_t page = at->offset / 4096; page <= (at->end - 1) / 4096; page++)
            hurt |= page > 8 && page % 5 == 4;
        expected += hurt;
    }
    struct disk disk = *w->options.disk;
    disk_under = w->options.disk;
    disk.read = read_some_pages;
    struct wal_salvage s = settings(w);
    s.disk = &disk;
    world_ok(w, wal_salvage(&s, &w->err));
    size_t n = check_new(w, &s);
    assert_true(expected > 3 && n >= expected && n < 2 * expected);
    wal_salvage_free(&s);
    free(places);
    world_free(w);
}

/* A value may contain blocks: for example in a log that stores copies of logs. */
static void copies_of_blocks_in_a_value_are_ignored(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    world_fill(w, 1, 6, 100);
    struct block_builder b;
    struct block_header h = {.term = 1};
    uint8_t value[2000];
    size_t size = 0;
    for (size_t i = 0; i < 6; i++) {
        memcpy(value + size, w->blocks[i].blob->data, w->blocks[i].h.length);
        size += w->blocks[i].h.length;
    }
    assert_true(size < sizeof value);
    block_begin(&b);
    world_ok(w,
             block_add(&b, REPLOG_OP_PUT, (struct slice){0}, (struct slice){value, size}, &w->err));
    struct wal_pos prev = world_pos(w, w->n);
    h.first_seq = prev.seq + 1;
    h.prev_chain = prev.chain;
    struct blob *blob = block_finish(&b, &h.n_records, &h.flags);
    h.length = (uint32_t)blob->size_bytes;
    block_seal(blob->data, &h);
    w->blocks[w->n_tried++] = (struct world_block){blob, h};
    struct slice piece = {blob->data, blob->size_bytes};
    world_ok(w, wal_append(w->wal, &piece, 1, NULL, &w->err));
    w->n = w->n_tried;
    world_ok(w, world_sync(w));
    world_fill(w, 1, 2, 100);
    close_log(w);
    struct places *places = places_find(w);
    const struct place *at = &places->items[6];
    spoil(w, 1, at->offset, at->offset + BLOCK_HEADER_BYTES);
    assert_int_equal(salvage(w), 1);
    spoil(w, 1, at->group, at->group + GROUP_HEADER_BYTES);
    assert_int_equal(salvage(w), 1);
    free(places);
    world_free(w);
}

/* ---- The new log */

static replog_status count_record(const replog_record *record, void *user) {
    (void)record;
    ++*(int *)user;
    return REPLOG_OK;
}

/* Damages all groups that begin with a seq from `from` to `to`. */
static void spoil_groups(struct world *w, uint64_t from, uint64_t to) {
    size_t size;
    uint8_t *data = read_file(w, "log/0000000000000001.seg", &size);
    for (uint64_t at = SEGMENT_DATA_OFFSET; at + WAL_PAGE_BYTES <= size; at += WAL_PAGE_BYTES) {
        struct group_header g;
        if (group_decode(data + at, &g) && g.n_blocks && g.first_seq >= from && g.first_seq <= to)
            spoil(w, 1, at, at + WAL_PAGE_BYTES);
    }
    free(data);
}

static void a_store_continues_with_the_new_log(void **state) {
    (void)state;
    struct world *w = world_new();
    replog_wal *wal = NULL;
    replog_wal_info info;
    replog_wal_options options = {.segment_bytes = 1 << 20};
    replog_write record = {REPLOG_OP_PUT, "key", 3, "some value", 10};
    uint64_t checkpoint = 0, seq;
    int n = 0;
    world_ok(w, wal_open_standalone(w->options.disk, "log", &options, &wal, &w->err));
    for (int i = 0; i < 10; i++) world_ok(w, replog_wal_append(wal, &record, NULL, &w->err));
    world_ok(w, replog_wal_checkpoint(wal, &checkpoint, &w->err));
    for (int i = 0; i < 10; i++) world_ok(w, replog_wal_append(wal, &record, NULL, &w->err));
    world_ok(w, replog_wal_close(wal, &w->err));
    spoil_groups(w, 9, 13); /* with the checkpoint */
    struct wal_salvage s = settings(w);
    world_ok(w, wal_salvage(&s, &w->err));
    assert_int_equal(s.n_lost, 1);
    assert_int_equal(s.lost[0].from, 9);
    assert_int_equal(s.lost[0].to, 13);
    assert_int_equal(s.n_records, 16);
    assert_int_equal(s.checkpoint_seq, checkpoint);
    assert_false(s.is_of_member);
    wal_salvage_free(&s);
    world_ok(w, wal_open_standalone(w->options.disk, "new", &options, &wal, &w->err));
    replog_wal_stat(wal, &info);
    assert_int_equal(info.checkpoint_seq, checkpoint);
    assert_int_equal(info.last_seq, 21);
    world_ok(w, replog_wal_replay(wal, checkpoint - 1, count_record, &n, &w->err));
    assert_int_equal(n, 8); /* 14 to 21 */
    world_ok(w, replog_wal_append(wal, &record, &seq, &w->err));
    assert_int_equal(seq, 22);
    world_ok(w, replog_wal_truncate(wal, checkpoint, false, NULL, &w->err));
    world_ok(w, replog_wal_close(wal, &w->err));
    world_free(w);
}

/* A store that lacks trimmed records must not continue as if there were none. */
static void a_replay_of_trimmed_records_still_fails(void **state) {
    (void)state;
    struct world *w = world_new();
    replog_wal *wal = NULL;
    replog_write record = {REPLOG_OP_PUT, "key", 3, "some value", 10};
    int n = 0;
    world_ok(w, wal_open_standalone(w->options.disk, "log", NULL, &wal, &w->err));
    for (int i = 0; i < 10; i++) world_ok(w, replog_wal_append(wal, &record, NULL, &w->err));
    world_ok(w, replog_wal_truncate(wal, 6, true, NULL, &w->err));
    world_ok(w, replog_wal_close(wal, &w->err));
    struct wal_salvage s = settings(w);
    world_ok(w, wal_salvage(&s, &w->err));
    assert_int_equal(s.first_seq, 7);
    assert_int_equal(s.n_lost, 0);
    world_ok(w, wal_open_standalone(w->options.disk, "new", NULL, &wal, &w->err));
    assert_int_equal(replog_wal_replay(wal, 5, count_record, &n, &w->err), REPLOG_OUT_OF_RANGE);
    world_ok(w, replog_wal_replay(wal, 6, count_record, &n, &w->err));
    assert_int_equal(n, 4);
    world_ok(w, replog_wal_close(wal, &w->err));
    world_free(w);
}

static void the_log_of_a_member_becomes_a_log_without_a_cluster(void **state) {
    (void)state;
    struct world *w = world_new();
    w->options.member_id = 3;
    world_ok(w, world_open(w));
    world_fill(w, 4, 10, 1000);
    world_fill(w, 9, 10, 1000);
    close_log(w);
    w->options.member_id = 0;
    struct places *places = places_find(w);
    spoil(w, 1, places->items[7].offset, places->items[7].end);
    assert_int_equal(salvage(w), 1);
    struct wal_salvage s = settings(w);
    world_ok(w, wal_salvage(&s, &w->err));
    wal_salvage_free(&s);
    replog_wal *wal = NULL;
    replog_write record = {REPLOG_OP_PUT, "key", 3, "some value", 10};
    world_ok(w, wal_open_standalone(w->options.disk, "new", NULL, &wal, &w->err));
    world_ok(w, replog_wal_append(wal, &record, NULL, &w->err));
    world_ok(w, replog_wal_close(wal, &w->err));
    free(places);
    world_free(w);
}

static void a_directory_in_use_or_with_files_is_rejected(void **state) {
    (void)state;
    struct world *w = make_log();
    struct wal_salvage s = settings(w);
    assert_int_equal(wal_salvage(&s, &w->err), REPLOG_FAILED_PRECONDITION);
    close_log(w);
    s.dir = "nowhere";
    assert_int_equal(wal_salvage(&s, &w->err), REPLOG_NOT_FOUND);
    s.dir = s.new_dir = "log";
    assert_int_equal(wal_salvage(&s, &w->err), REPLOG_FAILED_PRECONDITION);
    assert_int_equal(salvage(w), 0);
    world_free(w);
}

static void a_full_disk_leaves_an_empty_directory(void **state) {
    (void)state;
    struct world *w = make_log();
    close_log(w);
    for (uint64_t mib = 1; mib < 6; mib++) {
        struct wal_salvage s = settings(w);
        disk_mem_set_capacity(w->mem, (200 << 10) + mib * (40 << 10));
        assert_int_equal(wal_salvage(&s, &w->err), REPLOG_RESOURCE_EXHAUSTED);
        wal_salvage_free(&s);
        disk_mem_set_capacity(w->mem, 0);
        assert_int_equal(salvage(w), 0); /* the directory is empty */
    }
    world_free(w);
}

static void after_a_power_cut_the_copy_is_complete_or_unusable(void **state) {
    (void)state;
    struct world *w = make_log();
    close_log(w);
    size_t n_complete = 0;
    for (uint64_t call = 1; n_complete < 3; call++) {
        struct wal_salvage s = settings(w);
        disk_mem_cut_at(w->mem, disk_mem_calls(w->mem) + call);
        replog_status status = wal_salvage(&s, &w->err);
        wal_salvage_free(&s);
        disk_mem_crash(w->mem, call % 2 ? DISK_LOSE_ALL : DISK_LOSE_RANDOM, call);
        struct wal_options options = w->options;
        struct wal *wal = NULL;
        options.dir = "new";
        options.create = false;
        if (!wal_open(&options, &wal, &w->err)) {
            bool is_complete = wal_tail(wal).seq == world_pos(w, w->n).seq;
            if (!is_complete && wal_tail(wal).seq) fail_msg("half a copy after call %d", (int)call);
            n_complete += is_complete;
        } else if (!status) {
            fail_msg("%s", w->err.text);
        }
        wal_close(wal);
        remove_new(w);
    }
    world_free(w);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_sound_log_is_copied_as_it_is),
        cmocka_unit_test(a_trimmed_log_keeps_its_first_seq),
        cmocka_unit_test(an_empty_log_is_copied),
        cmocka_unit_test(a_torn_write_is_dropped_as_at_open),
        cmocka_unit_test(a_truncated_tail_does_not_return),
        cmocka_unit_test(one_damaged_byte_loses_at_most_one_batch),
        cmocka_unit_test(only_the_damaged_batch_is_lost),
        cmocka_unit_test(damaged_headers_of_groups_and_segments_lose_nothing),
        cmocka_unit_test(a_damaged_manifest_loses_nothing),
        cmocka_unit_test(a_missing_segment_is_lost),
        cmocka_unit_test(a_truncated_tail_does_not_return_without_headers),
        cmocka_unit_test(a_truncated_tail_does_not_return_after_a_trim),
        cmocka_unit_test(records_after_a_trimmed_seal_are_kept),
        cmocka_unit_test(damage_before_the_first_seq_does_not_end_the_log),
        cmocka_unit_test(an_interrupted_repair_of_a_truncated_segment_loses_nothing),
        cmocka_unit_test(a_missing_end_is_reported),
        cmocka_unit_test(random_damage_is_survived),
        cmocka_unit_test(unreadable_pages_count_as_damage),
        cmocka_unit_test(copies_of_blocks_in_a_value_are_ignored),
        cmocka_unit_test(a_store_continues_with_the_new_log),
        cmocka_unit_test(a_replay_of_trimmed_records_still_fails),
        cmocka_unit_test(the_log_of_a_member_becomes_a_log_without_a_cluster),
        cmocka_unit_test(a_directory_in_use_or_with_files_is_rejected),
        cmocka_unit_test(a_full_disk_leaves_an_empty_directory),
        cmocka_unit_test(after_a_power_cut_the_copy_is_complete_or_unusable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
