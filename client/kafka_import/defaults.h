/* defaults.h: compares the defaults for new topics and idle groups on both sides. */
#ifndef CLIENT_KAFKA_IMPORT_DEFAULTS_H
#define CLIENT_KAFKA_IMPORT_DEFAULTS_H

#include "client/kafka_import/import.h"

/* Prints the setting topic_defaults that matches that broker of Kafka, unless that member of replog
 * has it. */
replog_status defaults_compare(struct import *im, int64_t broker, uint64_t member,
                               replog_error *err);

#endif
