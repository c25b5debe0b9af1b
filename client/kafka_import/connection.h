/* connection.h: the two ways to Kafka, from the properties file of its tools. im->brokers takes any
 * request. im->source is a handle of librdkafka for administrative requests, without a group.
 *
 * Never let that handle fetch, or request the metadata of topics. Before 2.10, librdkafka keeps old
 * leaders in its cache, and uses freed memory after the id of a topic has changed. */
#ifndef CLIENT_KAFKA_IMPORT_CONNECTION_H
#define CLIENT_KAFKA_IMPORT_CONNECTION_H

#include "client/kafka_import/import.h"

/* Opens im->brokers and im->source, and waits for the first answer of a broker. Names each
 * entry of the file that it does not use. */
replog_status connection_open(struct import *im, replog_error *err);
void connection_close(struct import *im);

#endif
