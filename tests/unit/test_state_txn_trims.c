/* Tests the trim points of a log with transactions, in a store that lags behind its leader, and
 * the count of its aborts, also by those who write what they read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "state/compaction/rekeying.h"
#include "state/searches/settling.h"
#include "state/searches/trim_points.h"
#include "state/entries/txn_store.h"
#include "store_mem.h"

enum { ID = 1, FIRST_SEQ = 10, BLOCKS = 3, LAST_SEQ = FIRST_SEQ + BLOCKS - 1 };

/* Adds a block with one record, and the abort of its transaction. */
static void add_aborted(struct store_batch *batch, struct log_state *log, uint64_t seq) {
    const struct txn_share share = {seq, log->end.records, seq, seq - BLOCKS};
    struct block_header h = {.first_seq = seq, .term = 1, .session_seq = share.txn};
    struct block_builder b;
    block_begin(&b);
    assert_int_equal(block_add(&b, REPLOG_OP_PUT, slice_of_text("k"), slice_of_text("v"), NULL),
                     REPLOG_OK);
    block_set_log(&b, slice_of_text(log->name));
    struct blob *block = block_finish(&b, &h.n_records, &h.flags);
    h.flags |= BLOCK_TXN;
    h.length = (uint32_t)block->size_bytes;
    (void)block_seal(block->data, &h);
    history_put_block_key(store_batch_key(batch, STORE_LOG_PUT, log->end.data_seq), ID, seq);
    history_put_block(store_batch_value(batch), log->end, (struct slice){block->data, h.length});
    txn_store_end_share(batch, ID, &share, false);
    log_state_add(log, seq, seq, log_mark_of(&h), share.txn);
    log->txns.n_aborted++;
    blob_unref(block);
}

static void write_with_state(struct store *store, struct store_batch *batch,
                             const struct log_state *log) {
    history_put_name(store_batch_key(batch, STORE_LOG_PUT, 0), slice_of_text(log->name), NULL);
    history_put_state(store_batch_value(batch), log);
    assert_int_equal(store_batch_write(batch, store, LAST_SEQ, NULL), REPLOG_OK);
}

/* Searches the point that drops all blocks. The leader has committed a TRIM of the first n_trimmed
 * ones, and a SETTLE of all. The store has no TRIM, and is settled up to settled_seq. */
static struct trim_point search(uint64_t n_trimmed, uint64_t settled_seq) {
    struct log_state log = {
        .name = "a", .id = ID, .txns = {.owed_seq = ID, .settled_seq = settled_seq}};
    struct store *store = store_mem_new();
    struct store_batch batch = {0};
    struct log_mark dropped = {0};
    for (uint64_t i = 0; i < BLOCKS; i++) {
        if (i == n_trimmed) dropped = log.end;
        add_aborted(&batch, &log, FIRST_SEQ + i);
    }
    write_with_state(store, &batch, &log);
    log.first_seq += n_trimmed;
    log.dropped = dropped;
    log.txns.n_aborted -= n_trimmed;
    log.txns.settled_seq = LAST_SEQ;
    struct trim_point point = {
        .log = log,
        .facts = {.requested_seq = LAST_SEQ, .hold_seq = LAST_SEQ, .limit_seq = LAST_SEQ}};
    trim_point_find_for_leader(store, &point, &(struct compaction_budget){0});
    store_batch_free(&batch);
    store_close(store);
    return point;
}

static void a_trim_ends_at_the_settled_seq(void **state) {
    (void)state;
    struct trim_point point = search(0, FIRST_SEQ + 1);
    assert_int_equal(point.error.status, REPLOG_OK);
    assert_int_equal(point.place.before.data_seq, FIRST_SEQ + 1);
    assert_int_equal(point.forgotten.size_bytes, 2 * sizeof(uint64_t));
    buffer_free(&point.forgotten);
}

static void no_abort_is_forgotten_twice(void **state) {
    (void)state;
    const struct trim_point point = search(1, LAST_SEQ);
    assert_int_equal(point.error.status, REPLOG_ABORTED);
    assert_int_equal(point.forgotten.size_bytes, 0);
}

