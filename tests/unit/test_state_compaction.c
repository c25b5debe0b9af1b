/* Seeded histories of a compacted log, against a list of all its records. */
#include "base/clock.h"
#include "base/hash.h"
#include "kafka/batches/batch.h"
#include "state/compaction/kept_expiry.h"
#include "state/entries/keys.h"
#include "state_stage.h"

enum { SEEDS = 40, RECORDS = 120, KEYS = 12 /* key 0 is the empty one */ };

struct history {
    struct stage *s;
    uint64_t rng;
    char log[16];
    struct {
        uint64_t seq, hash;
        uint64_t gone_seq; /* of the KEEP or TRIM that has removed it */
        int64_t time_ms;
        uint8_t key;
        bool is_delete;
    } records[RECORDS];
    uint8_t n;
    uint64_t n_single_steps;      /* before the cluster permits slabs */
    uint64_t old_seq, new_offset; /* for the next pass */
    bool no_kv;
    uint64_t table_bytes;
    struct lookaheads lookaheads;
};

/* The log has no view if the seed is above `n`. */
static void begin(struct history *h, const char *prefix, unsigned seed, unsigned n) {
    struct log_record record = {.change = LOG_CREATE, .flags = seed > n ? LOG_NO_KV : 0};
    h->no_kv = seed > n;
    h->table_bytes = UINT64_C(48) << seed % 5;
    h->rng = seed;
    (void)snprintf(h->log, sizeof h->log, "%s%u", prefix, seed);
    log_record_set_topic(&record, TOPIC_POLICY, TOPIC_COMPACTS);
    log_record_set_topic(&record, TOPIC_COMPRESSION, rng_between(&h->rng, 0, TOPIC_ZSTD));
    h->n_single_steps = seed % 4 == 0   ? UINT64_MAX
                        : seed % 4 == 1 ? 0
                                        : rng_between(&h->rng, 1, 30);
    change(h->s, h->log, record);
}

/* The value of a PUT begins with its offset. */
static void write_one(struct history *h) {
    uint8_t key = (uint8_t)rng_between(&h->rng, 0, KEYS - 1), value[100] = {h->n};
    bool is_delete = key && rng_between(&h->rng, 0, 3) == 0;
    struct extras extras = {.flags = key ? 0 : EXTRA_EMPTY_KEY};
    struct block_builder b;
    if (rng_between(&h->rng, 0, 7)) {
        extras.flags |= EXTRA_TIME;
        extras.time_ms = (int64_t)rng_between(&h->rng, 0, 50) + h->n;
    }
    block_begin(&b);
    assert_int_equal(
        block_add_with(&b, is_delete ? REPLOG_OP_DELETE : REPLOG_OP_PUT,
                       (struct slice){&key, key > 0},
                       (struct slice){value, is_delete ? 0 : rng_between(&h->rng, 1, sizeof value)},
                       &extras, NULL),
        REPLOG_OK);
    h->records[h->n].hash =
        hash64(b.blob->data + BLOCK_HEADER_BYTES, b.blob->size_bytes - BLOCK_HEADER_BYTES);
    uint64_t seq = add(h->s, h->log, &b);
    h->records[h->n].time_ms = extras.flags & EXTRA_TIME ? extras.time_ms : (int64_t)seq;
    h->records[h->n].key = key;
    h->records[h->n].is_delete = is_delete;
    h->records[h->n++].seq = seq;
}

static bool is_replaced(const struct history *h, unsigned offset, uint64_t cleanable_seq) {
    for (unsigned i = offset + 1; i < h->n && h->records[i].seq <= cleanable_seq; i++)
        if (h->records[i].key == h->records[offset].key) return true;
    return false;
}

