/* quotas.h: the quotas of Kafka's clients, which replog does not have. */
#ifndef CLIENT_KAFKA_IMPORT_QUOTAS_H
#define CLIENT_KAFKA_IMPORT_QUOTAS_H

#include "client/kafka_import/import.h"

/* Refuses each quota that --without does not name. Also refuses a source that does not show its
 * quotas. */
replog_status quotas_check(struct import *im, replog_error *err);

#endif
