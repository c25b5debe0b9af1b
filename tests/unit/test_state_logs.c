/* Tests named logs from their blocks to the store: the WAL, the applier, the table, and reads. */
#include "base/clock.h"
#include "state/entries/producer_table.h"
#include "state_stage.h"

static void places_are_found_by_seq_size_and_time(void **state) {
    enum { N = 40 };
    struct stage *s = *state;
    struct history_place places[N + 1];
    uint64_t n_left;
    create(s, "a");
    create(s, "b");
    for (unsigned i = 0; i < N; i++) {
        if (i % 3) put(s, i % 2 ? "b" : NULL, 1 + i * i % 50, 1);
        places[i] = (struct history_place){wal_tail(s->w->wal).seq + 1, state_of(s, "a").end};
        put(s, "a", 1 + i % 4, 10 * (size_t)i);
    }
    struct log_state a = state_of(s, "a");
    places[N] = (struct history_place){a.last_seq + 1, a.end};
    for (unsigned i = 0; i < N; i++) {
        const struct log_mark *end = &places[i + 1].before;
        const uint64_t measures[] = {[HISTORY_BY_SEQ] = end->data_seq,
                                     [HISTORY_BY_BYTES] = end->bytes,
                                     [HISTORY_BY_TIME] = 1000 * places[i].seq};
        for (enum history_measure by = HISTORY_BY_SEQ; by <= HISTORY_BY_TIME; by++) {
            struct history_place below = find(s, "a", by, measures[by] - 1),
                                 at = find(s, "a", by, measures[by]);
            assert_memory_equal(&below, &places[i], sizeof below);
            assert_memory_equal(&at, &places[i + 1], sizeof at);
        }
        world_ok(s->w, history_count_from(s->store, &a, end->data_seq, &n_left, &s->w->err));
        assert_int_equal(n_left, a.end.records - end->records + 1);
        world_ok(s->w, history_count_from(s->store, &a, end->data_seq + 1, &n_left, &s->w->err));
        assert_int_equal(n_left, a.end.records - end->records);
    }
}

static void a_trim_obeys_consumers_and_the_id(void **state) {
    struct stage *s = *state;
    uint64_t id = create(s, "a"), first = put(s, "a", 1, 1), second = put(s, "a", 1, 1);
    put(s, "a", 1, 1);
    struct log_record one = trim_at(id, find(s, "a", HISTORY_BY_SEQ, first)),
                      two = trim_at(id, find(s, "a", HISTORY_BY_SEQ, second));
    hold(s, "a", second);
    change(s, "a", two);
    change(s, "a", trim_at(id + 1, find(s, "a", HISTORY_BY_SEQ, first)));
    assert_int_equal(count_blocks(s, id), 3);
    for (int i = 0; i < 2; i++) change(s, "a", one);
    assert_int_equal(count_blocks(s, id), 2);
    assert_int_equal(log_state_bounds(&log_table_at(apply_logs(s->applier), 0)->state).lost_seq,
                     first);
}

static struct {
    const struct store_ops *real;
    struct buffer end; /* of the last range of blocks that was deleted */
    unsigned n;
} ranges;

static replog_status check_ranges(struct store *store, const struct store_op *ops, size_t n,
                                  uint64_t applied_seq, replog_error *err) {
    for (const struct store_op *op = ops; op < ops + n; op++) {
        if (op->type != STORE_LOG_DELETE_RANGE || op->key.data[0] != HISTORY_BLOCKS) continue;
        if (ranges.n++) assert_memory_equal(op->key.data, ranges.end.data, ranges.end.size_bytes);
        buffer_free(&ranges.end);
        buffer_append(&ranges.end, op->value.data, op->value.size_bytes);
    }
    return ranges.real->write(store, ops, n, applied_seq, err);
}

