/* settings.h: the settings of a topic, by Kafka's names and values. */
#ifndef SERVER_KAFKA_ADMIN_SETTINGS_H
#define SERVER_KAFKA_ADMIN_SETTINGS_H

#include "server/kafka/topics/plans.h"

/* Those that a log keeps. */
enum setting {
    SETTING_POLICY,
    SETTING_RETAIN_MS,
    SETTING_RETAIN_BYTES,
    SETTING_TIME_TYPE,
    SETTING_MAX_BYTES,
    SETTING_TOMBSTONE_MS,
    SETTING_MIN_LAG_MS,
    SETTING_MAX_LAG_MS,
    SETTING_COMPRESSION,
    SETTINGS
};
struct settings {
    int64_t values[SETTINGS];
    unsigned changed; /* has the bit 1 << setting */
};

/* Returns those of a new topic, which all count as changed. */
struct settings settings_default(void);
/* Returns the settings that every partition of a topic fulfils: the lowest of each limit, the
 * latest compaction, all their policies, and a common compression. `first` is partition 0. */
struct settings settings_of_topic(const struct topics *topics, const struct topic_log *first);
/* Returns a record with the changed ones, without its `change`. */
struct log_record settings_record(const struct settings *s);

enum edit { EDIT_SET, EDIT_RESET, EDIT_ADD, EDIT_REMOVE }; /* as in IncrementalAlterConfigs */
/* Changes a setting. Returns false if it has refused the plan. */
bool settings_edit(struct request *r, struct plan *plan, struct settings *s,
                   const struct kafka_alterable_config *edit);

/* Checks the settings together, after their changes. Returns false if it has refused the plan. */
bool settings_check(struct request *r, struct plan *plan, const struct settings *s);

/* Returns the name of a setting for a topic, or for a broker. */
const char *settings_name(enum setting setting, bool is_of_broker);
struct slice settings_text(struct request *r, const struct settings *s, enum setting setting);

#endif
