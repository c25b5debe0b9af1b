#include "server/kafka/admin/settings.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "server/kafka/admin/handlers.h"
#include "server/kafka/connections/request.h"

#define DAY_MS INT64_C(86400000)
#define NEVER  "9223372036854775807"

enum { HISTORY_MS = 3600000, HISTORY_BYTES = 128 << 20 }; /* that compaction leaves alone */
enum { DELETES = 1, COMPACTS = 2 }; /* the value of SETTING_POLICY is a set of these */

static const struct {
    const char *name, *broker_name;
    int64_t usual, lowest;
    enum topic_setting stored; /* as its value plus 1; TOPIC_SETTINGS: in another way */
} rows[SETTINGS] = {
    [SETTING_POLICY] = {"cleanup.policy", "log.cleanup.policy", DELETES, 0, TOPIC_SETTINGS},
    [SETTING_RETAIN_MS] = {"retention.ms", "log.retention.ms", 7 * DAY_MS, -1, TOPIC_SETTINGS},
    [SETTING_RETAIN_BYTES] = {"retention.bytes", "log.retention.bytes", -1, -1, TOPIC_SETTINGS},
    [SETTING_TIME_TYPE] = {"message.timestamp.type", "log.message.timestamp.type", 0, 0,
                           TOPIC_SETTINGS},
    [SETTING_MAX_BYTES] = {"max.message.bytes", "message.max.bytes", REPLOG_MAX_BATCH_BYTES, 0,
                           TOPIC_MAX_BATCH_BYTES},
    [SETTING_TOMBSTONE_MS] = {"delete.retention.ms", "log.cleaner.delete.retention.ms",
                              TOPIC_USUAL_TOMBSTONE_MS, 0, TOPIC_TOMBSTONE_MS},
    [SETTING_MIN_LAG_MS] = {"min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms", 0, 0,
                            TOPIC_MIN_LAG_MS},
    [SETTING_MAX_LAG_MS] = {"max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms", INT64_MAX,
                            1, TOPIC_MAX_LAG_MS},
    [SETTING_COMPRESSION] = {"compression.type", "compression.type", TOPIC_AS_SENT, 0,
                             TOPIC_SETTINGS}};
static const char *const policies[] = {"", "delete", "compact", "compact,delete"};
static const char *const time_types[] = {"CreateTime", "LogAppendTime"};
static const char *const compressions[] = {[TOPIC_AS_SENT] = "producer",
                                           [TOPIC_UNCOMPRESSED] = "uncompressed",
                                           [TOPIC_LZ4] = "lz4",
                                           [TOPIC_ZSTD] = "zstd"};

/* Settings that the port accepts, but does not store. A setting without a value here only tunes
 * Kafka's files and replication. For the rest, any other value would change the stored records. */
static const struct {
    const char *name, *value;
} others[] = {{"compression.gzip.level", NULL},
              {"compression.lz4.level", NULL},
              {"compression.zstd.level", NULL},
              {"file.delete.delay.ms", NULL},
              {"flush.messages", NULL},
              {"flush.ms", NULL},
              {"follower.replication.throttled.replicas", NULL},
              {"index.interval.bytes", NULL},
              {"leader.replication.throttled.replicas", NULL},
              {"message.downconversion.enable", NULL},
              {"message.format.version", NULL},
              {"min.cleanable.dirty.ratio", NULL},
              {"preallocate", NULL},
              {"segment.bytes", NULL},
              {"segment.index.bytes", NULL},
              {"segment.jitter.ms", NULL},
              {"segment.ms", NULL},
              {"unclean.leader.election.enable", NULL},
              {"local.retention.bytes", "-2"},
              {"local.retention.ms", "-2"},
              {"message.timestamp.after.max.ms", NEVER},
              {"message.timestamp.before.max.ms", NEVER},
              {"message.timestamp.difference.max.ms", NEVER},
              {"remote.storage.enable", "false"}};

/* ---- Logs */

