/* Tests that dropped records leave all files of an idle cluster, without a request. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "replica_world.h"

enum { ERASE_MS = 20000, VALUE_BYTES = 20000 }; /* a segment has three values */

static struct world *w;

static int start(void **state) {
    (void)state;
    w = world_new(3, 1);
    w->options->erase_ms = ERASE_MS;
    w->sim->pool_segments = 4;
    world_start_all(w);
    return world_leader(w, 10000) && world_settle(w, 5000) ? 0 : -1;
}

static int finish(void **state) {
    (void)state;
    world_free(w);
    return 0;
}

static struct replica_reply succeeds(struct core_event event) {
    uint64_t token = world_post(w, world_leader(w, 10000), event);
    assert_int_equal(world_wait(w, token, 10000), REPLOG_OK);
    return world_request(w, token)->reply;
}

/* Returns the id of the log. */
static uint64_t change(const struct log_record *record) {
    const struct core_event event = {.type = CORE_EV_LOG, .log = {.name = "a", .record = record}};
    return succeeds(event).log.id;
}

static void change_log(enum log_change kind) {
    (void)change(&(struct log_record){.change = kind});
}

/* Appends n values that consist of one letter. Returns the last seq. */
static uint64_t append(const char *log, unsigned n, char letter, size_t value_bytes) {
    static uint8_t value[VALUE_BYTES];
    uint64_t seq = 0;
    memset(value, letter, value_bytes);
    while (n-- > 0) {
        struct core_event event = {.type = CORE_EV_APPEND, .append = {.ack = ACK_QUORUM}};
        struct block_builder b;
        block_begin(&b);
        assert_int_equal(block_add(&b, REPLOG_OP_PUT, (struct slice){0},
                                   (struct slice){value, value_bytes}, NULL),
                         REPLOG_OK);
        if (log) block_set_log(&b, slice_of_text(log));
        event.append.block = block_finish(&b, &event.append.n_records, &event.append.flags);
        block_builder_free(&b);
        seq = succeeds(event).append.last_seq;
        blob_unref(event.append.block);
    }
    return seq;
}

struct search {
    const struct disk *disk;
    unsigned n_files;
};

static void search_file(const char *name, void *user) {
    static uint8_t bytes[1 << 20];
    struct search *s = user;
    struct disk_file *file;
    char path[200];
    size_t got = 0;
    (void)snprintf(path, sizeof path, SIM_LOG_DIR "/%s", name);
    assert_int_equal(s->disk->open(s->disk->ctx, path, DISK_READ, &file, NULL), REPLOG_OK);
    assert_int_equal(s->disk->read(file, bytes, sizeof bytes, 0, &got, NULL), REPLOG_OK);
    s->disk->close(file);
    s->n_files += memmem(bytes, got, "SSSSSSSSSSSSSSSS", 16) != NULL;
}

static unsigned files_with_secret(void) {
    struct search s = {0};
    for (uint64_t id = 1; id <= w->n; id++) {
        s.disk = disk_mem_table(sim_member(w->sim, id)->disk.mem);
        assert_int_equal(s.disk->list(s.disk->ctx, SIM_LOG_DIR, search_file, &s, NULL), REPLOG_OK);
    }
    return s.n_files;
}

/* The secret is in the first segment, in the pool, and after the end of the last segment. */
static void drop_secrets_of_the_default_log(void) {
    uint64_t seq = append(NULL, 20, 'S', VALUE_BYTES);
    (void)succeeds((struct core_event){.type = CORE_EV_TRUNCATE, .truncate.upto = seq});
    (void)append(NULL, 4, 'k', VALUE_BYTES);
    seq = append(NULL, 1, 'S', 100);
    (void)append(NULL, 1, 'k', 100);
    (void)succeeds((struct core_event){.type = CORE_EV_TRUNCATE, .truncate.upto = seq});
    world_run(w, 1000);
    assert_true(files_with_secret() >= 2 * w->n);
}

static void count_put(const replog_record *r, void *n) {
    *(unsigned *)n += r->op == REPLOG_OP_PUT;
}

static void a_truncated_default_log_is_erased_and_stays_in_the_wal(void **state) {
    (void)state;
    drop_secrets_of_the_default_log();
    world_run(w, 3 * ERASE_MS / 2);
    assert_int_equal(files_with_secret(), 0);
    for (uint64_t id = 1; id <= w->n; id++) {
        unsigned n = 0;
        world_crash(w, id);
        world_start(w, id);
        assert_true(world_settle(w, 10000));
        world_each_record(w, id, count_put, &n);
        assert_int_equal(n, 1);
    }
}

static void old_groups_are_erased_from_a_reused_file(void **state) {
    (void)state;
    for (unsigned n = 3; n < 9; n++) {
        uint64_t seq = append(NULL, 20, 'S', VALUE_BYTES);
        (void)succeeds((struct core_event){.type = CORE_EV_TRUNCATE, .truncate.upto = seq});
        world_run(w, 1000);
        (void)append(NULL, n, 'k', VALUE_BYTES);
        assert_true(files_with_secret() >= w->n);
        world_run(w, 5 * ERASE_MS / 2);
        assert_int_equal(files_with_secret(), 0);
    }
}

