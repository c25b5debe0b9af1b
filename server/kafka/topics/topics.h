/* topics.h: a copy of the logs' settings for the port's workers. */
#ifndef SERVER_KAFKA_TOPICS_TOPICS_H
#define SERVER_KAFKA_TOPICS_TOPICS_H

#include "kafka/settings.h"
#include "kafka/topic_id.h"
#include "record/topic_names.h"
#include "server/kafka/connections/state.h"

struct topic_log {
    const char *name;
    uint64_t id, retain_ms, retain_bytes;
    uint64_t topic[TOPIC_SETTINGS];
    bool no_kv;
    struct epochs epochs;
    struct blob *given;          /* see record/given.h */
    uint32_t value_bytes;        /* see record/given.h */
    struct record_limits limits; /* in partition 0: those of its topic */
};
/* All named logs, sorted by their names. A copy never changes. */
struct topics {
    atomic_uint refs;
    uint64_t version; /* see struct topics_view */
    size_t n;
    const struct topic_log **by_id; /* the same logs, sorted by their ids */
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
/* Returns the log of a partition, or NULL. `first` is partition 0 of its topic. */
const struct topic_log *topics_partition(const struct topics *t, const struct topic_log *first,
                                         size_t index);
/* Returns true if the topic with that valid name has its TOPICS_COPY_MARK. */
bool topics_is_copying(const struct topics *t, struct slice topic);
/* Returns partition 0 of the topic with that id, or NULL. */
const struct topic_log *topics_find_id(const struct topics *t, struct kafka_uuid id);
static inline struct kafka_uuid topics_id(const struct topic_log *first) {
    return kafka_topic_id(slice_of_text(first->name), first->id);
}
static inline size_t topics_count_partitions(const struct topic_log *first) {
    return first->topic[TOPIC_LAST_PARTITION] + 1;
}
/* Returns the replication factor that was declared for a topic; 0: none. */
static inline size_t topics_factor(const struct topic_log *first) {
    return first->given ? settings_find_factor(given_list(first->given)) : 0;
}

#endif
