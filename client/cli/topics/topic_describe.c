/* replog topic list and describe. */
#include <inttypes.h>
#include <stdlib.h>

#include "client/cli/common/table.h"
#include "client/cli/topics/group_view.h"
#include "client/cli/topics/lookup.h"
#include "client/cli/topics/topic.h"
#include "client/cli/topics/transaction.h"

#define SUMMARY_TITLES "TOPIC\t>PARTITIONS\t>RECORDS\t>SIZE\tPOLICY\t>MAX-AGE\t>MAX-SIZE"

static int64_t size_of(const struct listed_log *log) {
    return (int64_t)(log->info.bytes + log->info.key_bytes);
}

/* Adds the fields of a topic to the present row, and returns the settings of its logs. */
static struct settings summarize(struct topic_cmd *cmd, struct slice name) {
    struct rows *r = &cmd->rows;
    struct settings s = settings_default(1);
    uint64_t n = catalog_count(&cmd->catalog, name), n_records = 0;
    int64_t size_bytes = 0;
    for (uint64_t i = 0; i < n; i++) {
        const struct listed_log *log = catalog_partition(&cmd->catalog, name, i);
        if (!log) continue;
        const replog_log_settings *own = &log->info.settings;
        const struct lag_log offsets = catalog_offsets(log);
        settings_add_partition(&s, own->retain_ms, own->retain_bytes, own->no_kv, log->topic);
        n_records += offsets.end_offset - min_u64(offsets.start_offset, offsets.end_offset);
        size_bytes += size_of(log);
    }
    settings_add_given(&s, (struct slice){0});
    const struct listed_log *mark =
        catalog_log(&cmd->catalog, slice_of_text(topics_log_name(name, TOPICS_COPY_MARK).text));
    if (mark && mark->topic[TOPIC_LAST_PARTITION])
        fprintf(stderr, "replog: warning: " TOPICS_UNFINISHED_TEXT "\n",
                topics_log_name(name, 0).text);
    else if (s.n_partitions < n)
        fprintf(stderr,
                "replog: warning: topic %s lacks %" PRIu64
                " of its partitions, or the caller may not read them: see 'replog status'\n",
                topics_log_name(name, 0).text, n - s.n_partitions);
    bool drops = settings_have_effect(&s, SETTING_RETAIN_MS);
    rows_bytes(r, "name", name);
    rows_number(r, "partition_count", (int64_t)n);
    rows_number(r, "records", (int64_t)n_records);
    rows_quantity(r, "bytes", size_bytes, UNIT_BYTES);
    rows_text(r, "policy", s.texts[SETTING_POLICY].text);
    rows_quantity(r, "retention_ms", drops ? s.values[SETTING_RETAIN_MS] : -1, UNIT_MS);
    rows_quantity(r, "retention_bytes", drops ? s.values[SETTING_RETAIN_BYTES] : -1, UNIT_BYTES);
    return s;
}

replog_status topic_list(struct topic_cmd *cmd) {
    if (catalog_load(&cmd->catalog, &cmd->k, cmd->name)) return cmd->k.err.status;
    rows_list(&cmd->rows, "", SUMMARY_TITLES);
    for (size_t i = 0; i < cmd->catalog.n; i++) {
        const struct slice name = slice_of_text(cmd->catalog.logs[i].info.name);
        if (!topics_is_name(name)) continue;
        (void)summarize(cmd, name);
        rows_end(&cmd->rows);
    }
    return REPLOG_OK;
}

/* ---- Settings and partitions */

replog_status topic_ask_settings(struct topic_cmd *cmd, struct kafka_described_resource *settings) {
    struct kafka_resource topic = {TYPE_TOPIC, .resource_name = slice_of_text(cmd->name)};
    const struct kafka_describe_configs_request request = {.resources = {&topic, 1},
                                                           .include_synonyms = true};
    struct kafka_describe_configs_reply reply;
    *settings = (struct kafka_described_resource){0};
    if (kafka_call_describe_configs(&cmd->k, &request, &reply)) return cmd->k.err.status;
    if (reply.results.n != 1)
        return kafka_call_fail(&cmd->k, REPLOG_INTERNAL, KAFKA_CALL_MALFORMED);
    *settings = reply.results.items[0];
    return REPLOG_OK;
}

