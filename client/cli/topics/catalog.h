/* catalog.h: the logs that the caller may read, as partitions of topics. */
#ifndef CLIENT_CLI_TOPICS_CATALOG_H
#define CLIENT_CLI_TOPICS_CATALOG_H

#include "client/cli/topics/kafka_call.h"
#include "client/lib/logs.h"
#include "kafka/groups/group_lag.h"
#include "record/topic_names.h"

/* Begins as zeros; the owner frees `logs`. */
struct catalog {
    struct listed_log *logs; /* in the order of their names */
    size_t n;
};
/* Lists the logs whose names begin with `prefix`, which may be NULL. */
replog_status catalog_load(struct catalog *c, struct kafka_caller *k, const char *prefix);
/* Returns NULL if the catalog lacks the log, as does the next function. */
const struct listed_log *catalog_log(const struct catalog *c, struct slice name);
const struct listed_log *catalog_partition(const struct catalog *c, struct slice topic,
                                           uint64_t index);
/* Returns the number of a topic's partitions; 0: the catalog lacks the topic. */
uint64_t catalog_count(const struct catalog *c, struct slice topic);
/* Returns the offsets of a log as Kafka's clients see them. */
struct lag_log catalog_offsets(const struct listed_log *log);

/* Asks the leader for a topic. Unlike a catalog, it distinguishes a missing topic from a missing
 * right. */
replog_status catalog_ask(struct kafka_caller *k, const char *name,
                          struct kafka_metadata_topic *topic);

#endif
