/* regex.h: the C++ library RE2, for C. No exception leaves these functions. */
#ifndef SERVER_KAFKA_PATTERNS_REGEX_H
#define SERVER_KAFKA_PATTERNS_REGEX_H

#include <stddef.h>

#include "replog/status.h"

#ifdef __cplusplus
extern "C" {
#endif

struct regex;

/* Compiles UTF-8. `max_bytes` limits the program and its caches, but not the parser. The caller
 * frees *regex, also after an error.
 *   INVALID_ARGUMENT    the syntax is wrong: see regex_error
 *   OUT_OF_RANGE        the program is too large
 *   RESOURCE_EXHAUSTED  out of memory */
replog_status regex_new(const char *text, size_t size_bytes, int max_bytes, struct regex **regex);
void regex_free(struct regex *r); /* ignores NULL */
/* Returns a text that lives as long as `r`. */
const char *regex_error(const struct regex *r);
/* Returns the number of instructions. A match runs each at most once for each byte. */
size_t regex_size(const struct regex *r);
/* Returns OK if the whole text matches, NOT_FOUND, or RESOURCE_EXHAUSTED if out of memory. */
replog_status regex_match(const struct regex *r, const char *text, size_t size_bytes);

#ifdef __cplusplus
}
#endif

#endif
