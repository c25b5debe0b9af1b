/* Tests the readers of a WAL that has packed blocks. */
#include "packed_stage.h"
#include "state/compaction/compaction.h"
#include "state/compaction/rekeying.h"
#include "state_stage.h"
#include "wal/library/standalone.h"

/* Records without a key add nothing to the batch of the store. */
static void a_step_of_the_applier_unpacks_few_large_blocks(void **state) {
    struct stage *s = *state;
    struct log_record log = {.change = LOG_CREATE};
    struct store *store = store_mem_new();
    struct applier *applier;
    uint64_t last_seq = 0, applied_seq = 0;
    log_record_set_topic(&log, TOPIC_POLICY, TOPIC_COMPACTS);
    uint64_t log_seq = change(s, "a", log);
    for (int i = 0; i < 3; i++) {
        struct block_builder b = packed_stage_zeros("");
        last_seq = add(s, NULL, &b);
    }
    assert_int_equal(apply_open(s->w->wal, store, 0, &applier, NULL), REPLOG_OK);
    while (applied_seq <= log_seq)
        assert_int_equal(apply_step(applier, last_seq, SIZE_MAX, &applied_seq, NULL), REPLOG_OK);
    assert_int_equal(applied_seq, log_seq + 1);
    apply_close(applier);
    store_close(store);
}

/* ---- Batches of version 0.7 */

/* Appends a block with a record for each letter, which is its key; a capital one is a DELETE.
 * Returns its first seq. */
static uint64_t add_old(struct stage *s, const char *letters, bool is_undecodable) {
    static const uint8_t value[600];
    struct block_builder plain, packed;
    uint64_t seq = wal_tail(s->w->wal).seq + 1;
    block_begin(&plain);
    for (const char *at = letters; *at; at++) {
        bool deletes = *at < 'a';
        assert_false(block_add(&plain, deletes ? REPLOG_OP_DELETE : REPLOG_OP_PUT,
                               (struct slice){&(uint8_t){(uint8_t)(*at | 32)}, 1},
                               (struct slice){value, deletes ? 0 : sizeof value}, NULL));
    }
    block_add_control(&plain, REPLOG_OP_COMMIT, (struct slice){0});
    block_set_log(&plain, slice_of_text("a"));
    assert_true(kafka_pack(&plain, KAFKA_ZSTD, 0, &packed));
    packed.blob->data[BLOCK_HEADER_BYTES + PACKING_HEAD_BYTES + KAFKA_BATCH_HEADER_BYTES] ^=
        is_undecodable;
    block_builder_free(&plain);
    if (state_of(s, "a").no_kv) packed.flags &= (uint16_t)~BLOCK_KEYED; /* as the leader does */
    (void)add(s, NULL, &packed);
    return seq;
}

static uint64_t create_compacted(struct stage *s) {
    struct log_record log = {.change = LOG_CREATE};
    log_record_set_topic(&log, TOPIC_POLICY, TOPIC_COMPACTS);
    return change(s, "a", log);
}

static void note_invalid(void *noted_seq, uint64_t log_id, uint64_t seq) {
    (void)log_id;
    *(uint64_t *)noted_seq = seq;
}

/* Trims as far as possible. Returns the offset at which the log then begins. */
static uint64_t compact(struct stage *s, replog_status wanted) {
    const struct log_state log = state_of(s, "a");
    struct history_place place = {log.last_seq + 1, log.end};
    struct compaction_budget budget = {SIZE_MAX, SIZE_MAX, 10000, 0, NULL};
    struct buffer kept = {0};
    assert_int_equal(compaction_keep(s->store, &log, UINT64_MAX, &place, &budget,
                                     &(struct compaction_tally){0}, &kept, &(struct buffer){0},
                                     &s->w->err),
                     wanted);
    buffer_free(&kept);
    if (wanted == REPLOG_OK) (void)change(s, "a", trim_at(log.id, place));
    return state_of(s, "a").dropped.records;
}

static void an_undecodable_batch_has_no_keys_and_stays_until_it_is_truncated(void **state) {
    struct stage *s = *state;
    uint64_t id = create_compacted(s), noted_seq = 0, key_seq;
    apply_on_invalid(s->applier, note_invalid, &noted_seq);
    uint64_t first_seq = add_old(s, "ab", false), bad_seq = add_old(s, "acd", true);
    (void)add_old(s, "ef", false);
    assert_int_equal(noted_seq, bad_seq);
    assert_false(history_key_seq(s->store, id, slice_of_text("a"), &key_seq, NULL));
    assert_int_equal(key_seq, first_seq);
    assert_int_equal(compact(s, REPLOG_OK), 2);
    for (uint64_t seq = bad_seq + 1; seq <= bad_seq + 2; seq++) {
        assert_int_equal(compact(s, REPLOG_DATA_LOSS), 2);
        assert_int_equal(replog_error_cause(&s->w->err), CAUSE_UNDECODABLE);
        assert_non_null(strstr(s->w->err.text, "offsets 2 to 4"));
        (void)change(s, "a", (struct log_record){.change = LOG_TRUNCATE, .id = id, .seq = seq});
    }
    assert_int_equal(compact(s, REPLOG_OK), 7);
}

