/* relay.h: lets librdkafka use links in the place of its own sockets. So all connections to Kafka
 * have the same TLS and the same SCRAM, whatever the version of librdkafka is. */
#ifndef CLIENT_KAFKA_IMPORT_NET_RELAY_H
#define CLIENT_KAFKA_IMPORT_NET_RELAY_H

#include "client/kafka_import/net/link.h"

/* Implements librdkafka's connect_cb, and returns an errno or 0. A thread connects the socket to the
 * broker, and logs in if the rules have SCRAM. It has a copy of the rules, and ends with the socket.
 * Any thread. */
int relay_connect(int fd, const char *address, const struct link_rules *rules);

#endif
