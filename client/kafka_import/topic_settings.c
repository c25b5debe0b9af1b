#include "client/kafka_import/topic_settings.h"

#include <inttypes.h>

#include "base/error.h"
#include "base/hash.h"
#include "client/lib/calls/probe.h"

enum { TOPICS_A_REQUEST = 100, ROOM_PERCENT = 20 };

replog_status topic_settings_ask(struct import *im, int64_t broker, struct kafka_resource *asked,
                                 size_t n, struct broker_answer *answer,
                                 struct kafka_describe_configs_reply *reply, replog_error *err) {
    replog_status status = brokers_call(
        &im->brokers, broker, BROKER_API(describe_configs, 32, 0, 4),
        &(struct kafka_describe_configs_request){.resources = {asked, n}}, answer, reply, err);
    if (status || reply->results.n == n) return status;
    return error_set(err, REPLOG_UNAVAILABLE, "source: its reply with settings is incomplete");
}

static replog_status ask_replog(struct kafka_caller *k, struct kafka_resource asked,
                                const struct kafka_described_resource **settings,
                                replog_error *err) {
    struct kafka_describe_configs_reply reply;
    replog_status status = kafka_call_describe_configs(
        k, &(struct kafka_describe_configs_request){.resources = {&asked, 1}}, &reply);
    if (!status && reply.results.n != 1)
        status = kafka_call_fail(k, REPLOG_INTERNAL, KAFKA_CALL_MALFORMED);
    *settings = reply.results.items;
    if (status) *err = k->err;
    return status;
}

replog_status topic_settings_of_member(struct kafka_caller *k, uint64_t member,
                                       const struct kafka_described_resource **settings,
                                       replog_error *err) {
    char id[QUANTITY_BYTES];
    (void)snprintf(id, sizeof id, "%" PRIu64, member);
    return ask_replog(k, (struct kafka_resource){TYPE_BROKER, slice_of_text(id), {0}}, settings,
                      err);
}

/* ---- --config */

/* Returns the option that counts for a setting of a topic, or NULL. */
static const struct override *find_override(const struct import *im, const struct import_topic *t,
                                            enum setting i) {
    const struct override *found = NULL;
    EACH_ITEM (im->overrides, o)
        if (o->setting == i && (o->topic.data ? slice_is(o->topic, t->name) : !found)) found = o;
    return found;
}

/* Returns true if a topic could lose records by a change. Without a sign, -1 is the largest
 * limit. */
static bool keeps_less(const struct settings *before, const struct settings *after,
                       enum setting i) {
    if (i == SETTING_POLICY) return after->values[i] != before->values[i];
    bool is_limit = i == SETTING_RETAIN_MS || i == SETTING_RETAIN_BYTES ||
                    (i >= SETTING_TOMBSTONE_MS && i <= SETTING_MAX_LAG_MS);
    return is_limit && settings_have_effect(after, i) &&
           (uint64_t)after->values[i] < (uint64_t)before->values[i];
}

static replog_status override(const struct import *im, struct import_topic *t, replog_error *err) {
    const struct settings before = t->settings;
    t->source_tombstone_ms = (uint64_t)before.values[SETTING_TOMBSTONE_MS];
    for (enum setting i = 0; i < SETTINGS; i++) {
        const struct override *o = find_override(im, t, i);
        const char *name = setting_rows[i].name;
        if (!o) continue;
        replog_status status = settings_edit(&t->settings, slice_of_text(name), EDIT_SET,
                                             slice_of_text(o->value.text), err);
        if (status) return status;
        if (!o->topic.data && keeps_less(&before, &t->settings, i))
            return error_set(err, REPLOG_FAILED_PRECONDITION,
                             "it has %s=%s in Kafka, so --config %s=%s could drop its records: "
                             "name each topic that is meant, as in --config TOPIC:%s=%s",
                             name, before.texts[i].text, name, o->value.text, name, o->value.text);
    }
    return settings_check(&t->settings, &t->settings, err);
}

/* ---- From Kafka */

