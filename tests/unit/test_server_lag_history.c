/* Tests the lags that a member remembers for the status page. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/inventory/inventory.h"
#include "server/inventory/lag_history.h"

static void check_start(const struct lag_history *h, uint64_t id, uint64_t now_ms,
                        const char *text) {
    struct buffer out = {0};
    lag_history_json(h, id, now_ms, NULL, &out);
    assert_true(out.size_bytes >= strlen(text));
    assert_memory_equal(out.data, text, strlen(text));
    buffer_free(&out);
}

static void samples_follow_their_rows_for_half_an_hour(void **state) {
    struct lag_history h = {0};
    struct inventory_row rows[] = {{.id = 9}, {.id = 4, .lag = 7}};
    (void)state;
    lag_history_add(&h, rows, 1, sizeof *rows, 0);
    rows[0].lag = 1;
    lag_history_add(&h, rows, 2, sizeof *rows, 14999);
    lag_history_add(&h, rows, 2, sizeof *rows, 15000);
    check_start(&h, 9, 15000, "[[15000,0],[0,1]]");
    check_start(&h, 4, 15000, "[[0,7]]");
    for (rows[0].lag = 2; rows[0].lag <= 200; rows[0].lag++)
        lag_history_add(&h, rows, 1, sizeof *rows, rows[0].lag * LAG_HISTORY_STEP_MS);
    check_start(&h, 9, 3000000, "[[1785000,81],[1770000,82],");
    check_start(&h, 4, 3000000, "[]");
    lag_history_add(&h, rows, 0, sizeof *rows, 4000000);
    assert_null(h.series);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(samples_follow_their_rows_for_half_an_hour)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
