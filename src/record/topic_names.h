/* topic_names.h: the names of topics and of their logs. Partition 0 of the topic `orders` is the
 * log `orders`, and partition 3 is the log `orders#3`. */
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

bool topics_is_name(struct slice name);
struct log_name {
    char text[REPLOG_MAX_NAME_BYTES + 1];
};
/* Returns the log of a partition. The name must be valid, and the index up to TOPICS_COPY_MARK. */
struct log_name topics_log_name(struct slice topic, uint64_t index);
/* Reverses topics_log_name; *topic points into `log`. Returns false if no partition can have that
 * log. */
bool topics_split_name(const char *log, struct slice *topic, uint64_t *index);
/* Returns true for the name of a TOPICS_COPY_MARK, and points *topic into it. */
bool topics_split_mark(struct slice log, struct slice *topic);

/* The prefix of the sessions of copies, and the session of replog-import. Their appends pass the
 * limits of a topic. */
#define TOPICS_COPY_SESSION   "log-copy/"
#define TOPICS_IMPORT_SESSION "kafka:import"

#endif
