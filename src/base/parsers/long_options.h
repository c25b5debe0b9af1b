/* long_options.h: getopt_long, with abbreviations that keep their meaning when options are added.
 *
 * A full name always means its option. An abbreviation is looked up among the options of the first
 * release that has a match, and must be unique there. So `--f` stays `--file` after `--format` was
 * added. A new option must not have a name that abbreviates an older one. Not thread-safe. */
#ifndef BASE_PARSERS_LONG_OPTIONS_H
#define BASE_PARSERS_LONG_OPTIONS_H

#include <getopt.h>

/* Returns the next option like getopt_long. `shorts` must suppress its messages with ':'.
 * `releases` ends with NULL, and has a string for each release, oldest first: the names that it has
 * added, separated by spaces. Options that it does not list are the newest ones. */
int long_options_next(int argc, char **argv, const char *shorts, const struct option *options,
                      const char *const *releases);

#endif
