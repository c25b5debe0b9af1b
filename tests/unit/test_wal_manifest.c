/* Tests the identity of a directory: MANIFEST, VOTE and bootstrap, with all kinds of damage. */
#include "record/levels.h"
#include "wal/manifest.h"
#include "wal_world.h"

static void file_op(struct world *w, const char *from, const char *to) {
    const struct disk *disk = w->options.disk;
    replog_status status =
        to ? disk->rename(disk->ctx, from, to, &w->err) : disk->unlink(disk->ctx, from, &w->err);
    if (status) fail_msg("%s", w->err.text);
}

static struct config three_members(void) {
    struct config config = {.n_members = 3};
    for (uint64_t i = 0; i < 3; i++) {
        config.members[i].id = i + 1;
        config.members[i].incarnation = 100 + i;
        snprintf(config.members[i].address, sizeof config.members[i].address, "h%d:1", (int)i);
    }
    return config;
}

static void test_bootstrap(void **state) {
    (void)state;
    struct world *w = world_new();
    w->options.member_id = 2;
    world_ok(w, world_open(w));
    assert_int_equal(wal_identity(w->wal).bootstrap, WAL_EMPTY);
    assert_int_equal(wal_identity(w->wal).member_id, 2);
    struct config config = three_members(), got;
    wal_base_config(w->wal, &got);
    assert_int_equal(got.n_members, 0);
    world_ok(w,
             wal_save_bootstrap(w->wal, WAL_AGREED, 0, &config, (struct wal_pos){0}, 0, &w->err));
    world_crash(w, DISK_LOSE_ALL, 1);
    assert_int_equal(wal_identity(w->wal).bootstrap, WAL_AGREED);
    wal_base_config(w->wal, &got);
    assert_memory_equal(&got, &config, sizeof config);
    uint64_t cluster_id = config_cluster_id(&config);
    world_ok(w, wal_save_bootstrap(w->wal, WAL_BOOTSTRAPPED, cluster_id, NULL, (struct wal_pos){0},
                                   0, &w->err));
    world_fill(w, 1, 20, 5000);
    world_crash(w, DISK_LOSE_ALL, 1);
    world_check(w);
    assert_int_equal(wal_identity(w->wal).cluster_id, cluster_id);
    assert_int_equal(wal_identity(w->wal).incarnation, 77);
    /* The first segment was created before the cluster had an id, which is allowed. Another id is
     * an error. */
    world_ok(w, wal_save_bootstrap(w->wal, WAL_BOOTSTRAPPED, cluster_id + 1, NULL,
                                   (struct wal_pos){0}, 0, &w->err));
    wal_close(w->wal);
    assert_int_equal(world_open(w), REPLOG_FAILED_PRECONDITION);
    world_free(w);
}

static void test_other_member(void **state) {
    (void)state;
    struct world *w = world_new();
    w->options.member_id = 2;
    world_ok(w, world_open(w));
    wal_close(w->wal);
    w->options.member_id = 3;
    assert_int_equal(world_open(w), REPLOG_FAILED_PRECONDITION);
    assert_non_null(strstr(w->err.text, "member 2"));
    assert_non_null(strstr(w->err.text, "member 3"));
    w->options.member_id = 0;
    assert_int_equal(world_open(w), REPLOG_FAILED_PRECONDITION);
    w->options.read_only = true; /* as `wal verify` and `wal dump` do */
    world_ok(w, world_open(w));
    assert_int_equal(wal_identity(w->wal).member_id, 2);
    struct wal_vote vote = {1, 1};
    assert_int_equal(wal_save_vote(w->wal, vote, &w->err), REPLOG_FAILED_PRECONDITION);
    assert_int_equal(wal_truncate_tail(w->wal, 0, &w->err), REPLOG_FAILED_PRECONDITION);
    world_free(w);
}

static void test_options(void **state) {
    (void)state;
    struct world *w = world_new();
    w->options.create = false;
    assert_int_equal(world_open(w), REPLOG_NOT_FOUND);
    w->options.create = true;
    w->options.read_only = true;
    assert_int_equal(world_open(w), REPLOG_NOT_FOUND);
    w->options.read_only = false;
    w->options.new_incarnation = 0;
    assert_int_equal(world_open(w), REPLOG_INVALID_ARGUMENT);
    w->options.new_incarnation = 5;
    w->options.segment_bytes = 65535;
    assert_int_equal(world_open(w), REPLOG_INVALID_ARGUMENT);
    w->options.segment_bytes = 65536;
    world_ok(w, world_open(w));
    world_free(w);
}