/* Deleted ranges that overlap make reads of RocksDB slow. */
static void each_deleted_range_begins_at_the_end_of_the_last_one(void **state) {
    struct stage *s = *state;
    struct store_ops checking = *(ranges.real = s->store->ops);
    checking.write = check_ranges;
    s->store->ops = &checking;
    uint64_t id = create(s, "a"), seqs[4];
    for (int i = 0; i < 4; i++) seqs[i] = put(s, "a", 1, 1);
    for (int i = 0; i < 3; i++) {
        struct log_record trim = trim_at(id, find(s, "a", HISTORY_BY_SEQ, seqs[i]));
        for (int repeated = 0; repeated < 2; repeated++) change(s, "a", trim);
    }
    change(s, "a", (struct log_record){.change = LOG_DELETE, .id = id});
    s->store->ops = ranges.real;
    buffer_free(&ranges.end);
    assert_int_equal(ranges.n, 4);
}

static void a_deleted_log_leaves_nothing(void **state) {
    struct stage *s = *state;
    create(s, "a.");
    put(s, "a.", 1, 1);
    struct seed_sum before = sum_of(s->store);
    for (int i = 0; i < 2; i++) {
        uint64_t id = create(s, "a");
        put(s, "a", 3, 1);
        hold(s, "a", 1);
        change(s, "a", (struct log_record){.change = LOG_DELETE, .id = id - 1});
        assert_int_equal(sum_of(s->store).n_entries, before.n_entries + 4);
        change(s, "a", (struct log_record){.change = LOG_DELETE, .id = id});
        put(s, "a", 1, 1);
        assert_int_equal(sum_of(s->store).hash, before.hash);
    }
}

static void the_table_has_limits(void **state) {
    (void)state;
    struct log_table *t = log_table_new();
    struct consumer_record consumer = {.change = CONSUMER_CREATE};
    struct consumer result;
    char name[16];
    for (unsigned i = 0; i <= REPLOG_MAX_LOGS; i++) {
        snprintf(name, sizeof name, "%05u", i);
        assert_int_equal(log_table_apply(t, slice_of_text(name), i + 1,
                                         &(struct log_record){.change = LOG_CREATE}),
                         i < REPLOG_MAX_LOGS ? LOG_DONE : LOG_TOO_MANY);
    }
    for (unsigned i = 0; i <= REPLOG_MAX_LOG_CONSUMERS; i++) {
        snprintf(consumer.consumer.name, sizeof consumer.consumer.name, "%u", i);
        assert_int_equal(log_table_apply_consumer(t, log_table_at(t, i / 100), &consumer, &result),
                         i < REPLOG_MAX_LOG_CONSUMERS ? CONSUMER_DONE : CONSUMER_LOGS_FULL);
    }
    assert_int_equal(log_table_apply(t, slice_of_text("00000"), 99999,
                                     &(struct log_record){.change = LOG_DELETE, .id = 1}),
                     LOG_DONE);
    assert_int_equal(
        log_table_apply_consumer(t, log_table_find(t, slice_of_text("09000")), &consumer, &result),
        CONSUMER_DONE);
    log_table_free(t);
}

/* Returns a job that has gathered the blocks after after_seq. */
static struct carry_gather gather(struct stage *s, uint64_t after_seq, uint64_t upto_seq) {
    struct carry_gather job = {.after_seq = after_seq, .upto_seq = upto_seq, .max_bytes = 1 << 20};
    carry_gather_blocks(s->w->wal, &job);
    assert_int_equal(job.error.status, REPLOG_OK);
    return job;
}

static void carry(struct stage *s, struct carry_gather job) {
    control(s, "", REPLOG_OP_CARRY, job.value.data, job.value.size_bytes);
    buffer_free(&job.value);
}

