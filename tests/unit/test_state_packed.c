/* Tests the readers of a WAL that has packed blocks. */
#include "packed_stage.h"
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
        cmocka_unit_test_setup_teardown(a_step_of_the_applier_unpacks_few_large_blocks, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(the_library_of_the_log_stops_at_a_packed_block, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