/* Checks that the valid entries do not overlap, and have unchanged records. Counts them. */
static unsigned read_kept(const struct history *h, bool is_kept[RECORDS]) {
    const struct log_state log = state_of(h->s, h->log);
    struct kept_list list = {0};
    struct store_scan *scan;
    struct kept_entry entry;
    unsigned n = 0;
    assert_int_equal(compaction_open(h->s->store, log.id, 0, &scan, NULL), REPLOG_OK);
    for (uint64_t end = 0; !compaction_next(h->s->store, scan, log.dropped.records, &entry, NULL);
         n++) {
        assert_true(entry.first_offset >= end && entry.last_offset < log.dropped.records);
        assert_false(entry.is_slab && h->n_single_steps);
        assert_int_equal(kept_list_add_entry(&list, &entry, NULL), REPLOG_OK);
        end = entry.last_offset + 1;
    }
    h->s->store->ops->scan_close(scan);
    for (size_t i = 0; i < list.n; i++) {
        const struct kept_record k = kept_list_at(&list, i);
        replog_record r;
        (void)block_read_record(k.bytes.data, &r);
        assert_int_equal(hash64(k.bytes.data, k.bytes.size_bytes), h->records[k.offset].hash);
        assert_int_equal(kafka_time_of(&r, k.time_us), h->records[k.offset].time_ms);
        is_kept[k.offset] = true;
    }
    kept_list_free(&list);
    return n;
}

/* Checks what a reader may see after any record of the leader. */
static void check_step(struct history *h) {
    const struct log_state log = state_of(h->s, h->log);
    bool is_kept[RECORDS] = {false};
    int64_t time_ms = (int64_t)rng_between(&h->rng, 0, RECORDS + 50);
    uint64_t from = rng_between(&h->rng, 0, log.dropped.records), to = from;
    (void)read_kept(h, is_kept);
    assert_int_equal(compaction_skip_earlier(h->s->store, &log, time_ms, &to, NULL), REPLOG_OK);
    assert_in_range(to, from, log.dropped.records);
    for (; from < to; from++) assert_true(!is_kept[from] || h->records[from].time_ms < time_ms);
    for (unsigned i = (unsigned)log_state_start_offset(&log); i < log.dropped.records; i++) {
        assert_false(is_kept[i] && h->records[i].gone_seq);
        if (is_kept[i] || h->records[i].gone_seq) continue;
        h->records[i].gone_seq = apply_seq(h->s->applier);
        if (is_replaced(h, i, UINT64_MAX)) continue;
        assert_true(h->records[i].is_delete && i + 1 < h->n && h->old_seq);
        for (unsigned j = 0; j < i; j++)
            if (h->records[j].key == h->records[i].key && !h->records[j].is_delete)
                assert_in_range(h->records[j].gone_seq, 1, h->old_seq);
    }
}

/* Appends a LOG record with `kept`. */
static void append_kept(struct history *h, struct log_record record, struct slice kept) {
    uint8_t head[LOG_RECORD_MAX_BYTES];
    struct buffer value = {0};
    record.id = state_of(h->s, h->log).id;
    buffer_append(&value, head, log_record_encode(&record, head));
    if (kept.size_bytes) buffer_append(&value, kept.data, kept.size_bytes);
    control(h->s, h->log, REPLOG_OP_LOG, value.data, value.size_bytes);
    buffer_free(&value);
}

/* Appends small KEEP records, and frees the list. Returns false if the leader has failed midway,
 * which has that chance after each record. */
static bool keep(struct history *h, struct buffer *kept, unsigned failing_percent) {
    bool leads = true;
    for (struct slice rest = {kept->data, kept->size_bytes}; rest.size_bytes && leads;) {
        append_kept(h, (struct log_record){.change = LOG_KEEP},
                    kept_entries_cut(&rest, rng_between(&h->rng, 1, 300)));
        check_step(h);
        leads = rng_between(&h->rng, 1, 100) > failing_percent;
    }
    buffer_free(kept);
    return leads;
}

static struct compaction_budget draw_budget(struct history *h) {
    struct compaction_budget budget = {.read_bytes = rng_between(&h->rng, 1, 4000)};
    budget.kept_bytes = rng_between(&h->rng, 1, 1500);
    budget.lap_bytes = h->table_bytes;
    budget.lookaheads = &h->lookaheads;
    if (h->n_single_steps) h->n_single_steps--;
    if (!h->n_single_steps) budget.slab_bytes = rng_between(&h->rng, 1, 1000);
    return budget;
}

