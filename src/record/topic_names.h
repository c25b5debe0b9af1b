/* topic_names.h: the names of topics and of their logs. Partition 0 of the topic `orders` is the
 * log `orders`, and partition 3 is the log `orders#3`. Those are the stored names. Requests have
 * two more, which server/call/names.h resolves. */
#ifndef RECORD_TOPIC_NAMES_H
#define RECORD_TOPIC_NAMES_H

#include "base/bytes.h"
#include "replog/limits.h"

#define GROUP_LOG "#kafka" /* has Kafka's groups. No topic can have this name */

enum { TOPICS_MAX_NAME_BYTES = REPLOG_MAX_NAME_BYTES - 6 }; /* leaves room for "#16383" */
#define TOPICS_NAME_RULES "a topic's name has 1 to 122 letters, digits, '.', '_' or '-'"

/* The index of the log `orders#copy`, which exists while a copy or an import has not finished
 * the topic. Unlike a plain log with that name, it has a TOPIC_LAST_PARTITION above 0. */
enum { TOPICS_COPY_MARK = REPLOG_MAX_LOGS };
#define TOPICS_COPY_SUFFIX "#copy"
#define TOPICS_UNFINISHED_TEXT                                                                     \
    "topic %s is an unfinished copy: wait for 'replog topic copy' or replog-import, or repeat it if it has stopped"

#define TOPICS_FIRST_SUFFIX "#0" /* in a request: partition 0 */
#define TOPICS_ALL_SUFFIX   "#*" /* in a request: the whole topic. No log can have this name */

bool topics_is_name(struct slice name);
struct log_name {
    char text[REPLOG_MAX_NAME_BYTES + 1];
};
/* Returns the log of a partition. The name must be valid, and the index up to TOPICS_COPY_MARK. */
struct log_name topics_log_name(struct slice topic, uint64_t index);
/* Reverses topics_log_name; *topic points into `log`. Returns false if no partition can have that
 * log. */
bool topics_split_name(const char *log, struct slice *topic, uint64_t *index);
/* Returns true if a name is that of a topic with the suffix. Only then it points *topic into it. */
bool topics_split_suffix(struct slice log, const char *suffix, struct slice *topic);
static inline bool topics_split_mark(struct slice log, struct slice *topic) {
    return topics_split_suffix(log, TOPICS_COPY_SUFFIX, topic);
}
static inline bool topics_split_all(struct slice log, struct slice *topic) {
    return log.size_bytes && log.data[log.size_bytes - 1] == '*' &&
           topics_split_suffix(log, TOPICS_ALL_SUFFIX, topic);
}

/* Returns the partition that Kafka's Java client chooses for a key. */
uint64_t topics_partition_of(struct slice key, uint64_t n_partitions);
/* The error of a get. Takes the partition of the value, and that of the tombstone. */
#define TOPICS_TOMBSTONE_TEXT                                                                      \
    "the key has a value in partition %u, and a later tombstone in partition %u: write the key again, or delete it with 'replog topic produce --delete'"

/* The prefix of the sessions of copies, and the session of replog-import. Their appends pass the
 * limits of a topic. */
#define TOPICS_COPY_SESSION   "log-copy/"
#define TOPICS_IMPORT_SESSION "kafka:import"

#endif
