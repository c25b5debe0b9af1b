#include "server/config/ini_file.h"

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
};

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
    return text;
}

static int take_entry(void *user, const char *section, const char *name, const char *value) {
    struct reader *r = user;
    replog_error why;
    if (r->status != REPLOG_OK) return 1;
    replog_status status = r->format->take(r->user, section, name, value, &why);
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