static void trim_all(struct history *h, uint64_t cleanable_seq) {
    for (struct log_state log; (log = state_of(h->s, h->log)).dropped.records < h->n;) {
        struct history_place place = {log.last_seq + 1, log.end};
        struct compaction_budget budget = draw_budget(h);
        struct buffer kept = {0};
        lookaheads_begin(&h->lookaheads, h->table_bytes, 0);
        assert_int_equal(compaction_keep(h->s->store, &log, cleanable_seq, &place, &budget,
                                         &(struct compaction_tally){0}, &kept, &(struct buffer){0},
                                         NULL),
                         REPLOG_OK);
        assert_true(h->lookaheads.size_bytes <= h->table_bytes);
        if (keep(h, &kept, 10)) change(h->s, h->log, trim_at(log.id, place));
        check_step(h);
    }
    lookaheads_free(&h->lookaheads);
}

/* Returns false if the leader has failed, or has omitted a step. */
static bool try_pass(struct history *h, uint64_t cleanable_seq, unsigned failing_percent) {
    const struct log_state log = state_of(h->s, h->log);
    struct compaction_pass pass = {.end_offset = log.dropped.records,
                                   .cleanable_seq = cleanable_seq,
                                   .max_waiting_bytes = rng_between(&h->rng, 1, 1000),
                                   .old_seq = h->old_seq,
                                   .new_offset = h->new_offset,
                                   .max_new_bytes = UINT64_MAX};
    bool leads = true, is_disk_low = failing_percent && rng_between(&h->rng, 0, 1);
    while (leads && pass.offset < pass.end_offset) {
        struct compaction_budget budget = draw_budget(h);
        struct buffer kept = {0};
        assert_int_equal(compaction_continue(h->s->store, &log, &pass, &budget, &kept, NULL),
                         REPLOG_OK);
        assert_true(newest_keys_bytes(&pass.lap.keys) <= h->table_bytes);
        if (is_disk_low && rng_between(&h->rng, 0, 1)) {
            pass.has_omitted = true;
            pass.clean_offset = 0;
            buffer_clear(&kept);
        }
        leads = keep(h, &kept, failing_percent);
        if (leads && pass.clean_offset)
            append_kept(h, (struct log_record){LOG_KEEP, .mark.records = pass.clean_offset},
                        (struct slice){0});
    }
    assert_false(leads && compaction_has_tables(&pass));
    compaction_free_tables(&pass);
    return leads && !pass.has_omitted;
}

static void pass_over(struct history *h, uint64_t cleanable_seq) {
    assert_true(try_pass(h, cleanable_seq, 0));
}

/* Checks that the log has every trimmed record that is not replaced, and no other PUT. */
static void expect_kept(const struct history *h, uint64_t cleanable_seq) {
    bool is_kept[RECORDS] = {false};
    uint64_t end_offset = state_of(h->s, h->log).dropped.records;
    (void)read_kept(h, is_kept);
    for (unsigned i = 0; i < end_offset; i++)
        if (!h->records[i].is_delete || !is_kept[i])
            assert_int_equal(is_kept[i], !is_replaced(h, i, cleanable_seq));
}

static void passes_leave_the_last_cleanable_record_of_each_key(void **state) {
    for (unsigned seed = 1; seed <= 2 * SEEDS; seed++) {
        struct history h = {.s = *state};
        begin(&h, "a", seed, SEEDS);
        for (uint64_t old = 0; h.n < RECORDS;) {
            for (unsigned i = 0; i < RECORDS / 3; i++) write_one(&h);
            old = rng_between(&h.rng, old, h.n - 1u);
            trim_all(&h, h.records[old].seq);
            pass_over(&h, h.records[old].seq);
            expect_kept(&h, h.records[old].seq);
        }
        pass_over(&h, UINT64_MAX);
        expect_kept(&h, UINT64_MAX);
    }
}

