/* append_extras.h: turns --header, --time, --ttl, --delay and --at of `replog append` into extras.
 * Functions that return false have printed an error message. */
#ifndef CLIENT_CLI_IMPORT_APPEND_EXTRAS_H
#define CLIENT_CLI_IMPORT_APPEND_EXTRAS_H

#include "client/cli/common/cli.h"
#include "client/cli/import/append_json.h"

/* The values of the options; NULL: not given. */
struct extra_options {
    const char *headers[REPLOG_MAX_HEADERS];
    size_t n_headers;
    const char *time, *ttl, *delay, *at;
    const char *time_as_timeout; /* a value of --time that has set the timeout */
};

bool append_extras_take_header(struct extra_options *o, const char *text);
/* Takes the value of --time, which with a duration is short for --timeout. */
void append_extras_take_time(struct extra_options *o, struct cli *cli, const char *text);
/* Sets the extras of *defaults, if an option was given. The caller frees them, also after a
 * failure. `is_named`: the records may belong to named logs. */
bool append_extras_parse(struct extra_options *o, struct cli *cli, bool is_named,
                         struct append_defaults *defaults);

#endif
