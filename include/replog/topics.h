/* replog/topics.h: the topics that Kafka's clients see. Each partition is a named log.
 *
 *     replog_client *users;
 *     replog_topic_setting compact = {"cleanup.policy", "compact"};
 *     replog_topic_options options = {.partitions = 3, .settings = &compact, .n_settings = 1};
 *     if (replog_client_topic(client, "users", &users, &err) ||
 *         replog_topic_create(users, &options, 0, NULL, &err) ||
 *         replog_append(users, batch, NULL, NULL, &err))
 *         die(err.text);
 *
 * The partitions of `users` are the logs users#0, users#1, and so on. If there are several, calls
 * for the log `users` fail with INVALID_ARGUMENT and REPLOG_CAUSE_WHOLE_TOPIC. */
#ifndef REPLOG_TOPICS_H
#define REPLOG_TOPICS_H

#include "replog/client.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Returns a handle like replog_client_log, for a whole topic. Its name has 1 to 122 letters,
 * digits, and ._- The caller needs the right to all partitions. Of the calls for a log, the handle
 * takes only appends and replog_get.
 *
 * In an append, the member sends each key to the partition that Kafka's Java client chooses.
 * Records without a key share any partition. A batch is atomic and exactly once, also if the topic
 * is widened meanwhile. It can reach 1,024 partitions, or fewer if the topic's name is long or a
 * record has a timer. A condition must name its log.
 *
 * replog_get returns the latest value in any partition, and ignores `stale`. It fails with
 * FAILED_PRECONDITION and REPLOG_CAUSE_LATER_TOMBSTONE if another partition has deleted the key
 * since. It reads the topic for that. In a compacted topic, a member reads each record only once
 * after its start, as long as all tombstones are where an append would put them. */
replog_status replog_client_topic(replog_client *client, const char *name, replog_client **topic,
                                  replog_error *err);

typedef struct replog_topic_setting {
    const char *name, *value; /* as in Kafka, such as "retention.ms" and "86400000" */
} replog_topic_setting;
typedef struct replog_topic_options {
    uint32_t partitions; /* 0: the default of the members, or any number if the topic exists */
    const replog_topic_setting *settings;
    size_t n_settings;
} replog_topic_options;

/* Creates the topic of a handle, unless it exists with the given values. Sets *created as
 * replog_create_log does. `options` and `created` may be NULL.
 *
 *     INVALID_ARGUMENT     a setting is unknown, or has an invalid value
 *     ALREADY_EXISTS       the topic exists with other values
 *     FAILED_PRECONDITION  the cluster has no room for the partitions */
replog_status replog_topic_create(replog_client *topic, const replog_topic_options *options,
                                  uint32_t timeout_ms, bool *created, replog_error *err);
/* Returns a handle for the log of each partition, in the order of their indexes. The caller closes
 * each one with replog_client_close, and frees the array with free(). NOT_FOUND: the topic does not
 * exist. */
replog_status replog_topic_partitions(replog_client *topic, uint32_t timeout_ms,
                                      replog_client ***logs, size_t *n, replog_error *err);

#ifdef __cplusplus
}
#endif
#endif