struct settings settings_default(void) {
    struct settings s = {.changed = (1u << SETTINGS) - 1};
    for (size_t i = 0; i < SETTINGS; i++) s.values[i] = rows[i].usual;
    return s;
}

/* A log has 0 for "no limit", and Kafka has -1. */
static int64_t from_limit(uint64_t limit) {
    return limit ? (int64_t)min_u64(limit, INT64_MAX) : -1;
}

static uint64_t to_limit(int64_t value) {
    return value < 0 || value == INT64_MAX ? 0 : max_u64((uint64_t)value, 1);
}

static struct settings settings_of(const struct topic_log *log) {
    struct settings s = settings_default();
    s.changed = 0;
    s.values[SETTING_POLICY] = (int64_t)log->topic[TOPIC_POLICY] + 1;
    bool deletes = s.values[SETTING_POLICY] & DELETES;
    s.values[SETTING_RETAIN_MS] = from_limit(deletes ? log->retain_ms : 0);
    s.values[SETTING_RETAIN_BYTES] = from_limit(deletes ? log->retain_bytes : 0);
    s.values[SETTING_TIME_TYPE] = log->topic[TOPIC_APPEND_TIME] != 0;
    s.values[SETTING_COMPRESSION] = (int64_t)log->topic[TOPIC_COMPRESSION];
    for (size_t i = 0; i < SETTINGS; i++)
        if (rows[i].stored != TOPIC_SETTINGS && log->topic[rows[i].stored])
            s.values[i] = (int64_t)(log->topic[rows[i].stored] - 1);
    int64_t history_ms = log->retain_ms ? from_limit(log->retain_ms) : INT64_MAX;
    if (!deletes && history_ms > s.values[SETTING_MAX_LAG_MS])
        s.values[SETTING_MAX_LAG_MS] = history_ms; /* after `replog log set` */
    return s;
}

/* As unsigned numbers, the limits sort with -1, which means none, after all others. */
struct settings settings_of_topic(const struct topics *topics, const struct topic_log *first) {
    static const enum setting limits[] = {SETTING_RETAIN_MS, SETTING_RETAIN_BYTES,
                                          SETTING_MAX_BYTES, SETTING_TOMBSTONE_MS,
                                          SETTING_MIN_LAG_MS};
    struct settings all = settings_of(first);
    for (size_t i = 1; i < topics_count_partitions(first); i++) {
        const struct topic_log *log = topics_partition(topics, first, i);
        if (!log) continue;
        const struct settings own = settings_of(log);
        all.values[SETTING_POLICY] |= own.values[SETTING_POLICY];
        if (own.values[SETTING_COMPRESSION] != all.values[SETTING_COMPRESSION])
            all.values[SETTING_COMPRESSION] = TOPIC_AS_SENT;
        if (own.values[SETTING_MAX_LAG_MS] > all.values[SETTING_MAX_LAG_MS])
            all.values[SETTING_MAX_LAG_MS] = own.values[SETTING_MAX_LAG_MS];
        for (const enum setting *k = limits; k < limits + sizeof limits / sizeof *limits; k++)
            all.values[*k] = (int64_t)min_u64((uint64_t)all.values[*k], (uint64_t)own.values[*k]);
    }
    return all;
}

/* As in Kafka, retention.* does not apply to a topic that is only compacted. The retention of its
 * logs decides when compaction begins. */
