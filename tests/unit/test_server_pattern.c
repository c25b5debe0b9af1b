/* Tests the patterns of subscriptions. tests/cluster/test_kafka_patterns.py compares random ones
 * with RE2J. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "record/topic_names.h"
#include "replog/limits.h"
#include "server/kafka/patterns/pattern.h"

/* Returns the status of the compilation, or else of the match. */
static replog_status try(const char *text, const char *name) {
    struct pattern *p;
    replog_error err;
    replog_status status = pattern_new(slice_of_text(text), &p, &err);
    if (!status) status = pattern_match(p, slice_of_text(name), &(size_t){0}, &err);
    pattern_free(p);
    return status;
}

/* Returns a text that the next call replaces. */
static const char *repeated(const char *part, size_t n, const char *end) {
    static char text[INT16_MAX + 1];
    char *at = text;
    assert_true(n * strlen(part) + strlen(end) < sizeof text);
    while (n-- > 0) at = stpcpy(at, part);
    (void)stpcpy(at, end);
    return text;
}

static void patterns_have_the_meaning_of_re2j(void **state) {
    static const char *const rows[][3] = {
        /* a pattern, a match, and another name */
        {"[\\w-.]+", "a-b.c", NULL},
        {"[\\d-_]+", "1-_", "A"},
        {"^*.orders", "xorders", "orders"},
        {"^(\\w+\\.?)+\\.events", "a.b.events", "payment_notifications"},
        {"a|ab|", "ab", "abc"},
        {"a(?i)b|c", "C", "Ab"},
        {"(a(?i)b)c", "aBc", "aBC"},
        {"a(?i)*", "aa", "A"},
        {"(?i)\\p{Lu}\xe2\x84\xaa", "ak", "1k"},
        {"(?i)[[:^lower:]]", "1", "A"},
        {"\\x{100}?\\141\\Q.\\E+", "a..", "ab"},
        {"a\\b.\\B.", "a.-", "ab-"},
        {"(?P<n>a{2,3}){2}", "aaaaa", "aaa"},
        {"(?<n>a|b)(?<m>c)", "bc", "nac"},
        {"[(?<n>]\\Q(?<n>\\E?|[[:digit:](?<m>]|\\(?<k>|(?<x>y)", "m", "k"},
        {"\\pL{1,40}\\d{0,249}", "orders1", "1"}};
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        if (try(rows[i][0], rows[i][1]) != REPLOG_OK) fail_msg("%s has no match", rows[i][0]);
        if (rows[i][2]) assert_int_equal(try(rows[i][0], rows[i][2]), REPLOG_NOT_FOUND);
    }
}

static void counts_are_exact_up_to_the_longest_name(void **state) {
    const char *name = repeated("a", TOPICS_MAX_NAME_BYTES, "");
    (void)state;
    assert_int_equal(try("a{122}", name), REPLOG_OK);
    assert_int_equal(try("a{0,122}", name), REPLOG_OK);
    assert_int_equal(try("a{0,121}", name), REPLOG_NOT_FOUND);
    assert_int_equal(try("a{123,}", name), REPLOG_NOT_FOUND);
}

static void invalid_and_excessive_patterns_are_refused(void **state) {
    static const char *const texts[] = {"(",        ")",         "*a",
                                        "[a",       "[b-a]",     "a{2,1}",
                                        "\\",       "\\p{Nope}", "(((a|b){99}){99}){99}",
                                        "(?!a).*",  "(?<!a)b",   "(a)\\1",
                                        "a++",      "\\pL{200}", "(?<n>?i)a",
                                        "(?<n>?:a)"};
    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        assert_int_equal(try(texts[i], "a"), REPLOG_INVALID_ARGUMENT);
    assert_int_equal(try(repeated("(", INT16_MAX, ""), "a"), REPLOG_INVALID_ARGUMENT);
    assert_int_equal(try(repeated("((a{99}){99}){0}", 2000, "a"), "a"), REPLOG_INVALID_ARGUMENT);
    assert_int_equal(try(repeated("|", INT16_MAX - 1, "a"), "a"), REPLOG_OK);
}

static void what_the_parser_would_expand_is_refused_before(void **state) {
    static const char *const parts[] = {"(a{0,1000}){0}", "(\\pL){0}"}; /* their program is empty */
    (void)state;
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        assert_int_equal(try(repeated(parts[i], 20, "a"), "a"), REPLOG_OK);
        assert_int_equal(try(repeated(parts[i], 2000, "a"), "a"), REPLOG_INVALID_ARGUMENT);
    }
}

static void nested_repetitions_need_no_backtracking(void **state) {
    (void)state;
    assert_int_equal(try("((a*)*|a+)*b", repeated("a", TOPICS_MAX_NAME_BYTES, "")),
                     REPLOG_NOT_FOUND);
}

/* Returns the first error among as many names as a cluster can have. */
static replog_status match_all(const char *text, size_t *n_steps) {
    struct pattern *p;
    replog_status status = pattern_new(slice_of_text(text), &p, NULL);
    assert_int_equal(status, REPLOG_OK);
    const struct slice name = slice_of_text(repeated("a", TOPICS_MAX_NAME_BYTES, ""));
    for (size_t i = 0; i < REPLOG_MAX_LOGS && !status; i++)
        status = pattern_match(p, name, n_steps, NULL);
    pattern_free(p);
    return status;
}

static void the_work_for_all_names_is_bounded(void **state) {
    size_t n_steps = 0;
    (void)state;
    assert_int_equal(match_all("(\\w+\\.?)+|.*\\.events", &n_steps), REPLOG_OK);
    assert_true(n_steps > (size_t)REPLOG_MAX_LOGS * TOPICS_MAX_NAME_BYTES);
    assert_int_equal(match_all("a*|b\\pL{10}", &n_steps), REPLOG_OUT_OF_RANGE);
    assert_int_equal(match_all("a*|b\\pL{10}", NULL), REPLOG_OK);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(patterns_have_the_meaning_of_re2j),
        cmocka_unit_test(counts_are_exact_up_to_the_longest_name),
        cmocka_unit_test(invalid_and_excessive_patterns_are_refused),
        cmocka_unit_test(what_the_parser_would_expand_is_refused_before),
        cmocka_unit_test(nested_repetitions_need_no_backtracking),
        cmocka_unit_test(the_work_for_all_names_is_bounded)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
