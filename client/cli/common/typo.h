/* typo.h: compares a word that a user has typed with a known one. */
#ifndef CLIENT_CLI_COMMON_TYPO_H
#define CLIENT_CLI_COMMON_TYPO_H

#include <stdbool.h>
#include <string.h>

/* Returns true if at most one letter is added, missing, replaced, or swapped with the next one. */
static inline bool is_typo(const char *a, const char *b) {
    for (; *a && *a == *b; a++) b++;
    if (!*a || !*b) return strlen(a) + strlen(b) <= 1;
    return !strcmp(a + 1, b) || !strcmp(a, b + 1) || !strcmp(a + 1, b + 1) ||
           (a[0] == b[1] && a[1] == b[0] && !strcmp(a + 2, b + 2));
}

#endif
