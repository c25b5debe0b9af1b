/* The handle of a topic is that of a log whose name has TOPICS_ALL_SUFFIX. */
#include "replog/topics.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "client/lib/calls/call.h"
#include "client/lib/calls/handle.h"
#include "record/topic_names.h"
#include "wire/topics.h"

replog_status replog_client_topic(replog_client *client, const char *name, replog_client **topic,
                                  replog_error *err) {
    struct log_name all;
    if (!name || !topics_is_name(slice_of_text(name)))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "invalid name: " TOPICS_NAME_RULES);
    (void)snprintf(all.text, sizeof all.text, "%s" TOPICS_ALL_SUFFIX, name);
    return client_new_handle(client, all.text, topic, err);
}

static replog_status find_name(const replog_client *topic, struct slice *name, replog_error *err) {
    if (topics_split_all(slice_of_text(client_log_of(topic)), name)) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT, "this needs a topic: call replog_client_topic");
}

static replog_status take_number(const struct client_reply *reply, const char *method,
                                 uint32_t least, uint32_t *number, replog_error *err) {
    bool is_valid = topic_decode_reply(
                        (struct slice){reply->message->data, reply->message->size_bytes}, number) &&
                    *number >= least && *number <= REPLOG_MAX_LOGS;
    return client_finish_reply(reply, method, is_valid, err);
}

replog_status replog_topic_create(replog_client *topic, const replog_topic_options *options,
                                  uint32_t timeout_ms, bool *created, replog_error *err) {
    const replog_topic_options o = options ? *options : (replog_topic_options){0};
    struct topic_request q = {.n_partitions = o.partitions, .n_settings = o.n_settings};
    replog_status status = find_name(topic, &q.topic, err);
    if (status) return status;
    for (size_t i = 0; i < o.n_settings; i++) {
        if (i == TOPIC_MAX_GIVEN || !o.settings[i].name || !o.settings[i].value)
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "a topic takes up to %d settings, each with a name and a value",
                             TOPIC_MAX_GIVEN);
        q.settings[i] = (struct topic_given){slice_of_text(o.settings[i].name),
                                             slice_of_text(o.settings[i].value)};
    }
    struct buffer request = {0};
    struct client_reply reply;
    uint32_t is_new = 0;
    create_topic_encode_request(&request, &q);
    status = client_unary(topic, "Logs/CreateTopic", &request, timeout_ms, false, &reply, err);
    buffer_free(&request);
    if (!status) status = take_number(&reply, "CreateTopic", 0, &is_new, err);
    if (!status && created) *created = is_new;
    return status;
}

static replog_status open_partitions(replog_client *topic, struct slice name, size_t n,
                                     replog_client ***logs, replog_error *err) {
    replog_client **all = (replog_client **)calloc(n, sizeof *all);
    replog_status status = all ? REPLOG_OK : error_no_memory(err, "the list");
    for (size_t i = 0; all && !status && i < n; i++) {
        struct log_name log;
        (void)snprintf(log.text, sizeof log.text, "%.*s#%zu", (int)name.size_bytes,
                       (const char *)name.data, i);
        status = client_new_handle(topic, log.text, &all[i], err);
    }
    for (size_t i = 0; all && status && i < n; i++) replog_client_close(all[i]);
    if (status)
        free((void *)all);
    else
        *logs = all;
    return status;
}

replog_status replog_topic_partitions(replog_client *topic, uint32_t timeout_ms,
                                      replog_client ***logs, size_t *n, replog_error *err) {
    struct slice name = {0};
    struct buffer request = {0};
    struct client_reply reply;
    uint32_t count = 0;
    replog_status status = find_name(topic, &name, err);
    if (status) return status;
    status = client_unary_in(topic, client_log_of(topic), "CountPartitions", &request, timeout_ms,
                             true, &reply, err);
    buffer_free(&request);
    if (!status) status = take_number(&reply, "CountPartitions", 1, &count, err);
    if (!status) status = open_partitions(topic, name, count, logs, err);
    if (!status) *n = count;
    return status;
}
