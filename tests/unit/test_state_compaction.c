/* Seeded histories of a compacted log, against a list of all its records. */
#include "base/clock.h"
#include "state/keys.h"
#include "state_stage.h"

enum { SEEDS = 40, RECORDS = 120, KEYS = 12 /* key 0 is the empty one */ };

struct history {
    struct stage *s;
    uint64_t rng;
    char log[16];
    struct {
        uint64_t seq;
        uint8_t key;
        bool is_delete;
    } records[RECORDS];
    uint8_t n;
};

static void begin(struct history *h, const char *prefix, unsigned seed) {
    struct log_record record = {.change = LOG_CREATE};
    h->rng = seed;
    (void)snprintf(h->log, sizeof h->log, "%s%u", prefix, seed);
    log_record_set_topic(&record, TOPIC_POLICY, TOPIC_COMPACTS);
    change(h->s, h->log, record);
}

/* The value of a PUT is its offset. */
static void write_one(struct history *h) {
    uint8_t key = (uint8_t)rng_between(&h->rng, 0, KEYS - 1);
    bool is_delete = key && rng_between(&h->rng, 0, 3) == 0;
    struct block_builder b;
    block_begin(&b);
    assert_int_equal(block_add_with(&b, is_delete ? REPLOG_OP_DELETE : REPLOG_OP_PUT,
                                    (struct slice){&key, key > 0},
                                    (struct slice){&h->n, !is_delete},
                                    &(struct extras){.flags = key ? 0 : EXTRA_EMPTY_KEY}, NULL),
                     REPLOG_OK);
    h->records[h->n].key = key;
    h->records[h->n].is_delete = is_delete;
    h->records[h->n++].seq = add(h->s, h->log, &b);
}

/* Appends a LOG record with `kept`. */
static void append_kept(struct history *h, struct log_record record, const struct buffer *kept) {
    uint8_t head[LOG_RECORD_MAX_BYTES];
    struct buffer value = {0};
    record.id = state_of(h->s, h->log).id;
    buffer_append(&value, head, log_record_encode(&record, head));
    if (kept->size_bytes) buffer_append(&value, kept->data, kept->size_bytes);
    control(h->s, h->log, REPLOG_OP_LOG, value.data, value.size_bytes);
    buffer_free(&value);
}

static struct compaction_budget draw_budget(struct history *h) {
    return (struct compaction_budget){rng_between(&h->rng, 1, 2000), rng_between(&h->rng, 1, 600)};
}

static void trim_all(struct history *h, uint64_t cleanable_seq) {
    for (struct log_state log; (log = state_of(h->s, h->log)).dropped.records < h->n;) {
        struct history_place place = {log.last_seq + 1, log.end};
        struct compaction_budget budget = draw_budget(h);
        struct buffer kept = {0};
        assert_int_equal(
            compaction_keep(h->s->store, &log, cleanable_seq, &place, &budget, &kept, NULL),
            REPLOG_OK);
        append_kept(h, (struct log_record){.change = LOG_KEEP}, &kept);
        change(h->s, h->log, trim_at(log.id, place));
        buffer_free(&kept);
    }
}

static void pass_over(struct history *h, uint64_t cleanable_seq) {
    const struct log_state log = state_of(h->s, h->log);
    struct compaction_pass pass = {.end_offset = log.dropped.records,
                                   .cleanable_seq = cleanable_seq,
                                   .max_waiting_bytes = rng_between(&h->rng, 1, 1000)};
    while (pass.offset < pass.end_offset) {
        struct compaction_budget budget = draw_budget(h);
        struct buffer kept = {0};
        assert_int_equal(compaction_continue(h->s->store, &log, &pass, &budget, &kept, NULL),
                         REPLOG_OK);
        append_kept(h, (struct log_record){.change = LOG_KEEP}, &kept);
        buffer_free(&kept);
    }
    assert_int_equal(pass.waiting.size_bytes, 0);
}

static bool is_replaced(const struct history *h, unsigned offset, uint64_t cleanable_seq) {
    for (unsigned i = offset + 1; i < h->n && h->records[i].seq <= cleanable_seq; i++)
        if (h->records[i].key == h->records[offset].key) return true;
    return false;
}

/* Checks that the log has every record that is not replaced, and no other PUT. */
static void expect_kept(const struct history *h, uint64_t cleanable_seq) {
    bool is_kept[RECORDS] = {false};
    struct store_scan *scan;
    struct kept_record kept;
    replog_record r;
    assert_int_equal(
        compaction_open(h->s->store, state_of(h->s, h->log).id, 0, RECORDS, &scan, NULL),
        REPLOG_OK);
    while (compaction_next(h->s->store, scan, &kept, &(uint64_t){0}, NULL) == REPLOG_OK) {
        (void)block_read_record(kept.bytes.data, &r);
        assert_int_equal(r.op == REPLOG_OP_DELETE, h->records[kept.offset].is_delete);
        if (r.op == REPLOG_OP_PUT) assert_int_equal(*(const uint8_t *)r.value, kept.offset);
        is_kept[kept.offset] = true;
    }
    h->s->store->ops->scan_close(scan);
    for (unsigned i = 0; i < h->n; i++)
        if (!h->records[i].is_delete || !is_kept[i])
            assert_int_equal(is_kept[i], !is_replaced(h, i, cleanable_seq));
}

static void passes_leave_the_last_cleanable_record_of_each_key(void **state) {
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        struct history h = {.s = *state};
        begin(&h, "a", seed);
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

/* Copies the kept records in pages of random sizes. Some arrive twice. */
static void copy_kept(const struct history *from, struct history *to) {
    const struct log_state log = state_of(from->s, from->log);
    for (struct log_record page = {.change = LOG_IMPORT}; page.mark.records < from->n;) {
        struct buffer kept = {0};
        page.from_offset = page.mark.records;
        assert_int_equal(compaction_export(from->s->store, &log, &page.mark.records,
                                           rng_between(&to->rng, 1, 1500), &kept, NULL),
                         REPLOG_OK);
        append_kept(to, page, &kept);
        uint64_t seq = state_of(to->s, to->log).last_seq;
        if (rng_between(&to->rng, 0, 1)) append_kept(to, page, &kept);
        assert_int_equal(state_of(to->s, to->log).last_seq, seq);
        buffer_free(&kept);
    }
}

static void expect_keys(const struct history *h) {
    for (unsigned i = 0; i < h->n; i++) {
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
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        struct history from = {.s = *state};
        begin(&from, "a", seed);
        while (from.n < RECORDS - KEYS) write_one(&from);
        uint64_t cleanable_seq = from.records[rng_between(&from.rng, 0, from.n - 1u)].seq;
        trim_all(&from, cleanable_seq);
        pass_over(&from, cleanable_seq);
        struct history to = from;
        begin(&to, "b", seed);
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
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
