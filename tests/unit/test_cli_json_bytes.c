/* Tests how the command line writes bytes into JSON. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "client/cli/common/json_bytes.h"

static void base64_is_padded_and_quoted(void **state) {
    static const char *const cases[][2] = {{"", "\"\""},
                                           {"f", "\"Zg==\""},
                                           {"fo", "\"Zm8=\""},
                                           {"foo", "\"Zm9v\""},
                                           {"\xff\xfe\xfd", "\"//79\""}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct buffer b = {0};
        json_base64(&b, cases[i][0], strlen(cases[i][0]));
        buffer_u8(&b, 0);
        assert_string_equal((char *)b.data, cases[i][1]);
        buffer_free(&b);
    }
}

static void only_bytes_that_are_no_text_are_encoded(void **state) {
    struct buffer b = {0};
    (void)state;
    json_bytes_member(&b, "k", "k_b64", "ok", 2);
    json_bytes_member(&b, "v", "v_b64", "\xff", 1);
    buffer_u8(&b, 0);
    assert_string_equal((char *)b.data, "\"k\":\"ok\",\"v_b64\":\"/w==\"");
    buffer_free(&b);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(base64_is_padded_and_quoted),
                                       cmocka_unit_test(only_bytes_that_are_no_text_are_encoded)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
