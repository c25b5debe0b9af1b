/* Tests sizes, durations and times as people type them, and control characters as text. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/parsers/number.h"
#include "base/parsers/time_text.h"
#include "base/visible.h"

#define TEN_US  UINT64_C(1798279200000000) /* 2026-12-26T10:00:00Z */
#define HOUR_US UINT64_C(3600000000)

static replog_error err;

static void assert_refused(replog_status status, const char *text, const char *words) {
    if (status != REPLOG_INVALID_ARGUMENT) fail_msg("\"%s\" is accepted", text);
    if (!strstr(err.text, words)) fail_msg("\"%s\" does not contain \"%s\"", err.text, words);
}

static void quantities_have_their_value(void **state) {
    (void)state;
    static const struct {
        enum quantity_unit unit;
        const char *text;
        uint64_t value;
    } cases[] = {{UNIT_NONE, "18446744073709551615", UINT64_MAX},
                 {UNIT_BYTES, "010", 10},
                 {UNIT_BYTES, "1GiB", 1 << 30},
                 {UNIT_BYTES, "1gb", 1 << 30},
                 {UNIT_BYTES, "64 m", 64 << 20},
                 {UNIT_BYTES, "1.5G", 3 << 29},
                 {UNIT_BYTES, "1T", 1ull << 40},
                 {UNIT_BYTES, ".1K", 102},
                 {UNIT_BYTES, "17179869183G", 17179869183ull << 30},
                 {UNIT_BYTES, "16383.99999999999999999999P", UINT64_MAX},
                 {UNIT_MS, "7", 7},
                 {UNIT_MS, "7D", 604800000},
                 {UNIT_MS, "90m", 5400000},
                 {UNIT_MS, "1h 30min", 5400000},
                 {UNIT_MS, "0.25s", 250},
                 {UNIT_MS, "2 weeks", 1209600000},
                 {UNIT_MS, " 10 min\r\n", 600000},
                 {UNIT_MS, "1h0m0.000001s", 3600001},
                 {UNIT_MS, "1 hour, 2 minutes and 3 seconds", 3723000},
                 {UNIT_MS, "0:10:00", 600000},
                 {UNIT_MS, "2 days, 1:02:03.000400", 176523001},
                 {UNIT_MS, "PT1M", 60000},
                 {UNIT_MS, "P0Y0M1DT1H0.5S", 90000500},
                 {UNIT_MS, "P2W", 1209600000},
                 {UNIT_SECONDS, "7", 7},
                 {UNIT_SECONDS, "1.5m", 90},
                 {UNIT_DAYS, "48h", 2}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint64_t v;
        if (quantity_parse(cases[i].text, cases[i].unit, 0, UINT64_MAX, &v, &err))
            fail_msg("%s", err.text);
        assert_int_equal(v, cases[i].value);
    }
}

static void wrong_quantities_name_the_cause(void **state) {
    (void)state;
    static const struct {
        enum quantity_unit unit;
        const char *text, *words;
    } cases[] = {{UNIT_NONE, "1k", "only digits"},
                 {UNIT_NONE, ".5", "only digits"},
                 {UNIT_BYTES, "", "not a size from 1B to 1K"},
                 {UNIT_BYTES, "-1", "a sign"},
                 {UNIT_BYTES, "+1", "a sign"},
                 {UNIT_BYTES, "17179869184G", "too large"},
                 {UNIT_BYTES, "18446744073709551616", "too large"},
                 {UNIT_BYTES, "1,5G", "a comma"},
                 {UNIT_BYTES, "1.000", "a unit is missing"},
                 {UNIT_BYTES, "1 000", "a unit is missing"},
                 {UNIT_BYTES, "0.0001K", "fraction of a byte"},
                 {UNIT_BYTES, "1.5B", "fraction of a byte"},
                 {UNIT_BYTES, "1Gbit", "the units are"},
                 {UNIT_BYTES, "1K x", "text follows"},
                 {UNIT_BYTES, "1M1K", "text follows"},
                 {UNIT_BYTES, "0x10", "the units are"},
                 {UNIT_BYTES, "2K", "2K is not between 1B and 1K"},
                 {UNIT_MS, "1M", "or months"},
                 {UNIT_MS, "1:30", "hours or minutes"},
                 {UNIT_MS, "0:60:00", "H:MM:SS"},
                 {UNIT_MS, "1.5:00:00", "H:MM:SS"},
                 {UNIT_MS, "-1 day, 23:00:00", "a sign"},
                 {UNIT_MS, "1m,5s", "text follows"},
                 {UNIT_MS, "P1M", "differ in length"},
                 {UNIT_MS, "P1H", "PT1H30M"},
                 {UNIT_MS, "P1DT", "PT1H30M"},
                 {UNIT_MS, "2026-12-26", "a date"},
                 {UNIT_MS, "18446744073709551615.5ms", "too large"},
                 {UNIT_MS, "1y", "the units are"},
                 {UNIT_MS, "1h30", "a unit is missing"},
                 {UNIT_MS, "1s1h", "must be smaller"},
                 {UNIT_MS, "0.5ms", "fraction of a millisecond"},
                 {UNIT_MS, "1s18446744073709551615ms", "too large"},
                 {UNIT_SECONDS, "1500ms", "not a whole number of seconds"},
                 {UNIT_DAYS, "0", "0 days is not between 1d and 1024d"}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint64_t v = 5;
        assert_refused(quantity_parse(cases[i].text, cases[i].unit, 1, 1024, &v, &err),
                       cases[i].text, cases[i].words);
        assert_int_equal(v, 5);
    }
}

