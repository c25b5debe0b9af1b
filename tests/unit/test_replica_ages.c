/* Tests the ages of records, which decide what the retention by time drops. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "base/clock.h"
#include "state/tables/ages.h"

enum { HOUR_MS = 3600 * 1000 };

static void check_order(const struct ages *a) {
    for (unsigned i = 1; i < a->n; i++) {
        assert_true(a->points[i - 1].seq < a->points[i].seq);
        assert_true(a->points[i - 1].since_ms < a->points[i].since_ms);
    }
}

/* A member that receives an old log does not take it for a new one. */
static void the_notes_of_a_leader_are_taken_over(void **state) {
    (void)state;
    struct ages leader = {0}, other = {0};
    for (uint64_t s = 1; s <= 7200; s++) ages_note(&leader, s, s * 1000);
    uint64_t now_ms = 7200 * 1000, others_ms = 77; /* each process has its own clock */
    ages_note(&other, 7200, others_ms);
    assert_int_equal(ages_find(&other, HOUR_MS, others_ms), 0);
    for (unsigned i = leader.n; i-- > 0;)
        ages_learn(&other, leader.points[i].seq, now_ms - (uint64_t)leader.points[i].since_ms,
                   others_ms);
    check_order(&other);
    assert_int_equal(ages_find(&other, HOUR_MS, others_ms), ages_find(&leader, HOUR_MS, now_ms));
}

static void a_file_keeps_the_ages_and_not_the_time_between(void **state) {
    (void)state;
    struct ages a = {0}, again = {0};
    struct buffer file = {0};
    for (uint64_t s = 1; s <= 4000; s++) ages_note(&a, s, s * 1000);
    ages_encode(&a, 4000 * 1000, &file);
    assert_true(ages_decode(&again, (struct slice){file.data, file.size_bytes}, 9));
    for (uint64_t age_ms = 0; age_ms < 4000 * 1000; age_ms += 1000)
        assert_int_equal(ages_find(&again, age_ms, 9), ages_find(&a, age_ms, 4000 * 1000));
    for (size_t i = 0; i < file.size_bytes; i++) { /* no damaged byte is accepted */
        struct ages damaged = {0};
        file.data[i] ^= 1;
        assert_false(ages_decode(&damaged, (struct slice){file.data, file.size_bytes}, 9));
        assert_false(ages_decode(&damaged, (struct slice){file.data, i}, 9));
        file.data[i] ^= 1;
    }
    buffer_free(&file);
}

/* A leader repeats its notes, and a full list must keep them. */
static void repeated_notes_change_nothing(void **state) {
    (void)state;
    struct ages a = {0};
    for (uint64_t i = 1; i <= AGES_MAX_POINTS; i++) ages_learn(&a, i, 0, i * 1000);
    uint64_t n_changes = a.n_changes;
    for (uint64_t i = 1; i <= AGES_MAX_POINTS; i++) ages_learn(&a, i, 0, i * 1000);
    assert_int_equal(a.n, AGES_MAX_POINTS);
    assert_int_equal(a.n_changes, n_changes);
}

/* Whatever is learned in which order, no record is taken for older than somebody said. */
static void random_notes_never_make_a_record_older(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 300; seed++) {
        uint64_t rng = seed, now_ms = 1000000, born_ms[101] = {0};
        struct ages a = {0};
        for (int i = 0; i < 300; i++) {
            uint64_t seq = rng_between(&rng, 1, 100), age_ms = rng_between(&rng, 0, 500000);
            now_ms += rng_between(&rng, 0, 100);
            ages_learn(&a, seq, age_ms, now_ms);
            for (uint64_t s = 1; s <= seq; s++)
                if (!born_ms[s] || born_ms[s] > now_ms - age_ms) born_ms[s] = now_ms - age_ms;
            check_order(&a);
            uint64_t limit_ms = rng_between(&rng, 0, 500000), old_seq;
            old_seq = ages_find(&a, limit_ms, now_ms);
            if (old_seq) assert_true(now_ms - born_ms[old_seq] >= limit_ms);
        }
    }
}

/* One record a second, for two weeks. */
static void notes_serve_all_ages_at_once(void **state) {
    (void)state;
    struct ages a = {0}, loaded = {0};
    struct buffer file = {0};
    const uint64_t last = (uint64_t)14 * 24 * 3600;
    for (uint64_t s = 1; s <= last; s += 1 + (last - s) / 5000) ages_note(&a, s, 1000 * s);
    check_order(&a);
    assert_in_range(a.n, 64, AGES_MAX_POINTS / 2);
    ages_encode(&a, 1000 * last, &file);
    assert_true(ages_decode(&loaded, (struct slice){file.data, file.size_bytes}, 0));
    for (uint64_t age = 1; age < last / 2; age += 1 + age / 10) {
        uint64_t found = ages_find(&a, 1000 * age, 1000 * last);
        assert_in_range(last - found, age, age + age / 8 + 1);
        assert_int_equal(ages_find(&loaded, 1000 * age, 0), found);
    }
    assert_int_equal(ages_find(&a, UINT64_MAX, 1000 * last), 0);
    buffer_free(&file);
}

/* Seq N was appended N minutes after 1970. A backup has the blocks of one log after the other. */
static void timestamps_in_any_order_give_all_ages(void **state) {
    (void)state;
    enum { N_LOGS = 7, LAST_SEQ = 100000, MINUTE_MS = 60000 };
    struct ages a = {0};
    for (uint64_t log = 1; log <= N_LOGS; log++)
        for (uint64_t seq = log; seq <= LAST_SEQ; seq += N_LOGS)
            ages_note_stamp(&a, seq, seq * MINUTE_MS * 1000);
    for (uint64_t age = 1; age < LAST_SEQ / 2; age++) {
        uint64_t seq = ages_find(&a, age * MINUTE_MS, (uint64_t)LAST_SEQ * MINUTE_MS);
        assert_in_range(LAST_SEQ - seq, age, age + age / 8 + 2);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_notes_of_a_leader_are_taken_over),
        cmocka_unit_test(a_file_keeps_the_ages_and_not_the_time_between),
        cmocka_unit_test(notes_serve_all_ages_at_once),
        cmocka_unit_test(timestamps_in_any_order_give_all_ages),
        cmocka_unit_test(repeated_notes_change_nothing),
        cmocka_unit_test(random_notes_never_make_a_record_older),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