static void print_setting(struct rows *r, const struct settings *s,
                          const struct kafka_described_config *c) {
    enum setting i = settings_find(c->name);
    enum quantity_unit unit = table_is_open() ? setting_unit(i) : UNIT_NONE;
    bool has_effect = settings_have_effect(s, i), is_given = c->config_source == SOURCE_TOPIC;
    char text[QUANTITY_BYTES];
    uint64_t value;
    if (!has_effect && !is_given) return;
    rows_bytes(r, "name", c->name);
    if (unit && !quantity_parse(settings_text(c->value).text, unit, 1, INT64_MAX - 1, &value, NULL))
        rows_text(r, "value", quantity_format(value, unit, text));
    else
        rows_bytes(r, "value", c->value);
    rows_text(r, "source", !has_effect ? "ignored" : is_given ? "topic" : "default");
    rows_end(r);
}

static void print_limit(struct rows *r, const char *name, uint64_t size_bytes) {
    rows_text(r, "name", name);
    rows_quantity(r, "bytes", (int64_t)size_bytes, UNIT_BYTES);
    rows_end(r);
}

static void print_partition(struct rows *r, uint64_t index, const struct listed_log *log) {
    rows_number(r, "partition", (int64_t)index);
    rows_quantity(r, "start", log ? (int64_t)catalog_offsets(log).start_offset : -1, UNIT_NONE);
    rows_quantity(r, "end", log ? (int64_t)catalog_offsets(log).end_offset : -1, UNIT_NONE);
    rows_quantity(r, "bytes", log ? size_of(log) : -1, UNIT_BYTES);
    rows_end(r);
}

/* ---- Readers */

static void print_reader(struct rows *r, struct slice name, const char *kind, int64_t lag,
                         uint64_t index) {
    rows_bytes(r, "name", name);
    rows_text(r, "kind", kind);
    rows_number(r, "lag", lag);
    rows_quantity(r, "partition", lag ? (int64_t)index : -1, UNIT_NONE);
    rows_end(r);
}

/* Prints a group if it reads the topic. Ends from before its commits would understate the lag. */
static replog_status print_group(struct topic_cmd *cmd, struct slice name) {
    struct kafka_caller k = kafka_caller_of(cmd->cli, "topic", cmd->name);
    struct group_view v = {0};
    replog_status status = group_view_load(&v, &k, name, cmd->name);
    struct catalog ends = {0};
    if (!status && v.n) status = catalog_load(&ends, &k, cmd->name);
    if (!status) group_view_measure(&v, &ends);
    free(ends.logs);
    size_t worst = 0;
    for (size_t i = 0; i < v.n; i++)
        if (v.positions[i].lag > v.positions[worst].lag) worst = i;
    if (!status && v.n) print_reader(&cmd->rows, name, "group", v.lag, v.positions[worst].index);
    cmd->k.err = k.err;
    free(v.positions);
    kafka_arena_free(&k.arena);
    return status;
}

static replog_status print_consumers(struct topic_cmd *cmd, uint64_t index) {
    const struct listed_log *log =
        catalog_partition(&cmd->catalog, slice_of_text(cmd->name), index);
    replog_client *handle = NULL;
    replog_consumer *all = NULL;
    size_t n = 0;
    if (!log || !log->info.consumers) return REPLOG_OK;
    replog_status status = replog_client_log(cmd->k.client, log->info.name, &handle, &cmd->k.err);
    if (!status) status = replog_list_consumers(handle, 0, &all, &n, &cmd->k.err);
    for (size_t i = 0; i < n; i++)
        print_reader(&cmd->rows, slice_of_text(all[i].name), "consumer", (int64_t)all[i].lag,
                     index);
    free(all);
    replog_client_close(handle);
    return status;
}

