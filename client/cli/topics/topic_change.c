/* replog topic create, set and delete. */
#include <inttypes.h>
#include <unistd.h>

#include "base/json.h"
#include "client/cli/common/drops.h"
#include "client/cli/topics/lookup.h"
#include "client/cli/topics/topic.h"

/* Writes the result of create, or of set if `created` is NULL, without its end. */
static void begin_result(struct topic_cmd *cmd, uint64_t n, const bool *created) {
    struct buffer *b = &cmd->rows.line;
    if (cmd->cli->json) {
        json_open_object(b, NULL);
        json_text_member(b, "name", cmd->name);
        json_number_member(b, "partition_count", n);
        if (created) json_bool_member(b, "created", *created);
    } else {
        const char *state = !created ? "changed" : *created ? "created" : "exists already";
        buffer_printf(b, "topic %s %s; partitions: %" PRIu64, cmd->name,
                      cmd->is_dry_run ? "would change" : state, n);
    }
}

static replog_status end_result(struct topic_cmd *cmd) {
    if (cmd->cli->json) json_close_object(&cmd->rows.line);
    (void)cli_print(&cmd->rows.line);
    return REPLOG_OK;
}

static replog_status print_created(struct topic_cmd *cmd, uint64_t n, bool created) {
    begin_result(cmd, n, &created);
    return end_result(cmd);
}

/* Refuses a wrong time or size with its cause, because the leader knows no units. */
static replog_status check_values(struct topic_cmd *cmd) {
    for (const struct kafka_alterable_config *e = cmd->edits; e < cmd->edits + cmd->n_edits; e++) {
        struct settings s = settings_default(1);
        enum setting i = settings_find(e->name);
        replog_error why;
        if (!settings_edit(&s, e->name, (enum edit)e->config_operation, e->value, NULL)) continue;
        if (setting_unit(i) != UNIT_NONE &&
            quantity_parse(settings_text(e->value).text, setting_unit(i), 0, INT64_MAX,
                           &(uint64_t){0}, &why))
            return kafka_call_fail(&cmd->k, why.status, "%s needs another value: %s%s",
                                   setting_rows[i].name, why.text,
                                   setting_rows[i].lowest == -1 ? "; -1 means no limit" : "");
    }
    return REPLOG_OK;
}

/* ---- create */

/* Returns true if two texts mean the same value of a setting. */
static bool is_same(struct slice name, struct slice given, struct slice present) {
    struct settings s = settings_default(1);
    enum setting i = settings_find(name);
    if (slice_compare(given, present) == 0) return true;
    if ((i >= SETTINGS_OF_LOGS && i != SETTING_VIEW) ||
        settings_edit(&s, name, EDIT_SET, given, NULL))
        return false;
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
    for (size_t n = 0; n < cmd->n_edits; n++) {
        const struct slice name = cmd->edits[n].name;
        bool is_view = settings_find(name) == SETTING_VIEW; /* its default is not reported */
        struct slice value =
            is_view ? slice_of_text(setting_rows[SETTING_VIEW].usual) : (struct slice){0};
        for (size_t i = 0; i < present.configs.n; i++)
            if (!slice_compare(present.configs.items[i].name, name))
                value = present.configs.items[i].value;
        if (value.data && !is_same(name, cmd->edits[n].value, value))
            return kafka_call_fail(k, REPLOG_ALREADY_EXISTS, "it exists with %s=%s: %s",
                                   settings_text(name).text, settings_text(value).text,
                                   is_view ? "create another topic" : "use 'replog topic set'");
    }
    return print_created(cmd, topic.partitions.n, false);
}

