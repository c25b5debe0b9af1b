#include "kafka/settings.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "base/error.h"

#define BIT(setting) (UINT64_C(1) << (setting))
#define REFUSE(...)  error_set(err, REPLOG_INVALID_ARGUMENT, __VA_ARGS__)

enum { DELETES = 1, COMPACTS = 2 }; /* the value of SETTING_POLICY is a set of these */
/* The replication factor is a given text, but no setting of Kafka. */
enum { GIVEN_FACTOR = GIVEN_NUMBERS - 1 };
/* Begins a given text that is the default with which the topic began, and none of its own. */
enum { DEFAULT_MARK = '=' };
_Static_assert(+SETTINGS <= +GIVEN_LARGE, "each setting has a number and a bit");

/* ---- Texts. The value of a word is its index. */

enum { MAX_WORDS = 6 };

static const char *const booleans[] = {"false", "true", NULL};
static const char *const words[SETTINGS][MAX_WORDS + 1] = {
    [SETTING_POLICY] = {"", "delete", "compact", "compact,delete", "delete,compact"},
    [SETTING_TIME_TYPE] = {"CreateTime", "LogAppendTime"},
    [SETTING_COMPRESSION] = {[TOPIC_AS_SENT] = "producer",
                             [TOPIC_UNCOMPRESSED] = "uncompressed",
                             [TOPIC_LZ4] = "lz4",
                             [TOPIC_ZSTD] = "zstd",
                             [TOPIC_GZIP] = "gzip",
                             [TOPIC_SNAPPY] = "snappy"}};

struct setting_text settings_text(struct slice s) {
    struct setting_text t = {""};
    while (s.size_bytes && s.data[0] <= ' ') s = (struct slice){s.data + 1, s.size_bytes - 1};
    while (s.size_bytes && s.data[s.size_bytes - 1] <= ' ') s.size_bytes--;
    for (size_t i = 0; i < s.size_bytes && i < GIVEN_TEXT_BYTES; i++)
        t.text[i] = (char)(s.data[i] >= ' ' && s.data[i] <= '~' ? s.data[i] : '?');
    if (s.size_bytes > GIVEN_TEXT_BYTES) t.text[GIVEN_TEXT_BYTES - 1] = '?';
    return t;
}

static struct setting_text format(enum setting i, int64_t value) {
    struct setting_text t = {""};
    if (setting_rows[i].type == AS_BOOLEAN)
        return settings_text(slice_of_text(booleans[value != 0]));
    /* A member of a later version may report a compression that has no name here. */
    uint64_t last = i == SETTING_COMPRESSION ? TOPIC_ZSTD : MAX_WORDS - 1;
    if ((uint64_t)value <= last && words[i][value])
        return settings_text(slice_of_text(words[i][value]));
    (void)snprintf(t.text, sizeof t.text, "%" PRId64, value);
    return t;
}

static bool has_item(const char *list, const char *item) {
    for (size_t n; *list; list += n + (list[n] != '\0')) {
        n = strcspn(list, ", ");
        if (n == strlen(item) && strncmp(list, item, n) == 0) return true;
    }
    return false;
}

/* Returns the items of two lists in their order, each once, except for those of a third list. */
static struct setting_text join(const char *first, const char *second, const char *removed) {
    char all[2 * sizeof(struct setting_text)], list[sizeof all] = "", *end = list, *rest;
    (void)snprintf(all, sizeof all, "%s,%s", first, second);
    for (char *item = strtok_r(all, ", ", &rest); item; item = strtok_r(NULL, ", ", &rest))
        if (!has_item(list, item) && !has_item(removed, item))
            end = stpcpy(stpcpy(end, end == list ? "" : ","), item);
    return settings_text(slice_of_text(list));
}

/* Returns true for a valid text, and then spells it as Kafka would report it. */
static bool parse(enum setting i, struct setting_text *t, int64_t *value) {
    const enum setting_type type = setting_rows[i].type;
    const char *const *choices = type == AS_BOOLEAN ? booleans : words[i];
    char *end;
    for (*value = 0; choices[*value]; ++*value) {
        if ((type == AS_BOOLEAN ? strcasecmp : strcmp)(t->text, choices[*value]) != 0) continue;
        *t = settings_text(slice_of_text(choices[*value]));
        if (i == SETTING_POLICY && *value > COMPACTS) *value = COMPACTS | DELETES;
        if (i == SETTING_COMPRESSION && *value > TOPIC_ZSTD) *value = TOPIC_AS_SENT;
        return true;
    }
    if (choices[0] || strchr(t->text, '?')) return false;
    if (type == AS_STRING || type == AS_LIST) return true;
    if (type == AS_DOUBLE) return strtod(t->text, &end) >= 0 && end != t->text && !*end;
    errno = 0;
    *value = strtoll(t->text, &end, 10);
    if (errno || end == t->text || *end || *value < setting_rows[i].lowest) return false;
    *t = format(i, *value);
    return true;
}

