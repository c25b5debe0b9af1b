/* pattern.h: a regular expression for whole names of topics, with bounded work. It has the
 * syntax and the meaning of RE2J. A pattern that RE2J refuses may be one of PCRE2, which version
 * 0.7 used for all. */
#ifndef SERVER_KAFKA_PATTERNS_PATTERN_H
#define SERVER_KAFKA_PATTERNS_PATTERN_H

#include "base/bytes.h"
#include "replog/status.h"

/* Compiles a pattern. Fails with INVALID_ARGUMENT, or if out of memory. The caller frees *pattern,
 * also after an error. */
struct pattern;
replog_status pattern_new(struct slice text, struct pattern **pattern, replog_error *err);
void pattern_free(struct pattern *p); /* ignores NULL */
/* Returns OK or NOT_FOUND, and adds its work to *n_steps. May run out of memory.
 *   INVALID_ARGUMENT  this name needs too many steps; only with PCRE2
 *   OUT_OF_RANGE      all names so far need too many steps */
replog_status pattern_match(struct pattern *p, struct slice name, size_t *n_steps,
                            replog_error *err);

#endif
