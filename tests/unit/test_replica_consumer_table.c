/* Tests the table of consumers: how each change affects it, and up to where the log may be dropped.
 * The table must also be the same after a restart from the store. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "state/tables/consumer_table.h"

static struct consumer_record change(enum consumer_change change, const char *name,
                                     uint64_t next_seq) {
    struct consumer_record record = {.change = change, .consumer.next_seq = next_seq};
    (void)snprintf(record.consumer.name, sizeof record.consumer.name, "%s", name);
    return record;
}

static enum consumer_verdict apply(struct consumer_table *t, enum consumer_change what,
                                   const char *name, uint64_t next_seq) {
    struct consumer_record record = change(what, name, next_seq);
    struct consumer result;
    return consumer_table_apply(t, &record, &result);
}

/* Creates a consumer for which truncation waits. */
static enum consumer_verdict hold(struct consumer_table *t, const char *name, uint64_t next_seq) {
    struct consumer_record record = change(CONSUMER_CREATE, name, next_seq);
    struct consumer result;
    record.consumer.holds = true;
    return consumer_table_apply(t, &record, &result);
}

static void checkpoint(struct consumer_table *t, uint64_t safe_seq, uint64_t drop_upto) {
    consumer_table_checkpoint(t, &(struct checkpoint_record){safe_seq, drop_upto});
}

static uint64_t next_seq(const struct consumer_table *t, const char *name) {
    const struct consumer *c = consumer_table_find(t, name);
    assert_non_null(c);
    return c->next_seq;
}

static void an_existing_consumer_is_left_as_it_is(void **state) {
    (void)state;
    struct consumer_table *t = consumer_table_new();
    struct consumer_record record = change(CONSUMER_CREATE, "audit", 7);
    struct consumer result;
    record.consumer.holds = true;
    record.consumer.hold_limit_bytes = 500;
    assert_int_equal(consumer_table_apply(t, &record, &result), CONSUMER_DONE);
    record = change(CONSUMER_CREATE, "audit", 9);
    assert_int_equal(consumer_table_apply(t, &record, &result), CONSUMER_DONE);
    assert_true(result.next_seq == 7 && result.holds && result.hold_limit_bytes == 500);
    assert_int_equal(consumer_table_count(t), 1);
    consumer_table_free(t);
}

static void a_consumer_begins_at_the_first_record(void **state) {
    (void)state;
    struct consumer_table *t = consumer_table_new();
    assert_int_equal(apply(t, CONSUMER_CREATE, "early", 0), CONSUMER_DONE);
    assert_int_equal(next_seq(t, "early"), 1);
    checkpoint(t, 50, 30);
    assert_int_equal(consumer_table_dropped_seq(t), 30);
    assert_int_equal(apply(t, CONSUMER_CREATE, "late", 0), CONSUMER_DONE);
    assert_int_equal(next_seq(t, "late"), 31);
    consumer_table_free(t);
}

static void a_dropped_position_is_rejected(void **state) {
    (void)state;
    struct consumer_table *t = consumer_table_new();
    checkpoint(t, 30, 50);
    assert_int_equal(hold(t, "a", 30), CONSUMER_IS_DROPPED);
    assert_null(consumer_table_find(t, "a"));
    assert_int_equal(hold(t, "a", 31), CONSUMER_DONE);
    assert_int_equal(apply(t, CONSUMER_SEEK, "a", 30), CONSUMER_IS_DROPPED);
    assert_int_equal(next_seq(t, "a"), 31);
    consumer_table_free(t);
}

static void only_a_seek_goes_back(void **state) {
    (void)state;
    struct consumer_table *t = consumer_table_new();
    assert_int_equal(apply(t, CONSUMER_CREATE, "a", 10), CONSUMER_DONE);
    assert_int_equal(apply(t, CONSUMER_MOVE, "a", 20), CONSUMER_DONE);
    assert_int_equal(apply(t, CONSUMER_MOVE, "a", 15), CONSUMER_DONE);
    assert_int_equal(next_seq(t, "a"), 20);
    assert_int_equal(apply(t, CONSUMER_SEEK, "a", 15), CONSUMER_DONE);
    assert_int_equal(next_seq(t, "a"), 15);
    consumer_table_free(t);
}

static void an_unknown_consumer_is_only_created(void **state) {
    (void)state;
    struct consumer_table *t = consumer_table_new();
    for (int what = CONSUMER_MOVE; what <= CONSUMER_GIVE_UP; what++)
        assert_int_equal(apply(t, (enum consumer_change)what, "a", 5), CONSUMER_UNKNOWN);
    assert_int_equal(consumer_table_count(t), 0);
    consumer_table_free(t);
}

