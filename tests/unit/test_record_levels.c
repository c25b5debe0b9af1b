/* Tests the table of feature levels: the order of the rises, and its copy in the manual. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "record/levels.h"

#define MANUAL TEST_DATA_DIR "/../../../docs/operate/upgrades.md"

static void only_a_request_raises_a_level_on_demand(void **state) {
    (void)state;
    assert_int_equal(level_next(LEVEL_MEMBERS, 0), LEVEL_NAMES);
    assert_int_equal(level_next(LEVEL_NAMES, 0), LEVEL_PROOFS);
    for (uint32_t level = LEVEL_PROOFS; level < LEVEL_LAST; level++) {
        assert_int_equal(level_next(level, LEVEL_LAST), level + 1);
        if (level == LEVEL_LOGS) continue;
        assert_true(level_next(level, 0) > LEVEL_LAST);
        assert_true(level_next(level, level) > LEVEL_LAST);
    }
}

static void runs_follow_named_logs(void **state) {
    (void)state;
    assert_int_equal(level_next(LEVEL_LOGS, 0), LEVEL_RUNS);
    assert_int_equal(level_shortcut(LEVEL_LOGS, LEVEL_LOGS), LEVEL_RUNS);
    assert_int_equal(level_shortcut(LEVEL_LOGS, LEVEL_LAST), LEVEL_RUNS);
}

static void only_levels_on_demand_are_skipped(void **state) {
    (void)state;
    assert_int_equal(level_shortcut(LEVEL_PROOFS, LEVEL_LAST), LEVEL_PROOFS);
    assert_int_equal(level_shortcut(LEVEL_RUNS, LEVEL_LAST), LEVEL_RUNS);
    assert_int_equal(level_shortcut(LEVEL_WORK, LEVEL_TOPICS), LEVEL_TOPICS);
    assert_int_equal(level_shortcut(LEVEL_LAST + 1, 0), LEVEL_LAST + 1);
}

static void each_release_after_0_7_adds_one_level(void **state) {
    (void)state;
    for (uint32_t level = LEVEL_0_8; level <= LEVEL_LAST; level++)
        assert_string_not_equal(level_info(level)->since, level_info(level - 1)->since);
}

/* The manual begins at level 2, because versions without any level run at level 1. */
static void the_manual_has_the_table(void **state) {
    (void)state;
    static char text[1 << 16];
    FILE *file = fopen(MANUAL, "r");
    assert_non_null(file);
    text[fread(text, 1, sizeof text - 1, file)] = '\0';
    assert_int_equal(fclose(file), 0);
    const char *at = strstr(text, "\n| 2 | ");
    assert_non_null(at);
    at++;
    for (uint32_t level = LEVEL_NAMES; level <= LEVEL_LAST; level++) {
        const struct level *l = level_info(level);
        char row[1024];
        int minor_bytes = (int)(strrchr(l->since, '.') - l->since);
        (void)snprintf(row, sizeof row, "| %u | %.*s | %s | %s |\n", level, minor_bytes, l->since,
                       l->features, l->causes);
        if (strncmp(at, row, strlen(row)) != 0) fail_msg("upgrades.md needs this row:\n%s", row);
        at += strlen(row);
    }
    assert_int_not_equal(*at, '|');
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_a_request_raises_a_level_on_demand),
                                       cmocka_unit_test(runs_follow_named_logs),
                                       cmocka_unit_test(only_levels_on_demand_are_skipped),
                                       cmocka_unit_test(each_release_after_0_7_adds_one_level),
                                       cmocka_unit_test(the_manual_has_the_table)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
