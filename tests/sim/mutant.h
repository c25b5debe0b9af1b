/* mutant.h: selects a deliberate bug of mutants.txt. mutant_build.py copies this file, mutant.c and
 * the edited sources to a directory of their own; the product does not contain them.
 *
 * The environment variable REPLOG_MUTANT names the bug. Without it, none is active.
 * REPLOG_SCENARIO names the only test that a program of tests/unit runs. With
 * REPLOG_REACHED, the program prints "reached NAME" at the first test of each bug. */
#ifndef BASE_MUTANT_H
#define BASE_MUTANT_H

/* Generated from mutants.txt: MUTANT_TABLE(X) calls X(NAME) for each bug. */
#include "base/mutant_table.h"

enum mutant {
    MUTANT_NONE,
#define MUTANT_ENUM(name) MUTANT_##name,
    MUTANT_TABLE(MUTANT_ENUM)
#undef MUTANT_ENUM
};

extern enum mutant replog_mutant;
extern unsigned char mutant_is_watched[]; /* by bug: it has yet to be reported as reached */

/* Reports the bug as reached, and returns 0. */
int mutant_report(enum mutant bug);

/* Returns true if the bug is active. */
#define MUTANT(name)                                                                               \
    (replog_mutant == MUTANT_##name ||                                                             \
     (mutant_is_watched[MUTANT_##name] && mutant_report(MUTANT_##name)))

#endif
