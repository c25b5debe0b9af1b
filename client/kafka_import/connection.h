/* connection.h: sets the connections to Kafka up, from the properties file of its tools. */
#ifndef CLIENT_KAFKA_IMPORT_CONNECTION_H
#define CLIENT_KAFKA_IMPORT_CONNECTION_H

#include "client/kafka_import/import.h"

/* Fills im->brokers, and waits for the first answer of a broker. Names each
 * entry of the file that it does not use. */
replog_status connection_open(struct import *im, replog_error *err);
void connection_close(struct import *im);

#endif