/* ---- Edits */

static int64_t majority(const struct settings *s) {
    return s->n_voters / 2 + 1;
}

/* The default of each setting with words is its first word, except for these. */
static int64_t usual_value(enum setting i) {
    if (i == SETTING_VIEW || i == SETTING_TXNS) return true;
    return i == SETTING_POLICY ? DELETES : strtoll(setting_rows[i].usual, NULL, 10);
}

bool settings_inherit(const struct settings *s, enum setting i) {
    return s->base && settings_has(s->base->own, i) &&
           (i != SETTING_MIN_COPIES || s->base->values[i] <= majority(s));
}

static int64_t default_value(const struct settings *s, enum setting i) {
    if (settings_inherit(s, i)) return s->base->values[i];
    return i == SETTING_MIN_COPIES ? majority(s) : usual_value(i);
}

/* Returns true if the default is a compression that only a given text can store. */
static bool inherits_codec(const struct settings *s, enum setting i) {
    return i == SETTING_COMPRESSION && settings_inherit(s, i) &&
           strcmp(s->base->texts[i].text, format(i, s->base->values[i]).text) != 0;
}

static void reset(struct settings *s, enum setting i) {
    s->values[i] = default_value(s, i);
    s->texts[i] = settings_inherit(s, i)    ? s->base->texts[i]
                  : i == SETTING_MIN_COPIES ? format(i, majority(s))
                                            : settings_text(slice_of_text(setting_rows[i].usual));
    s->own &= ~BIT(i);
}

static void set(struct settings *s, enum setting i, struct setting_text text, int64_t value) {
    s->values[i] = value;
    s->texts[i] = text;
    s->own |= BIT(i);
}

struct settings settings_based_on(const struct settings *base, unsigned n_voters) {
    struct settings s = {
        .base = base, .changed = BIT(SETTINGS) - 1, .n_voters = n_voters, .stores_defaults = base};
    for (enum setting i = 0; i < SETTINGS; i++) reset(&s, i);
    return s;
}

struct settings settings_default(unsigned n_voters) {
    return settings_based_on(NULL, n_voters);
}

/* Returns a description of the valid values. */
static struct setting_text choices_of(enum setting i) {
    const struct setting_row *row = &setting_rows[i];
    const char *const *choices = row->type == AS_BOOLEAN ? booleans : words[i];
    struct setting_text t = {""};
    if (i == SETTING_POLICY) return settings_text(slice_of_text("either delete or compact"));
    if (row->type == AS_STRING || row->type == AS_LIST)
        (void)snprintf(t.text, sizeof t.text, "up to %d characters of ASCII", GIVEN_TEXT_BYTES);
    else
        (void)snprintf(t.text, sizeof t.text, "a number from %" PRId64, row->lowest);
    for (size_t k = 0, n = 0; choices[k]; k++, n = strlen(t.text))
        (void)snprintf(t.text + n, sizeof t.text - n, "%s%s",
                       !k               ? ""
                       : choices[k + 1] ? ", "
                                        : " or ",
                       choices[k]);
    return t;
}

/* Parses a text, and rejects promises about the durability of records that replog does not keep. A
 * single member accepts any number of copies, so that programs run unchanged in development. */
static replog_status take(const struct settings *s, enum setting i, struct setting_text *t,
                          int64_t *value, replog_error *err) {
    if (!parse(i, t, value))
        return REFUSE("%s cannot be \"%s\": it takes %s", setting_rows[i].name, t->text,
                      choices_of(i).text);
    if (i == SETTING_MIN_COPIES && *value > majority(s) && s->n_voters > 1)
        return REFUSE(
            "min.insync.replicas is \"%s\", and every write waits for a majority: use 1 to %" PRId64,
            t->text, majority(s));
    if (i == SETTING_REMOTE && *value)
        return REFUSE(
            "replog supports remote.storage.enable only with the value false: remove it, and see 'replog archive'");
    return REPLOG_OK;
}

enum setting settings_find(struct slice name) {
    enum setting i = 0;
    while (i < SETTINGS && slice_compare(name, slice_of_text(setting_rows[i].name)) != 0) i++;
    return i;
}

