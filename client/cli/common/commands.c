#include "client/cli/common/commands.h"

#include <string.h>

#include "client/cli/common/verbs.h"

/* The words of other products for our commands. */
static const struct {
    const char *words, *command;
} foreign[] = {{"put write import", "append"},
               {"cat tail watch export", "read"},
               {"keys range kv", "scan"},
               {"logs stream streams", "log"},
               {"trim purge", "truncate"},
               {"partition partitions", "topic describe"},
               {"consumer-group consumer-groups offsets lag", "group"},
               {"txn txns", "transaction"},
               {"queue queues job", "consumer"},
               {"worker", "work"},
               {"cluster info stat stats", "status"},
               {"monitor metrics", "top"},
               {"ping", "health"},
               {"node nodes broker brokers", "member"},
               {"start serve server run up", "dev"},
               {"snapshot save", "backup"},
               {"check fsck", "verify"},
               {"flush", "checkpoint"},
               {"benchmark perf", "bench"},
               {"cert certs ssl", "tls"},
               {"auth login password passwd", "user"},
               {"grant revoke", "acl"},
               {"failover switchover mirror", "standby"},
               {"throttle limit limits", "quota"}};

static void add_word(struct word_list *list, const char *word) {
    size_t n = strlen(list->text);
    if (verb_index(word, list->text) < 0)
        snprintf(list->text + n, sizeof list->text - n, "%s%s", n ? " " : "", word);
}

struct word_list commands_verbs(const struct command *command) {
    struct word_list verbs = {""};
    char head[2 * VERB_BYTES], verb[VERB_BYTES];
    const char *end = strstr(command->help, "\n\n");
    snprintf(head, sizeof head, " replog %s ", command->name);
    for (const char *at = command->help; (at = strstr(at, head)) && at < end;) {
        at += strlen(head);
        snprintf(verb, sizeof verb, "%.*s", (int)strspn(at, "abcdefghijklmnopqrstuvwxyz"), at);
        if (verb[0]) add_word(&verbs, verb);
    }
    return verbs;
}

/* `verb` may be empty. Returns true. */
static bool suggest(struct buffer *advice, const char *command, const char *verb) {
    buffer_printf(advice, "%s 'replog %s%s%s'", advice->size_bytes ? " or" : ": try", command,
                  verb[0] ? " " : "", verb);
    return true;
}

static bool suggest_foreign(struct buffer *advice, const char *word) {
    for (size_t i = 0; i < sizeof foreign / sizeof foreign[0]; i++)
        if (verb_index(word, foreign[i].words) >= 0) return suggest(advice, foreign[i].command, "");
    return false;
}

static bool suggest_resembling(struct buffer *advice, const struct command *all, const char *word) {
    struct word_list names = {COMMANDS_OF_MAIN};
    char name[VERB_BYTES];
    for (; all->name; all++) add_word(&names, all->name);
    return verb_resembling(word, names.text, name) && suggest(advice, name, "");
}

static bool same_verb(const char *word, const char *verbs, char found[VERB_BYTES]) {
    snprintf(found, VERB_BYTES, "%s", word);
    return verb_index(word, verbs) >= 0;
}

/* Suggests each command that has a matching verb. */
static bool suggest_verbs(struct buffer *advice, const struct command *all, const char *word,
                          bool (*match)(const char *, const char *, char[VERB_BYTES])) {
    char verb[VERB_BYTES];
    for (; all->name; all++)
        if (match(word, commands_verbs(all).text, verb)) suggest(advice, all->name, verb);
    return advice->size_bytes > 0;
}

const struct command *commands_find(const struct command *all, const char *name) {
    for (const struct command *command = all; command->name; command++)
        if (strcmp(command->name, name) == 0) return command;
    struct buffer advice = {0};
    /* Meanings precede typos: "del" is no mistyped "dev". */
    bool has_advice =
        suggest_foreign(&advice, name) || suggest_verbs(&advice, all, name, same_verb) ||
        suggest_verbs(&advice, all, name, verb_synonym) || suggest_resembling(&advice, all, name) ||
        suggest_verbs(&advice, all, name, verb_resembling);
    cli_usage(NULL, "unknown command '%s'%.*s", name, (int)advice.size_bytes,
              has_advice && advice.data ? (const char *)advice.data : "");
    buffer_free(&advice);
    return NULL;
}