static replog_status print_readers(struct topic_cmd *cmd, uint64_t n_partitions) {
    struct kafka_list_groups_reply all;
    struct progress progress;
    rows_details(&cmd->rows, "readers", "reader", "READER\tKIND\t>LAG\t>WORST-PARTITION");
    progress_start(&progress);
    replog_status status =
        kafka_call_list_groups(&cmd->k, &(struct kafka_list_groups_request){0}, &all);
    for (size_t i = 0; !status && i < all.groups.n; i++) {
        if (progress_due(&progress)) progress_line("%zu of %zu groups", i, all.groups.n);
        status = print_group(cmd, all.groups.items[i].group_id);
    }
    for (uint64_t i = 0; !status && i < n_partitions; i++) status = print_consumers(cmd, i);
    progress_end(&progress);
    return status;
}

replog_status topic_describe(struct topic_cmd *cmd) {
    const struct slice name = slice_of_text(cmd->name);
    struct rows *r = &cmd->rows;
    struct kafka_described_resource given;
    if (topic_ask_settings(cmd, &given) || catalog_load(&cmd->catalog, &cmd->k, cmd->name))
        return cmd->k.err.status;
    uint64_t n = catalog_count(&cmd->catalog, name);
    if (n == 0) return kafka_call_fail(&cmd->k, REPLOG_NOT_FOUND, "it was deleted meanwhile");
    rows_list(r, "topic", SUMMARY_TITLES);
    const struct settings s = summarize(cmd, name);
    rows_details(r, "settings", "setting", "SETTING\tVALUE\tSOURCE");
    for (size_t i = 0; i < given.configs.n; i++) print_setting(r, &s, &given.configs.items[i]);
    const struct listed_log *first = catalog_partition(&cmd->catalog, name, 0);
    uint32_t value_bytes = first ? first->max_value_bytes : REPLOG_MAX_VALUE_BYTES;
    for (uint64_t i = 1; i < n; i++) {
        const struct listed_log *log = catalog_partition(&cmd->catalog, name, i);
        if (log && log->max_value_bytes < value_bytes) value_bytes = log->max_value_bytes;
    }
    bool is_large = value_bytes > REPLOG_MAX_VALUE_BYTES;
    if (first && first->max_value_bytes == REPLOG_MAX_VALUE_BYTES &&
        first->topic[TOPIC_MAX_BATCH_BYTES] > LARGE_ABOVE_BYTES + 1)
        fprintf(
            stderr,
            "replog: warning: max.message.bytes was set before an upgrade, and permits no value above 1 MiB: set it again with 'replog topic set'\n");
    uint64_t batch_bytes =
        min_u64((uint64_t)s.values[SETTING_MAX_BYTES],
                is_large ? REPLOG_MAX_LARGE_BATCH_BYTES : REPLOG_MAX_BATCH_BYTES);
    rows_details(r, "limits", "limit", "LIMIT\t>SIZE");
    print_limit(r, "batch", batch_bytes);
    print_limit(r, "key", REPLOG_MAX_KEY_BYTES);
    print_limit(r, "value", value_bytes);
    print_limit(r, "headers", REPLOG_MAX_HEADERS_BYTES);
    rows_details(r, "partitions", "partition", ">PARTITION\t>START\t>END\t>SIZE");
    for (uint64_t i = 0; i < n; i++)
        print_partition(r, i, catalog_partition(&cmd->catalog, name, i));
    struct group_view all = {0};
    replog_status status = group_view_complete(&all, &cmd->k, &cmd->catalog, cmd->name);
    if (!status) status = transaction_print_held(r, &cmd->k, &all);
    free(all.positions);
    return status ? status : print_readers(cmd, n);
}