replog_status settings_edit(struct settings *s, struct slice name, enum edit edit,
                            struct slice given, replog_error *err) {
    struct setting_text t = settings_text(given);
    enum setting i = settings_find(name);
    int64_t value = 0;
    /* MirrorMaker resets each setting that has its default in the source. */
    if (i == SETTINGS && edit == EDIT_RESET) return REPLOG_OK;
    if (i == SETTINGS)
        return REFUSE("replog has no setting \"%s\": remove it", settings_text(name).text);
    const struct setting_row *row = &setting_rows[i];
    if (row->type == AS_LIST)
        t = join(edit == EDIT_SET ? "" : s->texts[i].text, t.text,
                 edit == EDIT_REMOVE ? t.text : "");
    replog_status status = edit == EDIT_RESET ? REPLOG_OK : take(s, i, &t, &value, err);
    if (status) return status;
    if (edit >= EDIT_ADD && row->type != AS_LIST)
        return REFUSE("%s is no list: set its value", row->name);
    s->changed |= BIT(i);
    reset(s, i);
    if (edit != EDIT_RESET) set(s, i, t, value);
    /* A new policy must not let transactions end the conditions and TTLs of a log. */
    if (i == SETTING_POLICY && (value & COMPACTS) && s->is_plain &&
        !settings_has(s->own | s->changed, SETTING_TXNS)) {
        set(s, SETTING_TXNS, format(SETTING_TXNS, false), false);
        s->changed |= BIT(SETTING_TXNS);
    }
    return REPLOG_OK;
}

replog_status settings_check(const struct settings *s, const struct settings *before,
                             replog_error *err) {
    int64_t policy = s->values[SETTING_POLICY], old = (before ? before : s)->values[SETTING_POLICY];
    if (s->values[SETTING_MAX_LAG_MS] < s->values[SETTING_MIN_LAG_MS])
        return REFUSE("max.compaction.lag.ms is below min.compaction.lag.ms");
    if (before && policy == COMPACTS && before->has_kept && settings_has(s->own, SETTING_VIEW) &&
        s->values[SETTING_VIEW] != !before->lacks_view)
        return REFUSE(TOPIC_VIEW_SETTING
                      " cannot change in a compacted topic: create another topic");
    bool has_view = before && (before->has_kept ? !before->lacks_view : before->is_plain);
    if (policy == (COMPACTS | DELETES) && settings_has(s->changed & s->own, SETTING_VIEW) &&
        s->values[SETTING_VIEW] && !has_view)
        return REFUSE(
            "only the policy compact builds a view: create the topic with that, and then set compact,delete");
    if (policy == old || policy == COMPACTS || (policy && old)) return REPLOG_OK;
    return REFUSE("cleanup.policy cannot change to or from an empty list: %s",
                  old ? "set retention.ms=-1" : "create another topic");
}

const char *settings_caveat(const struct settings *s, enum setting i) {
    const int64_t *v = s->values;
    if (strcmp(s->texts[i].text, setting_rows[i].usual) == 0) return NULL;
    if ((i == SETTING_MAX_BYTES || i == SETTING_RECORD_BYTES) &&
        v[i] > REPLOG_MAX_LARGE_BATCH_BYTES)
        return "the limit of a record's value is 10 MiB, and that of a batch 12 MiB";
    if (i == SETTING_MIN_COPIES && v[i] > majority(s)) return "a single member keeps one copy";
    return setting_rows[i].caveat;
}

/* ---- From logs */

/* A log has 0 for "no limit", and Kafka has -1. */
static int64_t from_limit(uint64_t limit) {
    return limit ? (int64_t)min_u64(limit, INT64_MAX) : -1;
}

static uint64_t to_limit(int64_t value) {
    return value < 0 || value == INT64_MAX ? 0 : max_u64((uint64_t)value, 1);
}

/* As unsigned numbers, the limits sort with -1, which means none, after all others. */
static int64_t combine(enum setting i, int64_t earlier, int64_t next) {
    if (i == SETTING_POLICY) return earlier | next;
    if (i == SETTING_TIME_TYPE) return earlier;
    if (i == SETTING_COMPRESSION) return earlier == next ? next : TOPIC_AS_SENT;
    return (int64_t)(i == SETTING_MAX_LAG_MS ? max_u64 : min_u64)((uint64_t)earlier,
                                                                  (uint64_t)next);
}

