/* Tests the parser of Java's properties, and the values within them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/clock.h"
#include "client/kafka_import/net/properties.h"

#define PICK(rng, items) (items)[rng_between(rng, 0, sizeof(items) / sizeof *(items)-1)]

enum { SEEDS = 3000, ENTRIES = 5 };

static void corners_are_read_as_in_java(void **state) {
    (void)state;
    static const char *const cases[][3] = {{"a", "a", ""},
                                           {"a = = b", "a", "= b"},
                                           {"a:=b # c", "a", "=b # c"},
                                           {"a=b\\", "a", "b"},
                                           {"a=b\\\\\n", "a", "b\\"},
                                           {"# c \\\na=b \t", "a", "b"},
                                           {"a=b\\\n\n", "a", "b"},
                                           {"a=b\\\r\n  #c", "a", "b#c"},
                                           {"a=C:\\dir", "a", "C:dir"},
                                           {"a=\xe4", "a", "\xc3\xa4"},
                                           {"# \xc3\xa4\na=\\u00e4", "a", "\xc3\xa4"},
                                           {"a=\\ud83d\\\n \\ude00", "a", "\U0001f600"},
                                           {"\xef\xbb\xbf! c\ra b", "a", "b"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct properties all = {0};
        assert_int_equal(properties_parse(&all, slice_of_text(cases[i][0]), NULL), REPLOG_OK);
        assert_int_equal(all.n, 1);
        assert_string_equal(all.items->name, cases[i][1]);
        assert_string_equal(all.items->value, cases[i][2]);
        properties_free(&all);
    }
}

static void doubtful_characters_are_refused(void **state) {
    (void)state;
    static const char *const cases[][2] = {{"a=b\nc=\xc3\xa4", "line 2: it has UTF-8"},
                                           {"\ufeffa=\xe4", "line 1: a character is malformed"},
                                           {"a=\\ud83dx", "line 1: a character is malformed"},
                                           {"\xff\xfe=", "half a character"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct properties all = {0};
        replog_error err;
        assert_int_equal(properties_parse(&all, slice_of_text(cases[i][0]), &err),
                         REPLOG_INVALID_ARGUMENT);
        assert_non_null(strstr(err.text, cases[i][1]));
        properties_free(&all);
    }
}

/* A file, and the number of its present line. */
struct writer {
    uint64_t rng;
    struct buffer text;
    const char *newline;
    size_t line;
};

static void end_line(struct writer *w, const char *before, const char *after) {
    buffer_printf(&w->text, "%s%s%s", before, w->newline, after);
    w->line++;
}

/* Writes a random text in a random spelling, and its meaning with a NUL. */
static void write_text(struct writer *w, struct buffer *meaning) {
    static const char *const letters[][3] = {
        {"a", "a", "\\a"},
        {"u", "u", "\\u0075"},
        {" ", "\\ ", "\\u0020"},
        {"=", "\\=", "\\u003D"},
        {":", "\\:", "\\u003a"},
        {"#", "\\#", "\\u0023"},
        {"\\", "\\\\", "\\u005c"},
        {"\n", "\\n", "\\u000a"},
        {"\t", "\\t", "\\\t"},
        {"\xe2\x82\xac", "\xe2\x82\xac", "\\u20ac"},
        {"\xf0\x9f\x98\x80", "\xf0\x9f\x98\x80", "\\ud83d\\ude00"}};
    for (uint64_t n = rng_between(&w->rng, 0, 8); n > 0; n--) {
        const char *const *letter = PICK(&w->rng, letters);
        buffer_printf(meaning, "%s", letter[0]);
        buffer_printf(&w->text, "%s", letter[rng_between(&w->rng, 1, 2)]);
        if (rng_between(&w->rng, 0, 4) == 0) end_line(w, "\\", n % 2 ? " \t" : "");
    }
    buffer_append(meaning, ".", 2);
    buffer_u8(&w->text, '.');
}

static void every_spelling_gives_the_same_entries(void **state) {
    (void)state;
    static const char *const newlines[] = {"\n", "\r\n", "\r"};
    static const char *const separators[] = {"=", ":", " ", " = ", "\t:\f"};
    static const char *const fillers[] = {"", " \t", "# a=b \\", " ! \\u"};
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct writer w = {seed, .newline = newlines[seed % 3], .line = 1};
        struct buffer names[ENTRIES] = {0}, values[ENTRIES] = {0};
        size_t lines[ENTRIES];
        struct properties all = {0};
        buffer_printf(&w.text, "\ufeff");
        for (size_t i = 0; i < ENTRIES; i++) {
            while (rng_between(&w.rng, 0, 1)) end_line(&w, PICK(&w.rng, fillers), " ");
            lines[i] = w.line;
            write_text(&w, &names[i]);
            buffer_printf(&w.text, "%s", PICK(&w.rng, separators));
            if (rng_between(&w.rng, 0, 4) == 0) end_line(&w, "\\", "  ");
            write_text(&w, &values[i]);
            if (i + 1 < ENTRIES || seed % 2) end_line(&w, seed % 5 ? "" : " \t", "");
        }
        assert_int_equal(
            properties_parse(&all, (struct slice){w.text.data, w.text.size_bytes}, NULL),
            REPLOG_OK);
        assert_int_equal(all.n, ENTRIES);
        for (size_t i = 0; i < ENTRIES; i++) {
            assert_string_equal(all.items[i].name, (const char *)names[i].data);
            assert_string_equal(all.items[i].value, (const char *)values[i].data);
            assert_int_equal(all.items[i].line, lines[i]);
            buffer_free(&names[i]);
            buffer_free(&values[i]);
        }
        properties_free(&all);
        buffer_free(&w.text);
    }
}

static void options_of_jaas_are_found_by_their_whole_names(void **state) {
    (void)state;
    static const char *const cases[][2] = {
        {"M required password=\"a b\";", "a b"},
        {"M required password = 'a\"b' ;", "a\"b"},
        {"M required password=word;", "word"},
        {"M required password=\"\\\\\\\";\";", "\\\";"},
        {"M required username=\"password='no'\"password=\"yes\";", "yes"},
        {"M required oldpassword=\"no\"; password=\"no\"", NULL}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct buffer value = {0};
        assert_int_equal(properties_jaas_option(cases[i][0], "password", &value), !!cases[i][1]);
        if (cases[i][1]) assert_string_equal((const char *)value.data, cases[i][1]);
        buffer_free(&value);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(corners_are_read_as_in_java),
        cmocka_unit_test(doubtful_characters_are_refused),
        cmocka_unit_test(every_spelling_gives_the_same_entries),
        cmocka_unit_test(options_of_jaas_are_found_by_their_whole_names)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
