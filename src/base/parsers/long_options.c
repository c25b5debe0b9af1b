#include "base/parsers/long_options.h"

#include <stdbool.h>
#include <string.h>

static bool is_listed(const char *name, const char *list) {
    size_t n = strlen(name);
    for (const char *at = list; (at = strstr(at, name)) != NULL; at++)
        if ((at == list || at[-1] == ' ') && (at[n] == ' ' || at[n] == '\0')) return true;
    return false;
}

/* Returns the option that `word`, "NAME" or "NAME=VALUE", has abbreviated first; NULL: none. */
static const struct option *first_meaning(const char *word, const struct option *options,
                                          const char *const *releases) {
    size_t length = strcspn(word, "=");
    for (; *releases; releases++) {
        const struct option *found = NULL;
        for (const struct option *o = options; o->name; o++) {
            if (strncmp(o->name, word, length) != 0 || !is_listed(o->name, *releases)) continue;
            if (found) return NULL;
            found = o;
        }
        if (found) return found;
    }
    return NULL;
}

int long_options_next(int argc, char **argv, const char *shorts, const struct option *options,
                      const char *const *releases) {
    int option = getopt_long(argc, argv, shorts, options, NULL);
    /* optopt is 0 only after a long option that is unknown or ambiguous. */
    if (option != '?' || optopt != 0) return option;
    const struct option *meant = first_meaning(argv[optind - 1] + 2, options, releases);
    if (!meant) return option;
    const struct option only[] = {*meant, {0}};
    optind--;
    return getopt_long(argc, argv, shorts, only, NULL);
}
