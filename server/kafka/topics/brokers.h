/* brokers.h: the members as Kafka's clients see them. The leader of the cluster leads every
 * partition, and every member stores it. Only voters count as its replicas, and only as many as the
 * topic's replication factor: tools such as Terraform compare that number with their own. */
#ifndef SERVER_KAFKA_TOPICS_BROKERS_H
#define SERVER_KAFKA_TOPICS_BROKERS_H

#include "server/kafka/topics/partitions.h"

struct brokers {
    /* The members with the client's listener that are connected, or were until seconds ago. */
    struct kafka_broker brokers[CONFIG_MAX_MEMBERS];
    struct kafka_int32 members[CONFIG_MAX_MEMBERS]; /* also learners */
    struct kafka_int32 voters[CONFIG_MAX_MEMBERS];  /* the n_connected ones first */
    size_t n_brokers, n_members, n_voters, n_connected;
    int64_t leader; /* -1: unknown, or without that listener. Otherwise first in each list */
    uint64_t term;
    struct slice cluster_id;
};
/* Finds a member's address for the client of a request. Returns false if it lacks that listener. */
bool brokers_find_address(const struct request *r, uint64_t incarnation,
                          char host[OPTIONS_ADDRESS_BYTES], uint16_t *port);
/* Returns the members as of now; NULL if the arena has failed. */
struct brokers *brokers_list(struct request *r);
/* Returns a partition with only its three lists of replicas, which point into `m`. With the factor
 * 0, all voters are replicas. */
struct kafka_metadata_partition brokers_replicas(const struct brokers *m, size_t factor);
/* Returns the replicas and the leader that the partitions of a topic share. */
struct kafka_metadata_partition brokers_topic(const struct request *r, const struct brokers *m,
                                              const struct topic_log *first);
/* Completes a copy of that result for one partition. */
void brokers_partition(struct request *r, const struct topic_log *first, size_t index,
                       struct kafka_metadata_partition *p);
/* Returns the name of a listener for Kafka's tools. The main one has that of its protocol. */
const char *brokers_listener_name(const struct request *r, const char *listener);
bool brokers_has(const struct kafka_int32 *ids, size_t n, int64_t id);

/* Returns the leader of a partition and its epoch, for NOT_LEADER or FENCED_LEADER_EPOCH (KIP-951);
 * NULL if either is unknown. *brokers is NULL at first, and serves the whole request. */
struct kafka_current_leader *brokers_hint(struct request *r, const struct partition *p,
                                          struct brokers **brokers);

#endif
