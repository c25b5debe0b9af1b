#include "base/mutant.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MUTANT_NAME(name) #name,
static const char *const names[] = {MUTANT_TABLE(MUTANT_NAME)};

enum mutant replog_mutant;
unsigned char mutant_is_watched[sizeof names / sizeof *names + 1];

int mutant_report(enum mutant bug) {
    mutant_is_watched[bug] = 0;
    printf("reached %s\n", names[bug - 1]);
    return 0;
}

/* NULL in programs without cmocka. */
void cmocka_set_test_filter(const char *pattern) __attribute__((weak));

__attribute__((constructor)) static void select_scenario(void) {
    const char *test = getenv("REPLOG_SCENARIO");
    if (test && cmocka_set_test_filter) cmocka_set_test_filter(test);
}

__attribute__((constructor)) static void select_mutant(void) {
    if (getenv("REPLOG_REACHED")) memset(mutant_is_watched, 1, sizeof mutant_is_watched);
    const char *name = getenv("REPLOG_MUTANT");
    if (!name || !*name) return;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (strcmp(names[i], name) == 0) replog_mutant = (enum mutant)(i + 1);
    if (replog_mutant != MUTANT_NONE) return;
    fprintf(stderr, "REPLOG_MUTANT=%s: no such bug in tests/sim/mutants.txt\n", name);
    exit(2);
}