static void test_missing(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    world_fill(w, 1, 3, 10);
    wal_close(w->wal);
    file_op(w, "log/MANIFEST", "log/hidden");
    assert_int_equal(world_open(w), REPLOG_FAILED_PRECONDITION);
    assert_non_null(strstr(w->err.text, "MANIFEST"));
    file_op(w, "log/hidden", "log/MANIFEST");
    file_op(w, "log/VOTE", "log/hidden");
    assert_int_equal(world_open(w), REPLOG_FAILED_PRECONDITION);
    assert_non_null(strstr(w->err.text, "VOTE"));
    file_op(w, "log/hidden", "log/VOTE");
    world_ok(w, world_open(w));
    world_check(w);
    world_free(w);
}

/* If MANIFEST and the segments are missing, but VOTE has a vote, the log must not start from
 * scratch. */
static void test_stray_vote(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    wal_close(w->wal);
    file_op(w, "log/MANIFEST", NULL);
    world_ok(w, world_open(w)); /* looks like an interrupted creation */
    struct wal_vote vote = {3, 1};
    world_ok(w, wal_save_vote(w->wal, vote, &w->err));
    wal_close(w->wal);
    file_op(w, "log/MANIFEST", NULL);
    assert_int_equal(world_open(w), REPLOG_FAILED_PRECONDITION);
    assert_non_null(strstr(w->err.text, "VOTE"));
    world_free(w);
}

static void test_making_cut_at_every_call(void **state) {
    (void)state;
    for (int loss = 0; loss < 3; loss++) {
        bool done = false;
        for (uint64_t call = 1; !done; call++) {
            struct world *w = world_new();
            disk_mem_cut_at(w->mem, call);
            done = world_open(w) == REPLOG_OK;
            wal_close(w->wal);
            disk_mem_crash(w->mem, (enum disk_mem_loss)loss, call);
            world_ok(w, world_open(w));
            world_fill(w, 1, 3, 10);
            world_crash(w, DISK_LOSE_ALL, 1);
            world_check(w);
            world_free(w);
        }
    }
}

static void test_damaged_manifest(void **state) {
    (void)state;
    struct world *w = world_new();
    w->options.member_id = 1;
    world_ok(w, world_open(w));
    struct config config = three_members();
    world_ok(w,
             wal_save_bootstrap(w->wal, WAL_AGREED, 0, &config, (struct wal_pos){0}, 0, &w->err));
    wal_close(w->wal);
    uint64_t offset = 0;
    while (disk_mem_damage(w->mem, "log/MANIFEST", offset, 0x40) == REPLOG_OK) {
        assert_int_equal(world_open(w), REPLOG_DATA_LOSS);
        assert_non_null(strstr(w->err.text, "log/MANIFEST: offset "));
        disk_mem_damage(w->mem, "log/MANIFEST", offset++, 0x40);
    }
    assert_true(offset > 140);
    const struct disk *disk = w->options.disk;
    for (uint64_t size = 0; size <= offset + 1; size++) {
        struct disk_file *file;
        uint8_t content[512];
        size_t got;
        if (size == offset) continue;
        assert_int_equal(disk->open(disk->ctx, "log/MANIFEST", DISK_WRITE, &file, NULL), REPLOG_OK);
        assert_int_equal(disk->read(file, content, sizeof content, 0, &got, NULL), REPLOG_OK);
        assert_int_equal(disk->resize(file, size, NULL), REPLOG_OK);
        assert_int_equal(world_open(w), REPLOG_DATA_LOSS);
        assert_non_null(strstr(w->err.text, "log/MANIFEST: offset "));
        struct iovec piece = {content, got};
        assert_int_equal(disk->resize(file, got, NULL), REPLOG_OK);
        assert_int_equal(disk->write(file, &piece, 1, 0, NULL), REPLOG_OK);
        disk->close(file);
    }
    world_ok(w, world_open(w));
    world_free(w);
}

/* ---- Versions of the format */

/* Stores a manifest and loads it again. Returns the version of its format. */
static unsigned store_and_load(struct world *w, const struct manifest *in, struct manifest *out) {
    const struct disk *disk = w->options.disk;
    struct disk_file *file;
    uint8_t start[16];
    size_t got;
    bool renamed;
    *out = (struct manifest){0};
    world_ok(w, manifest_store(disk, "log", in, &renamed, &w->err));
    world_ok(w, manifest_load(disk, "log", out, &w->err));
    world_ok(w, disk->open(disk->ctx, "log/MANIFEST", DISK_READ, &file, &w->err));
    world_ok(w, disk->read(file, start, sizeof start, 0, &got, &w->err));
    disk->close(file);
    assert_int_equal(out->base.seq, in->base.seq);
    assert_int_equal(out->adopted_seq, in->adopted_seq);
    assert_int_equal(out->truncation.segment, in->truncation.segment);
    return get_u16(start + 12);
}

