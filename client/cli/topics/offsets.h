/* offsets.h: asks the leader for the offsets of partitions at a time, or at their ends. */
#ifndef CLIENT_CLI_TOPICS_OFFSETS_H
#define CLIENT_CLI_TOPICS_OFFSETS_H

#include "client/cli/topics/kafka_call.h"

enum { LATEST = -1 }; /* the time for the end of a partition */

struct offset_search {
    struct slice topic;
    size_t first, n; /* the partitions */
    int64_t time;    /* in ms, or one of the negative values of ListOffsets */
    bool is_read_committed;
};
/* Returns the n offsets in the caller's arena, or NULL with k->err. An offset is negative if its
 * partition has no record from that time on. */
const int64_t *offsets_find(struct kafka_caller *k, struct offset_search s);

#endif
