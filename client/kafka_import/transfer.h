/* transfer.h: copies records from Kafka to the same offsets in replog. */
#ifndef CLIENT_KAFKA_IMPORT_TRANSFER_H
#define CLIENT_KAFKA_IMPORT_TRANSFER_H

#include "client/kafka_import/import.h"

/* Raises `next` of the open partitions towards their `end`, for some seconds. All of that is
 * committed when it returns OK. Otherwise the partitions must be inspected again. `err` must not
 * be NULL. */
replog_status transfer_round(struct import *im, replog_error *err);

#endif