struct log_record settings_record(const struct settings *s) {
    _Static_assert(TOPIC_COMPACTS + 1 == COMPACTS && TOPIC_DOES_BOTH + 1 == (COMPACTS | DELETES),
                   "a policy is its set minus 1");
    const int64_t *v = s->values;
    struct log_record record = {.flags = LOG_OF_TOPIC};
    if (v[SETTING_POLICY] & DELETES) {
        record.flags |= LOG_NO_KV | (s->changed & 1u << SETTING_RETAIN_MS ? LOG_SETS_MS : 0u) |
                        (s->changed & 1u << SETTING_RETAIN_BYTES ? LOG_SETS_BYTES : 0u);
        record.retain_ms = to_limit(v[SETTING_RETAIN_MS]);
        record.retain_bytes = to_limit(v[SETTING_RETAIN_BYTES]);
    } else if (s->changed & (1u << SETTING_MIN_LAG_MS | 1u << SETTING_MAX_LAG_MS)) {
        record.flags |= LOG_SETS_MS | LOG_SETS_BYTES;
        record.retain_ms = max_u64(min_u64(HISTORY_MS, (uint64_t)v[SETTING_MAX_LAG_MS]),
                                   (uint64_t)v[SETTING_MIN_LAG_MS]);
        record.retain_bytes = v[SETTING_MIN_LAG_MS] ? 0 : HISTORY_BYTES;
    }
    if (s->changed & 1u << SETTING_POLICY)
        log_record_set_topic(&record, TOPIC_POLICY, (uint64_t)v[SETTING_POLICY] - 1);
    if (s->changed & 1u << SETTING_TIME_TYPE)
        log_record_set_topic(&record, TOPIC_APPEND_TIME, (uint64_t)v[SETTING_TIME_TYPE]);
    if (s->changed & 1u << SETTING_COMPRESSION)
        log_record_set_topic(&record, TOPIC_COMPRESSION, (uint64_t)v[SETTING_COMPRESSION]);
    for (size_t i = 0; i < SETTINGS; i++)
        if (rows[i].stored != TOPIC_SETTINGS && (s->changed & 1u << i))
            log_record_set_topic(&record, rows[i].stored,
                                 v[i] == rows[i].usual ? 0 : (uint64_t)v[i] + 1);
    return record;
}

/* ---- Texts */

const char *settings_name(enum setting setting, bool is_of_broker) {
    return is_of_broker ? rows[setting].broker_name : rows[setting].name;
}

struct slice settings_text(struct request *r, const struct settings *s, enum setting setting) {
    int64_t value = s->values[setting];
    if (setting == SETTING_POLICY) return slice_of_text(policies[value]);
    if (setting == SETTING_TIME_TYPE) return slice_of_text(time_types[value]);
    if (setting == SETTING_COMPRESSION) return slice_of_text(compressions[value]);
    return request_text(r, "%" PRId64, value);
}

/* A client's text as it may appear in an error. One that is cut or changed is no valid value. */
struct word {
    char text[80];
};

static struct word word_of(struct slice s) {
    struct word w = {""};
    for (size_t i = 0; i < s.size_bytes && i < sizeof w.text - 1; i++)
        w.text[i] = (char)(s.data[i] >= ' ' && s.data[i] <= '~' ? s.data[i] : '?');
    if (s.size_bytes >= sizeof w.text) w.text[sizeof w.text - 2] = '?';
    return w;
}

static bool parse_number(const char *text, int64_t *value) {
    char *end;
    errno = 0;
    *value = strtoll(text, &end, 10);
    return errno == 0 && end != text && end[strspn(end, " ")] == '\0';
}

static bool parse_policy(char *text, int64_t *value) {
    char *rest;
    *value = 0;
    for (char *word = strtok_r(text, ", ", &rest); word; word = strtok_r(NULL, ", ", &rest)) {
        if (strcmp(word, policies[DELETES]) != 0 && strcmp(word, policies[COMPACTS]) != 0)
            return false;
        *value |= strcmp(word, policies[DELETES]) == 0 ? DELETES : COMPACTS;
    }
    return true;
}

/* Version 0.6 accepted any text, so gzip, snappy and all others mean "producer". */
static int64_t parse_compression(const char *text) {
    int64_t value = TOPIC_ZSTD;
    while (value > TOPIC_AS_SENT && strcmp(text, compressions[value]) != 0) value--;
    return value;
}

