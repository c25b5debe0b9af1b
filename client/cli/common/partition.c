#include "client/cli/common/partition.h"

#include <inttypes.h>

#include "base/error.h"
#include "client/lib/calls/probe.h"
#include "client/lib/logs.h"

replog_status partition_find(replog_client *client, const char *log, uint32_t timeout_ms,
                             struct partition *p, replog_error *err) {
    struct listed_log first;
    struct slice topic;
    *p = (struct partition){0};
    if (!topics_split_name(log, &topic, &p->index)) return REPLOG_OK;
    p->topic = topics_log_name(topic, 0);
    replog_status status = client_find_log(client, p->topic.text, timeout_ms, &first, err);
    if (status || !first.info.id || p->index > first.topic[TOPIC_LAST_PARTITION]) return status;
    p->n_partitions = first.topic[TOPIC_LAST_PARTITION] + 1;
    p->is_compacted = first.topic[TOPIC_POLICY] == TOPIC_COMPACTS;
    return REPLOG_OK;
}

replog_status partition_take_name(replog_client *client, const char *verb, uint32_t timeout_ms,
                                  struct log_name *name, replog_error *err) {
    struct listed_log log, first;
    struct slice topic;
    replog_status status = client_find_log(client, name->text, timeout_ms, &log, err);
    if (status) return status;
    if (topics_is_name(slice_of_text(name->text)) && log.topic[TOPIC_LAST_PARTITION])
        return error_caused(err, REPLOG_INVALID_ARGUMENT, REPLOG_CAUSE_WHOLE_TOPIC,
                            "%s is a topic with %" PRIu64
                            " partitions: use 'replog topic %s' for all, or name one, such as %s#0",
                            name->text, log.topic[TOPIC_LAST_PARTITION] + 1, verb, name->text);
    if (!topics_split_suffix(slice_of_text(name->text), TOPICS_FIRST_SUFFIX, &topic))
        return REPLOG_OK;
    const struct log_name stored = topics_log_name(topic, 0);
    status = client_find_log(client, stored.text, timeout_ms, &first, err);
    if (status || (log.info.id && log.info.id != first.info.id)) return status;
    *name = stored;
    client_use_stored_names(client);
    return REPLOG_OK;
}
