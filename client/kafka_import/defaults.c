#include "client/kafka_import/defaults.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/error.h"
#include "client/kafka_import/topic_settings.h"
#include "kafka/topic_defaults.h"

/* The settings of one broker, and the value of topic_defaults that matches them. */
struct side {
    const struct kafka_described_resource *broker;
    char text[DEFAULTS_TEXT_BYTES];
    struct topic_defaults parsed;
};

/* Returns an empty text if the broker has no value. */
static struct setting_text value_of(const struct side *s, const char *name) {
    EACH_ITEM (s->broker->configs, c)
        if (slice_is(c->name, name) && c->value.data) return settings_text(c->value);
    return (struct setting_text){""};
}

/* Kafka has three settings for it, of which the finest one counts. */
static struct setting_text retention_of(const struct side *s) {
    static const struct {
        const char *name;
        int64_t ms;
    } units[] = {{"log.retention.ms", 1},
                 {"log.retention.minutes", 60000},
                 {"log.retention.hours", 3600000}};
    struct setting_text value = {""};
    for (size_t i = 0; i < sizeof units / sizeof *units && !*value.text; i++) {
        int64_t ms;
        if (!*(value = value_of(s, units[i].name)).text) continue;
        if (__builtin_mul_overflow(strtoll(value.text, NULL, 10), units[i].ms, &ms) || ms < 0)
            ms = -1;
        (void)snprintf(value.text, sizeof value.text, "%" PRId64, ms);
    }
    return value;
}

/* Adds an item unless it has replog's own default. A small number needs its unit. */
static void add(struct import *im, struct side *s, const char *name, const char *value,
                const char *usual, const char *unit) {
    const size_t n = strlen(s->text);
    struct topic_defaults parsed;
    replog_error why;
    if (!*value || strcmp(value, usual) == 0) return;
    for (int has_unit = 0; has_unit <= (*unit != '\0'); has_unit++) {
        (void)snprintf(s->text + n, sizeof s->text - n, "%s%s=%s%s", n ? ", " : "", name, value,
                       has_unit ? unit : "");
        if (topic_defaults_parse(s->text, &parsed, &why)) continue;
        s->parsed = parsed;
        return;
    }
    s->text[n] = '\0';
    import_say(im, "differs", "new topics", "%s=%s is left out (%s)", name, value, why.text);
}

static void compose(struct import *im, struct side *s) {
    char minutes[QUANTITY_BYTES];
    (void)snprintf(minutes, sizeof minutes, "%d", DEFAULTS_OFFSETS_MINUTES);
    add(im, s, DEFAULTS_PARTITIONS, value_of(s, DEFAULTS_PARTITIONS).text, "1", "");
    add(im, s, DEFAULTS_CREATES, value_of(s, DEFAULTS_CREATES).text, "true", "");
    add(im, s, DEFAULTS_OFFSETS, value_of(s, DEFAULTS_OFFSETS).text, minutes, "m");
    for (enum setting i = 0; i < SETTINGS; i++) {
        const struct setting_row *row = &setting_rows[i];
        if (!topic_settings_inherit(i) || !row->broker_name) continue;
        const struct setting_text value =
            i == SETTING_RETAIN_MS ? retention_of(s) : value_of(s, row->broker_name);
        add(im, s, row->name, value.text, row->usual,
            setting_unit(i) == UNIT_MS      ? "ms"
            : setting_unit(i) == UNIT_BYTES ? "B"
                                            : "");
    }
}

static replog_status compare(struct import *im, const struct kafka_described_resource *broker,
                             uint64_t member, replog_error *err) {
    struct kafka_caller k = import_caller(im, "defaults");
    struct side kafka = {.broker = broker}, replog = {0};
    replog_status status = topic_settings_of_member(&k, member, &replog.broker, err);
    if (!status) {
        compose(im, &kafka);
        compose(im, &replog);
    }
    if (!status && kafka.parsed.id != replog.parsed.id)
        import_say(im, "defaults", "for Kafka's defaults, give all members", "topic_defaults = %s",
                   kafka.text);
    kafka_arena_free(&k.arena);
    return status;
}

replog_status defaults_compare(struct import *im, int64_t broker, uint64_t member,
                               replog_error *err) {
    char id[QUANTITY_BYTES];
    (void)snprintf(id, sizeof id, "%" PRId64, broker);
    struct kafka_resource asked = {TYPE_BROKER, slice_of_text(id), {0}};
    struct kafka_describe_configs_reply reply;
    struct broker_answer answer = {0};
    replog_status status = topic_settings_ask(im, broker, &asked, 1, &answer, &reply, err);
    if (!status && reply.results.items->error_code)
        import_say(im, "differs", "new topics",
                   "Kafka does not show its defaults (%s): its user needs DESCRIBE_CONFIGS on the "
                   "cluster. Compare them with the members' topic_defaults",
                   kafka_error_name((enum kafka_error)reply.results.items->error_code));
    else if (!status)
        status = compare(im, reply.results.items, member, err);
    broker_answer_free(&answer);
    return status;
}
