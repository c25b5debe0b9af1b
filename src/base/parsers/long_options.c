#include "base/parsers/long_options.h"

#include <string.h>

#include "base/error.h"

bool long_options_is_ambiguous(const char *word, const struct option *options, replog_error *err) {
    size_t length = strcspn(word, "="), n = 0;
    if (length <= 2 || strncmp(word, "--", 2) != 0) return false;
    (void)error_set(err, REPLOG_INVALID_ARGUMENT, "ambiguous option '%.*s': write", (int)length,
                    word);
    for (const struct option *o = options; o->name; o++)
        if (strncmp(o->name, word + 2, length - 2) == 0)
            (void)error_set(err, err->status, "%s%s --%s", err->text, n++ ? " or" : "", o->name);
    return n > 1;
}
