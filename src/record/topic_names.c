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

bool topics_split_mark(struct slice log, struct slice *topic) {
    size_t n = strlen(TOPICS_COPY_SUFFIX);
    if (log.size_bytes <= n) return false;
    *topic = (struct slice){log.data, log.size_bytes - n};
    return memcmp(log.data + topic->size_bytes, TOPICS_COPY_SUFFIX, n) == 0 &&
           topics_is_name(*topic);
}
