#include "client/cli/common/verbs.h"

#include <ctype.h>
#include <string.h>

#include "client/cli/common/cli.h"
#include "client/cli/common/typo.h"

/* Verbs of similar meaning, here and in other products. The first one that a command has is
 * suggested for any other one of its line. */
static const char *const synonyms[] = {
    "delete remove cancel rm del drop destroy decommission",
    "create add init enable new make mk generate",
    "set alter update edit change modify config configure alter-config add-partitions",
    "describe show status list ls info inspect view get lag stat",
    "produce append put write send publish pub",
    "consume dump read cat tail subscribe sub fetch print",
    "seek reset reset-offsets rewind move",
    "copy cp clone mirror",
    "verify check validate fsck",
    "pause stop suspend down",
    "resume start unpause continue restart up",
    "retry requeue redrive",
    "lead leader elect move-leader transfer",
    "salvage repair"};

/* Copies the first word of a list, and removes it. Returns false at the end of the list. */
static bool take_word(const char **words, char word[VERB_BYTES]) {
    size_t n = strcspn(*words, " ");
    snprintf(word, VERB_BYTES, "%.*s", (int)n, *words);
    *words += n + ((*words)[n] != '\0');
    return n > 0;
}

int verb_index(const char *word, const char *verbs) {
    char verb[VERB_BYTES];
    for (int i = 0; word && take_word(&verbs, verb); i++)
        if (!strcmp(word, verb) || (!strcmp(word, "ls") && !strcmp(verb, "list"))) return i;
    return -1;
}

bool verb_resembling(const char *word, const char *words, char found[VERB_BYTES]) {
    enum likeness { NONE, ABBREVIATION, TYPO, LACKS_LAST_LETTER, SAME } best = NONE;
    char small[VERB_BYTES] = "", other[VERB_BYTES];
    size_t n = strlen(word), n_abbreviated = 0;
    if (n < 2 || n >= VERB_BYTES) return false;
    for (size_t i = 0; i < n; i++) small[i] = (char)tolower((unsigned char)word[i]);
    while (take_word(&words, other)) {
        bool begins = strncmp(small, other, n) == 0;
        enum likeness likeness = begins ? ABBREVIATION : NONE;
        if (is_typo(small, other)) likeness = !begins ? TYPO : other[n] ? LACKS_LAST_LETTER : SAME;
        n_abbreviated += begins;
        if (likeness <= best) continue;
        best = likeness;
        memcpy(found, other, VERB_BYTES);
    }
    return best > ABBREVIATION || n_abbreviated == 1;
}

bool verb_synonym(const char *word, const char *verbs, char found[VERB_BYTES]) {
    for (size_t i = 0; i < sizeof synonyms / sizeof synonyms[0]; i++) {
        if (verb_index(word, synonyms[i]) < 0) continue;
        for (const char *rest = synonyms[i]; take_word(&rest, found);)
            if (verb_index(found, verbs) >= 0) return true;
    }
    return false;
}

int verb_find(const char *word, const char *verbs) {
    char expected[256] = "", verb[VERB_BYTES];
    int index = verb_index(word, verbs);
    if (index >= 0) return index;
    for (const char *rest = verbs; take_word(&rest, verb);) {
        size_t n = strlen(expected);
        snprintf(expected + n, sizeof expected - n, "%s%s", !n ? "" : *rest ? ", " : " or ", verb);
    }
    if (!word)
        cli_usage(NULL, "expected %s", expected);
    else if (verb_synonym(word, verbs, verb) || verb_resembling(word, verbs, verb))
        cli_usage(NULL, "expected %s, got '%s': try 'replog %s %s'", expected, word, cli_command(),
                  verb);
    else
        cli_usage(NULL, "expected %s, got '%.200s'", expected, word);
    return -1;
}
