#include "kafka/groups/share_settings.h"

#include <strings.h>

#include "base/error.h"
#include "base/parsers/number.h"
#include "record/topic_names.h"

enum { HOUR_MS = 3600000 };
enum row {
    START,
    ISOLATION,
    LOCK,
    DELIVERIES,
    LOCKS,
    SESSION,
    HEARTBEAT,
    RENEWS,
    ASSIGNMENT,
    LETTERS,
    COPIES,
    BACKOFF,
    ORDERED
};

const struct share_setting share_setting_rows[SHARE_SETTINGS] = {
    [START] = {"share.auto.offset.reset", "latest", .type = AS_STRING},
    [ISOLATION] = {"share.isolation.level", "read_uncommitted", .type = AS_STRING},
    [LOCK] = {"share.record.lock.duration.ms", "30000", AS_INT, 1000, HOUR_MS},
    [DELIVERIES] = {"share.delivery.count.limit", "5", AS_INT, 2, 100},
    [LOCKS] = {"share.partition.max.record.locks", "2000", AS_INT, 100, SHARE_MAX_LOCKS},
    [SESSION] = {"share.session.timeout.ms", "45000", AS_INT, 1000, HOUR_MS},
    [HEARTBEAT] = {"share.heartbeat.interval.ms", "5000", AS_INT, 100, HOUR_MS},
    [RENEWS] = {"share.renew.acknowledge.enable", "true", .type = AS_BOOLEAN},
    [ASSIGNMENT] = {"share.assignment.interval.ms", "0", AS_INT, 0, HOUR_MS}, /* has no effect */
    [LETTERS] = {SHARE_LETTERS_SETTING, "", .type = AS_STRING},
    [COPIES] = {SHARE_COPIES_SETTING, "false", .type = AS_BOOLEAN},
    [BACKOFF] = {"replog.share.backoff.ms", "0", AS_LIST, 0, REPLOG_MAX_BACKOFF_MS},
    [ORDERED] = {"replog.share.ordered", "false", .type = AS_BOOLEAN}};

const struct share_setting *share_setting_find(struct slice name) {
    for (size_t i = 0; i < SHARE_SETTINGS; i++)
        if (slice_is(name, share_setting_rows[i].name)) return &share_setting_rows[i];
    return NULL;
}

struct share_settings share_settings_usual(void) {
    struct share_settings s = {0};
    for (const struct share_setting *row = share_setting_rows;
         row < share_setting_rows + SHARE_SETTINGS; row++)
        (void)share_settings_set(&s, row, slice_of_text(row->usual), NULL);
    return s;
}

static replog_status parse_either(const char *text, const char *no, const char *yes, bool *value,
                                  replog_error *err) {
    *value = strcasecmp(text, yes) == 0;
    if (*value || strcasecmp(text, no) == 0) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT, "use %s or %s", no, yes);
}

static replog_status parse_start(const char *text, int64_t *start, replog_error *err) {
    static const char by_duration[] = "by_duration:";
    uint64_t age_ms = 0;
    *start = strcmp(text, "latest") == 0 ? SHARE_LATEST : SHARE_EARLIEST;
    if (*start == SHARE_LATEST || strcmp(text, "earliest") == 0) return REPLOG_OK;
    if (strncmp(text, by_duration, strlen(by_duration)) != 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "use latest, earliest or by_duration:PT1H");
    replog_status status =
        quantity_parse(text + strlen(by_duration), UNIT_MS, 0, INT64_MAX, &age_ms, err);
    *start = (int64_t)age_ms;
    return status;
}

static replog_status parse_backoff(char *text, struct job_policy *p, replog_error *err) {
    replog_status status = REPLOG_OK;
    p->n_backoff = 0;
    for (const char *step; !status && (step = strsep(&text, ","));) {
        uint64_t ms = 0;
        if (p->n_backoff == REPLOG_MAX_BACKOFF_STEPS)
            return error_set(err, REPLOG_INVALID_ARGUMENT, "give at most %u delays",
                             REPLOG_MAX_BACKOFF_STEPS);
        status =
            quantity_parse(step + strspn(step, " "), UNIT_MS, 0, REPLOG_MAX_BACKOFF_MS, &ms, err);
        p->backoff_ms[p->n_backoff++] = (uint32_t)ms;
    }
    return status;
}

static replog_status parse(struct share_settings *s, const struct share_setting *row, char *text,
                           replog_error *err) {
    uint32_t *const numbers[SHARE_SETTINGS] = {
        [LOCK] = &s->consumer.lease_ms, [DELIVERIES] = &s->consumer.attempts,
        [LOCKS] = &s->max_open,         [SESSION] = &s->session_ms,
        [HEARTBEAT] = &s->heartbeat_ms, [ASSIGNMENT] = &(uint32_t){0}};
    bool *const flags[SHARE_SETTINGS] = {
        [RENEWS] = &s->renews, [COPIES] = &s->copies_letters, [ORDERED] = &s->consumer.is_ordered};
    const enum row i = (enum row)(row - share_setting_rows);
    if (flags[i]) return parse_either(text, "false", "true", flags[i], err);
    if (i == START) return parse_start(text, &s->start, err);
    if (i == BACKOFF) return parse_backoff(text, &s->consumer.policy, err);
    if (i == ISOLATION)
        return parse_either(text, "read_uncommitted", "read_committed", &s->reads_committed, err);
    if (i == LETTERS) {
        if (text[0] && !topics_is_name(slice_of_text(text)))
            return error_set(err, REPLOG_INVALID_ARGUMENT, TOPICS_NAME_RULES);
        memcpy(s->consumer.policy.dead_letter, text, strlen(text) + 1);
        return REPLOG_OK;
    }
    uint64_t number = 0;
    replog_status status = quantity_parse(text, UNIT_NONE, row->lowest, row->highest, &number, err);
    *numbers[i] = (uint32_t)number;
    return status;
}

replog_status share_settings_set(struct share_settings *s, const struct share_setting *row,
                                 struct slice value, replog_error *err) {
    char text[SHARE_VALUE_BYTES] = "";
    struct share_settings next = *s;
    replog_error why;
    if (value.size_bytes >= sizeof text ||
        (value.size_bytes && memchr(value.data, 0, value.size_bytes)))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "%s has at most 255 bytes, and no NUL",
                         row->name);
    if (value.size_bytes) memcpy(text, value.data, value.size_bytes);
    if (parse(&next, row, text, &why))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "%s: %s", row->name, why.text);
    *s = next;
    return REPLOG_OK;
}
