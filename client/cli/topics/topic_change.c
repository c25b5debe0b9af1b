/* replog topic create, set and delete. */
#include <inttypes.h>
#include <unistd.h>

#include "base/json.h"
#include "client/cli/topics/lookup.h"
#include "client/cli/topics/topic.h"

/* Prints the result of create, or of set if `created` is NULL. */
static replog_status print_changed(struct topic_cmd *cmd, uint64_t n, const bool *created) {
    struct buffer *b = &cmd->rows.line;
    if (cmd->cli->json) {
        buffer_u8(b, '{');
        json_text_member(b, "name", cmd->name);
        json_number_member(b, "partition_count", n);
        if (created) json_member(b, "created");
        buffer_printf(b, "%s}", !created ? "" : *created ? "true" : "false");
    } else {
        buffer_printf(b, "topic %s %s; partitions: %" PRIu64, cmd->name,
                      !created   ? "changed"
                      : *created ? "created"
                                 : "exists already",
                      n);
    }
    (void)cli_print(b);
    return REPLOG_OK;
}

/* ---- create */

/* Returns true if two texts mean the same value of a setting. */
static bool is_same(struct slice name, struct slice given, struct slice present) {
    struct settings s = settings_default(1);
    enum setting i = settings_find(name);
    if (slice_compare(given, present) == 0) return true;
    if (i >= SETTINGS_OF_LOGS || settings_edit(&s, name, EDIT_SET, given, NULL)) return false;
    int64_t value = s.values[i];
    return !settings_edit(&s, name, EDIT_SET, present, NULL) && s.values[i] == value;
}

/* Fails if a copy or a deletion of the topic is unfinished. */
static replog_status check_whole(struct topic_cmd *cmd) {
    struct kafka_caller *k = &cmd->k;
    struct lookup found = {.name = cmd->name};
    if (lookup_topic(k->client, &found, &k->err) || catalog_load(&cmd->catalog, k, cmd->name))
        return k->err.status;
    for (size_t i = 0; i < found.n_partitions; i++)
        if (!catalog_partition(&cmd->catalog, slice_of_text(cmd->name), i))
            return kafka_call_fail(
                k, REPLOG_FAILED_PRECONDITION,
                "it exists, but lacks partition %zu, or the caller may not read it: see 'replog topic describe'. If a deletion was interrupted, repeat 'replog topic delete' first",
                i);
    return REPLOG_OK;
}

/* Follows the refusal ALREADY_EXISTS. Succeeds if the topic is as the options describe it. */
static replog_status accept_existing(struct topic_cmd *cmd) {
    struct kafka_caller *k = &cmd->k;
    const replog_error refusal = k->err;
    struct kafka_metadata_topic topic;
    struct kafka_described_resource present;
    replog_status status = catalog_ask(k, cmd->name, &topic);
    if (status == REPLOG_NOT_FOUND) k->err = refusal; /* it names a log that is in the way */
    if (status || check_whole(cmd) || topic_ask_settings(cmd, &present)) return k->err.status;
    if (cmd->n_partitions && cmd->n_partitions != topic.partitions.n)
        return kafka_call_fail(k, REPLOG_ALREADY_EXISTS,
                               "it exists with --partitions %zu: use 'replog topic set'",
                               topic.partitions.n);
    for (size_t i = 0; i < present.configs.n; i++) {
        const struct kafka_described_config *c = &present.configs.items[i];
        for (size_t n = 0; n < cmd->n_edits; n++)
            if (slice_compare(c->name, cmd->edits[n].name) == 0 &&
                !is_same(c->name, cmd->edits[n].value, c->value))
                return kafka_call_fail(k, REPLOG_ALREADY_EXISTS,
                                       "it exists with %s=%s: use 'replog topic set'",
                                       settings_text(c->name).text, settings_text(c->value).text);
    }
    return print_changed(cmd, topic.partitions.n, &(bool){false});
}

replog_status topic_create(struct topic_cmd *cmd) {
    struct kafka_config configs[SETTINGS];
    uint64_t n = max_u64(cmd->n_partitions, 1);
    struct kafka_creatable_topic topic = {slice_of_text(cmd->name), (int64_t)n, -1,
                                          .configs = {configs, cmd->n_edits}};
    const struct kafka_create_topics_request request = {.topics = {&topic, 1}};
    for (size_t i = 0; i < cmd->n_edits; i++)
        configs[i] = (struct kafka_config){cmd->edits[i].name, cmd->edits[i].value};
    replog_status status =
        kafka_call_create_topics(&cmd->k, &request, &(struct kafka_create_topics_reply){0});
    if (status == REPLOG_ALREADY_EXISTS) return accept_existing(cmd);
    return status ? status : print_changed(cmd, n, &(bool){true});
}

/* ---- set */