static void times_have_their_value(void **state) {
    (void)state;
    static const struct {
        const char *text;
        uint64_t us;
        enum time_doubt doubt;
    } cases[] = {{"2026-12-26T10:00:00Z", TEN_US, TIME_CERTAIN},
                 {"2026-12-26t9:59:60.000001999z", TEN_US + 1, TIME_CERTAIN},
                 {"2026-12-26 11:00:00 +0100", TEN_US, TIME_CERTAIN},
                 {"2026-12-26 04:30:00-05:30", TEN_US, TIME_CERTAIN},
                 {"2026-12-26 12:00+02", TEN_US, TIME_CERTAIN},
                 {" 2026-12-26 UTC ", TEN_US - 10 * HOUR_US, TIME_CERTAIN},
                 {"2026-12-26 11:00:00", TEN_US, TIME_LOCAL},
                 {"2026-12-26", TEN_US - 11 * HOUR_US, TIME_LOCAL},
                 {"2026-10-25 03:00", TEN_US - (62 * 24 + 8) * HOUR_US, TIME_LOCAL},
                 {"1969-01-01T00:00:00Z", 0, TIME_CERTAIN},
                 {"0", 0, TIME_CERTAIN},
                 {"1798279200.000003", TEN_US + 3, TIME_CERTAIN},
                 {"1798279200000", TEN_US, TIME_CERTAIN},
                 {"1798279200000007", TEN_US + 7, TIME_CERTAIN},
                 {"20261226", TEN_US - 11 * HOUR_US, TIME_LOCAL},
                 {"1798279200000.25", TEN_US + 250, TIME_CERTAIN},
                 {"2026-10-25 02:00 CEST", TEN_US - (62 * 24 + 10) * HOUR_US, TIME_CERTAIN},
                 {"2026-10-25 02:00 CET", TEN_US - (62 * 24 + 9) * HOUR_US, TIME_CERTAIN},
                 {"tomorrow 00:00 +14", TEN_US + 24 * HOUR_US, TIME_CERTAIN},
                 {"tomorrow at 12am +14", TEN_US + 24 * HOUR_US, TIME_CERTAIN},
                 {"@1800000000", UINT64_C(1800000000000000), TIME_CERTAIN},
                 {"-1h", TEN_US - HOUR_US, TIME_CERTAIN},
                 {"1:00:00 ago", TEN_US - HOUR_US, TIME_CERTAIN},
                 {"+1h", TEN_US + HOUR_US, TIME_CERTAIN},
                 {"in PT1H", TEN_US + HOUR_US, TIME_CERTAIN},
                 {"3600", HOUR_US, TIME_EARLY},
                 {"1h", TEN_US - HOUR_US, TIME_CERTAIN},
                 {"1.5 days ago", TEN_US - 36 * HOUR_US, TIME_CERTAIN},
                 {"now", TEN_US, TIME_CERTAIN}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint64_t us;
        enum time_doubt doubt;
        if (time_parse(cases[i].text, TEN_US, &us, &doubt, &err)) fail_msg("%s", err.text);
        assert_int_equal(us, cases[i].us);
        assert_int_equal(doubt, cases[i].doubt);
    }
}

static void the_forms_of_other_programs_mean_the_same_time(void **state) {
    (void)state;
    static const char *const forms[] = {
        "Sat Dec 26 11:00:00 CET 2026",
        "Sat 26 Dec 2026 10:00:00 AM UTC",
        "Sat Dec 26 07:00:00 -03 2026",
        "Sat Dec 26 11:00:00 2026 +0100",
        "Sat 2026-12-26 11:00:00 CET",
        "December 26, 2026, 11am",
        "2026-12-26 12:00 AM -10",
        "2026-12-26 12:00 PM +02",
        "Sat Dec 26 2026 11:00:00 GMT+0100 (Central European Standard Time)",
        "2026-12-26 05:00:00 -0500 EST m=+0.000012",
        "2026-12-26 07:00:00 -0300 -03",
        "2026-12-26T11:00+01:00[Europe/Berlin]",
        "2026-12-26T11+01:00",
        "2026-12-26T10:00:00,000000999+00:00",
        "\"2026-12-26T10:00:00Z\"\r\n",
        "2026/12/26 11:00",
        "20261226T100000Z",
        "20261226110000",
        "1798279200000000999",
        "today 11:00"};
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        uint64_t us;
        if (time_parse_due(forms[i], TEN_US + 5, &us, &(enum time_doubt){0}, &err))
            fail_msg("%s", err.text);
        if (us != TEN_US) fail_msg("%s means %s", forms[i], time_format(us).text);
    }
}

