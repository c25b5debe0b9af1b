#include "base/parsers/text_file.h"

#include <errno.h>

#include "base/error.h"

enum { MARK_BYTES = 3 };
static const uint8_t mark[MARK_BYTES] = {0xef, 0xbb, 0xbf}; /* in UTF-8 */

/* iconv reads the order of bytes from the mark, but needs the name of the encoding. */
static replog_status begin(struct text_decoder *d, replog_error *err) {
    const uint8_t *first = d->rest.data;
    size_t n = d->rest.size_bytes;
    if (n >= MARK_BYTES && memcmp(first, mark, MARK_BYTES) == 0) d->encoding = NULL;
    if (n >= 2 && (get_u16(first) == 0xfeff || get_u16(first) == 0xfffe)) d->encoding = "UTF-16";
    d->has_begun = true;
    if (!d->encoding) return REPLOG_OK;
    d->converter = iconv_open("UTF-8", d->encoding);
    d->converts = (intptr_t)d->converter != -1;
    return d->converts ? REPLOG_OK : error_errno(err, errno, "iconv cannot read %s", d->encoding);
}

/* Appends UTF-8, without the marks at the beginning of its lines. */
static void append(struct text_decoder *d, const uint8_t *at, size_t n, struct buffer *text) {
    for (size_t taken = 1; n > 0; at += taken, n -= taken, taken = 1) {
        if (!d->in_line && *at == mark[d->mark_bytes]) {
            d->mark_bytes = (d->mark_bytes + 1) % MARK_BYTES;
            continue;
        }
        const uint8_t *end = memchr(at, '\n', n);
        taken = end ? (size_t)(end - at) + 1 : n;
        if (d->mark_bytes) buffer_append(text, mark, d->mark_bytes);
        buffer_append(text, at, taken);
        d->mark_bytes = 0;
        d->in_line = !end;
    }
}

/* Leaves an incomplete character in d->rest. Returns false at a malformed one. */
static bool convert(struct text_decoder *d, struct buffer *text) {
    char *from = (char *)d->rest.data;
    int failure = E2BIG;
    while (failure == E2BIG) {
        char part[16 << 10], *to = part;
        size_t n = iconv(d->converter, &from, &d->rest.size_bytes, &to, &(size_t){sizeof part});
        failure = n == SIZE_MAX ? errno : 0;
        append(d, (const uint8_t *)part, (size_t)(to - part), text);
    }
    memmove(d->rest.data, from, d->rest.size_bytes);
    return failure != EILSEQ;
}

replog_status text_decode(struct text_decoder *d, struct slice bytes, bool is_last,
                          struct buffer *text, replog_error *err) {
    if (bytes.size_bytes) buffer_append(&d->rest, bytes.data, bytes.size_bytes);
    if (d->rest.failed) return error_no_memory(err, "a text");
    size_t n = d->rest.size_bytes;
    if (!d->has_begun) {
        /* A short first line from a pipe must not wait for the next one. */
        if (!n || (!is_last && n < MARK_BYTES && d->rest.data[n - 1] != '\n')) return REPLOG_OK;
        replog_status status = begin(d, err);
        if (status) return status;
    }
    if (!d->converts) {
        append(d, d->rest.data, n, text);
        buffer_clear(&d->rest);
    } else if (!convert(d, text) || (is_last && d->rest.size_bytes)) {
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the text begins like %s, but has half a character: save it as UTF-8",
                         d->encoding);
    }
    if (is_last && d->mark_bytes) buffer_append(text, mark, d->mark_bytes);
    return text->failed ? error_no_memory(err, "a text") : REPLOG_OK;
}

void text_decoder_free(struct text_decoder *d) {
    if (d->converts) (void)iconv_close(d->converter);
    buffer_free(&d->rest);
}

replog_status text_decode_all(const char *encoding, struct slice bytes, struct buffer *text,
                              replog_error *err) {
    struct text_decoder d = {.encoding = encoding};
    replog_status status = text_decode(&d, bytes, true, text, err);
    text_decoder_free(&d);
    if (status) return status;
    buffer_u8(text, '\0');
    if (text->failed) return error_no_memory(err, "a text");
    text->size_bytes--;
    return REPLOG_OK;
}
