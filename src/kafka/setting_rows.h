/* setting_rows.h: the names, types and defaults of the settings of a topic. */
#ifndef KAFKA_SETTING_ROWS_H
#define KAFKA_SETTING_ROWS_H

#include "base/parsers/number.h"
#include "record/log_record.h"

/* The index of a row. These numbers are stored (record/given.h): add rows only at the end. */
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
    SETTINGS_OF_LOGS, /* each partition stores the settings above */
    SETTING_MIN_COPIES = SETTINGS_OF_LOGS,
    SETTING_REMOTE,
    SETTING_RECORD_BYTES = 23,
    SETTING_AFTER_MS,
    SETTING_BEFORE_MS,
    SETTINGS_USUAL = 37, /* Kafka 4 lacks the rest, so only a given one is reported */
    SETTING_DIFFERENCE_MS = 39,
    SETTING_VIEW, /* replog's own. With the policy "compact", it is the opposite of no_kv */
    SETTING_TXNS, /* replog's own */
    SETTINGS
};
/* Sets with the bit 1 << setting. The given list of partition 0 has the value in effect of each
 * setting in SETTINGS_OF_LISTS. Other settings after SETTINGS_OF_LOGS have no effect. */
#define SETTINGS_OF_TIMES                                                                          \
    (UINT64_C(1) << SETTING_AFTER_MS | UINT64_C(1) << SETTING_BEFORE_MS |                          \
     UINT64_C(1) << SETTING_DIFFERENCE_MS)
#define SETTINGS_OF_LISTS                                                                          \
    (SETTINGS_OF_TIMES | UINT64_C(1) << SETTING_RECORD_BYTES | UINT64_C(1) << SETTING_TXNS)
/* As in DescribeConfigs. */
enum setting_type { AS_BOOLEAN = 1, AS_STRING, AS_INT, AS_LONG = 5, AS_DOUBLE, AS_LIST };
enum { TYPE_TOPIC = 2, TYPE_BROKER = 4, TYPE_GROUP = 32 };
enum { SOURCE_TOPIC = 1, SOURCE_MEMBER = 4, SOURCE_DEFAULT = 5, SOURCE_GROUP = 8 };

struct setting_row {
    const char *name, *broker_name; /* NULL: brokers have no such setting */
    const char *usual;
    enum setting_type type;
    enum topic_setting stored; /* the log's setting that stores the value plus 1; 0: none */
    int64_t lowest;            /* of a number */
    const char *caveat;        /* what replog does in spite of any value but the usual one */
};
extern const struct setting_row setting_rows[SETTINGS];

/* Returns the kind of unit with which people may write a value. `i` may be SETTINGS. */
enum quantity_unit setting_unit(enum setting i);

#endif
