#include "server/config/ini_file.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/error.h"

static const char mark[] = "\xef\xbb\xbf", no_break[] = "\xc2\xa0", spaces[] = " \t\v\f";

struct reader {
    const struct ini_format *format;
    void *user;
    char section[INI_LINE_BYTES];
    unsigned n_sections;
};

/* ---- One line */

static bool is_space(char c) {
    return isspace((unsigned char)c) != 0;
}

/* Copies the text up to `end`, without the spaces around it. */
static void copy_trimmed(char *to, size_t size, const char *text, const char *end) {
    while (text < end && is_space(*text)) text++;
    while (end > text && is_space(end[-1])) end--;
    (void)snprintf(to, size, "%.*s", (int)(end - text), text);
}

/* Removes no-break spaces around a text, which come with lines that are copied from web pages. */
static void trim_no_break(char *text) {
    size_t n = strlen(text), first = 0;
    while (n > 0 && (text[n - 1] == ' ' || (n > 1 && !strncmp(text + n - 2, no_break, 2))))
        n -= text[n - 1] == ' ' ? 1 : 2;
    text[n] = '\0';
    while (text[first] == ' ' || !strncmp(text + first, no_break, 2))
        first += text[first] == ' ' ? 1 : 2;
    memmove(text, text + first, n - first + 1);
}

/* Returns the first of `signs` that follows a space, or else the end of the text. */
static const char *find_comment(const char *text, const char *signs) {
    for (; *text; text++)
        if (is_space(text[0]) && text[1] && strchr(signs, text[1])) return text + 1;
    return text;
}

/* Returns the quote that closes the one at text[0], and precedes the end or one of `next`. Returns
 * NULL if there is none. */
static const char *find_closing(const char *text, const char *next) {
    if (*text != '"' && *text != '\'') return NULL;
    for (const char *at = text; (at = strchr(at + 1, *text));)
        if (strchr(next, at[1 + strspn(at + 1, spaces)])) return at;
    return NULL;
}

static void copy_value(char *to, size_t size, const char *text) {
    const char *first = text + strspn(text, spaces), *closing = find_closing(first, ";#");
    if (closing) {
        (void)snprintf(to, size, "%.*s", (int)(closing - first - 1), first + 1);
        return;
    }
    copy_trimmed(to, size, text, find_comment(text, ";#"));
    trim_no_break(to);
}

/* Returns the '=' or ':' that ends the name of an entry, or NULL. */
static const char *find_separator(const char *text, bool has_free_names) {
    const char *closing = has_free_names ? find_closing(text, "=:") : NULL;
    if (closing) return strpbrk(closing, "=:");
    const char *first = strpbrk(text, "=:");
    if (!first || first >= find_comment(text, ";")) return NULL;
    const char *equals = has_free_names ? strchr(first, '=') : NULL;
    return equals && equals < find_comment(first, ";#") ? equals : first;
}

static replog_status take_section(struct reader *r, const char *text, replog_error *err) {
    const char *end = strchr(text, ']');
    if (!end) return error_set(err, REPLOG_INVALID_ARGUMENT, "the ] of the section is missing");
    if (end[strcspn(end, "=;#")] == '=')
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "name = value needs a line of its own, after that of the section");
    copy_trimmed(r->section, sizeof r->section, text + 1, end);
    r->n_sections++;
    return REPLOG_OK;
}

static replog_status take_line(struct reader *r, const char *line, replog_error *err) {
    char name[INI_LINE_BYTES + 1] = "", value[INI_LINE_BYTES + 1], literal[INI_LINE_BYTES + 1];
    /* Joined files have further marks. That before a free name has always been a part of it. */
    while (strncmp(line, mark, 3) == 0 && (!r->format->has_free_names || strchr("[;#", line[3])))
        line += 3;
    const char *text = line + strspn(line, spaces);
    if (strchr(";#", *text)) return REPLOG_OK; /* also an empty line */
    const char *separator = find_separator(text, r->format->has_free_names);
    if (separator) copy_trimmed(name, sizeof name, text, separator);
    if (!r->format->has_free_names) trim_no_break(name);
    bool is_section = *text == '[' && text[strcspn(text, "]:")] != ':'; /* not an IPv6 address */
    if (is_section || (*text == '[' && r->format->has_free_sections))
        return take_section(r, text, err);
    bool continues = text > line && r->format->continues && r->format->continues(r->user, name);
    if (!continues && !separator)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "neither a [section] nor name = value");
    if (!continues) text = separator + 1;
    copy_value(value, sizeof value, text);
    copy_trimmed(literal, sizeof literal, text, find_comment(text, ";"));
    const struct ini_entry entry = {
        r->section,  continues ? NULL : name,        value,        literal,
        (unsigned)strspn(line, spaces), r->n_sections};
    return r->format->take(r->user, &entry, err);
}

