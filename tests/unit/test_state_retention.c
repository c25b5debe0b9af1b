/* Tests the properties of the retention policy, for all combinations of some small numbers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "state/tables/retention.h"

enum { N_VALUES = 4, N_NUMBERS = 9, N_CASES = 2 << 2 * N_NUMBERS };
static const uint64_t values[N_VALUES] = {0, 1, 2, UINT64_MAX};

static struct retention_settings s;
static struct retention_facts f;

static struct retention_verdict decide_case(unsigned number) {
    uint64_t *numbers[N_NUMBERS] = {&s.retain_bytes, &s.retain_ms, &f.requested_seq,
                                    &f.size.limit,   &f.size.seq,  &f.age.limit,
                                    &f.age.seq,      &f.hold_seq,  &f.limit_seq};
    for (unsigned i = 0; i < N_NUMBERS; i++, number /= N_VALUES)
        *numbers[i] = values[number % N_VALUES];
    s.needs_both = number;
    return retention_decide(s, f);
}

/* Judges one record by the least size and age that the facts prove for it. */
static bool has_reason(uint64_t seq, enum retention_reason reason) {
    uint64_t bytes = seq <= f.size.seq ? f.size.limit : 0, ms = seq <= f.age.seq ? f.age.limit : 0;
    bool is_beyond = s.retain_bytes && bytes >= s.retain_bytes,
         is_old = s.retain_ms && ms >= s.retain_ms;
    if (reason == RETENTION_BY_SIZE) return is_beyond && !(s.needs_both && s.retain_ms);
    if (reason == RETENTION_BY_AGE) return is_old && !(s.needs_both && s.retain_bytes);
    return reason == RETENTION_BY_BOTH ? is_beyond && is_old : seq <= f.requested_seq;
}

static void a_record_goes_exactly_if_it_has_a_reason_and_no_hold(void **state) {
    (void)state;
    for (unsigned i = 0; i < N_CASES; i++) {
        struct retention_verdict v = decide_case(i);
        for (uint64_t seq = 1; seq <= 3; seq++) {
            bool should_go = false;
            for (int r = 0; r < RETENTION_N_REASONS; r++)
                should_go |= has_reason(seq, (enum retention_reason)r);
            assert_int_equal(seq <= v.wanted_seq, should_go);
            assert_int_equal(seq <= v.drop_seq,
                             should_go && seq <= f.hold_seq && seq <= f.limit_seq);
            assert_int_equal(has_reason(seq, v.reason), should_go);
        }
    }
}

static void a_higher_limit_never_drops_more(void **state) {
    (void)state;
    for (unsigned i = 0; i < N_CASES; i++) {
        uint64_t wanted_seq = decide_case(i).wanted_seq;
        struct retention_settings higher[] = {s, s, s};
        higher[0].retain_bytes += s.retain_bytes && s.retain_bytes < UINT64_MAX;
        higher[1].retain_ms += s.retain_ms && s.retain_ms < UINT64_MAX;
        higher[2].needs_both = true;
        for (unsigned k = 0; k < 3; k++)
            assert_true(retention_decide(higher[k], f).wanted_seq <= wanted_seq);
    }
}

static void measures_for_lower_limits_drop_nothing(void **state) {
    (void)state;
    for (unsigned i = 0; i < N_CASES; i++) {
        struct retention_verdict v = decide_case(i);
        if (f.size.limit < s.retain_bytes && f.age.limit < s.retain_ms)
            assert_int_equal(v.wanted_seq, f.requested_seq);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_record_goes_exactly_if_it_has_a_reason_and_no_hold),
        cmocka_unit_test(a_higher_limit_never_drops_more),
        cmocka_unit_test(measures_for_lower_limits_drop_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
