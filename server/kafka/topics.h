/* topics.h: the names of topics, and a copy of the logs' settings for the port's workers. Partition
 * 0 of the topic `orders` is the log `orders`, and partition 3 is the log `orders#3`. */
#ifndef SERVER_KAFKA_TOPICS_H
#define SERVER_KAFKA_TOPICS_H

#include "server/kafka/state.h"

enum { TOPICS_MAX_NAME_BYTES = REPLOG_MAX_NAME_BYTES - 6 }; /* leaves room for "#16383" */
#define TOPICS_NAME_RULES "a topic's name has 1 to 122 letters, digits, '.', '_' or '-'"

bool topics_is_name(struct slice name);
struct log_name {
    char text[REPLOG_MAX_NAME_BYTES + 1];
};
/* Returns the log of a partition. The name must be valid, and the index below REPLOG_MAX_LOGS. */
struct log_name topics_log_name(struct slice topic, uint64_t index);

struct topic_log {
    const char *name;
    uint64_t id, retain_ms, retain_bytes;
    uint64_t topic[TOPIC_SETTINGS];
    bool no_kv;
};
/* All named logs, sorted by their names. It never changes. */
struct topics {
    atomic_uint refs;
    uint64_t version; /* see struct topics_view */
    size_t n;
    struct topic_log logs[];
};

/* Returns a copy of the table, with a reference; NULL if out of memory. Only within a turn. */
struct topics *topics_copy(struct kafka_port *port, const struct log_table *table,
                           uint64_t version);
/* Returns the newest copy with a reference, if it has at least that version; otherwise NULL. */
struct topics *topics_acquire(struct kafka_port *port, uint64_t version);
void topics_release(struct topics *t); /* ignores NULL */

/* Returns the log with that name, or NULL. */
const struct topic_log *topics_find(const struct topics *t, struct slice name);
static inline size_t topics_count_partitions(const struct topic_log *first) {
    return first->topic[TOPIC_LAST_PARTITION] + 1;
}

#endif
