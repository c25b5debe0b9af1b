#include "client/kafka_import/topic_settings.h"

#include <inttypes.h>

#include "base/error.h"
#include "client/kafka_import/connection.h"
#include "client/lib/calls/probe.h"

enum { TOPICS_A_REQUEST = 100 };

static bool is_overridden(const struct import *im, enum setting i) {
    for (size_t k = 0; k < im->overrides.n_edits; k++)
        if (settings_find(im->overrides.edits[k].name) == i) return true;
    return false;
}

/* ---- From Kafka */

static void take_entry(struct import *im, struct import_topic *t, const rd_kafka_ConfigEntry_t *e) {
    const char *name = rd_kafka_ConfigEntry_name(e), *value = rd_kafka_ConfigEntry_value(e);
    bool is_own = rd_kafka_ConfigEntry_source(e) == RD_KAFKA_CONFIG_SOURCE_DYNAMIC_TOPIC_CONFIG;
    enum setting i = settings_find(slice_of_text(name));
    struct settings *s = &t->settings;
    replog_error why;
    bool is_inherited = i < SETTINGS_OF_LOGS || settings_has(SETTINGS_OF_TIMES, i);
    if (!value || (!is_own && !is_inherited) || is_overridden(im, i)) return;
    if (settings_edit(s, slice_of_text(name), EDIT_SET, slice_of_text(value), &why)) {
        if (im->explains)
            import_say(im, "differs", t->name, "%s=%s is left out (%s)", name, value, why.text);
    } else if (!is_own) {
        s->own &= ~(UINT64_C(1) << i);
    }
}

static void explain(struct import *im, const struct import_topic *t) {
    const struct settings *s = &t->settings;
    for (enum setting i = 0; i < SETTINGS; i++)
        if (settings_caveat(s, i) && (i < SETTINGS_OF_LOGS || settings_has(s->own, i)))
            import_say(im, "differs", t->name, "%s=%s: %s", setting_rows[i].name, s->texts[i].text,
                       settings_caveat(s, i));
    if (s->values[SETTING_TIME_TYPE])
        import_say(im, "differs", t->name,
                   "the copies keep their times, but with the type CreateTime");
}

static replog_status take_topic(struct import *im, const rd_kafka_ConfigResource_t *resource,
                                unsigned n_voters) {
    struct import_topic *t = import_find(im, rd_kafka_ConfigResource_name(resource));
    rd_kafka_resp_err_t code = rd_kafka_ConfigResource_error(resource);
    replog_error why = {.status = REPLOG_OK};
    size_t n = 0;
    if (!t) return REPLOG_OK;
    if (code && code != RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED)
        return connection_fail(im, code, t->name);
    if (code)
        (void)error_set(&why, REPLOG_PERMISSION_DENIED,
                        "Kafka's user needs DESCRIBE_CONFIGS and READ for it");
    t->settings = settings_default(n_voters);
    t->settings.values[SETTING_AFTER_MS] = INT64_MAX; /* for a broker without that setting */
    const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(resource, &n);
    for (size_t i = 0; i < n; i++) take_entry(im, t, entries[i]);
    for (size_t i = 0; i < im->overrides.n_edits && !why.status; i++)
        (void)settings_edit(&t->settings, im->overrides.edits[i].name, EDIT_SET,
                            im->overrides.edits[i].value, &why);
    if (why.status || settings_check(&t->settings, &t->settings, &why)) {
        import_say(im, "refused", t->name, "%s", why.text);
        t->stage = STAGE_REFUSED;
    } else if (im->explains) {
        explain(im, t);
    }
    return REPLOG_OK;
}

static replog_status fetch_some(struct import *im, const struct import_topic *topics, size_t n,
                                unsigned n_voters) {
    rd_kafka_ConfigResource_t *asked[TOPICS_A_REQUEST];
    rd_kafka_AdminOptions_t *options = connection_options(im);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(im->source);
    rd_kafka_event_t *event;
    size_t n_found = 0;
    for (size_t i = 0; i < n; i++)
        asked[i] = rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, topics[i].name);
    rd_kafka_DescribeConfigs(im->source, asked, n, options, queue);
    rd_kafka_resp_err_t code = connection_await(queue, &event);
    const rd_kafka_ConfigResource_t **found =
        code ? NULL : rd_kafka_DescribeConfigs_result_resources(event, &n_found);
    replog_status status = n_found == n
                               ? REPLOG_OK
                               : connection_fail(im, code ? code : RD_KAFKA_RESP_ERR__PARTIAL,
                                                 "the settings of its topics");
    for (size_t i = 0; !status && i < n_found; i++) status = take_topic(im, found[i], n_voters);
    rd_kafka_event_destroy(event);
    rd_kafka_ConfigResource_destroy_array(asked, n);
    rd_kafka_AdminOptions_destroy(options);
    return status;
}

replog_status topic_settings_fetch(struct import *im) {
    struct status_reply reply;
    unsigned n_voters = 0;
    replog_status status = client_get_status(im->k.client, 0, &reply, &im->k.err);
    for (size_t i = 0; !status && i < reply.cluster.n_members; i++)
        n_voters += strcmp(reply.cluster.members[i].role, "voter") == 0;
    for (size_t at = 0; !status && at < im->n_topics; at += TOPICS_A_REQUEST)
        status =
            fetch_some(im, im->topics + at, min_u64(im->n_topics - at, TOPICS_A_REQUEST), n_voters);
    return status;
}