static void a_pass_finds_the_new_keys_in_kept_records_and_in_blocks(void **state) {
    for (unsigned seed = 1; seed <= 2 * SEEDS / 4; seed++) {
        struct history h = {.s = *state};
        begin(&h, "a", seed, SEEDS / 4);
        while (h.n < RECORDS) {
            for (unsigned i = 0; i < 4; i++) write_one(&h);
            trim_all(&h, UINT64_MAX);
            for (unsigned i = 0; i < 2; i++) write_one(&h);
            pass_over(&h, UINT64_MAX);
            expect_kept(&h, h.no_kv ? h.records[h.n - 3].seq : UINT64_MAX);
            h.new_offset = h.n - 2u;
        }
    }
}

/* Each pass comes a whole lifetime after the one before it. */
static void a_delete_outlasts_its_puts_by_its_lifetime(void **state) {
    for (unsigned seed = 1; seed <= 2 * SEEDS / 2; seed++) {
        struct history h = {.s = *state};
        begin(&h, "a", seed, SEEDS / 2);
        while (h.n < RECORDS) {
            for (unsigned i = 0; i < KEYS; i++) write_one(&h);
            uint64_t cleanable_seq = seed % 3 ? h.records[h.n - 2].seq : UINT64_MAX;
            trim_all(&h, cleanable_seq);
            do h.old_seq = apply_seq(h.s->applier);
            while (!try_pass(&h, cleanable_seq, 30));
        }
    }
}

/* Runs a pass in one step, with slabs that have room for all. Returns the bytes of its changes. */
static size_t merge_all(struct history *h) {
    const struct log_state log = state_of(h->s, h->log);
    struct compaction_pass pass = {
        .end_offset = h->n, .cleanable_seq = UINT64_MAX, .old_seq = h->old_seq};
    struct compaction_budget budget = {1 << 20, 1 << 20, 1 << 16, 1 << 20, NULL};
    struct buffer kept = {0};
    h->n_single_steps = 0;
    assert_int_equal(compaction_continue(h->s->store, &log, &pass, &budget, &kept, NULL),
                     REPLOG_OK);
    assert_true((1 << 20) - budget.read_bytes > pass.tally.stayed_bytes + pass.tally.removed_bytes);
    size_t size_bytes = kept.size_bytes;
    (void)keep(h, &kept, 0);
    return size_bytes;
}

static void small_entries_merge_once_and_their_deletes_keep_their_age(void **state) {
    for (unsigned seed = 1; seed <= 2 * SEEDS / 4; seed++) {
        struct history h = {.s = *state};
        bool is_kept[RECORDS] = {false};
        uint64_t offset = 0;
        begin(&h, "a", seed, SEEDS / 4);
        while (h.n < RECORDS / 2) write_one(&h);
        trim_all(&h, UINT64_MAX);
        pass_over(&h, UINT64_MAX);
        uint64_t noted_seq = apply_seq(h.s->applier);
        assert_int_not_equal(merge_all(&h), 0);
        assert_int_equal(merge_all(&h), 0);
        expect_kept(&h, UINT64_MAX);
        h.old_seq = noted_seq;
        (void)merge_all(&h);
        assert_int_equal(read_kept(&h, is_kept), 1);
        for (unsigned i = 0; i + 1 < h.n; i++) assert_false(is_kept[i] && h.records[i].is_delete);
        const struct log_state log = state_of(h.s, h.log);
        assert_int_equal(compaction_skip_earlier(h.s->store, &log, INT64_MAX, &offset, NULL),
                         REPLOG_OK);
        assert_int_equal(offset, h.n);
    }
}

static void a_trim_without_a_view_keeps_no_replaced_record(void **state) {
    struct history h = {.s = *state};
    struct compaction_budget budget = {1 << 20, 1 << 20, 1 << 16, 0, &h.lookaheads};
    struct buffer kept = {0};
    begin(&h, "a", 1, 0);
    while (h.n < RECORDS / 2) write_one(&h);
    struct log_state log = state_of(h.s, h.log);
    struct history_place place = {log.last_seq + 1, log.end};
    while (h.n < RECORDS / 2 + KEYS) write_one(&h);
    log = state_of(h.s, h.log);
    lookaheads_begin(&h.lookaheads, 1 << 20, 0);
    assert_int_equal(compaction_keep(h.s->store, &log, UINT64_MAX, &place, &budget,
                                     &(struct compaction_tally){0}, &kept, &(struct buffer){0},
                                     NULL),
                     REPLOG_OK);
    (void)keep(&h, &kept, 0);
    change(h.s, h.log, trim_at(log.id, place));
    expect_kept(&h, UINT64_MAX);
    lookaheads_begin(&h.lookaheads, 1 << 20, 3600000);
    assert_null(h.lookaheads.first);
}