/* Also succeeds if an earlier attempt has just added the partitions. */
static replog_status widen(struct topic_cmd *cmd, bool validate_only) {
    struct kafka_caller *k = &cmd->k;
    struct kafka_create_partitions_topic wanted = {slice_of_text(cmd->name),
                                                   .count = (int64_t)cmd->n_partitions};
    const struct kafka_create_partitions_request request = {{&wanted, 1}, 0, validate_only};
    struct kafka_metadata_topic topic;
    replog_status status =
        kafka_call_create_partitions(k, &request, &(struct kafka_create_partitions_reply){0});
    if (k->code != KAFKA_INVALID_PARTITIONS) return status;
    const replog_error refusal = k->err;
    if (!catalog_ask(k, cmd->name, &topic) && topic.partitions.n == cmd->n_partitions)
        return REPLOG_OK;
    k->err = refusal;
    return status;
}

/* The settings change first, so that the new partitions begin with them. */
replog_status topic_set(struct topic_cmd *cmd) {
    struct kafka_alterable_resource resource = {
        TYPE_TOPIC, slice_of_text(cmd->name), {cmd->edits, cmd->n_edits}};
    const struct kafka_incremental_alter_configs_request request = {.resources = {&resource, 1}};
    struct kafka_incremental_alter_configs_reply reply;
    struct kafka_metadata_topic topic;
    replog_status status = catalog_ask(&cmd->k, cmd->name, &topic);
    bool widens = cmd->n_partitions && cmd->n_partitions != topic.partitions.n;
    if (!status && cmd->n_partitions) status = check_whole(cmd);
    if (!status && widens && cmd->n_edits) status = widen(cmd, true);
    if (!status && cmd->n_edits)
        status = kafka_call_incremental_alter_configs(&cmd->k, &request, &reply);
    if (!status && widens) status = widen(cmd, false);
    if (!status && widens)
        fputs(
            "replog: warning: most keys now get another partition, while their earlier records stay: consumers may read the records of a key out of order\n",
            stderr);
    return status ? status
                  : print_changed(cmd, max_u64(cmd->n_partitions, topic.partitions.n), NULL);
}

/* ---- delete */

/* Deletes the logs of the catalog that were made for the topic, but are none of its n partitions.
 * Kafka's protocol cannot name those. Counts them in *n_deleted.
 * Stops if the topic exists again, because a new topic adopts such logs. */
static replog_status delete_strays(struct topic_cmd *cmd, uint64_t n, size_t *n_deleted) {
    struct kafka_caller *k = &cmd->k;
    struct listed_log first = {0};
    struct progress progress;
    replog_status status = REPLOG_OK;
    progress_start(&progress);
    for (size_t i = 0; i < cmd->catalog.n && !status; i++) {
        const char *name = cmd->catalog.logs[i].info.base.name;
        uint64_t index;
        if (name[strlen(cmd->name)] != '#' || !cmd->catalog.logs[i].topic[TOPIC_LAST_PARTITION] ||
            (topics_split_name(name, &(struct slice){0}, &index) && index < n))
            continue;
        if (progress_due(&progress)) progress_line("%zu of %zu logs", i, cmd->catalog.n);
        status = client_find_log(k->client, cmd->name, k->timeout_ms, &first, &k->err);
        if (status || first.info.base.id) break;
        status = client_delete_log(k->client, name, cmd->catalog.logs[i].info.base.id, false,
                                   k->timeout_ms, &k->err);
        *n_deleted += !status;
        if (status == REPLOG_NOT_FOUND) status = REPLOG_OK;
    }
    progress_end(&progress);
    if (first.info.base.id)
        fprintf(
            stderr,
            "replog: warning: topic %s was created again meanwhile, and stays: check it with 'replog topic describe'\n",
            cmd->name);
    return status;
}

/* The request has the topic's id, so that a retry never deletes a later topic with that name. */
replog_status topic_delete(struct topic_cmd *cmd) {
    struct kafka_caller *k = &cmd->k;
    struct kafka_metadata_topic topic;
    if (catalog_load(&cmd->catalog, k, cmd->name)) return k->err.status;
    replog_status status = catalog_ask(k, cmd->name, &topic);
    const struct kafka_delete_topics_request request = {
        .topics = {&(struct kafka_deletable_topic){.topic_id = topic.topic_id}, 1}};
    if (!status)
        status = kafka_call_delete_topics(k, &request, &(struct kafka_delete_topics_reply){0});
    if (status && status != REPLOG_NOT_FOUND) return status;
    const replog_error absence = k->err;
    size_t n_deleted = topic.partitions.n;
    if (delete_strays(cmd, topic.partitions.n, &n_deleted)) return k->err.status;
    k->err = absence;
    if (!n_deleted) return status;
    if (!cmd->cli->json && isatty(STDOUT_FILENO))
        printf("topic %s deleted; partitions: %zu\n", cmd->name, n_deleted);
    (void)cli_print_deleted(cmd->cli, cmd->name);
    return REPLOG_OK;
}