static void a_due_time_is_past_only_on_purpose(void **state) {
    (void)state;
    static const char *const past[] = {"0", "946684800", "1970-01-02", "20200101", "1h ago"};
    static const char *const unclear[] = {"1800", "0.5", "18.30", "20350231", "1h", "PT1H"};
    uint64_t us;
    enum time_doubt doubt;
    for (size_t i = 0; i < sizeof past / sizeof past[0]; i++)
        assert_true(!time_parse_due(past[i], TEN_US, &us, &doubt, &err) && us < TEN_US);
    for (size_t i = 0; i < sizeof unclear / sizeof unclear[0]; i++)
        assert_refused(time_parse_due(unclear[i], TEN_US, &us, &doubt, &err), unclear[i], "delay");
}

static void wrong_times_name_the_cause(void **state) {
    (void)state;
    static const char *const cases[][2] = {{"", "write it as"},
                                           {"yesterday", "write it as"},
                                           {"2026-02-29T00:00:00Z", "does not exist"},
                                           {"2026-13-01", "does not exist"},
                                           {"2026-12", "YYYY-MM-DD"},
                                           {"2026-12-2610:00", "YYYY-MM-DD"},
                                           {"01/02/2026", "ambiguous"},
                                           {"1.2.2026", "ambiguous"},
                                           {"26-12-26T10:00:00Z", "ambiguous"},
                                           {"10:00", "date is missing"},
                                           {"2026-12-26 10", "HH:MM"},
                                           {"2026-12-26-05:00", "a space"},
                                           {"2026-12-26 24:00", "up to 23"},
                                           {"2026-12-26 13:00 PM", "1 to 12"},
                                           {"2026-12-26 10:00 +0100 PM", "only a zone"},
                                           {"2026-12-26 10:00 +01 +02", "only a zone"},
                                           {"2026-12-26 10:00 (UTC)", "only a zone"},
                                           {"Sat Dec 26 10:00:00 IST 2026", "ambiguous"},
                                           {"2026-12-26 10:00 CEST", "ambiguous"},
                                           {"Fri, 26 Dec 2026", "day of the week"},
                                           {"Dec 26 10:00:00", "year is missing"},
                                           {"Dec 2026", "day or the month"},
                                           {"10:00:00", "date is missing"},
                                           {"2026-12-26 10:00+130", "only a zone"},
                                           {"2026-12-26T10:00:00.5e3Z", "only a zone"},
                                           {"2026-12-26 10:00+01:60", "up to 23:59"},
                                           {"2026-03-29 02:30", "skip it"},
                                           {"2026-10-25 02:30", "twice"},
                                           {"+1h ago", "a sign"},
                                           {"5 ago", "a unit is missing"},
                                           {"99999d", "not between"},
                                           {"1h x", "text follows"},
                                           {"17982792000000", "microseconds 16"},
                                           {"179827920000000000", "microseconds 16"},
                                           {"99999999999999999999", "too large"}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint64_t us;
        enum time_doubt doubt;
        assert_refused(time_parse(cases[i][0], TEN_US, &us, &doubt, &err), cases[i][0],
                       cases[i][1]);
    }
}

static void control_characters_become_text(void **state) {
    (void)state;
    char text[100];
    visible_copy(text, sizeof text, "\u00e4\\\t\n\r\033\x7f\xc2\x9b\x9b\xd8\x9c\U0001f600\xe2\x80");
    assert_string_equal(text, "\u00e4\\\\t\\n\\r\\x1b\\x7f\\u009b\\x9b\\u061c\U0001f600\\xe2\\x80");
    visible_copy(text, 5, "a\033");
    assert_string_equal(text, "a");
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(quantities_have_their_value),
        cmocka_unit_test(wrong_quantities_name_the_cause),
        cmocka_unit_test(times_have_their_value),
        cmocka_unit_test(the_forms_of_other_programs_mean_the_same_time),
        cmocka_unit_test(a_due_time_is_past_only_on_purpose),
        cmocka_unit_test(wrong_times_name_the_cause),
        cmocka_unit_test(control_characters_become_text)};
    if (setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1) != 0) return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
