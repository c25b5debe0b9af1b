/* topic_names.h: the names of topics and of their logs. Partition 0 of the topic `orders` is the
 * log `orders`, and partition 3 is the log `orders#3`. */
#ifndef RECORD_TOPIC_NAMES_H
#define RECORD_TOPIC_NAMES_H

#include "base/bytes.h"
#include "replog/limits.h"

enum { TOPICS_MAX_NAME_BYTES = REPLOG_MAX_NAME_BYTES - 6 }; /* leaves room for "#16383" */
#define TOPICS_NAME_RULES "a topic's name has 1 to 122 letters, digits, '.', '_' or '-'"

bool topics_is_name(struct slice name);
struct log_name {
    char text[REPLOG_MAX_NAME_BYTES + 1];
};
/* Returns the log of a partition. The name must be valid, and the index below REPLOG_MAX_LOGS. */
struct log_name topics_log_name(struct slice topic, uint64_t index);
/* Reverses topics_log_name; *topic points into `log`. Returns false if no partition can have that
 * log. */
bool topics_split_name(const char *log, struct slice *topic, uint64_t *index);

#endif
