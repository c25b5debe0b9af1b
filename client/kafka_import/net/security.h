/* security.h: TLS according to the ssl.* entries of a properties file. They have the names of
 * Java's client or of librdkafka, and Java's meaning: each certificate of a trust store is trusted,
 * root or not, and the content of a store decides its type. */
#ifndef CLIENT_KAFKA_IMPORT_NET_SECURITY_H
#define CLIENT_KAFKA_IMPORT_NET_SECURITY_H

#include "client/kafka_import/net/link.h"
#include "client/kafka_import/net/properties.h"

/* Takes the entries, and sets rules->tls and rules->checks_host. The caller frees rules->tls after
 * any result. INVALID_ARGUMENT: an entry or its file is wrong. */
replog_status security_configure(struct properties *file, struct link_rules *rules,
                                 replog_error *err);

#endif
