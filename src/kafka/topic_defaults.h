/* topic_defaults.h: the setting topic_defaults, which a member applies to the topics that it
 * creates, and to idle groups. Its text is a list of NAME=VALUE with commas. A setting has the name
 * of a topic's or of a broker's setting in Kafka. Times and sizes may have a unit. */
#ifndef KAFKA_TOPIC_DEFAULTS_H
#define KAFKA_TOPIC_DEFAULTS_H

#include "kafka/settings.h"

#define DEFAULTS_PARTITIONS "num.partitions"
#define DEFAULTS_CREATES    "auto.create.topics.enable"
#define DEFAULTS_OFFSETS    "offsets.retention.minutes"

enum { DEFAULTS_TEXT_BYTES = 2048, DEFAULTS_OFFSETS_MINUTES = 7 * 24 * 60 };

struct topic_defaults {
    struct settings settings; /* `own` has those that the text names */
    uint64_t n_partitions;
    uint64_t offsets_minutes; /* the life of a group without members and commits */
    bool creates;             /* the first use creates a topic */
    uint64_t id;              /* equal for texts with the same meaning; 0: nothing is changed */
};

/* Returns INVALID_ARGUMENT for a wrong text, also if a value promises more than replog does. An
 * empty one gives replog's own defaults. */
replog_status topic_defaults_parse(const char *text, struct topic_defaults *defaults,
                                   replog_error *err);
/* Returns INVALID_ARGUMENT if a person has probably forgotten the unit of a retention. */
replog_status topic_check_retention(enum setting i, const char *text, replog_error *err);

#endif
