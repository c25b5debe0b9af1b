/* Tests each rule of replay that depends on the feature level (record/levels.h), at each level that
 * a release has written. The levels are plain numbers, because stored logs have these numbers. */
#include "record/given.h"
#include "state/entries/job_store.h"
#include "state/entries/keys.h"
#include "state/entries/txn_store.h"
#include "state_stage.h"
#include "wal/manifest.h"

enum { LAST_OLD_LEVEL = 16, TTL_MS = 1000 };

static uint64_t configure(struct stage *s, uint32_t level) {
    struct buffer value = {0};
    config_encode(
        &(struct config){.n_members = 1, .members = {{1, 1, .address = "a:1"}}, .level = level},
        &value);
    uint64_t seq = control(s, NULL, REPLOG_OP_CONFIG, value.data, value.size_bytes);
    buffer_free(&value);
    return seq;
}

static void restart(struct stage *s) {
    apply_close(s->applier);
    world_ok(s->w, apply_open(s->w->wal, s->store, 0, &s->applier, &s->w->err));
}

/* Runs a check at each level twice: the applier has the level from a record, or from the store. */
static void at_each_level(void (*check)(struct stage *s, uint32_t level)) {
    for (uint32_t level = 1; level <= LAST_OLD_LEVEL; level++) {
        for (int restarts = 0; restarts < 2; restarts++) {
            void *s;
            assert_int_equal(setup(&s), 0);
            configure(s, level);
            if (restarts) restart(s);
            check(s, level);
            teardown(&s);
        }
    }
}

/* Returns false if the space of the logs has no entry with this key. */
static bool find_entry(struct stage *s, const char *key, uint64_t *seq) {
    return s->store->ops->get_log(s->store, slice_of_text(key), NULL, seq, NULL) == REPLOG_OK;
}

static uint64_t put_with(struct stage *s, const char *key, struct extras extras) {
    struct block_builder b;
    block_begin(&b);
    world_ok(s->w, block_add_with(&b, REPLOG_OP_PUT, slice_of_text(key), slice_of_text("v"),
                                  &extras, &s->w->err));
    return add(s, "a", &b);
}

static struct named_log *table_log(struct stage *s) {
    return log_table_at(apply_logs(s->applier), 0);
}

/* ---- Sessions and consumers */

static void check_session_limits(struct stage *s, uint32_t level) {
    struct session_limits limits = session_table_limits(apply_sessions(s->applier));
    assert_int_equal(limits.sessions, level >= 3 ? 32768 : 1024);
    assert_int_equal(limits.results, level >= 3 ? 32768 * 32 : 1024 * REPLOG_MAX_INFLIGHT);
}

static void more_sessions_are_kept_from_level_3_on(void **state) {
    (void)state;
    at_each_level(check_session_limits);
}

static void check_proof(struct stage *s, uint32_t level) {
    struct session_table *t = session_table_copy(apply_sessions(s->applier));
    const struct block_header h = {
        .first_seq = 11, .n_records = 1, .session = 10, .session_seq = 1, .hash = 7};
    struct session_answer answer;
    assert_int_equal(session_change(t, 10, &(struct session_record){.change = SESSION_OPENS}),
                     REPLOG_OK);
    assert_int_equal(session_append(t, &h, NULL), REPLOG_OK);
    assert_int_equal(session_check(t, 10, 1, 0, &answer, &(uint64_t){0}), SESSION_REPEAT);
    assert_int_equal(answer.proof.hash, level >= 3 ? h.hash : 0);
    session_table_free(t);
}

static void results_have_proofs_from_level_3_on(void **state) {
    (void)state;
    at_each_level(check_proof);
}

static void check_place(struct stage *s, uint32_t level) {
    hold(s, NULL, 1);
    const struct consumer *c =
        log_table_find_consumer(apply_logs(s->applier), (struct slice){0}, "c");
    assert_int_equal(c->placed_seq, level >= 3 ? apply_seq(s->applier) : 0);
}