/* The store lacks the entry of the first abort. */
static void a_later_abort_hides_no_lost_one(void **state) {
    (void)state;
    struct log_state log = {.name = "a", .id = ID, .txns = {.owed_seq = ID, .n_aborted = 1}};
    struct store *store = store_mem_new();
    struct store_batch batch = {0};
    add_aborted(&batch, &log, FIRST_SEQ);
    const struct log_state earlier = log;
    add_aborted(&batch, &log, FIRST_SEQ + 1);
    write_with_state(store, &batch, &log);
    assert_int_equal(txn_store_check(store, &earlier, NULL), REPLOG_ABORTED);
    assert_int_equal(txn_store_check(store, &log, NULL), REPLOG_DATA_LOSS);
    store_batch_free(&batch);
    store_close(store);
}

/* Returns a store with two aborted blocks in a compacted log. It may lack the second abort. */
static struct store *two_aborts(struct log_state *log, bool loses_one) {
    uint8_t key[HISTORY_PREFIX_BYTES + 8];
    struct store *store = store_mem_new();
    struct store_batch batch = {0};
    *log = (struct log_state){
        .name = "a", .id = ID, .txns.owed_seq = ID, .topic[TOPIC_POLICY] = TOPIC_COMPACTS};
    add_aborted(&batch, log, FIRST_SEQ);
    add_aborted(&batch, log, FIRST_SEQ + 1);
    if (loses_one)
        store_batch_add(&batch, STORE_LOG_DELETE, 0,
                        history_number_key(key, TXN_STORE_ABORTED, ID, FIRST_SEQ + 1 - BLOCKS),
                        (struct slice){0});
    write_with_state(store, &batch, log);
    store_batch_free(&batch);
    return store;
}

static void a_lost_abort_is_not_kept(void **state) {
    (void)state;
    for (int loses = 0; loses < 2; loses++) {
        struct trim_point point = {
            .facts = {.requested_seq = LAST_SEQ, .hold_seq = LAST_SEQ, .limit_seq = LAST_SEQ}};
        struct store *store = two_aborts(&point.log, loses);
        trim_point_find_for_leader(store, &point,
                                   &(struct compaction_budget){1 << 20, 1 << 20, 0, 0, NULL});
        assert_int_equal(point.error.status, loses ? REPLOG_DATA_LOSS : REPLOG_OK);
        assert_int_equal(point.place.before.records, loses ? 0 : 2);
        assert_int_equal(point.kept.size_bytes, 0);
        buffer_free(&point.forgotten);
        store_close(store);
    }
}

static void a_lost_abort_is_not_settled(void **state) {
    (void)state;
    for (int loses = 0; loses < 2; loses++) {
        struct settling round = {.max_bytes = 1 << 20, .n = 1};
        struct store *store = two_aborts(&round.logs[0].log, loses);
        settling_gather(store, &round);
        assert_int_equal(round.error.status, loses ? REPLOG_DATA_LOSS : REPLOG_OK);
        assert_int_equal(round.logs[0].upto_seq, loses ? 0 : FIRST_SEQ + 1);
        assert_int_equal(round.logs[0].has_counted, !loses);
        assert_int_equal(round.logs[0].blocks.size_bytes, 0);
        store_close(store);
    }
}

static void a_lost_abort_gives_no_keys(void **state) {
    (void)state;
    for (int loses = 0; loses < 2; loses++) {
        struct log_state log;
        struct store *store = two_aborts(&log, loses);
        struct history_cursor c;
        struct history_block b;
        struct rekeying x;
        assert_int_equal(history_open(&c, store, &log, FIRST_SEQ + 1, NULL), REPLOG_OK);
        assert_int_equal(history_next(&c, &b, NULL), REPLOG_OK);
        assert_int_equal(rekeying_begin(&x, store, &log, &b, NULL),
                         loses ? REPLOG_DATA_LOSS : REPLOG_OK);
        rekeying_free(&x);
        history_close(&c);
        store_close(store);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_trim_ends_at_the_settled_seq),
                                       cmocka_unit_test(no_abort_is_forgotten_twice),
                                       cmocka_unit_test(a_later_abort_hides_no_lost_one),
                                       cmocka_unit_test(a_lost_abort_is_not_kept),
                                       cmocka_unit_test(a_lost_abort_is_not_settled),
                                       cmocka_unit_test(a_lost_abort_gives_no_keys)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
