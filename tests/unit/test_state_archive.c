/* Tests ARCHIVE records, from their bytes to the store. */
#include "state/entries/archived.h"
#include "state/entries/continuity.h"
#include "state/searches/trim_points.h"
#include "state_stage.h"

static uint64_t archive(struct stage *s, const char *log, const struct archive_record *record) {
    struct buffer value = {0};
    archive_record_encode(record, &value);
    uint64_t seq = control(s, log, REPLOG_OP_ARCHIVE, value.data, value.size_bytes);
    buffer_free(&value);
    return seq;
}

/* Appends a PLAN, and returns the ADD of an object with the local blocks in this range. Each one is
 * a piece. */
static struct archive_record plan_after(struct stage *s, uint64_t open_id, const char *log,
                                        uint64_t first_seq, uint64_t last_seq) {
    struct archive_record r = {.change = ARCHIVE_ADD};
    struct history_cursor cursor;
    struct history_block b;
    struct log_state state = state_of(s, log);
    r.add.log_id = state.id;
    r.add.after_seq = first_seq - 1;
    r.add.upto_seq = last_seq;
    world_ok(s->w, history_open(&cursor, s->store, &state, first_seq, &s->w->err));
    while (history_next(&cursor, &b, NULL) == REPLOG_OK && b.header.first_seq <= last_seq) {
        if (r.n == 0) r.add.before = b.before;
        r.pieces[r.n++] = (struct archive_piece){b.header.first_seq, block_last_seq(&b.header),
                                                 b.header.timestamp_us, 7, log_mark_of(&b.header)};
    }
    history_close(&cursor);
    r.add.object.hash = 7;
    r.add.object.id =
        archive(s, "",
                &(struct archive_record){
                    .change = ARCHIVE_PLAN, .open_id = open_id, .plan = {7, last_seq}});
    return r;
}

static struct archive_record plan(struct stage *s, const char *log, uint64_t first_seq,
                                  uint64_t last_seq) {
    return plan_after(s, 0, log, first_seq, last_seq);
}

/* Creates the log "a" with the id 1, and the records 2 to 9. */
static void fill(struct stage *s) {
    create(s, "a");
    for (unsigned i = 0; i < 8; i++) put(s, "a", 1, 100);
}

static size_t count_garbage(struct stage *s, uint64_t upto_seq) {
    struct archive_record forget;
    world_ok(s->w, archived_find_garbage(s->store, 0, upto_seq, &forget, &s->w->err));
    return forget.n;
}

static void a_repeated_or_outdated_add_changes_nothing(void **state) {
    struct stage *s = *state;
    fill(s);
    struct archive_record r = plan(s, "a", 3, 5);
    archive(s, "a", &r); /* it lacks seq 2 */
    assert_int_equal(count_blocks(s, 1), 8);
    r = plan(s, "a", 2, 5);
    struct archive_record later = plan(s, "a", 2, 4);
    archive(s, "a", &r);
    assert_int_equal(count_blocks(s, 1), 8);
    for (int i = 0; i < 2; i++) {
        archive(s, "a", &later);
        assert_int_equal(count_blocks(s, 1), 5);
        assert_int_equal(state_of(s, "a").archived_seq, 4);
        assert_int_equal(count_garbage(s, UINT64_MAX), 2);
    }
    r = plan(s, "a", 5, 6);
    change(s, "a", (struct log_record){.change = LOG_DELETE, .id = 1});
    create(s, "a");
    archive(s, "a", &r);
    assert_int_equal(state_of(s, "a").archived_seq, 0);
    assert_int_equal(count_garbage(s, UINT64_MAX), 3);
}

static void an_object_is_garbage_once_no_add_can_name_it(void **state) {
    struct stage *s = *state;
    fill(s);
    uint64_t id = plan(s, "a", 2, 5).add.object.id;
    assert_int_equal(count_garbage(s, UINT64_MAX), 0);
    plan(s, "a", 2, 5);
    assert_int_equal(count_garbage(s, id - 1), 0);
    assert_int_equal(count_garbage(s, UINT64_MAX), 1);
    archive(s, "",
            &(struct archive_record){.change = ARCHIVE_FORGET, .n = 1, .forgotten = {{id, 7}}});
    assert_int_equal(count_garbage(s, UINT64_MAX), 0);
}