static void every_version_keeps_the_last_data_seq(void **state) {
    (void)state;
    struct world *w = world_new();
    struct manifest out, in = {.base = {.seq = 50, .term = 2, .chain = 7}, .data_seq = 44};
    world_ok(w, world_open(w));
    assert_int_equal(store_and_load(w, &in, &out), 1);
    assert_int_equal(out.data_seq, 44);
    in.adopted_seq = 9;
    assert_int_equal(store_and_load(w, &in, &out), 2);
    assert_int_equal(out.data_seq, 44);
    in.level = LEVEL_NAMES;
    assert_int_equal(store_and_load(w, &in, &out), 3);
    assert_int_equal(out.data_seq, 44);
    assert_int_equal(out.level, LEVEL_NAMES);
    world_free(w);
}

/* Before version 3, a truncation takes the place of data_seq. */
static void a_truncated_log_needs_version_3_for_it(void **state) {
    (void)state;
    struct world *w = world_new();
    struct manifest out, in = {.base = {.seq = 50, .term = 2, .chain = 7}, .data_seq = 44};
    in.truncation = (struct manifest_truncation){
        .segment = 3, .epoch = 4, .end_offset = 4096, .last = {.seq = 60, .term = 2, .chain = 8}};
    world_ok(w, world_open(w));
    assert_int_equal(store_and_load(w, &in, &out), 1);
    assert_int_equal(out.data_seq, 50); /* unknown */
    assert_memory_equal(&out.truncation, &in.truncation, sizeof in.truncation);
    in.level = LEVEL_NAMES;
    assert_int_equal(store_and_load(w, &in, &out), 3);
    assert_int_equal(out.data_seq, 44);
    assert_memory_equal(&out.truncation, &in.truncation, sizeof in.truncation);
    world_free(w);
}

/* A reader that has all data up to the base may continue, even if control records were trimmed. */
static void trimmed_control_records_are_skipped(void **state) {
    (void)state;
    struct world *w = world_new();
    struct manifest m;
    bool renamed;
    world_ok(w, world_open(w));
    world_ok(w, manifest_load(w->options.disk, "log", &m, &w->err));
    wal_close(w->wal);
    m.base = (struct wal_pos){.seq = 50, .term = 2, .chain = 7};
    m.data_seq = 44;
    m.level = LEVEL_NAMES;
    world_ok(w, manifest_store(w->options.disk, "log", &m, &renamed, &w->err));
    world_ok(w, world_open(w));
    assert_int_equal(wal_last_data_seq(w->wal, 50), 44);
    assert_int_equal(log_bounds_skip(wal_bounds(w->wal), 44), 44);
    assert_int_equal(log_bounds_skip(wal_bounds(w->wal), 45), 51);
    assert_int_equal(log_bounds_skip(wal_bounds(w->wal), 50), 51);
    assert_int_equal(log_bounds_skip(wal_bounds(w->wal), 52), 52);
    world_free(w);
}

static void append_term(struct world *w) {
    struct block_header h = {.first_seq = 51, .term = 2, .prev_chain = 7};
    struct block_builder b;
    block_begin(&b);
    block_add_control(&b, REPLOG_OP_TERM, (struct slice){0});
    struct blob *block = block_finish(&b, &h.n_records, &h.flags);
    h.length = (uint32_t)block->size_bytes;
    block_seal(block->data, &h);
    world_ok(w, wal_append(w->wal, &(struct slice){block->data, h.length}, 1, NULL, &w->err));
    world_ok(w, wal_sync(w->wal, &w->err));
    blob_unref(block);
}

/* Below level 2, the manifest of a member cannot keep the last data seq through a truncation. */
static void a_member_trims_with_the_last_data_seq_from_level_2_on(void **state) {
    (void)state;
    for (uint32_t level = 1; level <= 2; level++) {
        struct world *w = world_new();
        struct manifest m;
        bool renamed;
        w->options.member_id = 1;
        world_ok(w, world_open(w));
        world_ok(w, manifest_load(w->options.disk, "log", &m, &w->err));
        wal_close(w->wal);
        m.base = (struct wal_pos){.seq = 50, .term = 2, .chain = 7};
        m.data_seq = 44;
        m.level = level;
        world_ok(w, manifest_store(w->options.disk, "log", &m, &renamed, &w->err));
        world_ok(w, world_open(w));
        append_term(w);
        world_ok(w, wal_trim_head(w->wal, 51, NULL, &w->err));
        assert_int_equal(wal_last_data_seq(w->wal, 51), level >= 2 ? 44 : 51);
        world_free(w);
    }
}

