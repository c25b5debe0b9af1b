#include "client/cli/common/partition.h"

#include <inttypes.h>
#include <stdio.h>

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

void partition_warn(const struct partition *p, const char *advice) {
    const char *topic = p->topic.text;
    if (p->n_partitions < 2) return;
    fprintf(stderr,
            "replog: warning: this reaches only partition %" PRIu64 " of topic %s, whose %" PRIu64
            " partitions are the logs %s and ",
            p->index, topic, p->n_partitions, topic);
    if (p->n_partitions > 2) fprintf(stderr, "%s#1 to ", topic);
    fprintf(stderr, "%s#%" PRIu64 "%s%s\n", topic, p->n_partitions - 1, advice ? ": " : "",
            advice ? advice : "");
}
