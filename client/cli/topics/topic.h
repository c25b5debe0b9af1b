/* topic.h: the verbs of `replog topic` that administer topics. Each one prints its result, or fails
 * with k.err. */
#ifndef CLIENT_CLI_TOPICS_TOPIC_H
#define CLIENT_CLI_TOPICS_TOPIC_H

#include "client/cli/topics/catalog.h"
#include "client/cli/topics/rows.h"
#include "kafka/settings.h"

struct topic_cmd {
    const struct cli *cli;
    const char *name;      /* or the prefix */
    uint64_t n_partitions; /* 0: not given */
    struct kafka_alterable_config edits[SETTINGS];
    char numbers[SETTINGS][QUANTITY_BYTES]; /* the values of edits that were given with a unit */
    size_t n_edits;
    bool is_dry_run;

    /* cmd_topic frees these. */
    struct kafka_caller k;
    struct catalog catalog;
    struct rows rows;
};

/* Adds KEY=VALUE, or the KEY of a reset, to cmd->edits. Returns false after an error message. */
bool topic_take_edit(struct topic_cmd *cmd, enum edit edit, const char *text);

/* ---- topic_change.c */

replog_status topic_create(struct topic_cmd *cmd);
replog_status topic_set(struct topic_cmd *cmd);
replog_status topic_delete(struct topic_cmd *cmd);

/* ---- topic_describe.c */

replog_status topic_list(struct topic_cmd *cmd);
replog_status topic_describe(struct topic_cmd *cmd);
/* Asks the leader for the settings of the topic. Prints nothing. */
replog_status topic_ask_settings(struct topic_cmd *cmd, struct kafka_described_resource *settings);

#endif
