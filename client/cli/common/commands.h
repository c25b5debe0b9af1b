/* commands.h: finds a command of `replog`, and suggests the right one for a wrong word. */
#ifndef CLIENT_CLI_COMMON_COMMANDS_H
#define CLIENT_CLI_COMMON_COMMANDS_H

#include "client/cli/common/cli.h"

#define COMMANDS_OF_MAIN "help version ls" /* these have no struct command */

struct command {
    const char *name;
    int (*run)(struct cli *cli, int argc, char **argv);
    const char *help;
    enum { WHOLE_CLUSTER, ONE_LOG } scope;
};

/* Returns the command with a name, or NULL after an error message. `all` ends with a zero entry. */
const struct command *commands_find(const struct command *all, const char *name);

struct word_list {
    char text[512]; /* see verbs.h */
};
/* Returns the verbs in the usage lines of a command's help text. */
struct word_list commands_verbs(const struct command *command);

#endif