void settings_add_partition(struct settings *s, uint64_t retain_ms, uint64_t retain_bytes,
                            bool no_kv, const uint64_t topic[TOPIC_SETTINGS]) {
    bool deletes = topic[TOPIC_POLICY] != TOPIC_COMPACTS;
    int64_t v[SETTINGS_OF_LOGS] = {
        [SETTING_POLICY] = (int64_t)min_u64(topic_policy_of(topic), TOPIC_DOES_BOTH) + 1,
        [SETTING_RETAIN_MS] = from_limit(deletes ? retain_ms : 0),
        [SETTING_RETAIN_BYTES] = from_limit(deletes ? retain_bytes : 0),
        [SETTING_TIME_TYPE] = topic[TOPIC_APPEND_TIME] != 0,
        [SETTING_COMPRESSION] = (int64_t)topic[TOPIC_COMPRESSION]};
    for (enum setting i = 0; i < SETTINGS_OF_LOGS; i++) {
        enum topic_setting stored = setting_rows[i].stored;
        if (stored) v[i] = topic[stored] ? (int64_t)(topic[stored] - 1) : usual_value(i);
        if (i == SETTING_MAX_LAG_MS && !deletes) /* `replog log set` may delay the compaction */
            v[i] = combine(i, v[i], retain_ms ? from_limit(retain_ms) : INT64_MAX);
        s->values[i] = s->n_partitions ? combine(i, s->values[i], v[i]) : v[i];
    }
    if (!deletes) s->values[SETTING_VIEW] = !no_kv && (!s->n_partitions || s->values[SETTING_VIEW]);
    if (!s->n_partitions) s->is_plain = !no_kv && !topic_has_kept(topic);
    s->has_history |= !deletes;
    s->has_kept |= topic_has_kept(topic);
    s->lacks_view |= no_kv && topic_has_kept(topic);
    uint64_t kept_ms = retain_ms ? retain_ms : UINT64_MAX;
    s->shortest_ms = s->n_partitions ? min_u64(s->shortest_ms, kept_ms) : kept_ms;
    s->longest_ms = max_u64(s->longest_ms, kept_ms);
    s->n_partitions++;
}

static bool is_retention(enum setting i) {
    return i == SETTING_RETAIN_MS || i == SETTING_RETAIN_BYTES;
}

/* As in Kafka, retention.* applies only with the policy "delete". */
static bool has_effect(const struct settings *s, enum setting i) {
    if (i == SETTING_VIEW) return s->values[SETTING_POLICY] == COMPACTS;
    return is_retention(i) ? s->values[SETTING_POLICY] & DELETES : i < SETTINGS_OF_LOGS;
}

bool settings_have_effect(const struct settings *s, enum setting i) {
    bool tunes_compaction = i >= SETTING_TOMBSTONE_MS && i <= SETTING_MAX_LAG_MS;
    if (i == SETTING_AFTER_MS) return !s->values[SETTING_TIME_TYPE];
    return tunes_compaction ? s->values[SETTING_POLICY] & COMPACTS : has_effect(s, i);
}

/* Returns true if the logs do what a value states. An empty policy is stored as no limits. */
static bool is_true(const struct settings *s, enum setting i, int64_t value) {
    const int64_t *v = s->values;
    if (!has_effect(s, i)) return true;
    if (i == SETTING_POLICY && value == 0)
        return v[i] == DELETES && v[SETTING_RETAIN_MS] < 0 && v[SETTING_RETAIN_BYTES] < 0;
    return is_retention(i) ? to_limit(value) == to_limit(v[i]) : value == v[i];
}

static bool is_default(struct slice text) {
    return text.size_bytes && text.data[0] == DEFAULT_MARK;
}

/* Returns the value of a setting in SETTINGS_OF_LISTS that needs no given text. */
static int64_t loosest_value(enum setting i) {
    return i == SETTING_AFTER_MS ? INT64_MAX : usual_value(i);
}

/* Returns the value in effect of such a setting. */
static int64_t listed_value(const struct given *given, enum setting i) {
    struct slice text = given->texts[i];
    int64_t value;
    if (!text.data) return i == SETTING_TXNS ? true : INT64_MAX;
    size_t n = is_default(text);
    struct setting_text t = settings_text((struct slice){text.data + n, text.size_bytes - n});
    return parse(i, &t, &value) ? value : loosest_value(i);
}