/* Version 0 has no source of a value. */
static void take_entry(struct import *im, struct import_topic *t,
                       const struct kafka_described_config *c, int version) {
    bool is_own = version ? c->config_source == SOURCE_TOPIC : !c->is_default;
    enum setting i = settings_find(c->name);
    struct settings *s = &t->settings;
    replog_error why;
    if (!c->value.data || (!is_own && !topic_settings_inherit(i))) return;
    if (settings_edit(s, c->name, EDIT_SET, c->value, &why)) {
        if (im->explains && !find_override(im, t, i))
            import_say(im, "differs", t->name, "%s=%s is left out (%s)",
                       import_name_of(c->name).text, import_name_of(c->value).text, why.text);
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

static void take_topic(struct import *im, struct import_topic *t,
                       const struct kafka_described_resource *found, int version) {
    replog_error why;
    t->settings.values[SETTING_AFTER_MS] = INT64_MAX; /* for a broker without that setting */
    EACH_ITEM (found->configs, c) take_entry(im, t, c, version);
    if (found->error_code || override(im, t, &why)) {
        import_say(im, "refused", t->name, "%s",
                   found->error_code ? "Kafka's user needs DESCRIBE_CONFIGS and READ for it"
                                     : why.text);
        t->stage = STAGE_REFUSED;
    } else if (im->explains) {
        explain(im, t);
    }
}

static replog_status fetch_some(struct import *im, const struct import_topic *topics, size_t n,
                                unsigned n_voters, replog_error *err) {
    struct kafka_resource asked[TOPICS_A_REQUEST];
    struct kafka_describe_configs_reply reply;
    struct broker_answer answer = {0};
    for (size_t i = 0; i < n; i++)
        asked[i] = (struct kafka_resource){TYPE_TOPIC, slice_of_text(topics[i].name), {0}};
    replog_status status = topic_settings_ask(im, ANY_BROKER, asked, n, &answer, &reply, err);
    for (size_t i = 0; !status && i < n; i++) {
        const struct kafka_described_resource *found = &reply.results.items[i];
        const struct import_name name = import_name_of(found->resource_name);
        struct import_topic *t = import_find(im, name.text);
        if (!t || (found->error_code ? found->error_code != KAFKA_TOPIC_AUTHORIZATION_FAILED
                                     : !found->configs.n)) {
            status = import_fail(found->error_code ? found->error_code : KAFKA_UNKNOWN_TOPIC,
                                 name.text, err);
        } else {
            t->settings = settings_default(n_voters);
            take_topic(im, t, found, answer.version);
        }
    }
    broker_answer_free(&answer);
    return status;
}

replog_status topic_settings_fetch(struct import *im, replog_error *err) {
    struct status_reply reply;
    unsigned n_voters = 0;
    EACH_ITEM (im->overrides, o)
        if (o->topic.data && !import_find(im, import_name_of(o->topic).text))
            import_say(im, "refused", import_name_of(o->topic).text,
                       "--config names it, but no such topic is selected: check the name");
    replog_status status = client_get_status(im->cli.client, 0, &reply, err);
    for (size_t i = 0; !status && i < reply.cluster.n_members; i++)
        n_voters += strcmp(reply.cluster.members[i].role, "voter") == 0;
    for (size_t at = 0; !status && at < im->n_topics; at += TOPICS_A_REQUEST)
        status = fetch_some(im, im->topics + at, min_u64(im->n_topics - at, TOPICS_A_REQUEST),
                            n_voters, err);
    return status;
}

static uint64_t digest_settings(const struct import *im) {
    uint64_t digest = 0;
    EACH_TOPIC (im, t) {
        const struct settings *s = &t->settings;
        digest = hash128(&s->own, sizeof s->own, digest).low;
        for (enum setting i = 0; i < SETTINGS; i++)
            digest = hash128(s->texts[i].text, strlen(s->texts[i].text), digest).low;
    }
    return digest;
}

replog_status topic_settings_confirm(struct import *im, replog_error *err) {
    const uint64_t before = digest_settings(im);
    im->explains = false;
    replog_status status = topic_settings_fetch(im, err);
    if (status || digest_settings(im) == before) return status;
    return error_set(err, REPLOG_UNAVAILABLE, "a topic has other settings in Kafka now");
}

/* ---- To replog */

/* Only a policy with "delete" has a limit, which also holds with compact,delete. */
void topic_settings_check_size(struct import *im, struct import_partition *p, uint64_t size_bytes,
                               bool is_estimate) {
    const uint64_t limit_bytes = settings_record(&p->topic->settings).retain_bytes;
    const uint64_t room_bytes = is_estimate ? limit_bytes / 100 * ROOM_PERCENT : 0;
    if (limit_bytes && size_bytes > limit_bytes - room_bytes)
        import_stop(im, p,
                    "it takes %s%" PRIu64 " bytes here, so retention.bytes=%" PRIu64
                    " %s drop records at once: give --config %s:retention.bytes=SIZE",
                    is_estimate ? "about " : "", size_bytes, limit_bytes,
                    is_estimate ? "could" : "would", p->topic->name);
}

/* Lists the settings that the topic lacks in replog. Retention and lags are compared as numbers. */
static replog_status find_edits(struct kafka_caller *k, const struct import_topic *t,
                                struct kafka_alterable_config edits[SETTINGS], size_t *n,
                                replog_error *err) {
    const struct settings *s = &t->settings;
    const struct kafka_described_resource *described;
    struct settings found = settings_default(s->n_voters);
    uint64_t own = 0;
    replog_status status = ask_replog(
        k, (struct kafka_resource){TYPE_TOPIC, slice_of_text(t->name), {0}}, &described, err);
    if (status) return status;
    EACH_ITEM (described->configs, c)
        if (!settings_edit(&found, c->name, EDIT_SET, c->value, NULL) &&
            c->config_source == SOURCE_TOPIC)
            own |= UINT64_C(1) << settings_find(c->name);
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
static replog_status set_limits(struct import *im, const struct import_topic *t,
                                replog_error *err) {
    struct settings s = t->settings;
    replog_log_info log = {.id = t->partitions->receipt.log_id};
    uint8_t list[GIVEN_MAX_BYTES];
    s.changed = SETTINGS_OF_TIMES & ~s.own;
    s.stores_defaults = true;
    memcpy(log.name, partition_log(t->partitions).text, sizeof log.name);
    return client_set_partition(im->cli.client, &log, (const uint64_t[TOPIC_SETTINGS]){0},
                                settings_given(&s, LOG_SET, list), err);
}

static replog_status alter(struct kafka_caller *k, const struct import_topic *t,
                           replog_error *err) {
    struct kafka_alterable_config edits[SETTINGS];
    struct kafka_alterable_resource topic = {TYPE_TOPIC, slice_of_text(t->name), {edits, 0}};
    const struct kafka_incremental_alter_configs_request request = {.resources = {&topic, 1}};
    replog_status status = find_edits(k, t, edits, &topic.configs.n, err);
    for (int round = 0; !status && round < 2 && topic.configs.n > 0; round++)
        status = kafka_call_incremental_alter_configs(
                     k, &request, &(struct kafka_incremental_alter_configs_reply){0})
                     ? error_copy(err, &k->err)
                     : find_edits(k, t, edits, &topic.configs.n, err);
    if (status || topic.configs.n == 0) return status;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "topic %s: it has not kept %s: run 'replog upgrade', and repeat the command",
                     t->name, (const char *)edits->name.data);
}

/* The retention is set natively, so that a default does not become a setting of the topic. */
replog_status topic_settings_apply(struct import *im, struct import_topic *t, replog_error *err) {
    const struct log_record record = settings_record(&t->settings);
    struct kafka_caller k = kafka_caller_of(&im->cli, "topic", t->name);
    replog_status status = REPLOG_OK;
    EACH_PARTITION (t, p)
        if (!status)
            status = replog_set_log(im->cli.client, partition_log(p).text, &record.retain_ms,
                                    &record.retain_bytes, 0, NULL, err);
    if (!status) status = set_limits(im, t, err);
    if (!status) status = alter(&k, t, err);
    kafka_arena_free(&k.arena);
    return status;
}