static void open_plans_are_added_in_order_and_are_no_garbage(void **state) {
    struct stage *s = *state;
    fill(s);
    struct archive_record first = plan(s, "a", 2, 3);
    struct archive_record second = plan_after(s, first.add.object.id, "a", 4, 5);
    struct archive_record third = plan_after(s, first.add.object.id, "a", 6, 7);
    archive(s, "a", &second); /* too early */
    assert_int_equal(count_blocks(s, 1), 8);
    assert_int_equal(count_garbage(s, UINT64_MAX), 0);
    first.open_id = second.add.object.id;
    archive(s, "a", &first);
    assert_int_equal(count_garbage(s, UINT64_MAX), 0);
    archive(s, "a", &second); /* closes the third */
    archive(s, "a", &third);
    assert_int_equal(state_of(s, "a").archived_seq, 5);
    assert_int_equal(count_garbage(s, UINT64_MAX), 1);
}

static void a_closed_plan_never_opens_again(void **state) {
    struct stage *s = *state;
    fill(s);
    struct archive_record first = plan(s, "a", 2, 3);
    struct archive_record second = plan_after(s, first.add.object.id, "a", 2, 5);
    plan(s, "a", 2, 3);
    plan_after(s, first.add.object.id, "a", 6, 7);
    first.open_id = second.add.object.id;
    archive(s, "a", &first);
    archive(s, "a", &second);
    assert_int_equal(count_blocks(s, 1), 8);
    assert_int_equal(count_garbage(s, UINT64_MAX), 3);
}

static void only_objects_that_no_log_has_are_retired(void **state) {
    struct stage *s = *state;
    struct archive_record retire = {.change = ARCHIVE_RETIRE, .n = 1};
    struct archived_piece piece;
    fill(s);
    struct archive_record r = plan(s, "a", 2, 5);
    archive(s, "a", &r);
    world_ok(s->w, archived_find_object(s->store, 0, 0, &retire.retired[0], &s->w->err));
    for (uint64_t seq = 3; seq <= 5; seq++) {
        archive(s, "", &retire);
        assert_int_equal(count_garbage(s, UINT64_MAX), 0);
        assert_int_equal(archived_find(s->store, 1, 5, &piece, NULL), REPLOG_OK);
        change(s, "a", trim_at(1, find(s, "a", HISTORY_BY_SEQ, seq)));
    }
    archive(s, "", &retire);
    assert_int_equal(count_garbage(s, UINT64_MAX), 1);
    assert_int_equal(archived_find(s->store, 1, 0, &piece, NULL), REPLOG_NOT_FOUND);
    assert_int_equal(count_blocks(s, 1), 4);
}

static void a_trim_may_precede_the_add(void **state) {
    struct stage *s = *state;
    uint64_t n;
    fill(s);
    struct archive_record r = plan(s, "a", 2, 6);
    change(s, "a", trim_at(1, find(s, "a", HISTORY_BY_SEQ, 3)));
    archive(s, "a", &r);
    struct log_state a = state_of(s, "a");
    assert_int_equal(a.first_seq, 4);
    assert_int_equal(log_state_archived_bytes(&a), 3 * r.pieces[0].part.bytes);
    assert_int_equal(log_state_local_bytes(&a), 3 * r.pieces[0].part.bytes);
    world_ok(s->w, history_count_from(s->store, &a, 5, &n, &s->w->err));
    assert_int_equal(n, 5);
}

/* Appends a PLAN, and returns the REWRITE that leaves out the first pieces of an ADD. */
static struct archive_record plan_rewrite(struct stage *s, struct archive_record r, size_t n) {
    r.change = ARCHIVE_REWRITE;
    r.add.replaced.object = r.add.object;
    r.add.replaced.first_seq = r.pieces[0].first_seq;
    r.add.after_seq = r.pieces[n - 1].last_seq;
    for (size_t i = 0; i < n; i++) log_mark_add(&r.add.before, r.pieces[i].part);
    memmove(r.pieces, r.pieces + n, (r.n -= n) * sizeof *r.pieces);
    r.add.object.id =
        archive(s, "", &(struct archive_record){.change = ARCHIVE_PLAN, .plan = {7, 0}});
    return r;
}