static void consumers_have_the_seq_of_their_seek_from_level_3_on(void **state) {
    (void)state;
    at_each_level(check_place);
}

static void check_count(struct stage *s, uint32_t level) {
    uint64_t n_records;
    put(s, NULL, 2, 1);
    restart(s);
    put(s, NULL, 3, 1);
    world_ok(s->w, job_store_get_count(s->store, &n_records, &s->w->err));
    assert_int_equal(n_records, level >= 6 ? 5 : 0);
}

static void the_default_log_is_counted_from_level_6_on(void **state) {
    (void)state;
    at_each_level(check_count);
}

/* ---- Named logs */

/* Returns the expiry in the entry of a key, or 0. */
static uint64_t expiry_of(struct stage *s, const char *key) {
    struct key_version found;
    world_ok(s->w, keys_get(s->store, slice_of_text("a"), 0, slice_of_text(key), NULL, &found,
                            &s->w->err));
    return found.expires_us;
}

static void check_expiry(struct stage *s, uint32_t level) {
    const struct extras ttl = {.flags = EXTRA_TTL, .ttl_ms = TTL_MS};
    uint64_t dated_seq;
    if (level < 9) return;
    create(s, "a");
    put_with(s, "before", ttl);
    assert_int_equal(find_entry(s, "e", &dated_seq), level >= 12);
    uint64_t rise_seq = configure(s, LAST_OLD_LEVEL);
    put_with(s, "after", ttl);
    assert_int_equal(expiry_of(s, "before") > 0, level >= 12);
    assert_true(expiry_of(s, "after") > 0);
    assert_true(find_entry(s, "e", &dated_seq));
    assert_int_equal(dated_seq, level >= 12 ? 0 : rise_seq);
}

static void keys_have_their_expiry_from_level_12_on(void **state) {
    (void)state;
    at_each_level(check_expiry);
}

static void check_times(struct stage *s, uint32_t level) {
    if (level < 9) return;
    create(s, "a");
    put_with(s, "k", (struct extras){.flags = EXTRA_TIME, .time_ms = 1000000});
    assert_int_equal(state_of(s, "a").time_bound > 0, level >= 13);
}

static void times_have_an_index_from_level_13_on(void **state) {
    (void)state;
    at_each_level(check_times);
}

static void check_epochs(struct stage *s, uint32_t level) {
    if (level < 4) return;
    create(s, "a");
    uint64_t base = table_log(s)->epochs.base;
    assert_int_equal(base > 0, level >= 14);
    restart(s);
    assert_int_equal(table_log(s)->epochs.base, base);
    configure(s, LAST_OLD_LEVEL);
    assert_true(table_log(s)->epochs.base > 0);
    assert_int_equal(table_log(s)->epochs.n_breaks, 1);
}

static void logs_have_epochs_from_level_14_on(void **state) {
    (void)state;
    at_each_level(check_epochs);
}

/* ---- State that a restart loads */

static void change_with(struct stage *s, const char *log, struct log_record record,
                        struct slice tail) {
    uint8_t head[LOG_RECORD_MAX_BYTES];
    struct buffer value = {0};
    buffer_append(&value, head, log_record_encode(&record, head));
    buffer_append(&value, tail.data, tail.size_bytes);
    control(s, log, REPLOG_OP_LOG, value.data, value.size_bytes);
    buffer_free(&value);
}

static void check_given(struct stage *s, uint32_t level) {
    struct log_record record = {.change = LOG_CREATE};
    uint8_t room[GIVEN_MAX_BYTES];
    if (level < 14) return;
    struct slice list = given_encode(&(struct given){.texts = {slice_of_text("5")}}, 0, room);
    log_record_set_topic(&record, TOPIC_POLICY, TOPIC_DELETES);
    change_with(s, "a", record, list);
    restart(s);
    assert_int_equal(given_list(table_log(s)->given).size_bytes, list.size_bytes);
}

static void given_settings_are_loaded_from_level_14_on(void **state) {
    (void)state;
    at_each_level(check_given);
}

