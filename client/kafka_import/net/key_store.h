/* key_store.h: the private keys of a client, with their certificates. Safe for any bytes. */
#ifndef CLIENT_KAFKA_IMPORT_NET_KEY_STORE_H
#define CLIENT_KAFKA_IMPORT_NET_KEY_STORE_H

#include <openssl/ssl.h>

#include "base/bytes.h"

/* Begins as zeros. */
struct key_store {
    EVP_PKEY **keys;
    size_t n_keys, capacity;
    STACK_OF(X509) * certificates; /* in any order; may be NULL */
};
void key_store_free(struct key_store *store);

/* Add the content of a file, and return false if it is malformed or a password is wrong. Passwords
 * may be NULL. A key of PKCS12 may have either one. */
bool key_store_add_pkcs12(struct key_store *store, struct slice file, const char *password,
                          const char *key_password);
bool key_store_add_pem_key(struct key_store *store, struct slice file, const char *key_password);
bool key_store_add_pem_certificates(struct key_store *store, struct slice file);

/* Returns the certificate of a key, followed by its issuers. The caller frees only the stack.
 * Returns NULL if the key has no certificate. */
STACK_OF(X509) * key_store_chain(const struct key_store *store, const EVP_PKEY *key);
/* Implements OpenSSL's cert_cb for a store. As in Java, it prefers a key whose chain leads to an
 * authority that the server names. Thread-safe. */
int key_store_choose(SSL *ssl, void *store);

#endif
