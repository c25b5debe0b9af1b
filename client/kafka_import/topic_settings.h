/* topic_settings.h: carries the settings of topics from Kafka to replog. The value in effect
 * counts, also if it is a default of Kafka's brokers. Functions fail with im->k.err. */
#ifndef CLIENT_KAFKA_IMPORT_TOPIC_SETTINGS_H
#define CLIENT_KAFKA_IMPORT_TOPIC_SETTINGS_H

#include "client/kafka_import/import.h"

/* Sets the settings of all topics, or refuses a topic. */
replog_status topic_settings_fetch(struct import *im);
/* Refuses each partition of a topic that its retention.bytes would shorten at once. */
void topic_settings_check_size(struct import *im, struct import_topic *t);
/* Gives a topic its settings and its retention, and reads them back. */
replog_status topic_settings_apply(struct import *im, struct import_topic *t);

#endif
