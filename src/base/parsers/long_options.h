/* long_options.h: explains why getopt_long has rejected an abbreviation. */
#ifndef BASE_PARSERS_LONG_OPTIONS_H
#define BASE_PARSERS_LONG_OPTIONS_H

#include <getopt.h>
#include <stdbool.h>

#include "replog/status.h"

/* Returns true if `word`, such as "--f" or "--f=x", abbreviates several options. Then *err lists
 * them. */
bool long_options_is_ambiguous(const char *word, const struct option *options, replog_error *err);

#endif
