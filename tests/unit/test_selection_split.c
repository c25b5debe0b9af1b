/* Tests how replog-import splits the pattern of --topics. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "client/kafka_import/selection.h"

static int compare_parts(const void *a, const void *b) {
    return strcmp(((const struct selection_part *)a)->pattern,
                  ((const struct selection_part *)b)->pattern);
}

static void each_part_has_its_name_or_prefix(void **state) {
    (void)state;
    static const char *const cases[][2] = {
        {"orders", "orders "},
        {"a|b.*|^c[.]d\\-e$", "c.d-e a b* "},
        {"a.b", "a* "},
        {"ab?|cd{2}|ef+", "a* c* e* "},
        {"(eu|us)\\.(?:a|b(1|2))", "eu.a eu.b1 eu.b2 us.a us.b1 us.b2 "},
        {"a(b|c)?", "a* "},
        {"a(|b)", "a ab "},
        {"a[|(]|b\\|c|d\\Q|\\E|e[]|]|f[[:digit:]|]", "a* b* d* e* f* "},
        {"ab(?i)c|d", "* "},
        {"a(?i:b|c)", "a* a* "},
        {"ab(?i)?", "a* "}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct selection s = {0};
        struct buffer found = {0};
        assert_int_equal(selection_split(&s, cases[i][0], NULL), REPLOG_OK);
        qsort(s.parts, s.n, sizeof *s.parts, compare_parts);
        for (size_t k = 0; k < s.n; k++)
            buffer_printf(&found, "%s%s ", s.parts[k].prefix, s.parts[k].is_name ? "" : "*");
        buffer_u8(&found, 0);
        assert_string_equal((const char *)found.data, cases[i][1]);
        buffer_free(&found);
        selection_free(&s);
    }
}

static void too_many_combinations_are_refused(void **state) {
    (void)state;
    struct selection s = {0};
    struct buffer pattern = {0};
    for (int i = 0; i < 40; i++) buffer_printf(&pattern, "(a|b)");
    buffer_u8(&pattern, 0);
    assert_int_equal(selection_split(&s, (const char *)pattern.data, NULL),
                     REPLOG_INVALID_ARGUMENT);
    buffer_free(&pattern);
    selection_free(&s);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_part_has_its_name_or_prefix),
                                       cmocka_unit_test(too_many_combinations_are_refused)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
