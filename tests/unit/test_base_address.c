/* Tests the parser of addresses: HOST:PORT and [IPV6]:PORT. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/parsers/address.h"

static void host_and_port_are_split(void **state) {
    (void)state;
    static const struct {
        const char *text, *host;
        uint16_t port;
    } good[] = {{"a:1", "a", 1},
                {"node-1.example.com:7401", "node-1.example.com", 7401},
                {"127.0.0.1:65535", "127.0.0.1", 65535},
                {"localhost:0", "localhost", 0},
                {"a:00080", "a", 80},
                {"[::]:7401", "::", 7401},
                {"[fe80::1%eth0]:7401", "fe80::1%eth0", 7401}};
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        struct address a;
        assert_true(address_parse(good[i].text, &a));
        assert_int_equal(a.host_bytes, strlen(good[i].host));
        assert_memory_equal(a.host, good[i].host, a.host_bytes);
        assert_int_equal(a.port, good[i].port);
    }
}

static void other_texts_are_rejected(void **state) {
    (void)state;
    static const char *const bad[] = {
        "",        ":",      "a",       "a:",           ":1",
        "a:b",     "a:1b",   "a:-1",    "a:+1",         "a: 1",
        "a:1 ",    "::1:80", "[]:1",    "[::1]",        "[::1]:",
        "[::1:80", "[::1]1", "a:65536", "a:4294967297", "a:18446744073709551617",
        "[x:1"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct address a;
        assert_false(address_parse(bad[i], &a));
    }
}

static void lists_lose_spaces_and_empty_entries(void **state) {
    (void)state;
    char list[] = " ,a:1 ,,\t[::1]:2,\r\n b:3,\n";
    assert_int_equal(address_list_clean(list, list, NULL), REPLOG_OK);
    assert_string_equal(list, "a:1,[::1]:2,b:3");
}

static void errors_name_the_cause(void **state) {
    (void)state;
    static char too_long[ADDRESS_MAX_BYTES + 2];
    memset(too_long, 'a', ADDRESS_MAX_BYTES - 2);
    memcpy(too_long + ADDRESS_MAX_BYTES - 2, ":12", 4);
    static const char *const cases[][2] = {{" , ", "empty"},
                                           {"a:1, b", "\"b\" has no port"},
                                           {"a:", "no port"},
                                           {"[::1]", "no port"},
                                           {"a:0", "1 to 65535"},
                                           {"a:65536", "1 to 65535"},
                                           {"a:1/", "1 to 65535"},
                                           {"grpc://a:1", "scheme"},
                                           {"::1", "brackets"},
                                           {"a:1 b:2", "commas"},
                                           {"a:1;b:2", "commas"},
                                           {":1", "host"},
                                           {"http://me:secret@a:1", "\"...@a:1\" has a user"},
                                           {too_long, "256 bytes, limit 255"}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char clean[sizeof too_long];
        replog_error err;
        assert_int_equal(address_list_clean(cases[i][0], clean, &err), REPLOG_INVALID_ARGUMENT);
        if (!strstr(err.text, cases[i][1])) fail_msg("%s", err.text);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(host_and_port_are_split),
        cmocka_unit_test(other_texts_are_rejected),
        cmocka_unit_test(lists_lose_spaces_and_empty_entries),
        cmocka_unit_test(errors_name_the_cause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
