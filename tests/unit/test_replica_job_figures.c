/* Tests which shared consumers the metrics report at a limit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replica/job_figures.h"

/* A second consumer has the other jobs of the cluster. */
static bool is_at_limit(uint64_t waiting, uint32_t open, uint32_t parked, uint32_t others) {
    struct consumer_figures both[] = {
        {.id = 1, .jobs = {.open = others, .parked = 2}},
        {.id = 2, .jobs = {.waiting = waiting, .open = open, .parked = parked}}};
    struct job_figures f = {.consumers = both, .n = 2};
    job_figures_complete(&f);
    assert_false(both[1].is_at_limit);
    return both[0].id == 2 && both[0].is_at_limit;
}

static void a_consumer_at_a_limit_comes_first(void **state) {
    (void)state;
    const uint32_t rest = REPLOG_MAX_CLUSTER_JOBS - REPLOG_MAX_OPEN_JOBS - 2;
    for (uint32_t less = 0; less < 2; less++) {
        assert_int_equal(is_at_limit(0, 0, REPLOG_MAX_PARKED_JOBS - less, 0), !less);
        assert_int_equal(is_at_limit(1, REPLOG_MAX_CONSUMER_JOBS - 1, 1 - less, 0), !less);
        assert_int_equal(is_at_limit(1 - less, REPLOG_MAX_CONSUMER_JOBS, 0, 0), !less);
        assert_int_equal(is_at_limit(1, REPLOG_MAX_OPEN_JOBS, 0, rest - less), !less);
        assert_int_equal(is_at_limit(1, REPLOG_MAX_OPEN_JOBS - less, 0, rest + 1), !less);
        assert_int_equal(is_at_limit(1, 1, REPLOG_MAX_OPEN_JOBS - 1 - less, rest + 1), !less);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_consumer_at_a_limit_comes_first),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