static void assert_first_object(struct stage *s, const struct archive_record *r) {
    struct archive_range range;
    world_ok(s->w, archived_find_object(s->store, 0, 0, &range, &s->w->err));
    assert_int_equal(range.object.id, r->add.object.id);
    assert_int_equal(range.first_seq, r->add.after_seq + 1);
    assert_int_equal(range.last_seq, r->add.upto_seq);
    assert_int_equal(archived_get_garbage(s->store, range.object.id, NULL), REPLOG_NOT_FOUND);
}

static void a_rewrite_replaces_only_the_object_with_the_first_block(void **state) {
    struct stage *s = *state;
    fill(s);
    const struct archive_record add = plan(s, "a", 2, 6);
    archive(s, "a", &add);
    change(s, "a", trim_at(1, find(s, "a", HISTORY_BY_SEQ, 3)));
    const struct archive_record too_short = plan_rewrite(s, add, 3);
    archive(s, "a", &too_short);
    assert_first_object(s, &add);
    const struct archive_record right = plan_rewrite(s, add, 2);
    archive(s, "a", &right);
    assert_first_object(s, &right);
    assert_int_equal(archived_get_garbage(s->store, add.add.object.id, NULL), REPLOG_OK);
    const struct archive_record too_late = plan_rewrite(s, right, 1);
    change(s, "a", trim_at(1, find(s, "a", HISTORY_BY_SEQ, 6)));
    archive(s, "a", &too_late);
    assert_first_object(s, &right);
}

static void a_consumer_does_not_hold_what_it_has_read_of_a_piece(void **state) {
    struct stage *s = *state;
    fill(s);
    struct archive_record r = plan(s, "a", 2, 5);
    struct archive_piece *whole = &r.pieces[0];
    uint64_t block_bytes = whole->part.bytes;
    whole->last_seq = 5;
    whole->part = (struct log_mark){.data_seq = 5, .bytes = 4 * block_bytes, .records = 4};
    r.n = 1;
    archive(s, "a", &r);
    assert_int_equal(state_of(s, "a").archived_seq, 5);
    for (uint64_t seq = 1; seq <= 8; seq++) {
        struct trim_point cut = {state_of(s, "a"),
                                 .facts = {.requested_seq = 9, .hold_seq = seq, .limit_seq = 9}};
        trim_point_find(s->store, &cut);
        assert_int_equal(cut.error.status, REPLOG_OK);
        assert_int_equal(cut.held_bytes, (seq > 1 && seq < 5 ? 4 : 9 - seq) * block_bytes);
    }
}

static void a_restored_cluster_inherits_the_folders_with_its_records(void **state) {
    struct stage *s = *state;
    struct archive_state a;
    fill(s);
    for (uint64_t id = 1; id <= ARCHIVE_MAX_INHERITED + 3; id++) {
        archive(s, "", &(struct archive_record){.change = ARCHIVE_ENABLE, .enable = {id, 1, 1000}});
        if (id != 2) continue;
        struct archive_record r = plan(s, "a", 2, 5);
        archive(s, "a", &r);
    }
    world_ok(s->w, archived_get_state(s->store, &a, &s->w->err));
    assert_int_equal(a.cluster_id, ARCHIVE_MAX_INHERITED + 2); /* the last one is too many */
    assert_int_equal(a.n_inherited, ARCHIVE_MAX_INHERITED);
    assert_int_equal(a.inherited[ARCHIVE_MAX_INHERITED - 1], 2);
    archive(s, "", &(struct archive_record){.change = ARCHIVE_ADOPTED});
    world_ok(s->w, archived_get_state(s->store, &a, &s->w->err));
    assert_int_equal(a.n_inherited, 0);
}

