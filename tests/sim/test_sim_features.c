/* Tests that no search with 100 consecutive seeds can miss a feature of the simulator. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sim_features.h"

enum { WINDOW = 100, LEAST_RUNS = 4, N_SEEDS = 1000000 };

static void check_windows_from(uint64_t first) {
    unsigned runs[SIM_N_FEATURES] = {0};
    for (uint64_t i = 0; i < N_SEEDS; i++) {
        bool entering[SIM_N_FEATURES], leaving[SIM_N_FEATURES] = {0};
        sim_features_of(first + i, entering);
        if (i >= WINDOW) sim_features_of(first + i - WINDOW, leaving);
        for (unsigned feature = 0; feature < SIM_N_FEATURES; feature++) {
            runs[feature] = runs[feature] + entering[feature] - leaving[feature];
            if (i + 1 >= WINDOW && runs[feature] < LEAST_RUNS)
                fail_msg("feature %u is in %u of the seeds up to %ju", feature, runs[feature],
                         (uintmax_t)(first + i));
        }
    }
}

static void any_100_consecutive_seeds_use_each_feature(void **state) {
    (void)state;
    check_windows_from(0);
    check_windows_from(UINT32_MAX - N_SEEDS / 2);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(any_100_consecutive_seeds_use_each_feature)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
