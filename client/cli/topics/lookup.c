#include "client/cli/topics/lookup.h"

#include <inttypes.h>

#include "base/error.h"

bool lookup_take_name(struct lookup *t, int argc, char **argv, int max_further) {
    if (optind == argc) {
        cli_usage(NULL, "missing the NAME of a topic");
        return false;
    }
    t->name = argv[optind++];
    if (!topics_is_name(slice_of_text(t->name)))
        cli_usage(NULL, "NAME '%.200s' is invalid: " TOPICS_NAME_RULES, t->name);
    else if (argc - optind > max_further)
        cli_usage(NULL, "unexpected argument '%s'", argv[optind + max_further]);
    else
        return true;
    return false;
}

bool lookup_take_partition(struct lookup *t, const char *text) {
    return cli_number("--partition", text, 0, REPLOG_MAX_LOGS - 1, &t->partition);
}

replog_status lookup_mark(replog_client *client, const char *topic, uint64_t *id,
                          replog_error *err) {
    struct listed_log mark;
    replog_status status =
        client_find_log(client, lookup_log(topic, TOPICS_COPY_MARK).text, 0, &mark, err);
    *id = mark.topic[TOPIC_LAST_PARTITION] ? mark.info.id : 0;
    return status;
}

replog_status lookup_set_mark(replog_client *client, const char *topic, uint64_t *id,
                              replog_error *err) {
    const struct log_name name = lookup_log(topic, TOPICS_COPY_MARK);
    const struct log_record record = {.change = LOG_CREATE, .topic[TOPIC_LAST_PARTITION] = 1};
    replog_status status =
        client_change_log(client, name.text, &record, 0, &(struct listed_log){0}, NULL, err);
    if (!status) status = lookup_mark(client, topic, id, err);
    return status || *id ? status
                         : error_set(err, REPLOG_ALREADY_EXISTS, "the log %s exists", name.text);
}

replog_status lookup_topic(replog_client *client, struct lookup *t, replog_error *err) {
    struct listed_log first;
    uint64_t old_id = t->first.info.id, mark_id = 0;
    replog_status status = client_find_log(client, t->name, 0, &first, err);
    if (!status && !old_id) status = lookup_mark(client, t->name, &mark_id, err);
    if (status) return status;
    if (mark_id) return error_set(err, REPLOG_FAILED_PRECONDITION, TOPICS_UNFINISHED_TEXT, t->name);
    if (old_id && first.info.id != old_id)
        return error_set(err, REPLOG_NOT_FOUND,
                         "topic %s was deleted meanwhile, or its grant was revoked", t->name);
    if (!first.info.id)
        return error_set(
            err, REPLOG_NOT_FOUND,
            "there is no topic %s, or no grant for it: see 'replog topic list' and 'replog topic create'",
            t->name);
    t->first = first;
    t->n_partitions = first.topic[TOPIC_LAST_PARTITION] + 1;
    if (t->partition == ALL_PARTITIONS || t->partition < t->n_partitions) return REPLOG_OK;
    return error_set(err, REPLOG_NOT_FOUND,
                     "topic %s has no partition %" PRIu64 ": choose one from 0 to %" PRIu64,
                     t->name, t->partition, t->n_partitions - 1);
}