replog_status topic_create(struct topic_cmd *cmd) {
    struct kafka_config configs[SETTINGS];
    struct kafka_metadata_topic made = {.partitions.n = cmd->n_partitions};
    struct kafka_creatable_topic topic = {slice_of_text(cmd->name),
                                          cmd->n_partitions ? (int64_t)cmd->n_partitions : -1, -1,
                                          .configs = {configs, cmd->n_edits}};
    const struct kafka_create_topics_request request = {.topics = {&topic, 1}};
    if (check_values(cmd)) return cmd->k.err.status;
    for (size_t i = 0; i < cmd->n_edits; i++)
        configs[i] = (struct kafka_config){cmd->edits[i].name, cmd->edits[i].value};
    replog_status status =
        kafka_call_create_topics(&cmd->k, &request, &(struct kafka_create_topics_reply){0});
    if (status == REPLOG_ALREADY_EXISTS) return accept_existing(cmd);
    if (!status && !cmd->n_partitions) status = catalog_ask(&cmd->k, cmd->name, &made);
    return status ? status : print_created(cmd, made.partitions.n, true);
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

static bool changes_retention(const struct topic_cmd *cmd) {
    for (size_t n = 0; n < cmd->n_edits; n++) {
        enum setting i = settings_find(cmd->edits[n].name);
        if (i == SETTING_RETAIN_MS || i == SETTING_RETAIN_BYTES ||
            (i == SETTING_POLICY &&
             strcmp(settings_text(cmd->edits[n].value).text, "compact") != 0))
            return true;
    }
    return false;
}

/* Finds the limits that the edits give each partition. There are none unless the policy deletes. */
static replog_status find_limits(struct topic_cmd *cmd, struct log_record *limits) {
    struct kafka_described_resource present;
    struct settings base = settings_default(1), s = settings_based_on(&base, 1);
    if (topic_ask_settings(cmd, &present)) return cmd->k.err.status;
    for (size_t i = 0; i < present.configs.n; i++) {
        const struct kafka_described_config *c = &present.configs.items[i];
        const struct kafka_synonym *last =
            c->synonyms.n ? &c->synonyms.items[c->synonyms.n - 1] : NULL;
        if (last && last->source == SOURCE_MEMBER) /* a reset returns to it */
            (void)settings_edit(&base, c->name, EDIT_SET, last->value, NULL);
        if (settings_find(c->name) == SETTING_POLICY)
            (void)settings_edit(&s, c->name, EDIT_SET, c->value, NULL);
    }
    s.changed = 0;
    for (const struct kafka_alterable_config *e = cmd->edits; e < cmd->edits + cmd->n_edits; e++)
        (void)settings_edit(&s, e->name, (enum edit)e->config_operation, e->value, NULL);
    const struct log_record all = settings_record(&s);
    if (settings_have_effect(&s, SETTING_RETAIN_MS))
        *limits = (struct log_record){LOG_SET, all.flags & (LOG_SETS_MS | LOG_SETS_BYTES),
                                      .retain_ms = all.retain_ms, .retain_bytes = all.retain_bytes};
    return REPLOG_OK;
}

/* Adds the drops of n partitions, and counts their records. */
static replog_status preview(struct topic_cmd *cmd, uint64_t n, struct drops *drops,
                             uint64_t *n_records) {
    struct kafka_caller *k = &cmd->k;
    struct log_record limits = {0};
    struct progress progress;
    uint32_t timeout_ms = k->timeout_ms;
    if (!cmd->is_dry_run) k->timeout_ms = drops_brief_timeout_ms(cmd->cli);
    replog_status status = find_limits(cmd, &limits);
    if (!status && !cmd->catalog.logs) status = catalog_load(&cmd->catalog, k, cmd->name);
    k->timeout_ms = timeout_ms;
    bool has_uncounted = false;
    drops->is_known = !status;
    progress_start(&progress);
    for (uint64_t i = 0; !status && limits.change && i < n; i++) {
        const struct listed_log *log =
            catalog_partition(&cmd->catalog, slice_of_text(cmd->name), i);
        /* A preview counts no kept records, and knows no other policy. */
        has_uncounted |= log && (log->topic[TOPIC_POLICY] == TOPIC_COMPACTS ||
                                 catalog_offsets(log).start_offset + log->info.records <
                                     log->info.appended_records);
        if (!log || !log->info.records || !limits.flags) continue;
        if (progress_due(&progress)) progress_line("%" PRIu64 " of %" PRIu64 " partitions", i, n);
        status = drops_add(drops, log->info.name, &limits, &k->err);
        *n_records += drops->total.log.info.records;
    }
    progress_end(&progress);
    drops->is_known &= !has_uncounted;
    return status;
}

static replog_status alter(struct topic_cmd *cmd) {
    struct kafka_alterable_resource resource = {
        TYPE_TOPIC, slice_of_text(cmd->name), {cmd->edits, cmd->n_edits}};
    const struct kafka_incremental_alter_configs_request request = {{&resource, 1},
                                                                    cmd->is_dry_run};
    return kafka_call_incremental_alter_configs(&cmd->k, &request,
                                                &(struct kafka_incremental_alter_configs_reply){0});
}

/* Warns of a change that begins compaction. A dry run also checks the partitions, which the leader
 * does only for a real change. */
static replog_status check_new_policy(struct topic_cmd *cmd, uint64_t n) {
    bool compacts = false, changes = false;
    for (const struct kafka_alterable_config *e = cmd->edits; e < cmd->edits + cmd->n_edits; e++)
        compacts |= settings_find(e->name) == SETTING_POLICY && e->config_operation == EDIT_SET &&
                    strstr(settings_text(e->value).text, "compact");
    if (!compacts) return REPLOG_OK;
    if (!cmd->catalog.logs && catalog_load(&cmd->catalog, &cmd->k, cmd->name))
        return cmd->k.err.status;
    for (uint64_t i = 0; i < n; i++) {
        const struct listed_log *log =
            catalog_partition(&cmd->catalog, slice_of_text(cmd->name), i);
        if (!log || topic_compacts(log->topic)) continue;
        const replog_log_info *info = &log->info;
        changes = true;
        if (cmd->is_dry_run &&
            (log->info.archived_bytes || (!info->settings.no_kv && !topic_has_kept(log->topic) &&
                                          info->appended_bytes > info->bytes)))
            return kafka_call_fail(
                &cmd->k, REPLOG_FAILED_PRECONDITION,
                "log %s has records in the archive, or has a view and has dropped records: create a compacted topic instead",
                info->name);
    }
    if (changes)
        fprintf(
            stderr,
            "replog: warning: compaction drops replaced records, and all records without a key\n");
    return REPLOG_OK;
}

/* The settings change first, so that the new partitions begin with them. */
replog_status topic_set(struct topic_cmd *cmd) {
    struct kafka_metadata_topic topic;
    struct drops drops = {cmd->cli, .is_dry_run = cmd->is_dry_run};
    uint64_t n_records = 0;
    if (check_values(cmd) || catalog_ask(&cmd->k, cmd->name, &topic) ||
        (cmd->n_partitions && check_whole(cmd)) || check_new_policy(cmd, topic.partitions.n))
        return cmd->k.err.status;
    bool widens = cmd->n_partitions && cmd->n_partitions != topic.partitions.n;
    replog_status status = widens && cmd->n_edits ? widen(cmd, true) : REPLOG_OK;
    if (!status && changes_retention(cmd) && preview(cmd, topic.partitions.n, &drops, &n_records) &&
        cmd->is_dry_run)
        return cmd->k.err.status;
    if (!status && cmd->n_edits) status = alter(cmd);
    if (!status && widens) status = widen(cmd, cmd->is_dry_run);
    if (status) return status;
    if (widens)
        fprintf(
            stderr,
            "replog: warning: most keys %s get another partition, while their earlier records stay: consumers may read the records of a key out of order\n",
            cmd->is_dry_run ? "would" : "now");
    begin_result(cmd, max_u64(cmd->n_partitions, topic.partitions.n), NULL);
    if (changes_retention(cmd)) drops_put(&cmd->rows.line, &drops, n_records, true);
    return end_result(cmd);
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
        const char *name = cmd->catalog.logs[i].info.name;
        uint64_t index;
        if (name[strlen(cmd->name)] != '#' || !cmd->catalog.logs[i].topic[TOPIC_LAST_PARTITION] ||
            (topics_split_name(name, &(struct slice){0}, &index) && index < n))
            continue;
        if (progress_due(&progress)) progress_line("%zu of %zu logs", i, cmd->catalog.n);
        status = client_find_log(k->client, cmd->name, k->timeout_ms, &first, &k->err);
        if (status || first.info.id) break;
        status = client_delete_log(k->client, name, cmd->catalog.logs[i].info.id, false,
                                   k->timeout_ms, &k->err);
        *n_deleted += !status;
        if (status == REPLOG_NOT_FOUND) status = REPLOG_OK;
    }
    progress_end(&progress);
    if (first.info.id)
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
