/* Tests the index of the keys that the newest records have written: what it finds, and which
 * records it may forget. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "core/requests/recent_keys.h"

enum { TABLE_RECORDS = 16, MAX_RECORDS = RECENT_KEYS_TABLES * TABLE_RECORDS };

static struct slice text(const char *s) {
    return (struct slice){(const uint8_t *)s, strlen(s)};
}

static bool add(struct recent_keys *r, uint64_t seq, replog_op op, const char *key) {
    replog_record record = {
        .seq = seq, .op = op, .key = (const uint8_t *)key, .key_bytes = strlen(key)};
    bool ok = recent_keys_add(r, 0, &record, 0);
    recent_keys_cover(r, seq);
    return ok;
}

static bool add_number(struct recent_keys *r, uint64_t seq, uint64_t number) {
    char key[24];
    (void)snprintf(key, sizeof key, "%llu", (unsigned long long)number);
    return add(r, seq, REPLOG_OP_PUT, key);
}

/* Returns the seq of the key; 0: it was deleted; UINT64_MAX: it is not in the index. */
static uint64_t find(const struct recent_keys *r, const char *key) {
    struct key_version found;
    return recent_keys_find(r, 0, text(key), &found) ? found.seq : UINT64_MAX;
}

static uint64_t find_number(const struct recent_keys *r, uint64_t number) {
    char key[24];
    (void)snprintf(key, sizeof key, "%llu", (unsigned long long)number);
    return find(r, key);
}

static void the_last_record_of_a_key_is_found(void **state) {
    (void)state;
    struct recent_keys *r = recent_keys_new(4, TABLE_RECORDS, 1);
    assert_true(recent_keys_begin_seq(r) == 4 && recent_keys_end_seq(r) == 4);
    assert_int_equal(find(r, "a"), UINT64_MAX);
    assert_true(add(r, 5, REPLOG_OP_PUT, "a"));
    assert_true(add(r, 6, REPLOG_OP_PUT, "b"));
    assert_int_equal(find(r, "a"), 5);
    assert_true(add(r, 7, REPLOG_OP_PUT, "a"));
    assert_int_equal(find(r, "a"), 7);
    assert_true(add(r, 8, REPLOG_OP_DELETE, "a"));
    assert_int_equal(find(r, "a"), 0);
    assert_int_equal(find(r, "b"), 6);
    assert_true(add(r, 9, REPLOG_OP_PUT, "a"));
    assert_int_equal(find(r, "a"), 9);
    assert_true(recent_keys_begin_seq(r) == 4 && recent_keys_end_seq(r) == 9);
    recent_keys_free(r);
}

static void records_without_a_key_are_covered_only(void **state) {
    (void)state;
    struct recent_keys *r = recent_keys_new(0, TABLE_RECORDS, 1);
    for (uint64_t seq = 1; seq <= 2 * MAX_RECORDS; seq++)
        assert_true(add(r, seq, REPLOG_OP_PUT, ""));
    assert_int_equal(find(r, ""), UINT64_MAX);
    assert_int_equal(recent_keys_end_seq(r), 2 * MAX_RECORDS);
    recent_keys_free(r);
}

static void needed_records_are_never_forgotten(void **state) {
    (void)state;
    struct recent_keys *r = recent_keys_new(0, TABLE_RECORDS, 1);
    uint64_t seq = 0;
    while (seq < 2 * TABLE_RECORDS) {
        assert_true(add_number(r, seq + 1, seq + 1));
        recent_keys_release(r, 0); /* the old table is empty, and can be replaced once */
        seq++;
    }
    uint64_t begin_seq = recent_keys_begin_seq(r);
    assert_int_equal(begin_seq, 0);
    for (uint64_t i = 1; i <= seq; i++) assert_int_equal(find_number(r, i), i);
    /* Records up to TABLE_RECORDS are in the old table. */
    recent_keys_release(r, TABLE_RECORDS - 1);
    assert_int_equal(recent_keys_begin_seq(r), 0);
    recent_keys_release(r, TABLE_RECORDS);
    assert_int_equal(recent_keys_begin_seq(r), TABLE_RECORDS);
    assert_int_equal(find_number(r, TABLE_RECORDS), UINT64_MAX);
    assert_int_equal(find_number(r, TABLE_RECORDS + 1), TABLE_RECORDS + 1);
    recent_keys_free(r);
}

static void a_full_index_takes_no_more_records(void **state) {
    (void)state;
    struct recent_keys *r = recent_keys_new(0, TABLE_RECORDS, 1);
    for (uint64_t seq = 1; seq <= MAX_RECORDS; seq++) assert_true(add_number(r, seq, seq));
    assert_false(add_number(r, MAX_RECORDS + 1, 1));
    recent_keys_free(r);
}

/* Most of these keys share their first slot with others. */
static void many_keys_are_told_apart(void **state) {
    (void)state;
    enum { MANY = 100000 };
    struct recent_keys *r = recent_keys_new(0, MANY, 7);
    for (uint64_t i = 1; i <= MANY; i++) assert_true(add_number(r, i, i));
    for (uint64_t i = 1; i <= MANY; i++) assert_int_equal(find_number(r, i), i);
    for (uint64_t i = MANY + 1; i <= 2 * MANY; i++) assert_int_equal(find_number(r, i), UINT64_MAX);
    recent_keys_free(r);
}

/* ---- Comparison with a model that keeps the last record of each key */

enum { MODEL_KEYS = 60 };
struct model {
    uint64_t seq[MODEL_KEYS]; /* 0: never written */
    bool is_deleted[MODEL_KEYS];
};

/* A key that was written after begin_seq must be found. An older one may be found, too. */
static void compare(const struct recent_keys *r, const struct model *m) {
    for (uint64_t i = 0; i < MODEL_KEYS; i++) {
        uint64_t got = find_number(r, i);
        if (got != UINT64_MAX || m->seq[i] > recent_keys_begin_seq(r))
            assert_int_equal(got, m->is_deleted[i] ? 0 : m->seq[i]);
    }
}

static void the_index_agrees_with_a_model(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 100; seed++) {
        uint64_t rng = seed, needed_seq = 0;
        struct model m = {0};
        struct recent_keys *r = recent_keys_new(0, TABLE_RECORDS, seed);
        for (uint64_t seq = 1; seq < 1000; seq++) {
            uint64_t i = rng_next(&rng) % MODEL_KEYS;
            char key[24];
            (void)snprintf(key, sizeof key, "%u", (unsigned)i);
            m.seq[i] = seq;
            m.is_deleted[i] = rng_next(&rng) % 4 == 0;
            assert_true(add(r, seq, m.is_deleted[i] ? REPLOG_OP_DELETE : REPLOG_OP_PUT, key));
            if (seq - needed_seq > rng_next(&rng) % 80)
                needed_seq = rng_between(&rng, needed_seq, seq);
            recent_keys_release(r, needed_seq);
            assert_true(recent_keys_begin_seq(r) <= needed_seq);
            if (rng_next(&rng) % 8 == 0) compare(r, &m);
        }
        assert_true(recent_keys_begin_seq(r) > 0);
        recent_keys_free(r);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_last_record_of_a_key_is_found),
        cmocka_unit_test(records_without_a_key_are_covered_only),
        cmocka_unit_test(needed_records_are_never_forgotten),
        cmocka_unit_test(a_full_index_takes_no_more_records),
        cmocka_unit_test(many_keys_are_told_apart),
        cmocka_unit_test(the_index_agrees_with_a_model),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
