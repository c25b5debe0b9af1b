/* verbs.h: finds the verb of a command, and suggests the right word for a wrong one. A list of
 * words has single spaces between them: "create set list delete". */
#ifndef CLIENT_CLI_COMMON_VERBS_H
#define CLIENT_CLI_COMMON_VERBS_H

#include <stdbool.h>

enum { VERB_BYTES = 32 };

/* Returns the index of `word` in the list `verbs`; "ls" stands for "list". Otherwise returns -1
 * after an error message with the verbs and a suggestion, and the caller returns CLI_USAGE. `word`
 * is NULL if the verb is missing, as argv[argc] is. */
int verb_find(const char *word, const char *verbs);
/* Does the same, but prints nothing. */
int verb_index(const char *word, const char *verbs);
/* Returns true after that error message if a command's first argument is neither a verb nor an
 * option. Call it before parsing the options, which may belong to the wrong verb. */
static inline bool verb_is_wrong(const char *word, const char *verbs) {
    return word && *word != '-' && verb_find(word, verbs) < 0;
}
/* Writes the verb of a list that means about the same as `word`. Returns false if there is none. */
bool verb_synonym(const char *word, const char *verbs, char found[VERB_BYTES]);
/* Writes the word of a list that `word` resembles most: in other capitals, with a typo, or as its
 * only abbreviation. Returns false if there is none. */
bool verb_resembling(const char *word, const char *words, char found[VERB_BYTES]);

#endif