static void a_pass_continues_after_the_last_lap_of_another_leader(void **state) {
    struct history h = {.s = *state};
    begin(&h, "a", 5, 0);
    while (h.n < RECORDS) write_one(&h);
    trim_all(&h, 0);
    pass_over(&h, UINT64_MAX);
    const struct log_state log = state_of(h.s, h.log);
    struct compaction_pass pass = {.end_offset = h.n, .cleanable_seq = UINT64_MAX};
    struct compaction_budget budget = {1 << 20, 1 << 20, 1 << 16, h.table_bytes, NULL};
    struct buffer kept = {0};
    assert_int_equal(compaction_continue(h.s->store, &log, &pass, &budget, &kept, NULL), REPLOG_OK);
    assert_int_equal(pass.offset, h.n); /* although a lap has room for only one key */
    buffer_free(&kept);
}

/* Returns the stored size of the entries that end at `offset` or later, and that of the first. */
static uint64_t measure(const struct history *h, uint64_t offset, uint64_t *first_bytes) {
    const struct log_state log = state_of(h->s, h->log);
    struct store_scan *scan;
    struct kept_entry e;
    uint64_t size_bytes = 0;
    assert_int_equal(compaction_open(h->s->store, log.id, offset, &scan, NULL), REPLOG_OK);
    for (*first_bytes = 0; !compaction_next(h->s->store, scan, log.dropped.records, &e, NULL);) {
        size_bytes += e.rows.size_bytes + e.batches.size_bytes + e.single.bytes.size_bytes;
        if (!*first_bytes) *first_bytes = size_bytes;
    }
    h->s->store->ops->scan_close(scan);
    return size_bytes;
}

/* A leader may fail after any record. Returns the start offset. */
static uint64_t expire(struct history *h, uint64_t old_seq, uint64_t retain_bytes) {
    struct log_state log = state_of(h->s, h->log);
    struct kept_expiry x = kept_expiry_begin(&log, old_seq, retain_bytes);
    while (x.phase != KEPT_DONE) {
        struct buffer kept = {0}, keys = {0};
        assert_int_equal(
            kept_expiry_continue(h->s->store, &log, &x, draw_budget(h), &kept, &keys, NULL),
            REPLOG_OK);
        append_kept(h, (struct log_record){.change = LOG_EXPIRE, .mark.records = x.start_offset},
                    (struct slice){keys.data, keys.size_bytes});
        buffer_free(&keys);
        bool leads = keep(h, &kept, 10);
        log = state_of(h->s, h->log);
        if (!leads) x = kept_expiry_begin(&log, old_seq, retain_bytes);
    }
    return log_state_start_offset(&log);
}

