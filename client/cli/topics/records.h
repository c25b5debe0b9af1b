/* records.h: the verbs of `replog topic` that move records. argv[0] is the verb. */
#ifndef CLIENT_CLI_TOPICS_RECORDS_H
#define CLIENT_CLI_TOPICS_RECORDS_H

#include "client/cli/common/cli.h"

int topic_produce(struct cli *cli, int argc, char **argv);
int topic_consume(struct cli *cli, int argc, char **argv);
int topic_get(struct cli *cli, int argc, char **argv);
int topic_copy(struct cli *cli, int argc, char **argv);

/* Prints the help text of a verb, instead of that of `replog topic`. Returns CLI_DONE. */
static inline int topic_print_help(struct cli *cli, const char *text) {
    cli->help = false;
    fputs(text, stdout);
    return CLI_DONE;
}

struct lookup;
/* Connects, finds the topic, and notes each partition in which `topic get` finds the key.
 * Returns CLI_DONE, or the exit status after an error message. */
int topic_find_key(struct cli *cli, struct lookup *topic, const char *key,
                   bool has_value[REPLOG_MAX_LOGS]);

#endif
