/* Tests how a new leader continues transactions, without a replica. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "server/kafka/groups/tables.h"

enum { NOW_MS = 1000, TIMEOUT_MS = 60000, HOUR_MS = 3600000, SLACK_MS = 1000 };

/* Returns an open transaction of that age, whose id has not been used since. */
static struct kafka_stored_txn begun(int64_t age_ms) {
    int64_t began_ms = txn_table_time_ms(&(struct txn_table){0}) - age_ms;
    return (struct kafka_stored_txn){.previous_id = -1,
                                     .timeout_ms = TIMEOUT_MS,
                                     .txn = 1,
                                     .began_ms = began_ms,
                                     .used_ms = began_ms};
}

/* Loads the transaction like a new leader, and returns the fields of its id. Updates *stored if
 * that leader writes it. */
static struct txn_id take_over(struct kafka_stored_txn *stored) {
    const struct slice name = slice_of_text("t");
    struct tables *all = tables_new(0);
    struct buffer key = {0}, value = {0};
    replog_error err;
    txn_record_put_key(&key, name);
    txn_record_put_value(&value, stored);
    assert_int_equal(txn_table_type.load(&all->txns, (struct slice){key.data, key.size_bytes},
                                         (struct slice){value.data, value.size_bytes}, NOW_MS,
                                         &err),
                     REPLOG_OK);
    const struct txn_id x = *txn_table_find(&all->txns, name);
    if (all->journal.queue.size_bytes) *stored = x.stored;
    buffer_free(&key);
    buffer_free(&value);
    tables_free(all);
    return x;
}

/* Returns the time that a new leader leaves to the transaction. */
static uint64_t load(struct kafka_stored_txn *stored) {
    return take_over(stored).deadline_ms - NOW_MS;
}

static void an_earlier_end_may_have_a_copy(void **state) {
    struct kafka_stored_txn stored = begun(0);
    (void)state;
    for (stored.outcome = TXN_NO_OUTCOME; stored.outcome <= TXN_ABORTED; stored.outcome++)
        assert_int_equal(take_over(&stored).ends, stored.outcome ? ENDS_COPIED : ENDS_NONE);
}

static void a_timeout_keeps_its_deadline(void **state) {
    struct kafka_stored_txn stored = begun(TIMEOUT_MS - 3000);
    (void)state;
    for (int i = 0; i < 3; i++) assert_in_range(load(&stored), 3000 - SLACK_MS, 3000);
}

static void an_outage_gives_one_short_grace(void **state) {
    struct kafka_stored_txn brief = begun(TIMEOUT_MS + 500), lasting = begun(HOUR_MS);
    (void)state;
    assert_in_range(load(&brief), 500, 500 + SLACK_MS);
    assert_int_equal(load(&lasting), TXN_GRACE_MS);
    assert_int_equal(load(&brief) + load(&lasting), 0);
}

static void a_beginning_in_the_future_is_corrected(void **state) {
    struct kafka_stored_txn stored = begun(-HOUR_MS);
    (void)state;
    assert_int_equal(load(&stored), TIMEOUT_MS);
    assert_true(stored.began_ms <= begun(0).began_ms);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(an_earlier_end_may_have_a_copy),
                                       cmocka_unit_test(a_timeout_keeps_its_deadline),
                                       cmocka_unit_test(an_outage_gives_one_short_grace),
                                       cmocka_unit_test(a_beginning_in_the_future_is_corrected)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
