/* connection.h: the handles of librdkafka, from the properties file of Kafka's tools. They have no
 * group and never produce, so they cannot write to Kafka. */
#ifndef CLIENT_KAFKA_IMPORT_CONNECTION_H
#define CLIENT_KAFKA_IMPORT_CONNECTION_H

#include "client/kafka_import/import.h"

enum { SOURCE_TIMEOUT_MS = 15000 };
/* librdkafka 2.6.1 logs in to Kafka 4 with SCRAM, and reads the ACLs of transactional ids. */
enum { MENDED_LIBRDKAFKA = 0x02060100 };

/* Opens im->source and im->uncommitted, and waits for the first answer of a broker. Names each
 * entry of the file that it does not use. */
replog_status connection_open(struct import *im);
void connection_close(struct import *im);

/* Sets the import's error for a failed request about `what`. Its status is UNAVAILABLE if a
 * repetition may succeed. */
replog_status connection_fail(struct import *im, rd_kafka_resp_err_t code, const char *what);
/* Waits for the result of the one administrative request on a queue, and destroys the queue. The
 * caller destroys the event, also after a failure. */
rd_kafka_resp_err_t connection_await(rd_kafka_queue_t *queue, rd_kafka_event_t **event);
/* Returns options with the timeout, which the caller destroys. */
rd_kafka_AdminOptions_t *connection_options(struct import *im);

#endif
