/* ini_file.h: reads files with lines of the form `name = value` in [sections]. Comments begin with
 * ';' or '#'. The format is that of the inih library. */
#ifndef SERVER_CONFIG_INI_FILE_H
#define SERVER_CONFIG_INI_FILE_H

#include <stdbool.h>

#include "replog/status.h"

/* What a kind of file contains. */
struct ini_format {
    const char *kind;      /* for messages: "configuration file" */
    const char *long_line; /* advice for a line that is too long */
    /* A name ends at '=' only, not at ':'. In double quotes, it may have any character. */
    bool has_free_names;
    /* Receives an entry, or an indented line with the name of the entry before it. The strings are
     * valid during the call. An error ends the reading. */
    replog_status (*take)(void *user, const char *section, const char *name, const char *value,
                          replog_error *err);
};

/* Passes all entries of a file to `take`. Errors of `take` and INVALID_ARGUMENT for malformed lines
 * begin with "PATH:LINE: ". Returns NOT_FOUND or another status if the file cannot be read. */
replog_status ini_file_read(const char *path, const struct ini_format *format, void *user,
                            replog_error *err);

#endif
