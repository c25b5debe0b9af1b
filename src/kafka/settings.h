/* settings.h: the settings of a topic, by Kafka's names and values. The logs of its partitions have
 * the values in effect. A given text (record/given.h) counts only while it agrees with those logs,
 * because `replog log set` changes a single log. All functions are pure. */
#ifndef KAFKA_SETTINGS_H
#define KAFKA_SETTINGS_H

#include "kafka/record_limits.h"
#include "kafka/setting_rows.h"
#include "record/given.h"

struct setting_text {
    char text[GIVEN_TEXT_BYTES + 1];
};
/* Returns a client's text without the blanks around it, as it may appear in an error. A text that
 * is cut or changed has a '?', which no valid value has. */
struct setting_text settings_text(struct slice s);

/* Each set has the bit 1 << setting. */
struct settings {
    const struct settings *base; /* its own settings are the defaults of these; may be NULL */
    uint64_t own;                /* the settings that are given, or differ from their default */
    uint64_t changed;            /* the settings that the next LOG record sets */
    unsigned n_voters, n_partitions;
    bool stores_defaults; /* settings_given also lists the defaults of SETTINGS_OF_LISTS */
    bool is_plain;        /* partition 0 has a view that no compaction has given it */
    /* Some partition: has TOPIC_COMPACTS; may have kept records; may have those, but no view. */
    bool has_history, has_kept, lacks_view;
    size_t factor; /* the replication factor that the next LOG record sets; 0: none */
    uint64_t shortest_ms, longest_ms; /* of the retain_ms of the partitions; UINT64_MAX: no limit */
    int64_t values[SETTINGS];
    struct setting_text texts[SETTINGS];
};
static inline bool settings_has(uint64_t set, enum setting i) {
    return set >> i & 1;
}

/* Returns the settings of a new topic, which all count as changed. */
struct settings settings_default(unsigned n_voters);
/* Does the same with other defaults, which must outlive the result. */
struct settings settings_based_on(const struct settings *base, unsigned n_voters);
/* Returns true if the default of a setting is that of `base`. */
bool settings_inherit(const struct settings *s, enum setting i);
/* Adds a partition of an existing topic to the defaults, beginning with partition 0. Every
 * partition fulfils the result: it has the lowest of each limit, the latest compaction, all
 * policies, and a common compression. */
void settings_add_partition(struct settings *s, uint64_t retain_ms, uint64_t retain_bytes,
                            bool no_kv, const uint64_t topic[TOPIC_SETTINGS]);
/* Adds the given list of partition 0, which may be empty. Follows settings_add_partition. */
void settings_add_given(struct settings *s, struct slice list);
/* Returns the compression of a log with TOPIC_AS_SENT, from that list of its topic. */
enum topic_compression settings_given_codec(struct slice list);

/* Return the rules in the given list of partition 0. A transaction ends the conditions on keys and
 * the TTLs of a log. So a log with a view takes one only if it is compacted, or asks. */
struct record_limits settings_limits(struct slice list);
bool settings_take_txns(struct slice list, bool no_kv, const uint64_t topic[TOPIC_SETTINGS]);

/* Returns the replication factor in the given list of partition 0; 0: it has none. */
size_t settings_find_factor(struct slice list);
/* Returns the part of a given list that a copy takes over, in `out`. It is empty if the target has
 * settings of its own. The target also keeps its own replication factor. */
struct slice settings_to_copy(struct slice source, struct slice target,
                              uint8_t out[GIVEN_MAX_BYTES]);

/* Returns the setting with that name; SETTINGS: there is none. */
enum setting settings_find(struct slice name);
/* Returns true if a setting changes what replog does with a topic of this policy. */
bool settings_have_effect(const struct settings *s, enum setting i);

enum edit { EDIT_SET, EDIT_RESET, EDIT_ADD, EDIT_REMOVE }; /* as in IncrementalAlterConfigs */
/* Changes a setting. Returns INVALID_ARGUMENT, and changes nothing, for a wrong name or value. */
replog_status settings_edit(struct settings *s, struct slice name, enum edit edit,
                            struct slice value, replog_error *err);
/* Checks the settings together, after their edits. `before` is NULL for a new topic. */
replog_status settings_check(const struct settings *s, const struct settings *before,
                             replog_error *err);
/* Returns what replog does instead, if a setting promises more; otherwise NULL. */
const char *settings_caveat(const struct settings *s, enum setting i);

/* Returns the record for each partition with the changed settings, without its `change`. */
struct log_record settings_record(const struct settings *s);
/* Returns that record as a SET for a topic that had the settings `before`. */
struct log_record settings_change(const struct settings *s, const struct settings *before);
/* Returns max.message.bytes if it asks for large values, otherwise 0. */
uint64_t settings_large_bytes(const struct settings *s);
/* Returns the `given` for the record of partition 0, in `out`. */
struct slice settings_given(const struct settings *s, enum log_change change,
                            uint8_t out[GIVEN_MAX_BYTES]);

#endif
