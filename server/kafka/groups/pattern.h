/* pattern.h: a regular expression for whole names of topics, with bounded work. */
#ifndef SERVER_KAFKA_GROUPS_PATTERN_H
#define SERVER_KAFKA_GROUPS_PATTERN_H

#include "base/bytes.h"
#include "replog/status.h"

/* Compiles a pattern. Fails with INVALID_ARGUMENT, or if out of memory. The caller frees *pattern,
 * also after an error. */
struct pattern;
replog_status pattern_new(struct slice text, struct pattern **pattern, replog_error *err);
void pattern_free(struct pattern *p); /* ignores NULL */
/* Returns OK or NOT_FOUND, and adds its work to *n_steps. INVALID_ARGUMENT: the name needs too many
 * steps, or all names so far do. May run out of memory. */
replog_status pattern_match(struct pattern *p, struct slice name, size_t *n_steps,
                            replog_error *err);

#endif
