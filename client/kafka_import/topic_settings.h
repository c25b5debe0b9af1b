/* topic_settings.h: carries the settings of topics from Kafka to replog. The value in effect
 * counts, also if it is a default of Kafka's brokers. */
#ifndef CLIENT_KAFKA_IMPORT_TOPIC_SETTINGS_H
#define CLIENT_KAFKA_IMPORT_TOPIC_SETTINGS_H

#include "client/kafka_import/import.h"

/* Returns true if a topic also takes this setting from the defaults of Kafka's brokers. */
static inline bool topic_settings_inherit(enum setting i) {
    return i < SETTINGS_OF_LOGS || settings_has(SETTINGS_OF_TIMES, i);
}
/* Asks a broker for the settings of n resources. After OK, the reply has n results. */
replog_status topic_settings_ask(struct import *im, int64_t broker, struct kafka_resource *asked,
                                 size_t n, struct broker_answer *answer,
                                 struct kafka_describe_configs_reply *reply, replog_error *err);
/* Asks replog for the settings of a member, as those of a broker. They are in k->arena. */
replog_status topic_settings_of_member(struct kafka_caller *k, uint64_t member,
                                       const struct kafka_described_resource **settings,
                                       replog_error *err);

/* Sets the settings of all topics, or refuses a topic. Also refuses a --config for a topic that is
 * not selected. */
replog_status topic_settings_fetch(struct import *im, replog_error *err);
/* Fetches them again, without explanations. Returns UNAVAILABLE if any has changed. */
replog_status topic_settings_confirm(struct import *im, replog_error *err);
/* Refuses a partition that its retention.bytes would shorten at once, if it has that size in
 * replog. An estimate also needs some room below the limit. */
void topic_settings_check_size(struct import *im, struct import_partition *p, uint64_t size_bytes,
                               bool is_estimate);
/* Gives a topic its settings and its retention, and reads them back. */
replog_status topic_settings_apply(struct import *im, struct import_topic *t, replog_error *err);

#endif