static void a_late_view_gets_packed_keys_after_the_compaction_has_ended(void **state) {
    struct stage *s = *state;
    struct history_cursor c;
    struct history_block b;
    uint64_t id = change(s, "a", (struct log_record){.change = LOG_CREATE, .flags = LOG_NO_KV});
    uint64_t first_seq = add_old(s, "ab", false), key_seq = 0;
    struct log_record set = {LOG_SET, LOG_BEGINS_COMPACTION | LOG_POLICY_RULES, .id = id};
    log_record_set_topic(&set, TOPIC_POLICY, TOPIC_COMPACTS);
    (void)change(s, "a", set);
    set.flags &= ~(unsigned)LOG_BEGINS_COMPACTION;
    log_record_set_topic(&set, TOPIC_POLICY, TOPIC_DELETES);
    (void)change(s, "a", set);
    const struct log_state log = state_of(s, "a");
    assert_false(history_open(&c, s->store, &log, first_seq, NULL) || history_next(&c, &b, NULL));
    const struct log_record settle = {LOG_SETTLE, .id = id, .seq = log.last_seq,
                                      .mark.data_seq = log.txns.settled_seq};
    uint8_t head[LOG_RECORD_MAX_BYTES];
    struct buffer value = {0};
    buffer_append(&value, head, log_record_encode(&settle, head));
    buffer_append(&value, b.bytes, b.header.length);
    (void)control(s, "a", REPLOG_OP_LOG, value.data, value.size_bytes);
    buffer_free(&value);
    history_close(&c);
    assert_false(history_key_seq(s->store, id, slice_of_text("a"), &key_seq, NULL));
    assert_int_equal(key_seq, first_seq);
}

/* Writes an entry as another version of libzstd might have left it. The seq 0 deletes it. */
static void misread(struct stage *s, uint64_t id, const char *key, uint64_t seq) {
    struct store_batch batch = {0};
    history_put_key(&batch, id,
                    &(replog_record){.seq = seq,
                                     .op = seq ? REPLOG_OP_PUT : REPLOG_OP_DELETE,
                                     .key = (const uint8_t *)key,
                                     .key_bytes = 1,
                                     .value = (const uint8_t *)"wrong",
                                     .value_bytes = seq ? 5 : 0});
    assert_false(store_batch_write(&batch, s->store, apply_seq(s->applier), NULL));
    store_batch_free(&batch);
}

/* Takes the smallest steps, and appends `later` after the first one. */
static void rekey(struct stage *s, uint64_t seq, const char *later) {
    struct log_state log = state_of(s, "a");
    struct history_cursor c;
    struct history_block b;
    struct rekeying x;
    assert_false(history_open(&c, s->store, &log, seq, NULL) || history_next(&c, &b, NULL));
    replog_status status = rekeying_begin(&x, s->store, &log, &b, NULL);
    history_close(&c);
    for (; status == REPLOG_OK; later = NULL) {
        struct store_batch batch = {0};
        log = state_of(s, "a");
        status = rekeying_step(&x, s->store, &log, 1, &batch, NULL);
        assert_false(store_batch_write(&batch, s->store, apply_seq(s->applier), NULL));
        store_batch_free(&batch);
        if (later) (void)add_old(s, later, false);
    }
    assert_int_equal(status, REPLOG_NOT_FOUND);
    rekeying_free(&x);
}

/* The teardown compares the store with one that has only applied the log. */
static void a_rekeying_undoes_what_another_decoder_has_derived(void **state) {
    struct stage *s = *state;
    uint64_t id = create_compacted(s), old_seq = add_old(s, "cdx", false);
    uint64_t seq = add_old(s, "abcDefgha", false), bad_seq = add_old(s, "yz", true);
    (void)add_old(s, "eF", false);
    uint64_t right_hash = sum_of(s->store).hash;
    rekey(s, seq, NULL);
    assert_int_equal(sum_of(s->store).hash, right_hash);
    misread(s, id, "a", seq + 8); /* another value */
    misread(s, id, "q", seq + 1); /* another key instead of b */
    misread(s, id, "b", 0);
    misread(s, id, "c", old_seq); /* likewise, so that older values have stayed */
    misread(s, id, "d", old_seq + 1);
    misread(s, id, "y", bad_seq);
    rekey(s, seq, "gH");
    rekey(s, bad_seq, NULL);
}

static replog_status note_seq(const replog_record *record, void *seq) {
    *(uint64_t *)seq = record->seq;
    return REPLOG_OK;
}

static void the_library_of_the_log_stops_at_a_packed_block(void **state) {
    struct stage *s = *state;
    struct block_builder b = packed_stage_zeros("k");
    replog_wal *wal;
    (void)create(s, "a");
    uint64_t seq = 0, before_seq = put(s, "a", 1, 1), packed_seq = add(s, NULL, &b),
             after_seq = put(s, "a", 1, 1);
    world_ok(s->w, wal_sync(s->w->wal, &s->w->err));
    world_ok(s->w, wal_open_standalone(s->w->options.disk, "log",
                                       &(replog_wal_options){.read_only = true}, &wal, &s->w->err));
    assert_int_equal(replog_wal_iterate(wal, 0, note_seq, &seq, NULL), REPLOG_FAILED_PRECONDITION);
    assert_int_equal(replog_wal_replay(wal, 0, note_seq, &seq, NULL), REPLOG_FAILED_PRECONDITION);
    assert_int_equal(seq, before_seq);
    world_ok(s->w, replog_wal_replay(wal, packed_seq, note_seq, &seq, &s->w->err));
    assert_int_equal(seq, after_seq);
    world_ok(s->w, replog_wal_close(wal, &s->w->err));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            an_undecodable_batch_has_no_keys_and_stays_until_it_is_truncated, setup, teardown),
        cmocka_unit_test_setup_teardown(a_late_view_gets_packed_keys_after_the_compaction_has_ended,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_rekeying_undoes_what_another_decoder_has_derived, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_step_of_the_applier_unpacks_few_large_blocks, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(the_library_of_the_log_stops_at_a_packed_block, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
