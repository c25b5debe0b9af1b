#include "server/config/ini_file.h"

#include <ctype.h>
#include <errno.h>
#include <ini.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"

struct reader {
    FILE *file;
    const char *path;
    const struct ini_format *format;
    void *user;
    replog_error *err;
    replog_status status;
    int line;
    char name[INI_MAX_LINE]; /* that was taken out of the present entry; empty: none */
};

/* Returns the '=' that ends the name of an entry, or NULL. */
static char *find_separator(char *text) {
    if (text[0] == '"') {
        for (char *quote = text; (quote = strchr(quote + 1, '"'));) {
            char *next = quote + 1 + strspn(quote + 1, " \t");
            if (*next == '=') return next;
        }
    }
    for (char *at = text; *at && !strchr(" \t\r\n;#[", text[0]); at++) {
        if (*at == '=') return at;
        if (isspace((unsigned char)at[0]) && at[1] == ';') break; /* a comment */
    }
    return NULL;
}

/* Keeps the name of an entry from inih, which would end it at a colon. */
static void take_name(struct reader *r, char *text) {
    char *separator = find_separator(text), *first = text, *end = separator;
    /* For inih, an indented line continues the last entry, also after a comment. */
    if (!strchr(" \t\r\n;#", text[0])) r->name[0] = '\0';
    if (!separator || separator == text) return;
    while (end > first && isspace((unsigned char)end[-1])) end--;
    if (end - first > 2 && first[0] == '"' && end[-1] == '"') {
        first++;
        end--;
    }
    (void)snprintf(r->name, sizeof r->name, "%.*s", (int)(end - first), first);
    memset(text, '_', (size_t)(separator - text));
}

/* Reads a line for inih. Rejects long lines, which inih would split in two. */
static char *read_line(char *text, int size, void *user) {
    struct reader *r = user;
    if (r->status != REPLOG_OK || !fgets(text, size, r->file)) return NULL;
    r->line++;
    size_t n = strlen(text);
    if (n + 1 >= (size_t)size && text[n - 1] != '\n') {
        r->status = error_set(r->err, REPLOG_INVALID_ARGUMENT,
                              "%s:%d: the line is longer than %d characters; %s", r->path, r->line,
                              size - 2, r->format->long_line);
        return NULL;
    }
    static const char mark[] = "\xef\xbb\xbf"; /* of UTF-8, which inih skips */
    size_t skip = r->line == 1 && strncmp(text, mark, 3) == 0 ? 3 : 0;
    if (r->format->has_free_names) take_name(r, text + skip);
    return text;
}

static int take_entry(void *user, const char *section, const char *name, const char *value) {
    struct reader *r = user;
    replog_error why;
    if (r->status != REPLOG_OK) return 1;
    replog_status status =
        r->format->take(r->user, section, r->name[0] ? r->name : name, value, &why);
    if (status != REPLOG_OK)
        r->status = error_set(r->err, status, "%s:%d: %s", r->path, r->line, why.text);
    return 1;
}

replog_status ini_file_read(const char *path, const struct ini_format *format, void *user,
                            replog_error *err) {
    struct reader r = {.path = path, .format = format, .user = user, .err = err};
    r.file = fopen(path, "re");
    if (!r.file) return error_errno(err, errno, "cannot read the %s %s", format->kind, path);
    int outcome = ini_parse_stream(read_line, &r, take_entry, &r);
    if (r.status == REPLOG_OK && ferror(r.file)) {
        r.status = error_errno(err, errno, "cannot read the %s %s", format->kind, path);
    } else if (r.status == REPLOG_OK && outcome != 0) {
        r.status = error_set(err, REPLOG_INVALID_ARGUMENT,
                             "%s:%d: neither a [section] nor name = value", path, outcome);
    }
    (void)fclose(r.file);
    return r.status;
}