static void an_expiry_drops_the_oldest_records_and_their_keys(void **state) {
    for (unsigned seed = 1; seed <= 2 * SEEDS; seed++) {
        struct history h = {.s = *state};
        bool was_kept[RECORDS] = {false}, is_kept[RECORDS] = {false};
        uint64_t first_bytes, start_offset;
        begin(&h, "e", seed, SEEDS);
        while (h.n < RECORDS) write_one(&h);
        trim_all(&h, seed % 3 ? 0 : UINT64_MAX);
        (void)read_kept(&h, was_kept);
        if (seed % 2) {
            unsigned last_old = (unsigned)rng_between(&h.rng, 0, RECORDS - 1);
            start_offset = expire(&h, h.records[last_old].seq, 0);
            assert_true(start_offset <= last_old + 1);
            for (uint64_t i = start_offset; i <= last_old; i++) assert_false(was_kept[i]);
        } else {
            uint64_t limit_bytes = rng_between(&h.rng, 1, measure(&h, 0, &first_bytes));
            start_offset = expire(&h, 0, limit_bytes);
            uint64_t size_bytes = measure(&h, 0, &first_bytes);
            assert_in_range(limit_bytes, size_bytes - first_bytes + 1, size_bytes);
        }
        (void)read_kept(&h, is_kept);
        for (unsigned i = 0; i < RECORDS; i++) {
            uint64_t seq;
            assert_int_equal(is_kept[i], was_kept[i] && i >= start_offset);
            if (h.no_kv || !h.records[i].key || is_replaced(&h, i, UINT64_MAX)) continue;
            assert_int_equal(history_key_seq(h.s->store, state_of(h.s, h.log).id,
                                             (struct slice){&h.records[i].key, 1}, &seq, NULL),
                             is_kept[i] && !h.records[i].is_delete ? REPLOG_OK : REPLOG_NOT_FOUND);
        }
    }
}

/* Copies the kept records in pages of random sizes. Some arrive twice. */
static void copy_kept(const struct history *from, struct history *to) {
    const struct log_state log = state_of(from->s, from->log);
    for (struct log_record page = {.change = LOG_IMPORT}; page.mark.records < from->n;) {
        struct buffer kept = {0};
        page.from_offset = page.mark.records;
        assert_int_equal(compaction_export(from->s->store, &log, &page.mark.records,
                                           rng_between(&to->rng, 1, 1500), page.from_offset % 2,
                                           &kept, NULL),
                         REPLOG_OK);
        append_kept(to, page, (struct slice){kept.data, kept.size_bytes});
        uint64_t seq = state_of(to->s, to->log).last_seq;
        if (rng_between(&to->rng, 0, 1))
            append_kept(to, page, (struct slice){kept.data, kept.size_bytes});
        assert_int_equal(state_of(to->s, to->log).last_seq, seq);
        buffer_free(&kept);
    }
}

static void expect_keys(const struct history *h) {
    for (unsigned i = 0; i < h->n && !h->no_kv; i++) {
        struct buffer value = {0};
        if (h->records[i].key == 0 || is_replaced(h, i, UINT64_MAX)) continue;
        assert_int_equal(keys_get(h->s->store, slice_of_text(h->log), 0,
                                  (struct slice){&h->records[i].key, 1}, &value,
                                  &(struct key_version){0}, NULL),
                         h->records[i].is_delete ? REPLOG_NOT_FOUND : REPLOG_OK);
        if (!h->records[i].is_delete) assert_int_equal(value.data[0], i);
        buffer_free(&value);
    }
}

static void a_copy_has_the_kept_records_and_goes_on_compacting(void **state) {
    for (unsigned seed = 1; seed <= 2 * SEEDS; seed++) {
        struct history from = {.s = *state};
        begin(&from, "a", seed, SEEDS);
        while (from.n < RECORDS - KEYS) write_one(&from);
        uint64_t cleanable_seq = from.records[rng_between(&from.rng, 0, from.n - 1u)].seq;
        trim_all(&from, cleanable_seq);
        pass_over(&from, cleanable_seq);
        struct history to = from;
        begin(&to, "b", seed, SEEDS);
        copy_kept(&from, &to);
        expect_kept(&to, cleanable_seq);
        expect_keys(&to);
        while (to.n < RECORDS) write_one(&to);
        trim_all(&to, UINT64_MAX);
        pass_over(&to, UINT64_MAX);
        expect_kept(&to, UINT64_MAX);
        expect_keys(&to);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(passes_leave_the_last_cleanable_record_of_each_key, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_copy_has_the_kept_records_and_goes_on_compacting, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_pass_finds_the_new_keys_in_kept_records_and_in_blocks,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_delete_outlasts_its_puts_by_its_lifetime, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(small_entries_merge_once_and_their_deletes_keep_their_age,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_trim_without_a_view_keeps_no_replaced_record, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(an_expiry_drops_the_oldest_records_and_their_keys, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_pass_continues_after_the_last_lap_of_another_leader,
                                        setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
