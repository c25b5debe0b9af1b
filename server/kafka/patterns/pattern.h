/* pattern.h: a regular expression for whole names of topics, with bounded work and memory. It has
 * the syntax of RE2, as in Kafka, which uses RE2J. */
#ifndef SERVER_KAFKA_PATTERNS_PATTERN_H
#define SERVER_KAFKA_PATTERNS_PATTERN_H

#include "base/bytes.h"
#include "replog/status.h"

/* Compiles a pattern. Fails with INVALID_ARGUMENT, or if out of memory. The caller frees *pattern,
 * also after an error. */
struct pattern;
replog_status pattern_new(struct slice text, struct pattern **pattern, replog_error *err);
void pattern_free(struct pattern *p); /* ignores NULL */
/* Returns OK or NOT_FOUND. May run out of memory. Unless n_steps is NULL, adds an upper bound of
 * its work to *n_steps, and fails with OUT_OF_RANGE if all names so far need too many steps. */
replog_status pattern_match(struct pattern *p, struct slice name, size_t *n_steps,
                            replog_error *err);

#endif
