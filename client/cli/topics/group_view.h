/* group_view.h: the members and the positions of one group, as its coordinator reports them. */
#ifndef CLIENT_CLI_TOPICS_GROUP_VIEW_H
#define CLIENT_CLI_TOPICS_GROUP_VIEW_H

#include "client/cli/topics/catalog.h"

struct group_position {
    struct slice topic;
    uint64_t index;
    int64_t offset;                             /* negative: none is committed */
    const struct kafka_described_member *owner; /* NULL: the partition is not assigned */
    struct lag_log log;                         /* id 0: it is missing, or not readable */
    int64_t lag; /* -1: there is no log, or neither offset nor owner */
};

/* Begins as zeros. The owner frees `positions`; the rest is in the arena of the caller. */
struct group_view {
    struct kafka_described_group group;
    bool exists;
    bool
        is_shared; /* its offsets are the first unfinished records, and no partition has an owner */
    struct group_position *positions;
    size_t n, capacity;
    bool failed; /* out of memory */
    int64_t lag;
};
/* Reads a group, and its committed and assigned partitions. If `topic` is not NULL, it reads only
 * those of that topic. A missing group is no error. */
replog_status group_view_load(struct group_view *v, struct kafka_caller *k, struct slice group,
                              const char *topic);
/* Sorts the positions, and sets their logs and lags. */
void group_view_measure(struct group_view *v, const struct catalog *catalog);
/* Does the same after adding the other partitions of their topics, and of `topic` if not NULL. */
replog_status group_view_complete(struct group_view *v, struct kafka_caller *k,
                                  const struct catalog *catalog, const char *topic);

#endif