static void a_deleted_log_is_erased_although_all_members_keep_restarting(void **state) {
    (void)state;
    change_log(LOG_CREATE);
    (void)append(NULL, 2, 'k', VALUE_BYTES);
    (void)append("a", 1, 'S', 100);
    change_log(LOG_DELETE);
    assert_true(world_settle(w, 5000));
    assert_int_equal(files_with_secret(), w->n);
    for (unsigned i = 0; i < 12; i++) {
        world_crash(w, i % w->n + 1);
        world_start(w, i % w->n + 1);
        world_run(w, ERASE_MS / 5);
    }
    assert_int_equal(files_with_secret(), 0);
}

static void an_erasure_repeats_a_trim_that_read_errors_have_kept_short(void **state) {
    (void)state;
    uint64_t seq = append(NULL, 1, 'S', 100), id = world_leader(w, 10000) % w->n + 1;
    (void)append(NULL, 2, 'k', 100);
    assert_true(world_settle(w, 5000));
    world_crash(w, id); /* empties its cache */
    world_start(w, id);
    assert_true(world_settle(w, 5000));
    sim_member_fail_reads(sim_member(w->sim, id), SIM_LOG_DIR "/0");
    (void)succeeds((struct core_event){.type = CORE_EV_TRUNCATE, .truncate.upto = seq});
    world_run(w, 1000);
    sim_member_fail_reads(sim_member(w->sim, id), "");
    assert_true(wal_base(replica_log(sim_member(w->sim, id)->replica)).seq < seq);
    world_run(w, 5 * ERASE_MS / 2);
    assert_int_equal(files_with_secret(), 0);
}

static void note_last_change(const replog_record *r, void *change) {
    if (r->op == REPLOG_OP_LOG) *(enum log_change *)change = log_record_peek(r->value).change;
}

/* A copy after the deletion would outlast an erasure that begins in between. */
static void no_block_of_a_deleted_log_is_copied_for_its_view(void **state) {
    (void)state;
    for (unsigned delay_ms = 0; delay_ms < 100; delay_ms++) {
        struct log_record view = {.change = LOG_SET,
                                  .flags = LOG_BEGINS_COMPACTION | LOG_POLICY_RULES};
        enum log_change last = LOG_CREATE;
        log_record_set_topic(&view, TOPIC_POLICY, TOPIC_COMPACTS);
        view.id = change(&(struct log_record){.change = LOG_CREATE, .flags = LOG_NO_KV});
        (void)append("a", 1, 'S', 100);
        world_run(w, 2000);
        (void)change(&view);
        world_run(w, delay_ms);
        change_log(LOG_DELETE);
        world_run(w, 200);
        world_each_record(w, world_leader(w, 10000), note_last_change, &last);
        assert_int_equal(last, LOG_DELETE);
    }
}

static replog_status get(const char *key) {
    struct sim_member *m = sim_member(w->sim, world_leader(w, 10000));
    struct sim_scope scope = sim_member_enter(m);
    replog_status status = replica_get(m->replica, slice_of_text("a"), 0, slice_of_text(key), NULL,
                                       &(struct key_version){0}, &(replog_error){0});
    sim_member_leave(scope);
    return status;
}

static void a_record_that_is_deleted_from_within_a_batch_loses_its_key(void **state) {
    (void)state;
    struct core_event event = {.type = CORE_EV_APPEND, .append = {.ack = ACK_QUORUM}};
    struct log_record creation = {.change = LOG_CREATE}, deletion = {.change = LOG_SET};
    struct block_builder b;
    log_record_set_topic(&creation, TOPIC_POLICY, TOPIC_EXPIRES);
    deletion.id = change(&creation);
    block_begin(&b);
    for (const char *key = "123"; *key; key++)
        assert_int_equal(block_add(&b, REPLOG_OP_PUT, slice_of_text(key), slice_of_text("v"), NULL),
                         REPLOG_OK);
    block_add_control(&b, REPLOG_OP_COMMIT, (struct slice){0});
    block_set_log(&b, slice_of_text("a"));
    event.append.block = block_finish(&b, &event.append.n_records, &event.append.flags);
    block_builder_free(&b);
    (void)succeeds(event);
    blob_unref(event.append.block);
    log_record_set_topic(&deletion, TOPIC_START_OFFSET, 1);
    (void)change(&deletion);
    world_run(w, 5000);
    assert_int_equal(get("123"), REPLOG_NOT_FOUND);
    assert_int_equal(get("23"), REPLOG_OK);
}

static void an_idle_cluster_comes_to_rest(void **state) {
    (void)state;
    change_log(LOG_CREATE);
    (void)append("a", 1, 'k', 100);
    world_run(w, UINT64_C(3) * ERASE_MS);
    uint64_t seq = world_snapshot(w, 1).last_seq;
    world_run(w, UINT64_C(3) * ERASE_MS);
    assert_int_equal(world_snapshot(w, 1).last_seq, seq);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, finish)
    const struct CMUnitTest tests[] = {
        TEST(a_truncated_default_log_is_erased_and_stays_in_the_wal),
        TEST(old_groups_are_erased_from_a_reused_file),
        TEST(an_erasure_repeats_a_trim_that_read_errors_have_kept_short),
        TEST(a_deleted_log_is_erased_although_all_members_keep_restarting),
        TEST(no_block_of_a_deleted_log_is_copied_for_its_view),
        TEST(a_record_that_is_deleted_from_within_a_batch_loses_its_key),
        TEST(an_idle_cluster_comes_to_rest),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