struct record_limits settings_limits(struct slice list) {
    struct given given = {0};
    (void)given_decode(list, &given);
    uint64_t both_ms = (uint64_t)listed_value(&given, SETTING_DIFFERENCE_MS);
    return (struct record_limits){
        min_u64(both_ms, (uint64_t)listed_value(&given, SETTING_BEFORE_MS)),
        min_u64(both_ms, (uint64_t)listed_value(&given, SETTING_AFTER_MS)),
        (uint64_t)listed_value(&given, SETTING_RECORD_BYTES)};
}

bool settings_take_txns(struct slice list, bool no_kv, const uint64_t topic[TOPIC_SETTINGS]) {
    struct given given = {0};
    (void)given_decode(list, &given);
    return given.texts[SETTING_TXNS].data ? listed_value(&given, SETTING_TXNS)
                                          : no_kv || topic_has_kept(topic);
}

/* Takes a setting of SETTINGS_OF_LISTS that the topic was not given. A log from before the limit
 * for later times, or one that was not created as a topic, has the default "never". */
static void add_listed_default(struct settings *s, const struct given *given, enum setting i) {
    s->values[i] = given->texts[i].data ? listed_value(given, i) : loosest_value(i);
    if (s->values[i] != default_value(s, i) && (given->texts[i].data || settings_inherit(s, i)))
        set(s, i, format(i, s->values[i]), s->values[i]);
}

void settings_add_given(struct settings *s, struct slice list) {
    struct given given = {0};
    (void)given_decode(list, &given);
    s->changed = 0;
    for (enum setting i = 0; i < SETTINGS; i++) {
        struct setting_text t = settings_text(given.texts[i]);
        int64_t value;
        bool is_given =
            given.texts[i].data && !take(s, i, &t, &value, NULL) && is_true(s, i, value);
        if (is_given && inherits_codec(s, i) && strcmp(t.text, s->texts[i].text) == 0) continue;
        if (is_given)
            set(s, i, t, value);
        else if (settings_has(SETTINGS_OF_LISTS, i))
            add_listed_default(s, &given, i);
        else if (!is_true(s, i, default_value(s, i)) || inherits_codec(s, i))
            set(s, i, format(i, s->values[i]), s->values[i]);
        else if (!has_effect(s, i))
            reset(s, i); /* another policy would begin with this value */
    }
}

enum topic_compression settings_given_codec(struct slice list) {
    struct given given = {0};
    (void)given_decode(list, &given);
    for (enum topic_compression c = TOPIC_GZIP; c <= TOPIC_SNAPPY; c++)
        if (!slice_compare(given.texts[SETTING_COMPRESSION],
                           slice_of_text(words[SETTING_COMPRESSION][c])))
            return c;
    return TOPIC_AS_SENT;
}

size_t settings_find_factor(struct slice list) {
    struct given given = {0};
    (void)given_decode(list, &given);
    return strtoul(settings_text(given.texts[GIVEN_FACTOR]).text, NULL, 10);
}

struct slice settings_to_copy(struct slice source, struct slice target,
                              uint8_t out[GIVEN_MAX_BYTES]) {
    struct given copied = {0}, own = {0};
    (void)given_decode(source, &copied);
    (void)given_decode(target, &own);
    for (unsigned number = 0; number < GIVEN_LARGE; number++)
        if (own.texts[number].data && !is_default(own.texts[number])) return (struct slice){0};
    if (own.texts[GIVEN_LARGE].data) copied.texts[GIVEN_LARGE] = (struct slice){0};
    if (own.texts[GIVEN_FACTOR].data) copied.texts[GIVEN_FACTOR] = (struct slice){0};
    return given_encode(&copied, 0, out);
}

/* ---- To logs */

/* The retention of a compacted log decides when its compaction begins. A change of the lower lag
 * sets that time only if necessary, and so does not undo a concurrent change of the upper lag. */
static void put_history(const struct settings *s, struct log_record *record) {
    const int64_t *v = s->values;
    record->retain_ms =
        topic_history_ms((uint64_t)v[SETTING_MIN_LAG_MS], (uint64_t)v[SETTING_MAX_LAG_MS]);
    record->retain_bytes = v[SETTING_MIN_LAG_MS] ? 0 : TOPIC_HISTORY_BYTES;
    log_record_set_topic(record, TOPIC_POLICY, TOPIC_COMPACTS); /* another one fails the change */
    record->flags |= LOG_SETS_BYTES;
    if (settings_has(s->changed, SETTING_MAX_LAG_MS) || record->retain_ms != s->longest_ms ||
        (uint64_t)v[SETTING_MIN_LAG_MS] > s->shortest_ms)
        record->flags |= LOG_SETS_MS;
}