static void a_carry_continues_the_last_one_or_what_was_dropped(void **state) {
    struct stage *s = *state;
    uint64_t ends[6];
    create(s, "a");
    for (int i = 0; i < 6; i++) {
        put(s, "a", 2, 1);
        ends[i] = put(s, NULL, 3, 1);
    }
    carry(s, gather(s, 0, ends[1]));
    carry(s, gather(s, ends[0], ends[3])); /* of a leader that did not know the first one */
    assert_int_equal(count_blocks(s, 0), 2);
    carry(s, gather(s, ends[1], ends[2]));
    assert_int_equal(count_blocks(s, 0), 3);
    assert_int_equal(state_of(s, "").first_seq, 1);

    carry(s, gather(s, ends[4] - 1, ends[5])); /* the log was dropped up to the middle of a block */
    struct log_state carried = state_of(s, "");
    assert_int_equal(count_blocks(s, 0), 2);
    assert_int_equal(carried.first_seq, ends[4] - 3);
    assert_int_equal(carried.dropped.data_seq, ends[3] - 1);
    assert_int_equal(carried.end.data_seq, ends[5] - 1);
}

static const struct store_ops *whole_ops;

static replog_status skip_first(struct store *store, const struct store_range *range,
                                struct store_scan **scan, uint64_t *applied_seq,
                                replog_error *err) {
    struct store_op entry;
    replog_status status = whole_ops->scan_open(store, range, scan, applied_seq, err);
    if (!status && range->may_skip_damage) (void)whole_ops->scan_next(*scan, &entry, err);
    return status;
}

static void expect_noticed_skip(struct stage *s, const char *name, uint64_t seq) {
    struct log_state log = state_of(s, name);
    struct history_cursor c;
    struct store_ops skipping = *(whole_ops = s->store->ops);
    skipping.scan_open = skip_first;
    s->store->ops = &skipping;
    replog_status status = history_open(&c, s->store, &log, seq, NULL);
    history_close(&c);
    s->store->ops = whole_ops;
    assert_int_equal(status, REPLOG_UNAVAILABLE);
}

static void a_cursor_notices_a_skipped_marker(void **state) {
    struct stage *s = *state;
    create(s, "a");
    uint64_t named[2], own[2]; /* the seqs of COMMIT records */
    for (int i = 0; i < 2; i++) {
        named[i] = put(s, "a", 2, 1);
        own[i] = put(s, NULL, 2, 1);
    }
    carry(s, gather(s, 0, own[1]));
    for (int i = 0; i < 2; i++) {
        expect_noticed_skip(s, "a", named[i]);
        expect_noticed_skip(s, "", own[i]);
    }
}

static void a_malformed_carry_is_refused(void **state) {
    struct stage *s = *state;
    struct carry_record record;
    struct carry_gather job = gather(s, 0, put(s, NULL, 2, 1));
    uint8_t *value = job.value.data;
    for (size_t n = 0; n <= job.value.size_bytes; n++) {
        bool is_whole = n == CARRY_HEADER_BYTES || n == job.value.size_bytes;
        assert_int_equal(carry_record_decode((struct slice){value, n}, &record, NULL),
                         is_whole ? REPLOG_OK : REPLOG_DATA_LOSS);
    }
    put_u64(value + 8, 2); /* the block ends after the range */
    assert_int_equal(
        carry_record_decode((struct slice){value, job.value.size_bytes}, &record, NULL),
        REPLOG_DATA_LOSS);
    buffer_free(&job.value);
}

static void other_logs_do_not_count_for_the_default_log(void **state) {
    struct stage *s = *state;
    put(s, NULL, 1, 1);
    create(s, "a");
    uint64_t own = put(s, NULL, 1, 100), last = 0;
    for (int i = 0; i < 100; i++) last = put(s, "a", 1, 3000);
    for (int is_reopened = 0; is_reopened < 2; is_reopened++) {
        struct wal *wal = s->w->wal;
        struct wal_shares shares = wal_shares(wal, 0, UINT64_MAX);
        assert_true(wal_n_segments(wal) > 5);
        assert_in_range(shares.own_bytes, 200, 1000);
        assert_true(shares.named_bytes > 300000);
        assert_int_equal(wal_retention_seq(wal, &(struct wal_retention){.keep_bytes = 1}), 0);
        assert_int_equal(wal_last_data_seq(wal, last), own);
        assert_int_equal(wal_last_data_seq(wal, own - 1), 1);
        apply_close(s->applier);
        world_reopen(s->w);
        assert_int_equal(apply_open(s->w->wal, s->store, 0, &s->applier, NULL), REPLOG_OK);
    }
}

