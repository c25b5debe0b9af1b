/* trust_store.h: converts Java's stores of trusted certificates, which OpenSSL cannot read. Safe
 * for any bytes. */
#ifndef CLIENT_KAFKA_IMPORT_NET_TRUST_STORE_H
#define CLIENT_KAFKA_IMPORT_NET_TRUST_STORE_H

#include "base/bytes.h"

/* Returns true for JKS, and for JCEKS, which has the same layout. */
bool trust_store_is_jks(struct slice file);
/* Appends the certificates of a file in the form JKS or PKCS12 as PEM, with a NUL. Returns false if
 * it finds none. Only PKCS12 needs the password, which may be NULL. */
bool trust_store_to_pem(struct slice file, const char *password, struct buffer *pem);

#endif
