#include "record/topic_names.h"

#include <stdio.h>
#include <stdlib.h>

#include "record/control_record.h"

_Static_assert(TOPICS_MAX_NAME_BYTES == 122 && REPLOG_MAX_LOGS <= 100000, "see TOPICS_NAME_RULES");

bool topics_is_name(struct slice name) {
    if (name.size_bytes > TOPICS_MAX_NAME_BYTES || !name_is_valid(name)) return false;
    for (size_t i = 0; i < name.size_bytes; i++)
        if (name.data[i] < 'A' && strchr(":/@+=#", name.data[i])) return false;
    return name.size_bytes > 2 || memcmp(name.data, "..", name.size_bytes) != 0;
}

struct log_name topics_log_name(struct slice topic, uint64_t index) {
    struct log_name log;
    memcpy(log.text, topic.data, topic.size_bytes);
    log.text[topic.size_bytes] = '\0';
    if (index == TOPICS_COPY_MARK)
        memcpy(log.text + topic.size_bytes, TOPICS_COPY_SUFFIX, sizeof TOPICS_COPY_SUFFIX);
    else if (index > 0)
        (void)snprintf(log.text + topic.size_bytes, sizeof log.text - topic.size_bytes, "#%u",
                       (unsigned)index);
    return log;
}

bool topics_split_name(const char *log, struct slice *topic, uint64_t *index) {
    char *end = strchrnul(log, '#');
    *topic = (struct slice){(const uint8_t *)log, (size_t)(end - log)};
    *index = *end && end[1] >= '1' && end[1] <= '9' ? strtoull(end + 1, &end, 10) : 0;
    return *end == '\0' && *index < REPLOG_MAX_LOGS && topics_is_name(*topic);
}

bool topics_split_suffix(struct slice log, const char *suffix, struct slice *topic) {
    size_t n = strlen(suffix);
    if (log.size_bytes <= n) return false;
    const struct slice name = {log.data, log.size_bytes - n};
    if (memcmp(log.data + name.size_bytes, suffix, n) != 0 || !topics_is_name(name)) return false;
    *topic = name;
    return true;
}

/* The hash is MurmurHash2 with Kafka's seed. */
uint64_t topics_partition_of(struct slice key, uint64_t n_partitions) {
    const uint32_t factor = 0x5bd1e995;
    uint32_t hash = 0x9747b28c ^ (uint32_t)key.size_bytes;
    size_t at = 0;
    for (; at + 4 <= key.size_bytes; at += 4) {
        uint32_t word = get_u32(key.data + at) * factor;
        hash = hash * factor ^ (word ^ word >> 24) * factor;
    }
    for (size_t i = at; i < key.size_bytes; i++) hash ^= (uint32_t)key.data[i] << 8 * (i - at);
    if (at < key.size_bytes) hash *= factor;
    hash = (hash ^ hash >> 13) * factor;
    return ((hash ^ hash >> 15) & INT32_MAX) % n_partitions;
}
