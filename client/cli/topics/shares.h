/* shares.h: the calls about share groups. Their start offsets take the form of committed offsets,
 * so that one piece of code serves all types of groups. Errors are in k->err. */
#ifndef CLIENT_CLI_TOPICS_SHARES_H
#define CLIENT_CLI_TOPICS_SHARES_H

#include "client/cli/topics/kafka_call.h"
#include "kafka/groups/share_settings.h"

static inline bool shares_is_listed(const struct kafka_listed_group *g) {
    return slice_is(g->group_type, "share");
}

/* Converts a reply about one group. Returns false if it has another number, or the arena fails. */
bool shares_as_offsets(const struct kafka_describe_share_group_offsets_reply *in,
                       struct kafka_arena *arena, struct kafka_offset_fetch_reply *out);
/* Sends an OffsetFetch, or its counterpart for a share group. */
replog_status shares_fetch(struct kafka_caller *k, bool is_shared,
                           const struct kafka_offset_fetch_request *request,
                           struct kafka_offset_fetch_reply *reply);
/* Does the same for an OffsetCommit. All records from a new start on are delivered again. */
replog_status shares_commit(struct kafka_caller *k, bool is_shared,
                            const struct kafka_offset_commit_request *request);

/* The values that a group has instead of the defaults, by share_setting_rows. Null: none. */
struct share_values {
    struct slice of[SHARE_SETTINGS];
    size_t n; /* of those that are not null */
};
/* Returns the group's own values of the settings that replog has. */
struct share_values shares_own_values(const struct kafka_described_resource *described);
replog_status shares_ask_values(struct kafka_caller *k, struct slice group,
                                struct share_values *values);
/* Changes the settings with a value. An empty one restores the default. */
replog_status shares_set_values(struct kafka_caller *k, struct slice group,
                                const struct share_values *values);

#endif
