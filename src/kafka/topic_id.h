/* topic_id.h: the id of a topic has the hash of its name, and the id of its partition 0. So it
 * survives a restore, and changes when the topic is created again. */
#ifndef KAFKA_TOPIC_ID_H
#define KAFKA_TOPIC_ID_H

#include "base/hash.h"
#include "kafka/codec.h"

/* Returns the id. Its highest bit is 0: tools take a text that begins with '-' for an option. */
static inline struct kafka_uuid kafka_topic_id(struct slice name, uint64_t log_id) {
    return (struct kafka_uuid){(int64_t)(hash64(name.data, name.size_bytes) >> 1), (int64_t)log_id};
}
static inline bool kafka_uuid_equals(struct kafka_uuid a, struct kafka_uuid b) {
    return a.high == b.high && a.low == b.low;
}

#endif