static void the_name_of_a_block_is_checked(void **state) {
    (void)state;
    static const char *const names[] = {"", "a/b", "a b"};
    for (unsigned i = 0; i < 4; i++) {
        struct block_builder b;
        struct block_header h = {.first_seq = 1, .term = 1};
        block_begin(&b);
        assert_int_equal(
            block_add(&b, REPLOG_OP_PUT, (struct slice){0}, slice_of_text("value"), NULL),
            REPLOG_OK);
        block_set_log(&b, slice_of_text(names[i % 3]));
        struct blob *blob = block_finish(&b, &h.n_records, &h.flags);
        h.length = (uint32_t)blob->size_bytes;
        if (i == 3) blob->data[h.length - 1] = 2; /* would take the end of the value for the name */
        block_seal(blob->data, &h);
        assert_int_equal(block_check(blob->data, h.length, &h, NULL),
                         i < 2 ? REPLOG_OK : REPLOG_DATA_LOSS);
        blob_unref(blob);
    }
}

#define STAGED(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

/* Uses and evicts producers as a leader does. Each new leader must continue with the same table. */
static void the_longest_unused_producer_is_evicted(void **state) {
    enum { SLOTS = 20, IDS = 30 };
    struct store *store = store_mem_new();
    struct producer_load load = {0};
    uint64_t rng = 7, used_seq[IDS] = {0}; /* 0: it has no slot */
    (void)state;
    for (uint64_t seq = 1; seq < 2000; seq++) {
        if (seq % 50 == 1) {
            producer_table_free(load.table);
            producer_table_load(store, &load);
        }
        uint64_t id = rng_between(&rng, 0, IDS - 1), oldest = id;
        const struct known_producer *known = producer_table_find(load.table, id, 5);
        assert_int_equal(known ? known->seq : 0, used_seq[id]);
        assert_null(producer_table_find(load.table, id, 6));
        struct known_producer p = {{.id = id, .log_id = 5}, seq};
        p.state.slot = known ? known->state.slot : (uint32_t)producer_table_count(load.table);
        used_seq[id] = seq;
        if (p.state.slot == SLOTS) {
            for (size_t i = 0; i < IDS; i++)
                if (used_seq[i] && used_seq[i] < used_seq[oldest]) oldest = i;
            assert_int_equal(producer_table_oldest(load.table)->state.id, oldest);
            p.state.slot = producer_table_oldest(load.table)->state.slot;
            used_seq[oldest] = 0;
        }
        assert_true(producer_table_put(load.table, &p));
        uint8_t key[5] = {'p', 0, 0, 0, (uint8_t)p.state.slot}, value[PRODUCER_BYTES];
        producer_encode(&p.state, value);
        const struct store_op op = {
            STORE_LOG_PUT, seq, {key, sizeof key}, .value = {value, sizeof value}};
        assert_int_equal(store->ops->write(store, &op, 1, seq, NULL), REPLOG_OK);
    }
    producer_table_free(load.table);
    store_close(store);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        STAGED(places_are_found_by_seq_size_and_time),
        STAGED(a_trim_obeys_consumers_and_the_id),
        STAGED(each_deleted_range_begins_at_the_end_of_the_last_one),
        STAGED(a_deleted_log_leaves_nothing),
        STAGED(a_carry_continues_the_last_one_or_what_was_dropped),
        STAGED(a_cursor_notices_a_skipped_marker),
        STAGED(a_malformed_carry_is_refused),
        STAGED(other_logs_do_not_count_for_the_default_log),
        cmocka_unit_test(the_table_has_limits),
        cmocka_unit_test(the_longest_unused_producer_is_evicted),
        cmocka_unit_test(the_name_of_a_block_is_checked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
