/* group.h: the verbs of `replog group`. Each one prints its result, or fails with k.err. */
#ifndef CLIENT_CLI_GROUPS_GROUP_H
#define CLIENT_CLI_GROUPS_GROUP_H

#include "client/cli/topics/group_view.h"
#include "client/cli/topics/rows.h"
#include "client/cli/topics/shares.h"

struct group_cmd {
    const struct cli *cli;
    const char *name, *topic; /* NULL: all */
    uint64_t partition;       /* UINT64_MAX: all */
    enum { TO_START, TO_END, TO_OFFSET, TO_TIME } to;
    uint64_t offset, time_us;
    bool is_dry_run;
    struct share_values values; /* of set */

    /* cmd_group frees these. */
    struct kafka_caller k;
    struct catalog catalog;
    struct group_view view;
    struct rows rows;
};

/* Runs list, or show if there is a name. */
replog_status group_list(struct group_cmd *cmd);
/* Runs set, and prints all of the group's own settings. */
replog_status group_set(struct group_cmd *cmd);
/* Runs seek, with a complete view. */
replog_status group_seek(struct group_cmd *cmd);

#endif