struct log_record settings_record(const struct settings *s) {
    _Static_assert(TOPIC_COMPACTS + 1 == COMPACTS && TOPIC_DOES_BOTH + 1 == (COMPACTS | DELETES),
                   "a policy is its set minus 1");
    const int64_t *v = s->values;
    bool compacts = v[SETTING_POLICY] == COMPACTS;
    struct log_record record = {.flags =
                                    LOG_OF_TOPIC | (compacts && v[SETTING_VIEW] ? 0u : LOG_NO_KV)};
    if (v[SETTING_POLICY] & DELETES) {
        record.flags |= (s->changed & BIT(SETTING_RETAIN_MS) ? LOG_SETS_MS : 0u) |
                        (s->changed & BIT(SETTING_RETAIN_BYTES) ? LOG_SETS_BYTES : 0u);
        record.retain_ms = to_limit(v[SETTING_RETAIN_MS]);
        record.retain_bytes = to_limit(v[SETTING_RETAIN_BYTES]);
    }
    if (compacts && (s->changed & (BIT(SETTING_MIN_LAG_MS) | BIT(SETTING_MAX_LAG_MS))))
        put_history(s, &record);
    for (enum setting i = 0; i < SETTINGS_OF_LOGS; i++) {
        uint64_t value = (uint64_t)v[i];
        if (!settings_has(s->changed, i)) continue;
        if (i == SETTING_POLICY) log_record_set_topic(&record, TOPIC_POLICY, max_u64(value, 1) - 1);
        if (i == SETTING_TIME_TYPE) log_record_set_topic(&record, TOPIC_APPEND_TIME, value);
        if (i == SETTING_COMPRESSION) log_record_set_topic(&record, TOPIC_COMPRESSION, value);
        if (setting_rows[i].stored)
            log_record_set_topic(&record, setting_rows[i].stored,
                                 v[i] == usual_value(i) ? 0 : value + 1);
    }
    return record;
}

struct log_record settings_change(const struct settings *s, const struct settings *before) {
    struct log_record record = settings_record(s);
    record.change = LOG_SET;
    if (s->values[SETTING_POLICY] == COMPACTS && before->values[SETTING_POLICY] != COMPACTS) {
        put_history(s, &record);
        record.flags |= LOG_SETS_MS | LOG_BEGINS_COMPACTION;
        /* A view cannot be built from kept records. */
        if (before->lacks_view) record.flags |= LOG_NO_KV;
        return record;
    }
    record.flags &= ~(unsigned)LOG_NO_KV;
    if (before->has_history && settings_has(s->changed, SETTING_POLICY) &&
        (s->values[SETTING_POLICY] & DELETES))
        record.flags |= LOG_SETS_MS | LOG_SETS_BYTES;
    return record;
}

uint64_t settings_large_bytes(const struct settings *s) {
    bool is_set = settings_has(s->own, SETTING_MAX_BYTES) || settings_inherit(s, SETTING_MAX_BYTES);
    return is_set && s->values[SETTING_MAX_BYTES] > LARGE_ABOVE_BYTES
               ? (uint64_t)s->values[SETTING_MAX_BYTES]
               : 0;
}

struct slice settings_given(const struct settings *s, enum log_change change,
                            uint8_t out[GIVEN_MAX_BYTES]) {
    struct given given = {0};
    struct large_text room;
    uint64_t changed = s->changed;
    if (settings_has(changed, SETTING_MAX_BYTES)) {
        large_put(&given, settings_large_bytes(s), &room);
        changed |= BIT(GIVEN_LARGE);
    }
    struct setting_text defaults[SETTINGS];
    for (enum setting i = 0; i < SETTINGS; i++) {
        if (!settings_has(s->changed, i)) continue;
        if (settings_has(s->own, i) || inherits_codec(s, i)) {
            given.texts[i] = slice_of_text(s->texts[i].text);
        } else if (s->stores_defaults && settings_has(SETTINGS_OF_LISTS, i) &&
                   s->values[i] != loosest_value(i)) {
            (void)snprintf(defaults[i].text, sizeof defaults[i].text, "%c%.30s", DEFAULT_MARK,
                           s->texts[i].text);
            given.texts[i] = slice_of_text(defaults[i].text);
        }
    }
    char factor[24];
    (void)snprintf(factor, sizeof factor, "%zu", s->factor);
    if (s->factor) given.texts[GIVEN_FACTOR] = slice_of_text(factor);
    return given_encode(&given, change == LOG_CREATE ? 0 : changed, out);
}
