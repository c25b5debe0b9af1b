/* Tests the decoding of users' text files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/parsers/text_file.h"

#define BYTES(text) ((struct slice){(const uint8_t *)(text), sizeof(text) - 1})
#define MARK        "\xef\xbb\xbf"

/* Decodes the bytes in reads of each size. */
static void check(const char *encoding, struct slice bytes, replog_status expected,
                  const char *meaning) {
    for (size_t size = 1; size <= bytes.size_bytes + 1; size++) {
        struct text_decoder d = {.encoding = encoding};
        struct buffer text = {0};
        replog_status status = REPLOG_OK;
        for (size_t at = 0; !status && at < bytes.size_bytes; at += size) {
            const struct slice part = {bytes.data + at, min_u64(size, bytes.size_bytes - at)};
            status = text_decode(&d, part, false, &text, NULL);
        }
        if (!status) status = text_decode(&d, (struct slice){0}, true, &text, NULL);
        assert_int_equal(status, expected);
        assert_int_equal(text.size_bytes, strlen(meaning));
        if (*meaning) assert_memory_equal(text.data, meaning, text.size_bytes);
        text_decoder_free(&d);
        buffer_free(&text);
    }
}

static void a_mark_names_the_encoding(void **state) {
    static const char *const encodings[] = {NULL, "ISO-8859-1"};
    const char *meaning = "\u00e4\n\U0001f600";
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        check(encodings[i], BYTES(MARK "\u00e4\n\U0001f600"), REPLOG_OK, meaning);
        check(encodings[i], BYTES("\xff\xfe\xe4\0\n\0\x3d\xd8\0\xde"), REPLOG_OK, meaning);
        check(encodings[i], BYTES("\xfe\xff\0\xe4\0\n\xd8\x3d\xde\0"), REPLOG_OK, meaning);
        check(encodings[i], BYTES("\xff\xfe"), REPLOG_OK, "");
        check(encodings[i], BYTES(""), REPLOG_OK, "");
    }
}

static void without_a_mark_the_format_decides(void **state) {
    (void)state;
    check(NULL, BYTES("\xe4\xff\n\xef\xbb\n\xef"), REPLOG_OK, "\xe4\xff\n\xef\xbb\n\xef");
    check("ISO-8859-1", BYTES("\xe4\xc3\xa4"), REPLOG_OK, "\u00e4\u00c3\u00a4");
}

static void joined_files_lose_their_marks(void **state) {
    (void)state;
    check(NULL, BYTES(MARK MARK "x\r\n" MARK "y" MARK "\n"), REPLOG_OK, "x\r\ny" MARK "\n");
    check(NULL, BYTES("\xff\xfex\0\n\0\xff\xfey\0"), REPLOG_OK, "x\ny");
}

static void half_a_character_ends_the_text(void **state) {
    (void)state;
    check(NULL, BYTES("\xff\xfex\0y"), REPLOG_INVALID_ARGUMENT, "x");
    check(NULL, BYTES("\xff\xfex\0\0\xd8"), REPLOG_INVALID_ARGUMENT, "x");
    check(NULL, BYTES("\xff\xfex\0\0\xdcy\0"), REPLOG_INVALID_ARGUMENT, "x");
    check(NULL, BYTES("\xff\xfex\0\0\xd8y\0"), REPLOG_INVALID_ARGUMENT, "x");
}

static void a_short_line_is_not_held_back(void **state) {
    struct text_decoder d = {0};
    struct buffer text = {0};
    (void)state;
    assert_int_equal(text_decode(&d, BYTES("x\n"), false, &text, NULL), REPLOG_OK);
    assert_int_equal(text.size_bytes, 2);
    text_decoder_free(&d);
    buffer_free(&text);
}

static void a_long_text_is_whole(void **state) {
    struct buffer bytes = {0}, text = {0};
    (void)state;
    buffer_append(&bytes, "\xfe\xff", 2);
    for (int i = 0; i < 50000; i++) buffer_append(&bytes, "\x20\xac", 2);
    assert_int_equal(
        text_decode_all(NULL, (struct slice){bytes.data, bytes.size_bytes}, &text, NULL),
        REPLOG_OK);
    assert_int_equal(strlen((const char *)text.data), 150000);
    for (size_t i = 0; i < text.size_bytes; i += 3) assert_memory_equal(text.data + i, "\u20ac", 3);
    buffer_free(&bytes);
    buffer_free(&text);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_mark_names_the_encoding),
                                       cmocka_unit_test(without_a_mark_the_format_decides),
                                       cmocka_unit_test(joined_files_lose_their_marks),
                                       cmocka_unit_test(half_a_character_ends_the_text),
                                       cmocka_unit_test(a_short_line_is_not_held_back),
                                       cmocka_unit_test(a_long_text_is_whole)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