static bool edit_kept(struct settings *s, enum setting i, int64_t operation, struct word value) {
    int64_t *v = &s->values[i], given;
    if (i == SETTING_COMPRESSION && operation >= EDIT_ADD) return true; /* as in version 0.6 */
    s->changed |= 1u << i;
    if (operation == EDIT_RESET) {
        *v = rows[i].usual;
        return true;
    }
    if (i == SETTING_POLICY) {
        if (!parse_policy(value.text, &given)) return false;
        *v = operation == EDIT_ADD ? *v | given : operation == EDIT_REMOVE ? *v & ~given : given;
        return *v != 0;
    }
    if (operation != EDIT_SET) return false;
    if (i == SETTING_COMPRESSION) {
        *v = parse_compression(value.text);
        return true;
    }
    if (i != SETTING_TIME_TYPE) return parse_number(value.text, v) && *v >= rows[i].lowest;
    *v = strcmp(value.text, time_types[1]) == 0;
    return strcmp(value.text, time_types[*v]) == 0;
}

/* A single member accepts any number, like any replication factor. */
static bool edit_copies(struct request *r, struct plan *plan, struct word value) {
    struct replica_view view;
    int64_t n, n_voters = 0;
    replica_view(r->s->replica, &view);
    for (uint32_t i = 0; i < view.config.n_members; i++)
        n_voters += view.config.members[i].role == MEMBER_VOTER;
    if (parse_number(value.text, &n) && n >= 1 && (n <= n_voters / 2 + 1 || n_voters == 1))
        return true;
    return plan_refuse(r, plan, KAFKA_INVALID_CONFIG,
                       "min.insync.replicas is \"%s\", and every write waits for a majority: use 1 "
                       "to %" PRId64,
                       value.text, n_voters / 2 + 1);
}

bool settings_check(struct request *r, struct plan *plan, const struct settings *s) {
    const int64_t *v = s->values;
    if (v[SETTING_MAX_LAG_MS] < v[SETTING_MIN_LAG_MS])
        return plan_refuse(r, plan, KAFKA_INVALID_CONFIG,
                           "max.compaction.lag.ms is below min.compaction.lag.ms");
    if (v[SETTING_POLICY] == (COMPACTS | DELETES) && v[SETTING_MAX_LAG_MS] != INT64_MAX)
        return plan_refuse(r, plan, KAFKA_INVALID_CONFIG,
                           "a topic with both policies is not compacted: use cleanup.policy="
                           "compact, or remove max.compaction.lag.ms");
    return true;
}

bool settings_edit(struct request *r, struct plan *plan, struct settings *s,
                   const struct kafka_alterable_config *edit) {
    const struct word name = word_of(edit->name), value = word_of(edit->value);
    int64_t operation = edit->config_operation;
    if (edit->config_operation < EDIT_SET || edit->config_operation > EDIT_REMOVE)
        return plan_refuse(r, plan, KAFKA_INVALID_REQUEST, "the operation is unknown");
    if (!edit->value.data && operation != EDIT_RESET)
        return plan_refuse(r, plan,
                           r->api->begin == create_topics_begin ? KAFKA_INVALID_CONFIG
                                                                : KAFKA_INVALID_REQUEST,
                           "%s has no value: give one, or remove the setting", name.text);
    for (enum setting i = 0; i < SETTINGS; i++)
        if (strcmp(name.text, rows[i].name) == 0)
            return edit_kept(s, i, operation, value) ||
                   plan_refuse(r, plan, KAFKA_INVALID_CONFIG, "%s cannot be \"%s\"", name.text,
                               value.text);
    if (strcmp(name.text, "min.insync.replicas") == 0)
        return operation == EDIT_RESET || edit_copies(r, plan, value);
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        if (strcmp(name.text, others[i].name) != 0) continue;
        if (!others[i].value || operation == EDIT_RESET || strcmp(value.text, others[i].value) == 0)
            return true;
        return plan_refuse(r, plan, KAFKA_INVALID_CONFIG,
                           "replog supports %s only with the value %s: remove it", name.text,
                           others[i].value);
    }
    /* MirrorMaker resets each setting that has its default in the source. */
    return operation == EDIT_RESET ||
           plan_refuse(r, plan, KAFKA_INVALID_CONFIG, "replog has no setting \"%s\": remove it",
                       name.text);
}
