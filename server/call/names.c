/* Refusals have the status INVALID_ARGUMENT. After FAILED_PRECONDITION, a library would consider
 * the session of its append lost. */
#include "server/call/names.h"

#include <inttypes.h>

#include "base/error.h"
#include "record/levels.h"
#include "record/topic_names.h"
#include "replica/view/topic_widths.h"

static bool has_level(struct server *s) {
    return replica_topic_widths(s->replica)->level >= LEVEL_TOPIC_NAMES;
}

static uint32_t width_of(struct server *s, struct slice name) {
    return topic_widths_find(replica_topic_widths(s->replica), name);
}

static bool split_first(struct slice log, struct slice *topic) {
    return log.size_bytes > 2 && log.data[log.size_bytes - 2] == '#' &&
           topics_split_suffix(log, TOPICS_FIRST_SUFFIX, topic);
}

struct slice names_stored(struct server *s, struct slice log) {
    struct slice topic;
    return split_first(log, &topic) && has_level(s) && !width_of(s, log) ? topic : log;
}

/* Each member stores a level before the leader can commit it (core/cluster/upgrade.c). */
replog_status names_need_level(struct server *s, replog_error *err) {
    if (has_level(s)) return REPLOG_OK;
    const struct topics_view view = replica_topics(s->replica);
    if (!view.level || (wal_level(replica_log(s->replica)) >= LEVEL_TOPIC_NAMES && !view.leads))
        return error_set(err, REPLOG_UNAVAILABLE,
                         "this member does not know the feature level yet: try another one");
    return error_caused(err, REPLOG_FAILED_PRECONDITION, REPLOG_CAUSE_OLD_MEMBERS,
                        "version 0.8 has no calls for a whole topic: run 'replog upgrade' first");
}

replog_status names_admit(struct server *s, struct slice log, replog_error *err) {
    struct slice topic;
    if (topics_split_all(log, &topic)) return names_need_level(s, err);
    replog_error why;
    bool is_doubtful = split_first(log, &topic) && names_need_level(s, &why) == REPLOG_UNAVAILABLE;
    return is_doubtful ? error_copy(err, &why) : REPLOG_OK;
}

replog_status names_check_log(struct server *s, const struct rpc_call *call, struct slice log,
                              replog_error *err) {
    uint32_t n = log.size_bytes ? width_of(s, log) : 0;
    if (n < 2 || !has_level(s) || !topics_is_name(log) ||
        rpc_call_metadata(call, "replog-stored-names"))
        return REPLOG_OK;
    const int size = (int)log.size_bytes;
    const char *name = (const char *)log.data;
    return error_caused(err, REPLOG_INVALID_ARGUMENT, REPLOG_CAUSE_WHOLE_TOPIC,
                        "%.*s is a topic with %" PRIu32
                        " partitions: use client.topic() or 'replog "
                        "topic' for all of them, or name one, such as %.*s#0",
                        size, name, n, size, name);
}

replog_status names_count_partitions(struct server *s, struct slice topic, uint32_t *n,
                                     replog_error *err) {
    *n = (uint32_t)max_u64(width_of(s, topic), 1);
    if (!width_of(s, slice_of_text(topics_log_name(topic, TOPICS_COPY_MARK).text)))
        return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT, TOPICS_UNFINISHED_TEXT,
                     topics_log_name(topic, 0).text);
}