/* Any value is refused, or is the encoding of what it decodes to. */
static void check_encoding(const struct archive_record *r) {
    struct buffer value = {0}, again = {0};
    struct archive_record decoded;
    archive_record_encode(r, &value);
    for (size_t n = 0; n <= value.size_bytes; n++)
        assert_int_equal(archive_record_decode((struct slice){value.data, n}, &decoded, NULL),
                         n < value.size_bytes ? REPLOG_DATA_LOSS : REPLOG_OK);
    for (size_t bit = 0; bit < 8 * value.size_bytes; bit++) {
        value.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        if (!archive_record_decode((struct slice){value.data, value.size_bytes}, &decoded, NULL)) {
            buffer_clear(&again);
            archive_record_encode(&decoded, &again);
            assert_int_equal(again.size_bytes, value.size_bytes);
            assert_memory_equal(again.data, value.data, value.size_bytes);
        }
        value.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    buffer_free(&value);
    buffer_free(&again);
}

static void malformed_records_are_refused(void **state) {
    struct stage *s = *state;
    fill(s);
    struct archive_record r = plan(s, "a", 2, 5);
    check_encoding(&r);
    r.open_id = r.add.object.id + 1;
    check_encoding(&r);
    check_encoding(&(struct archive_record){.change = ARCHIVE_PLAN, .open_id = 1});
}

/* ---- Gaps. Each test makes them in a copy of the store. */

static struct store *copy_store(struct stage *s) {
    struct store *copy = store_mem_new();
    struct applier *applier;
    assert_int_equal(apply_open(s->w->wal, copy, 0, &applier, NULL), REPLOG_OK);
    apply_all(s, applier, SIZE_MAX);
    apply_close(applier);
    return copy;
}

/* Writes an entry, or deletes it if the value is empty. Frees both buffers. */
static void edit(struct store *store, struct buffer key, struct buffer value) {
    const struct store_op op = {value.size_bytes ? STORE_LOG_PUT : STORE_LOG_DELETE,
                                0,
                                {key.data, key.size_bytes},
                                .value = {value.data, value.size_bytes}};
    assert_int_equal(store->ops->write(store, &op, 1, store->ops->applied(store), NULL), REPLOG_OK);
    buffer_free(&key);
    buffer_free(&value);
}

/* Deletes the block or the piece with a seq of the log "a". */
static struct store *without(struct stage *s, uint64_t seq) {
    struct store *copy = copy_store(s);
    struct buffer key = {0};
    history_put_block_key(&key, 1, seq);
    if (seq <= state_of(s, "a").archived_seq) key.data[0] = ARCHIVED_PIECES;
    edit(copy, key, (struct buffer){0});
    return copy;
}

static struct continuity_gap scan_to_gap(struct store *store) {
    struct continuity c = {0};
    struct store_scan *scan;
    struct store_op entry;
    replog_error err = {0};
    uint64_t seq;
    assert_int_equal(store->ops->scan_open(store, NULL, &scan, &seq, NULL), REPLOG_OK);
    while (continuity_scan_next(&c, c.n_entries + 1, store, scan, &entry, &err) == REPLOG_OK) {}
    struct continuity_gap gap = c.gap;
    replog_cause cause = replog_error_cause(&err);
    assert_true(gap.block_seq ? cause_is_hole(cause) : cause == CAUSE_STORE_GAP);
    store->ops->scan_close(scan);
    continuity_clear(&c);
    return gap;
}

static replog_status walk_all(struct store *store) {
    return continuity_walk_on(&(struct continuity_walk){0}, store, UINT64_MAX, NULL);
}

static void move(struct stage *s, uint64_t first_seq, uint64_t last_seq) {
    struct archive_record r = plan(s, "a", first_seq, last_seq);
    archive(s, "a", &r);
}

static void each_missing_piece_or_block_is_found_until_it_is_dropped(void **state) {
    struct stage *s = *state;
    fill(s);
    move(s, 2, 5);
    for (uint64_t seq = 2; seq <= 9; seq++) {
        struct store *copy = without(s, seq);
        struct continuity_gap gap = scan_to_gap(copy);
        assert_int_equal(walk_all(copy), REPLOG_DATA_LOSS);
        assert_int_equal(walk_all(s->store), REPLOG_NOT_FOUND);
        assert_false(continuity_gap_is_gone(&gap, s->store));
        if (seq == 9)
            move(s, 9, 9);
        else
            change(s, "a", trim_at(1, find(s, "a", HISTORY_BY_SEQ, seq)));
        assert_true(continuity_gap_is_gone(&gap, s->store));
        store_close(copy);
    }
}

static void a_search_passes_a_gap_and_never_ends_too_late(void **state) {
    struct stage *s = *state;
    fill(s);
    move(s, 2, 5);
    const struct log_state a = state_of(s, "a");
    for (uint64_t gap_seq = 2; gap_seq <= 9; gap_seq++) {
        struct store *copy = without(s, gap_seq);
        for (uint64_t seq = 1; seq <= 9; seq++) {
            struct history_place got, wanted = find(s, "a", HISTORY_BY_SEQ, seq);
            assert_int_equal(history_find(copy, &a, HISTORY_BY_SEQ, seq, &got, NULL), REPLOG_OK);
            assert_memory_equal(&got, &wanted, sizeof got);
            assert_int_equal(
                history_find(copy, &a, HISTORY_BY_BYTES, wanted.before.bytes, &got, NULL),
                REPLOG_OK);
            assert_memory_equal(&got, &wanted, sizeof got);
            assert_int_equal(history_find(copy, &a, HISTORY_BY_COUNT, seq - 1, &got, NULL),
                             REPLOG_OK);
            assert_memory_equal(&got, &wanted, sizeof got);
            assert_int_equal(history_find(copy, &a, HISTORY_BY_TIME, 1000 * seq, &got, NULL),
                             REPLOG_OK);
            assert_int_equal(got.seq, seq == gap_seq ? seq : seq + 1); /* its time is unknown */
        }
        store_close(copy);
    }
}

static void a_missing_or_outdated_state_of_a_log_is_a_gap(void **state) {
    struct stage *s = *state;
    fill(s);
    struct log_state old[2] = {state_of(s, "a")};
    put(s, "a", 1, 100);
    old[1] = state_of(s, "a");
    for (unsigned i = 0; i < 3; i++) {
        struct buffer key = {0}, value = {0};
        if (i == 1) change(s, "a", trim_at(1, find(s, "a", HISTORY_BY_SEQ, 3)));
        struct store *copy = copy_store(s);
        history_put_name(&key, slice_of_text("a"), NULL);
        if (i < 2) history_put_state(&value, &old[i]);
        edit(copy, key, value);
        struct continuity_gap gap = scan_to_gap(copy);
        assert_false(continuity_gap_is_gone(&gap, copy));
        store_close(copy);
    }
}

static void a_wrong_offset_is_a_gap(void **state) {
    struct stage *s = *state;
    fill(s);
    for (unsigned i = 0; i < 3; i++) {
        struct buffer key = {0}, value = {0};
        struct store *copy = copy_store(s);
        struct log_state a = state_of(s, "a");
        if (i < 2) {
            (i ? &a.end : &a.dropped)->records++;
            history_put_name(&key, slice_of_text("a"), NULL);
            history_put_state(&value, &a);
        } else {
            history_put_block_key(&key, 1, 5);
            assert_false(copy->ops->get_log(copy, (struct slice){key.data, key.size_bytes}, &value,
                                            &(uint64_t){0}, NULL));
            value.data[8]--;
        }
        edit(copy, key, value);
        struct continuity_gap gap = scan_to_gap(copy);
        assert_false(continuity_gap_is_gone(&gap, copy));
        if (i == 2) assert_int_equal(walk_all(copy), REPLOG_DATA_LOSS);
        store_close(copy);
    }
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_repeated_or_outdated_add_changes_nothing),
        TEST(an_object_is_garbage_once_no_add_can_name_it),
        TEST(open_plans_are_added_in_order_and_are_no_garbage),
        TEST(a_closed_plan_never_opens_again),
        TEST(only_objects_that_no_log_has_are_retired),
        TEST(a_trim_may_precede_the_add),
        TEST(a_rewrite_replaces_only_the_object_with_the_first_block),
        TEST(a_consumer_does_not_hold_what_it_has_read_of_a_piece),
        TEST(a_restored_cluster_inherits_the_folders_with_its_records),
        TEST(each_missing_piece_or_block_is_found_until_it_is_dropped),
        TEST(a_search_passes_a_gap_and_never_ends_too_late),
        TEST(a_missing_or_outdated_state_of_a_log_is_a_gap),
        TEST(a_wrong_offset_is_a_gap),
        TEST(malformed_records_are_refused)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
