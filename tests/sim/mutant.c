#include "base/mutant.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum mutant replog_mutant;

/* NULL in programs without cmocka. */
void cmocka_set_test_filter(const char *pattern) __attribute__((weak));

__attribute__((constructor)) static void select_scenario(void) {
    const char *test = getenv("REPLOG_SCENARIO");
    if (test && cmocka_set_test_filter) cmocka_set_test_filter(test);
}

__attribute__((constructor)) static void select_mutant(void) {
    static const char *const names[] = {
#define MUTANT_NAME(name) #name,
        MUTANT_TABLE(MUTANT_NAME)};
    const char *name = getenv("REPLOG_MUTANT");
    if (!name || !*name) return;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (strcmp(names[i], name) == 0) replog_mutant = (enum mutant)(i + 1);
    if (replog_mutant != MUTANT_NONE) return;
    fprintf(stderr, "REPLOG_MUTANT=%s: no such bug in tests/sim/mutants.txt\n", name);
    exit(2);
}
