/* certificate.h: the certificates that `replog tls` makes. All keys are EC P-256. Does no I/O.
 *
 * replog uses the subject of a certificate: the organizational unit is the role of its owner. An
 * authority must therefore sign for one replog cluster only.
 *
 * Errors are INTERNAL with the reason from OpenSSL, or RESOURCE_EXHAUSTED if out of memory. The
 * results belong to the caller, who frees them with X509_free and EVP_PKEY_free. */
#ifndef CLIENT_CLI_TLS_CERTIFICATE_H
#define CLIENT_CLI_TLS_CERTIFICATE_H

#include <openssl/types.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "replog/status.h"

enum {
    CERTIFICATE_NAME_BYTES = 65, /* X.509 limits a common name to 64 characters */
    CERTIFICATE_ROLE_BYTES = 65,
    CERTIFICATE_HOST_BYTES = 254,
    CERTIFICATE_MAX_HOSTS = 16,
    CERTIFICATE_MAX_DAYS = 3650 /* also the life of an authority */
};

/* The owner of a certificate. */
struct certificate_subject {
    char name[CERTIFICATE_NAME_BYTES]; /* common name: the first host, or the name of a client */
    char role[CERTIFICATE_ROLE_BYTES]; /* organizational unit, such as read or member */
    /* Host names and IP addresses at which clients may reach a member. */
    char hosts[CERTIFICATE_MAX_HOSTS][CERTIFICATE_HOST_BYTES];
    size_t n_hosts;
};

/* Adds a host, unless the subject has it already. Returns false if it has CERTIFICATE_MAX_HOSTS. */
bool certificate_add_host(struct certificate_subject *subject, const char *host);

replog_status certificate_new_key(EVP_PKEY **key, replog_error *err);

/* Creates the certificate of an authority, signed by itself. Its name is derived from the key. A
 * lost certificate can therefore be replaced: the new one verifies all that the key has signed. */
replog_status certificate_new_authority(EVP_PKEY *key, X509 **authority, replog_error *err);
/* Checks that certificate_new_authority has made this certificate for this key. Returns
 * FAILED_PRECONDITION otherwise, with a text that continues after a name of the pair. */
replog_status certificate_check_authority(X509 *authority, EVP_PKEY *key, replog_error *err);

/* Signs a certificate for the owner of a key, of which only the public part is used. It ends after
 * `days`, or with the authority. FAILED_PRECONDITION: the authority has expired. */
replog_status certificate_sign(X509 *authority, EVP_PKEY *authority_key, EVP_PKEY *key,
                               const struct certificate_subject *subject, uint32_t days,
                               X509 **certificate, replog_error *err);

/* Reads the subject of any certificate. Control characters become '?', and texts that are too long
 * are truncated. The role of an authority is "authority". */
void certificate_subject(X509 *certificate, struct certificate_subject *subject);
/* Returns the end of a certificate in seconds since 1970. */
int64_t certificate_expires_s(const X509 *certificate);
/* Returns true if less than 30 days are left, or less than a third of a shorter life. */
bool certificate_expires_soon(const X509 *certificate, int64_t now_s);

#endif
