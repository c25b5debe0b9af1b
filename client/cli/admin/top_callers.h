/* top_callers.h: the load of users or client ids, as the sum over all members. */
#ifndef CLIENT_CLI_ADMIN_TOP_CALLERS_H
#define CLIENT_CLI_ADMIN_TOP_CALLERS_H

#include "client/cli/common/cli.h"
#include "wire/admin/callers.h"
#include "wire/admin/status.h"

/* All zero but `by_client` at first. The owner frees sum.rows. */
struct top_callers {
    bool by_client;
    struct callers sum;
    struct top_missing {
        uint64_t id;
        replog_error err;
    } missing[STATUS_MAX_MEMBERS]; /* the members that the sum lacks */
    size_t n_missing;
};

/* Asks each member of `status`, and replaces the sum. Fails if it has members, and none replies. */
replog_status top_callers_poll(const struct cli *cli, const replog_cluster_status *status,
                               struct top_callers *c, replog_error *err);
/* Appends lines for people, which follow top_heading. */
void top_callers_text(struct buffer *b, const struct top_callers *c);
/* Writes members of an open JSON object. */
void top_callers_json(struct buffer *b, const struct top_callers *c);

#endif
