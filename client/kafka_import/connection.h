/* connection.h: the two ways to Kafka, from the properties file of its tools. im->brokers takes any
 * request. im->source is a handle of librdkafka for administrative requests, without a group.
 *
 * Never let that handle fetch, or request the metadata of topics. Before 2.10, librdkafka keeps old
 * leaders in its cache, and uses freed memory after the id of a topic has changed. */
#ifndef CLIENT_KAFKA_IMPORT_CONNECTION_H
#define CLIENT_KAFKA_IMPORT_CONNECTION_H

#include "client/kafka_import/import.h"

/* librdkafka 2.6.1 reads the ACLs of transactional ids. */
enum { MENDED_LIBRDKAFKA = 0x02060100 };

/* Opens im->brokers and im->source, and waits for the first answer of a broker. Names each
 * entry of the file that it does not use. */
replog_status connection_open(struct import *im, replog_error *err);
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
