/* automaton.h: a regular expression in the syntax of RE2J 1.8, which Kafka uses, as a
 * nondeterministic automaton. It matches whole names of topics, and visits each state at most once
 * for each byte. Not thread-safe. */
#ifndef SERVER_KAFKA_PATTERNS_AUTOMATON_H
#define SERVER_KAFKA_PATTERNS_AUTOMATON_H

#include "base/bytes.h"
#include "replog/status.h"

enum { AUTOMATON_MAX_STATES = 1 << 16 };

/* Compiles a pattern. Returns NOT_FOUND if RE2J refuses it, INVALID_ARGUMENT if it is too large, or
 * RESOURCE_EXHAUSTED if out of memory. The caller frees *automaton, also after an error. */
struct automaton;
replog_status automaton_new(struct slice text, struct automaton **automaton);
void automaton_free(struct automaton *a); /* ignores NULL */
/* Adds the number of visited states to *n_steps. `name` must satisfy topics_is_name. */
bool automaton_matches(struct automaton *a, struct slice name, size_t *n_steps);

#endif
