/* login.h: logs an open link in with SASL. Both functions close the link after an error.
 * UNAUTHENTICATED: either side has refused the other one. */
#ifndef CLIENT_KAFKA_IMPORT_NET_LOGIN_H
#define CLIENT_KAFKA_IMPORT_NET_LOGIN_H

#include <librdkafka/rdkafka.h>

#include "client/kafka_import/net/link.h"

/* Uses the link's rules. Kafka 4 refuses the SCRAM of librdkafka before 2.6.1. */
replog_status login_with_scram(struct link *link, replog_error *err);
/* Lets librdkafka log in with any of its mechanisms, such as Kerberos. `conf` has the entries for
 * SASL, and no TLS. INVALID_ARGUMENT: librdkafka rejects them. */
replog_status login_with_librdkafka(struct link *link, const rd_kafka_conf_t *conf,
                                    replog_error *err);

#endif