/* ---- The file */

static void add_utf8(struct buffer *b, uint32_t c) {
    unsigned more = c < 0x80 ? 0 : c < 0x800 ? 1 : c < 0x10000 ? 2 : 3;
    buffer_u8(b, (uint8_t)((more ? 0xff80u >> more : 0) | c >> 6 * more));
    while (more-- > 0) buffer_u8(b, (uint8_t)(0x80 | (c >> 6 * more & 0x3f)));
}

/* Converts UTF-16 with a byte order mark to UTF-8. Leaves other content alone. */
static void convert_utf16(struct buffer *b) {
    if (b->size_bytes < 2 || b->size_bytes % 2 != 0) return;
    size_t high = b->data[0] == 0xff; /* index of the more significant byte */
    if (b->data[high] != 0xfe || b->data[1 - high] != 0xff) return;
    struct buffer text = {0};
    uint32_t lead = 0;
    for (size_t i = 2; i < b->size_bytes; i += 2) {
        uint32_t c = (uint32_t)b->data[i + high] << 8 | b->data[i + 1 - high];
        if (lead && c >> 10 == 0x37) c = 0x10000 + ((lead & 0x3ff) << 10 | (c & 0x3ff));
        lead = c >> 10 == 0x36 ? c : 0;
        if (!lead) add_utf8(&text, c);
    }
    buffer_free(b);
    *b = text;
}

/* Reads the file as UTF-8, and adds a NUL that counts in the size. */
static replog_status load(const char *path, const char *kind, struct buffer *b, replog_error *err) {
    char part[4096];
    FILE *file = fopen(path, "re");
    if (!file) return error_errno(err, errno, "cannot read the %s %s", kind, path);
    while (!feof(file) && !ferror(file) && !b->failed && b->size_bytes <= INI_FILE_BYTES) {
        size_t n = fread(part, 1, sizeof part, file);
        if (n) buffer_append(b, part, n);
    }
    int failure = ferror(file) ? errno : 0;
    (void)fclose(file);
    if (failure) return error_errno(err, failure, "cannot read the %s %s", kind, path);
    if (b->size_bytes > INI_FILE_BYTES)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "the %s %s is larger than %d MiB", kind,
                         path, INI_FILE_BYTES >> 20);
    if (!b->failed) convert_utf16(b);
    while (b->size_bytes > 0 && b->data[b->size_bytes - 1] == '\0') b->size_bytes--;
    buffer_u8(b, '\0');
    return b->failed ? error_no_memory(err, "the %s", kind) : REPLOG_OK;
}

/* Passes the lines on, and counts them. Changes the text, which has a NUL at `end`. */
static replog_status take_lines(struct reader *r, char *at, const char *end, int *line,
                                replog_error *err) {
    if (strncmp(at, mark, 3) == 0) at += 3;
    for (*line = 1; at < end; ++*line) {
        size_t n = strcspn(at, "\r\n");
        if (!at[n] && at + n < end)
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "the line has a NUL byte: save the file as UTF-8");
        if (n > INI_LINE_BYTES)
            return error_set(err, REPLOG_INVALID_ARGUMENT, "the line is longer than %d bytes",
                             INI_LINE_BYTES);
        bool is_crlf = at[n] == '\r' && at[n + 1] == '\n';
        at[n] = '\0';
        replog_status status = take_line(r, at, err);
        if (status != REPLOG_OK) return status;
        at += n + 1 + is_crlf;
    }
    return REPLOG_OK;
}

replog_status ini_file_read(const char *path, const struct ini_format *format, void *user,
                            replog_error *err) {
    struct reader r = {.format = format, .user = user};
    struct buffer b = {0};
    replog_status status = load(path, format->kind, &b, err);
    if (status == REPLOG_OK && b.data) {
        replog_error why;
        int line;
        status = take_lines(&r, (char *)b.data, (char *)b.data + b.size_bytes - 1, &line, &why);
        if (status != REPLOG_OK) (void)error_set(err, status, "%s:%d: %s", path, line, why.text);
    }
    buffer_free(&b);
    return status;
}
