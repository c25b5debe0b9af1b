/* group_lag.h: the lag of groups, from the entries of GROUP_LOG in the order of their keys.
 *
 * A partition lags by its records from the committed offset on. Without such an offset, it lags by
 * all its records while it is assigned to a member. In a share group, it lags by its unfinished
 * records. */
#ifndef KAFKA_GROUPS_GROUP_LAG_H
#define KAFKA_GROUPS_GROUP_LAG_H

#include "kafka/groups/assignment.h"
#include "kafka/groups/group_record.h"
#include "replog/status.h"

struct lag_log {
    uint64_t id, start_offset, end_offset;
};
/* Returns the lag of a partition. A negative offset means that none is committed. */
uint64_t lag_of(const struct lag_log *log, int64_t offset, bool is_assigned);

struct partition_lag {
    struct slice log;
    int64_t offset; /* negative: none is committed */
    uint64_t end_offset, lag;
    uint32_t member;     /* the number of its owner in the group, from 1 on; 0: none */
    struct slice client; /* the instance id of that member, or else its client id */
    /* Of a share group: its open records, and those of them that have failed. */
    uint64_t n_open, n_failing;
};
/* Returns the figures of a share group in a partition. `offset` is its first unfinished record. */
struct partition_lag lag_of_share(const struct lag_log *log,
                                  const struct kafka_stored_share *share);

struct group_lag {
    char name[GROUP_MAX_NAME_BYTES + 1];
    enum group_state state;
    bool is_consumer_group; /* of KIP-848 */
    bool is_share_group;
    uint64_t n_members, lag;
    uint64_t n_open, n_failing; /* as in struct partition_lag */
    uint64_t position;          /* the sum of its committed offsets, or of its finished records */
};
/* Returns Kafka's name for the type of the group. */
static inline const char *group_lag_type(const struct group_lag *group) {
    return group->is_share_group ? "share" : group->is_consumer_group ? "consumer" : "classic";
}
/* Returns the number that stands for the group where its name is hidden. */
uint64_t group_lag_id(const struct group_lag *group);

/* Set the first four fields, and leave the rest zero. */
struct lag_walk {
    /* Describes a log. NOT_FOUND: it does not exist. */
    replog_status (*find_log)(void *user, struct slice name, struct lag_log *log,
                              replog_error *err);
    /* Follows find_log for that partition. May be NULL. */
    void (*on_partition)(void *user, const struct partition_lag *partition);
    void (*on_group)(void *user, const struct group_lag *group); /* follows its partitions */
    void *user;

    struct group_lag group;      /* whose entries are being read; an empty name: none */
    struct buffer bytes;         /* of its clients and assignments */
    struct assignments assigned; /* points into `bytes` */
    bool *is_counted;            /* for each assigned partition */

    /* The groups of KIP-848, whose members precede all other entries. */
    struct lag_members *early;
    size_t n_early, n_used, capacity;
};
/* Takes the next entry. Fails like find_log, or if out of memory. */
replog_status lag_walk_take(struct lag_walk *w, const struct group_record *record,
                            replog_error *err);
/* Reports the last group. Fails like find_log. */
replog_status lag_walk_finish(struct lag_walk *w, replog_error *err);
void lag_walk_free(struct lag_walk *w);

#endif
