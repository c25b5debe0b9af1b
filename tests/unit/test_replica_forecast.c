/* Tests the prediction when a disk will be full. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "replica/workers/forecast.h"

enum { MINUTE_MS = 60000 };
static const uint64_t gib = 1 << 30;

static void a_disk_that_fills_steadily(void **state) {
    (void)state;
    struct forecast f = {0};
    uint64_t left_minutes = 3000;
    unsigned n_warnings = 0;
    for (uint64_t t = 0; left_minutes > 0; t++, left_minutes--) {
        forecast_note(&f, gib + left_minutes * (gib / 100), t * MINUTE_MS);
        forecast_note(&f, 7, t * MINUTE_MS + 5); /* too early: ignored */
        uint64_t minutes = forecast_minutes(&f, gib);
        if (t < 9) assert_true(minutes == UINT64_MAX);
        if (t >= 9) assert_true(minutes + 2 >= left_minutes && minutes <= left_minutes + 60);
        n_warnings += forecast_warns(&f, minutes);
    }
    assert_int_equal(n_warnings, 4);
}

/* The log grows and is trimmed in turn. */
static void a_sawtooth_is_no_trend(void **state) {
    (void)state;
    struct forecast f = {0};
    for (uint64_t t = 0; t < 5000; t++) {
        forecast_note(&f, 100 * gib - t % 5 * (gib / 16), t * MINUTE_MS);
        assert_false(forecast_warns(&f, forecast_minutes(&f, gib)));
    }
}

static void a_disk_that_is_emptied_can_warn_again(void **state) {
    (void)state;
    struct forecast f = {0};
    assert_true(forecast_warns(&f, 200));
    assert_false(forecast_warns(&f, 199));
    assert_true(forecast_warns(&f, 3));
    assert_false(forecast_warns(&f, 2000)); /* not enough to forget the warnings */
    assert_false(forecast_warns(&f, 200));
    assert_false(forecast_warns(&f, UINT64_MAX));
    assert_true(forecast_warns(&f, 200));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_disk_that_fills_steadily),
        cmocka_unit_test(a_sawtooth_is_no_trend),
        cmocka_unit_test(a_disk_that_is_emptied_can_warn_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