static void the_log_is_dropped_up_to_the_lowest_limit(void **state) {
    (void)state;
    struct consumer_table *t = consumer_table_new();
    assert_int_equal(consumer_table_limit(t), UINT64_MAX);
    assert_int_equal(hold(t, "slow", 20), CONSUMER_DONE);
    assert_int_equal(hold(t, "fast", 60), CONSUMER_DONE);
    assert_int_equal(apply(t, CONSUMER_CREATE, "no-hold", 1), CONSUMER_DONE);
    assert_int_equal(consumer_table_limit(t), 19);
    checkpoint(t, 10, 100);
    assert_int_equal(consumer_table_dropped_seq(t), 10);
    checkpoint(t, 90, 100);
    assert_int_equal(consumer_table_dropped_seq(t), 19);
    assert_int_equal(apply(t, CONSUMER_MOVE, "slow", 70), CONSUMER_DONE);
    assert_int_equal(consumer_table_dropped_seq(t), 59);
    assert_int_equal(apply(t, CONSUMER_DELETE, "fast", 0), CONSUMER_DONE);
    assert_int_equal(consumer_table_dropped_seq(t), 69);
    assert_int_equal(apply(t, CONSUMER_MOVE, "slow", 200), CONSUMER_DONE);
    assert_int_equal(consumer_table_dropped_seq(t), 90);
    checkpoint(t, 150, 100);
    assert_int_equal(consumer_table_dropped_seq(t), 100);
    consumer_table_free(t);
}

static void a_consumer_that_is_given_up_holds_nothing(void **state) {
    (void)state;
    struct consumer_table *t = consumer_table_new();
    assert_int_equal(hold(t, "a", 10), CONSUMER_DONE);
    checkpoint(t, 100, 50);
    assert_int_equal(apply(t, CONSUMER_GIVE_UP, "a", 0), CONSUMER_DONE);
    assert_true(consumer_table_find(t, "a")->is_given_up);
    assert_int_equal(consumer_table_dropped_seq(t), 50);
    /* its next record is gone, so a repeated commit does not help */
    assert_int_equal(apply(t, CONSUMER_MOVE, "a", 10), CONSUMER_DONE);
    assert_true(consumer_table_find(t, "a")->is_given_up);
    assert_int_equal(apply(t, CONSUMER_MOVE, "a", 51), CONSUMER_DONE);
    assert_false(consumer_table_find(t, "a")->is_given_up);
    assert_int_equal(consumer_table_limit(t), 50);
    consumer_table_free(t);
}

static void the_deleted_consumer_is_returned(void **state) {
    (void)state;
    struct consumer_table *t = consumer_table_new();
    struct consumer_record record = change(CONSUMER_DELETE, "b", 0);
    struct consumer result;
    assert_int_equal(apply(t, CONSUMER_CREATE, "c", 3), CONSUMER_DONE);
    assert_int_equal(apply(t, CONSUMER_CREATE, "a", 1), CONSUMER_DONE);
    assert_int_equal(apply(t, CONSUMER_CREATE, "b", 2), CONSUMER_DONE);
    assert_string_equal(consumer_table_at(t, 1)->name, "b"); /* in the order of the names */
    assert_int_equal(consumer_table_apply(t, &record, &result), CONSUMER_DONE);
    assert_string_equal(result.name, "b");
    assert_int_equal(result.next_seq, 2);
    assert_string_equal(consumer_table_at(t, 0)->name, "a");
    assert_string_equal(consumer_table_at(t, 1)->name, "c");
    assert_null(consumer_table_at(t, 2));
    consumer_table_free(t);
}

static void there_are_at_most_1024_consumers(void **state) {
    (void)state;
    struct consumer_table *t = consumer_table_new();
    char name[16];
    assert_int_equal(REPLOG_MAX_NAMES, 1024);
    for (unsigned i = 0; i < REPLOG_MAX_NAMES; i++) {
        (void)snprintf(name, sizeof name, "%u", i);
        assert_int_equal(apply(t, CONSUMER_CREATE, name, 5), CONSUMER_DONE);
    }
    assert_int_equal(apply(t, CONSUMER_CREATE, "one-more", 5), CONSUMER_TOO_MANY);
    assert_int_equal(apply(t, CONSUMER_CREATE, "7", 5), CONSUMER_DONE); /* it exists */
    assert_int_equal(apply(t, CONSUMER_DELETE, "7", 0), CONSUMER_DONE);
    assert_int_equal(apply(t, CONSUMER_CREATE, "one-more", 5), CONSUMER_DONE);
    assert_int_equal(consumer_table_count(t), REPLOG_MAX_NAMES);
    consumer_table_free(t);
}