/* ---- Votes */
static void test_votes(void **state) {
    (void)state;
    struct world *w = world_new();
    w->options.member_id = 1;
    world_ok(w, world_open(w));
    assert_int_equal(wal_vote(w->wal).term, 0);
    struct wal_vote vote = {4, 0};
    world_ok(w, wal_save_vote(w->wal, vote, &w->err));
    vote.voted_for = 2;
    world_ok(w, wal_save_vote(w->wal, vote, &w->err));
    vote.voted_for = 3; /* a second vote in the same term */
    assert_int_equal(wal_save_vote(w->wal, vote, &w->err), REPLOG_FAILED_PRECONDITION);
    vote.term = 3;
    assert_int_equal(wal_save_vote(w->wal, vote, &w->err), REPLOG_FAILED_PRECONDITION);
    world_crash(w, DISK_LOSE_ALL, 1);
    assert_int_equal(wal_vote(w->wal).term, 4);
    assert_int_equal(wal_vote(w->wal).voted_for, 2);
    world_free(w);
}

static void test_damaged_vote(void **state) {
    (void)state;
    struct world *w = world_new();
    world_ok(w, world_open(w));
    struct wal_vote vote = {7, 1};
    world_ok(w, wal_save_vote(w->wal, vote, &w->err));
    for (uint64_t offset = 0; offset < 8192; offset += offset % 4096 < 100 ? 1 : 97) {
        wal_close(w->wal);
        assert_int_equal(disk_mem_damage(w->mem, "log/VOTE", offset, 4), REPLOG_OK);
        /* the vote is read from the other copy, and this one is repaired */
        world_ok(w, world_open(w));
        assert_int_equal(wal_vote(w->wal).term, 7);
        wal_close(w->wal);
        assert_int_equal(disk_mem_damage(w->mem, "log/VOTE", (offset + 4096) % 8192, 4), REPLOG_OK);
        world_ok(w, world_open(w));
        assert_int_equal(wal_vote(w->wal).term, 7);
    }
    wal_close(w->wal);
    disk_mem_damage(w->mem, "log/VOTE", 40, 4);
    disk_mem_damage(w->mem, "log/VOTE", 4096 + 40, 4);
    assert_int_equal(world_open(w), REPLOG_DATA_LOSS);
    assert_non_null(strstr(w->err.text, "log/VOTE: offset 0"));
    world_free(w);
}

/* A vote that was saved must not be lost, even if one copy is damaged after a crash. */
static void test_vote_cut_at_every_call(void **state) {
    (void)state;
    for (uint64_t seed = 0; seed < 8; seed++) {
        bool done = false;
        for (uint64_t call = 1; !done; call++) {
            struct world *w = world_new();
            world_ok(w, world_open(w));
            struct wal_vote vote = {1, 1};
            world_ok(w, wal_save_vote(w->wal, vote, &w->err));
            disk_mem_cut_at(w->mem, disk_mem_calls(w->mem) + call);
            vote = (struct wal_vote){2, 3};
            done = wal_save_vote(w->wal, vote, &w->err) == REPLOG_OK;
            wal_close(w->wal);
            disk_mem_crash(w->mem, seed ? DISK_LOSE_RANDOM : DISK_LOSE_ALL, seed);
            if (done) disk_mem_damage(w->mem, "log/VOTE", (seed % 2) * 4096 + 33, 1);
            world_ok(w, world_open(w));
            vote = wal_vote(w->wal);
            assert_true(vote.term == 2 || (!done && vote.term == 1));
            assert_int_equal(vote.voted_for, vote.term == 2 ? 3 : 1);
            world_crash(w, DISK_LOSE_ALL, 1);
            assert_int_equal(wal_vote(w->wal).term, vote.term);
            world_free(w);
        }
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bootstrap),
        cmocka_unit_test(test_other_member),
        cmocka_unit_test(test_options),
        cmocka_unit_test(test_missing),
        cmocka_unit_test(test_stray_vote),
        cmocka_unit_test(test_making_cut_at_every_call),
        cmocka_unit_test(test_damaged_manifest),
        cmocka_unit_test(test_votes),
        cmocka_unit_test(test_damaged_vote),
        cmocka_unit_test(test_vote_cut_at_every_call),
        cmocka_unit_test(every_version_keeps_the_last_data_seq),
        cmocka_unit_test(a_member_trims_with_the_last_data_seq_from_level_2_on),
        cmocka_unit_test(a_truncated_log_needs_version_3_for_it),
        cmocka_unit_test(trimmed_control_records_are_skipped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