/* ---- To replog */

void topic_settings_check_size(struct import *im, struct import_topic *t) {
    const struct log_record record = settings_record(&t->settings);
    if (record.topic[TOPIC_POLICY] == TOPIC_COMPACTS || !record.retain_bytes ||
        is_overridden(im, SETTING_RETAIN_BYTES))
        return;
    EACH_PARTITION (t, p) {
        const struct listed_log *log =
            catalog_log(&im->catalog, slice_of_text(partition_log(p).text));
        if (log && log->info.bytes > record.retain_bytes)
            import_stop(im, p,
                        "it takes %" PRIu64 " bytes here, so retention.bytes=%" PRIu64
                        " would drop "
                        "records at once: give --config retention.bytes=SIZE",
                        log->info.bytes, record.retain_bytes);
    }
}

/* Lists the settings that the topic lacks in replog. Retention and lags are compared as numbers. */
static replog_status find_edits(struct import *im, const struct import_topic *t,
                                struct kafka_alterable_config edits[SETTINGS], size_t *n) {
    const struct settings *s = &t->settings;
    struct kafka_resource asked = {TYPE_TOPIC, slice_of_text(t->name), {0}};
    struct kafka_describe_configs_reply reply;
    struct settings found = settings_default(s->n_voters);
    uint64_t own = 0;
    if (kafka_call_describe_configs(
            &im->k, &(struct kafka_describe_configs_request){.resources = {&asked, 1}}, &reply))
        return im->k.err.status;
    for (size_t i = 0; reply.results.n == 1 && i < reply.results.items->configs.n; i++) {
        const struct kafka_described_config *c = &reply.results.items->configs.items[i];
        if (!settings_edit(&found, c->name, EDIT_SET, c->value, NULL) &&
            c->config_source == SOURCE_TOPIC)
            own |= UINT64_C(1) << settings_find(c->name);
    }
    *n = 0;
    for (enum setting i = 0; i < SETTINGS; i++) {
        bool has_text = strcmp(found.texts[i].text, s->texts[i].text) == 0;
        bool has_value = i == SETTING_COMPRESSION ? has_text /* several codecs share a value */
                                                  : found.values[i] == s->values[i];
        bool is_delay = i == SETTING_MIN_LAG_MS && found.values[i] == IMPORT_LAG_MS;
        if (settings_has(s->own, i) ? !settings_has(own, i) || !has_text
                                    : i < SETTINGS_OF_LOGS && !has_value)
            edits[(*n)++] = (struct kafka_alterable_config){
                slice_of_text(setting_rows[i].name),
                is_delay && !settings_has(s->own, i) ? EDIT_RESET : EDIT_SET,
                slice_of_text(s->texts[i].text)};
    }
    return REPLOG_OK;
}

/* Gives a topic the limits for times that it has from Kafka's brokers, as its defaults. */
static replog_status set_limits(struct import *im, const struct import_topic *t) {
    struct settings s = t->settings;
    replog_log_info log = {.id = t->partitions->receipt.log_id};
    uint8_t list[GIVEN_MAX_BYTES];
    s.changed = SETTINGS_OF_TIMES & ~s.own;
    s.stores_defaults = true;
    memcpy(log.name, partition_log(t->partitions).text, sizeof log.name);
    return client_set_partition(im->k.client, &log, (const uint64_t[TOPIC_SETTINGS]){0},
                                settings_given(&s, LOG_SET, list), &im->k.err);
}

/* The retention is set natively, so that a default does not become a setting of the topic. */
replog_status topic_settings_apply(struct import *im, struct import_topic *t) {
    const struct log_record record = settings_record(&t->settings);
    struct kafka_alterable_config edits[SETTINGS];
    struct kafka_alterable_resource topic = {TYPE_TOPIC, slice_of_text(t->name), {edits, 0}};
    im->k.kind = "topic";
    im->k.name = t->name;
    kafka_arena_free(&im->k.arena);
    EACH_PARTITION (t, p)
        if (replog_set_log(im->k.client, partition_log(p).text, &record.retain_ms,
                           &record.retain_bytes, 0, NULL, &im->k.err))
            return im->k.err.status;
    if (set_limits(im, t) || find_edits(im, t, edits, &topic.configs.n)) return im->k.err.status;
    for (int round = 0; round < 2 && topic.configs.n > 0; round++)
        if (kafka_call_incremental_alter_configs(
                &im->k, &(struct kafka_incremental_alter_configs_request){.resources = {&topic, 1}},
                &(struct kafka_incremental_alter_configs_reply){0}) ||
            find_edits(im, t, edits, &topic.configs.n))
            return im->k.err.status;
    if (topic.configs.n == 0) return REPLOG_OK;
    return kafka_call_fail(&im->k, REPLOG_FAILED_PRECONDITION,
                           "it has not kept %s: run 'replog upgrade', and repeat the command",
                           (const char *)edits->name.data);
}