static void a_copy_changes_by_itself(void **state) {
    (void)state;
    struct consumer_table *t = consumer_table_new();
    assert_int_equal(hold(t, "a", 10), CONSUMER_DONE);
    checkpoint(t, 100, 100);
    struct consumer_table *copy = consumer_table_copy(t);
    assert_int_equal(apply(copy, CONSUMER_MOVE, "a", 50), CONSUMER_DONE);
    assert_int_equal(hold(copy, "b", 60), CONSUMER_DONE);
    assert_int_equal(consumer_table_dropped_seq(copy), 49);
    assert_int_equal(consumer_table_dropped_seq(t), 9);
    assert_int_equal(consumer_table_count(t), 1);
    consumer_table_free(t);
    consumer_table_free(copy);
}

/* ---- A restart */

static void assert_same(const struct consumer_table *a, const struct consumer_table *b) {
    assert_int_equal(consumer_table_count(a), consumer_table_count(b));
    for (size_t i = 0; i < consumer_table_count(a); i++) {
        const struct consumer *x = consumer_table_at(a, i), *y = consumer_table_at(b, i);
        assert_string_equal(x->name, y->name);
        assert_int_equal(x->next_seq, y->next_seq);
        assert_int_equal(x->hold_limit_bytes, y->hold_limit_bytes);
        assert_true(x->holds == y->holds && x->is_given_up == y->is_given_up);
    }
    assert_int_equal(consumer_table_dropped_seq(a), consumer_table_dropped_seq(b));
    assert_int_equal(consumer_table_limit(a), consumer_table_limit(b));
}

/* Returns the table that a member has after a restart. Its store has the consumers and the last
 * CHECKPOINT. */
static struct consumer_table *restarted(struct consumer_table *t,
                                        const struct checkpoint_record *last) {
    struct consumer_table *loaded = consumer_table_new();
    for (size_t i = consumer_table_count(t); i-- > 0;)
        assert_true(consumer_table_load(loaded, consumer_table_at(t, i)));
    consumer_table_checkpoint(loaded, last);
    consumer_table_free(t);
    return loaded;
}

static struct consumer_record random_change(uint64_t *rng, uint64_t seq) {
    char name[] = {(char)('a' + rng_next(rng) % 5), '\0'};
    enum consumer_change what = (enum consumer_change)rng_between(rng, 1, 5);
    struct consumer_record record = change(what, name, rng_between(rng, seq / 2 + 1, seq));
    if (what == CONSUMER_CREATE && rng_next(rng) % 4 == 0) record.consumer.next_seq = 0;
    record.consumer.holds = rng_next(rng) % 4 != 0;
    return record;
}

static void fold_and_restart(uint64_t seed) {
    uint64_t rng = seed, dropped_seq = 0;
    struct consumer_table *all = consumer_table_new(), *other = consumer_table_new();
    struct checkpoint_record last = {0};
    for (uint64_t seq = 1; seq < 400; seq++) {
        if (rng_next(&rng) % 4 == 0) {
            last.safe_seq = rng_between(&rng, last.safe_seq, seq);
            last.drop_upto = rng_between(&rng, last.drop_upto, seq);
            consumer_table_checkpoint(all, &last);
            consumer_table_checkpoint(other, &last);
        } else {
            struct consumer_record record = random_change(&rng, seq);
            struct consumer a, b;
            assert_int_equal(consumer_table_apply(all, &record, &a),
                             consumer_table_apply(other, &record, &b));
            assert_true(a.next_seq == b.next_seq && a.is_given_up == b.is_given_up);
        }
        assert_same(all, other);
        assert_true(consumer_table_dropped_seq(all) >= dropped_seq);
        dropped_seq = consumer_table_dropped_seq(all);
        assert_true(dropped_seq <= consumer_table_limit(all));
        if (rng_next(&rng) % 8 == 0) other = restarted(other, &last);
    }
    consumer_table_free(all);
    consumer_table_free(other);
}

static void a_restart_changes_nothing(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 200; seed++) fold_and_restart(seed);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_existing_consumer_is_left_as_it_is),
        cmocka_unit_test(a_consumer_begins_at_the_first_record),
        cmocka_unit_test(a_dropped_position_is_rejected),
        cmocka_unit_test(only_a_seek_goes_back),
        cmocka_unit_test(an_unknown_consumer_is_only_created),
        cmocka_unit_test(the_log_is_dropped_up_to_the_lowest_limit),
        cmocka_unit_test(a_consumer_that_is_given_up_holds_nothing),
        cmocka_unit_test(the_deleted_consumer_is_returned),
        cmocka_unit_test(there_are_at_most_1024_consumers),
        cmocka_unit_test(a_copy_changes_by_itself),
        cmocka_unit_test(a_restart_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
