#include "client/cli/topics/catalog.h"

#include <stdlib.h>

replog_status catalog_load(struct catalog *c, struct kafka_caller *k, const char *prefix) {
    return client_list_logs(k->client, prefix, k->timeout_ms, &c->logs, &c->n, &k->err);
}

static int compare(const void *name, const void *log) {
    return slice_compare(*(const struct slice *)name,
                         slice_of_text(((const struct listed_log *)log)->info.name));
}

const struct listed_log *catalog_log(const struct catalog *c, struct slice name) {
    return c->n ? bsearch(&name, c->logs, c->n, sizeof *c->logs, compare) : NULL;
}

const struct listed_log *catalog_partition(const struct catalog *c, struct slice topic,
                                           uint64_t index) {
    if (!topics_is_name(topic) || index >= REPLOG_MAX_LOGS) return NULL;
    return catalog_log(c, slice_of_text(topics_log_name(topic, index).text));
}

uint64_t catalog_count(const struct catalog *c, struct slice topic) {
    const struct listed_log *first = catalog_partition(c, topic, 0);
    return first ? min_u64(first->topic[TOPIC_LAST_PARTITION] + 1, REPLOG_MAX_LOGS) : 0;
}

struct lag_log catalog_offsets(const struct listed_log *log) {
    const replog_log_info *info = &log->info;
    uint64_t dropped = topic_has_kept(log->topic) ? 0 : info->appended_records - info->records;
    return (struct lag_log){info->id, max_u64(dropped, log->topic[TOPIC_START_OFFSET]),
                            info->appended_records};
}

replog_status catalog_ask(struct kafka_caller *k, const char *name,
                          struct kafka_metadata_topic *topic) {
    struct kafka_metadata_request_topic asked = {.name = slice_of_text(name)};
    struct kafka_metadata_reply reply;
    replog_status status =
        kafka_call_metadata(k, &(struct kafka_metadata_request){.topics = {&asked, 1}}, &reply);
    *topic = (struct kafka_metadata_topic){0};
    /* For Kafka's clients, a partition has no leader if it is missing, or without kafka_listen. */
    if (status && k->code != KAFKA_LEADER_NOT_AVAILABLE) return status;
    if (reply.topics.n != 1) return kafka_call_fail(k, REPLOG_INTERNAL, KAFKA_CALL_MALFORMED);
    *topic = reply.topics.items[0];
    return REPLOG_OK;
}