static void check_transaction(struct stage *s, uint32_t level) {
    if (level < 15) return;
    const struct open_txn begun = {.txn = 7, .begin_seq = 1, .name = blob_copy("t", 1)};
    struct store_batch batch = {0};
    txn_store_begin(&batch, &begun);
    world_ok(s->w, store_batch_write(&batch, s->store, apply_seq(s->applier), &s->w->err));
    restart(s);
    assert_non_null(open_txns_find(log_table_txns(apply_logs(s->applier)), begun.txn));
    store_batch_clear(&batch);
    txn_store_end(&batch, begun.txn); /* the teardown compares the store with the log */
    world_ok(s->w, store_batch_write(&batch, s->store, apply_seq(s->applier), &s->w->err));
    store_batch_free(&batch);
    blob_unref(begun.name);
}

static void open_transactions_are_loaded_from_level_15_on(void **state) {
    (void)state;
    at_each_level(check_transaction);
}

static void check_rights(struct stage *s, uint32_t level) {
    struct buffer changes = {0};
    if (level < 16) return;
    access_change_encode(slice_of_text("an ACL"), slice_of_text("\1"), &changes);
    change_with(s, "", (struct log_record){.change = LOG_ACCESS},
                (struct slice){changes.data, changes.size_bytes});
    restart(s);
    assert_int_equal(rights_count(log_table_rights(apply_logs(s->applier))), 1);
    buffer_free(&changes);
}

static void rights_are_loaded_from_level_16_on(void **state) {
    (void)state;
    at_each_level(check_rights);
}

/* ---- The flags of a CONFIG */

static replog_status decode(struct config config) {
    struct buffer value = {0};
    config.n_members = 1;
    config.members[0] = (struct config_member){1, 1, .address = "a:1"};
    config_encode(&config, &value);
    replog_status status =
        config_decode((struct slice){value.data, value.size_bytes}, &config, NULL);
    buffer_free(&value);
    return status;
}

static void packs_needs_level_13_and_large_needs_level_16(void **state) {
    (void)state;
    for (uint32_t level = 1; level <= LAST_OLD_LEVEL; level++) {
        assert_int_equal(decode((struct config){.level = level}), REPLOG_OK);
        assert_int_equal(decode((struct config){.level = level, .packs = true}),
                         level >= 13 ? REPLOG_OK : REPLOG_DATA_LOSS);
        assert_int_equal(decode((struct config){.level = level, .large = true}),
                         level >= 16 ? REPLOG_OK : REPLOG_DATA_LOSS);
    }
}

static void an_adopted_log_has_the_flags_that_its_level_permits(void **state) {
    (void)state;
    for (uint32_t level = 1; level <= LAST_OLD_LEVEL; level++) {
        struct manifest m = {.level = level};
        manifest_adopt(&m, 1, &(struct config){0}, 1, (struct disk_file_id){0});
        assert_int_equal(m.config.level, level);
        assert_int_equal(m.config.packs, level >= 13);
        assert_int_equal(m.config.large, level >= 16);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(more_sessions_are_kept_from_level_3_on),
        cmocka_unit_test(results_have_proofs_from_level_3_on),
        cmocka_unit_test(consumers_have_the_seq_of_their_seek_from_level_3_on),
        cmocka_unit_test(the_default_log_is_counted_from_level_6_on),
        cmocka_unit_test(keys_have_their_expiry_from_level_12_on),
        cmocka_unit_test(times_have_an_index_from_level_13_on),
        cmocka_unit_test(logs_have_epochs_from_level_14_on),
        cmocka_unit_test(given_settings_are_loaded_from_level_14_on),
        cmocka_unit_test(open_transactions_are_loaded_from_level_15_on),
        cmocka_unit_test(rights_are_loaded_from_level_16_on),
        cmocka_unit_test(packs_needs_level_13_and_large_needs_level_16),
        cmocka_unit_test(an_adopted_log_has_the_flags_that_its_level_permits)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
