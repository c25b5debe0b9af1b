/* Tests src/rpc/admission.c: which connections a server keeps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "rpc/admission.h"

enum { LIMIT = 3, MANY = ADMISSION_MAX_PRIVILEGED + ADMISSION_FEWEST_NEW + 100 };

static struct admission a;
static struct admission_entry entries[MANY];
static struct admission_entry *replaced;

static int set_up(void **state) {
    (void)state;
    static const struct admission empty;
    a = empty;
    a.members[false].limit = LIMIT;
    a.members[true].limit = ADMISSION_MAX_PRIVILEGED;
    for (int i = 0; i < MANY; i++) entries[i] = (struct admission_entry){0};
    return 0;
}

/* Adds a connection, and begins a call on it. */
static bool enter(int i, bool is_privileged) {
    assert_null(admission_add(&a, &entries[i], 1000));
    return admission_begin(&a, &entries[i], is_privileged ? ADMISSION_PRIVILEGED : ADMISSION_CLIENT,
                           &replaced);
}

static void test_the_longest_idle_client_makes_room(void **state) {
    (void)state;
    for (int i = 0; i < LIMIT; i++) assert_true(enter(i, false));
    admission_end(&a, &entries[1]);
    admission_end(&a, &entries[0]);
    assert_true(enter(LIMIT, false));
    assert_ptr_equal(replaced, &entries[1]);
    assert_false(
        admission_begin(&a, &entries[1], ADMISSION_CLIENT, &replaced)); /* it is being closed */
    assert_int_equal(entries[1].state, ADMISSION_NONE);
    assert_true(
        admission_begin(&a, &entries[0], ADMISSION_CLIENT, &replaced)); /* keeps its own place */
    assert_null(replaced);
    assert_int_equal(admission_count(&a), LIMIT);
}

static void test_busy_clients_stay(void **state) {
    (void)state;
    for (int i = 0; i < LIMIT; i++) assert_true(enter(i, false));
    assert_false(enter(LIMIT, false));
    assert_null(replaced);
    assert_int_equal(entries[LIMIT].state, ADMISSION_NEW); /* it may try again */
    admission_remove(&a, &entries[0]);
    assert_true(admission_begin(&a, &entries[LIMIT], ADMISSION_CLIENT, &replaced));
}

static void test_members_do_not_count(void **state) {
    (void)state;
    for (int i = 0; i < LIMIT; i++) assert_true(enter(i, false));
    assert_true(enter(LIMIT, true));
    assert_true(admission_begin(&a, &entries[0], ADMISSION_PRIVILEGED,
                                &replaced)); /* a client becomes one */
    assert_true(enter(LIMIT + 1, false));
    assert_null(replaced);
    admission_end(&a, &entries[0]);
    assert_true(admission_begin(&a, &entries[0], ADMISSION_CLIENT, &replaced));
    assert_true(entries[0].is_privileged);
    assert_int_equal(admission_privileged(&a), 2);
}

static void test_too_many_members_count_as_clients(void **state) {
    (void)state;
    for (int i = 0; i < ADMISSION_MAX_PRIVILEGED + LIMIT; i++) assert_true(enter(i, true));
    assert_int_equal(admission_privileged(&a), ADMISSION_MAX_PRIVILEGED);
    assert_false(enter(ADMISSION_MAX_PRIVILEGED + LIMIT, true));
    admission_end(&a, &entries[7]);
    assert_true(enter(ADMISSION_MAX_PRIVILEGED + LIMIT + 1, true));
    assert_ptr_equal(replaced, &entries[7]);
}

static void test_new_connections_are_paced(void **state) {
    (void)state;
    for (int i = 0; i < ADMISSION_FEWEST_NEW; i++) {
        assert_int_equal(admission_pause_ms(&a, 1000), 0);
        assert_null(admission_add(&a, &entries[i], 1000));
    }
    assert_in_range(admission_pause_ms(&a, 1100), ADMISSION_NEW_MS - 100, ADMISSION_NEW_MS);
    assert_int_equal(admission_pause_ms(&a, 1000 + ADMISSION_NEW_MS), 0);
    assert_ptr_equal(admission_add(&a, &entries[ADMISSION_FEWEST_NEW], 2000), &entries[0]);
    /* connections that have ended count, too */
    for (int i = 1; i <= ADMISSION_FEWEST_NEW; i++) admission_remove(&a, &entries[i]);
    assert_int_equal(admission_count(&a), 0);
    for (int i = 1; i < ADMISSION_FEWEST_NEW; i++) (void)admission_add(&a, &entries[i], 2000);
    assert_true(admission_pause_ms(&a, 2000) > 0);
}

static void test_connections_that_make_a_call_are_not_paced(void **state) {
    (void)state;
    a.members[false].limit = MANY;
    for (int i = 0; i < MANY; i++) {
        assert_true(enter(i, false));
        assert_int_equal(admission_pause_ms(&a, 1000), 0);
    }
}

static void test_new_connections_may_use_free_places(void **state) {
    (void)state;
    enum { LENT = 10, N = ADMISSION_FEWEST_NEW + LENT };
    a.members[false].limit = N;
    for (int i = 0; i < N; i++) assert_null(admission_add(&a, &entries[i], 1000));
    assert_true(admission_begin(&a, &entries[0], ADMISSION_CLIENT, &replaced));
    assert_ptr_equal(admission_add(&a, &entries[N], 2000), &entries[1]);
}

static void test_readers_leave_room_for_others(void **state) {
    (void)state;
    a.members[false].limit = 16;
    for (int i = 0; i < 16; i++) {
        assert_null(admission_add(&a, &entries[i], 1000));
        assert_int_equal(admission_begin(&a, &entries[i], ADMISSION_READER, &replaced), i < 14);
    }
    assert_true(admission_begin(&a, &entries[14], ADMISSION_CLIENT, &replaced));
    admission_end(&a, &entries[14]);
    assert_false(admission_begin(&a, &entries[14], ADMISSION_READER, &replaced));
    assert_true(enter(16, true));
    assert_true(admission_begin(&a, &entries[16], ADMISSION_READER, &replaced));
}

static void test_a_lower_limit_closes_idle_clients(void **state) {
    (void)state;
    for (int i = 0; i < LIMIT; i++) assert_true(enter(i, false));
    admission_end(&a, &entries[2]);
    assert_null(admission_take_excess(&a));
    a.members[false].limit = 1;
    assert_ptr_equal(admission_take_excess(&a), &entries[2]);
    assert_null(admission_take_excess(&a)); /* the others have open calls */
}

int main(void) {
#define T(f) cmocka_unit_test_setup(f, set_up)
    static const struct CMUnitTest tests[] = {T(test_the_longest_idle_client_makes_room),
                                              T(test_busy_clients_stay),
                                              T(test_members_do_not_count),
                                              T(test_too_many_members_count_as_clients),
                                              T(test_new_connections_are_paced),
                                              T(test_connections_that_make_a_call_are_not_paced),
                                              T(test_new_connections_may_use_free_places),
                                              T(test_readers_leave_room_for_others),
                                              T(test_a_lower_limit_closes_idle_clients)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
