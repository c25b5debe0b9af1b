/* mixed_group.h: members of the classic protocol in a group of KIP-848, and the conversions between
 * both kinds of groups. Without I/O.
 *
 * The generation of such a member is its epoch, and no member leads. Its JoinGroup counts as a
 * heartbeat that lists the partitions which the member has kept. SyncGroup fetches the result.
 * Heartbeat asks for the next JoinGroup whenever the member's partitions should change. */
#ifndef KAFKA_GROUPS_MIXED_GROUP_H
#define KAFKA_GROUPS_MIXED_GROUP_H

#include "kafka/groups/consumer_group.h"
#include "kafka/groups/group.h"

/* Fills `to`, which must be all zeros, with the members of a classic group and their partitions. A
 * heartbeat that joins must follow. If either fails, the caller frees `to`.
 *
 * GROUP_ID_NOT_FOUND: the members are no consumers, or their assignor has data of its own.
 * COORDINATOR_LOADING: that is not known before the rebalance has ended. */
enum kafka_error mixed_group_upgrade(const struct kafka_group *from, struct consumer_group *to,
                                     uint64_t cluster_id, const struct topic_catalog *catalog,
                                     uint64_t now_ms);
/* Fills `to`, which has no members, if `from` has changed, and has only classic members of one
 * epoch that fit into one record. Returns true if it has: the caller then frees `from`. */
bool mixed_group_downgrade(const struct consumer_group *from, struct kafka_group *to,
                           uint64_t now_ms);

struct mixed_join {
    struct group_join classic; /* its waiter is not used */
    uint64_t cluster_id;
    struct kafka_classic_subscription subscription; /* of the first protocol */
    struct slice names;                             /* from subscription_names */
};
/* Adds a classic member, or brings it closer to its target. Sets *member if it succeeds. */
enum kafka_error mixed_group_join(struct consumer_group *g, const struct mixed_join *join,
                                  const struct topic_catalog *catalog, uint64_t now_ms,
                                  struct group_consumer **member);
/* Works like kafka_group_hear, for a classic member. */
enum kafka_error mixed_group_hear(const struct consumer_group *g, struct slice id,
                                  struct slice instance, int64_t generation, uint64_t now_ms,
                                  struct group_consumer **member);
/* Both return REBALANCE_IN_PROGRESS if the member must join again, and start its time for that. */
enum kafka_error mixed_group_beat(const struct consumer_group *g, struct group_consumer *m,
                                  uint64_t now_ms);
enum kafka_error mixed_group_sync(const struct consumer_group *g, struct group_consumer *m,
                                  uint64_t now_ms);

#endif
