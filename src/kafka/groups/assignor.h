/* assignor.h: divides the partitions of a consumer group among its members. A member is known by
 * its seat, a number from 1 to GROUP_MAX_MEMBERS; 0 means none. */
#ifndef KAFKA_GROUPS_ASSIGNOR_H
#define KAFKA_GROUPS_ASSIGNOR_H

#include "kafka/groups/group_record.h"

struct group_partition {
    uint16_t owner, target; /* the seats of the present reader and of the intended one */
    uint16_t proposed;      /* the next target, during an assignment */
    bool is_revoked;        /* the owner was asked to give the partition up */
    int32_t epoch;          /* the owner's epoch when it got the partition */
};
struct group_topic {
    struct slice name;
    uint64_t log_id;
    struct group_partition *partitions;
    size_t n, n_live;      /* only the first n_live exist and have subscribers */
    uint16_t *subscribers; /* during an assignment; in the same order for all topics */
    size_t n_subscribers, capacity;
};

const char *assignor_name(enum assignor assignor);
/* Returns ASSIGNOR_NONE if the name is unknown. */
enum assignor assignor_find(struct slice name);

/* Sets `proposed` of each live partition, which must be 0 or a subscriber. Returns the number of
 * subscribers that it has compared.
 *
 * RANGE gives each subscriber a run of each topic, so equal topics are divided equally. UNIFORM
 * evens out the members' totals. With equal subscriptions, it moves the fewest partitions. */
uint64_t assignor_run(enum assignor assignor, struct group_topic *const *topics, size_t n);

#endif
