/* tls.h: credentials for TLS connections: a certificate with its key, and the authority that signs
 * the certificates of the other side. One object serves any number of servers and channels.
 *
 * The files are read again when they change, at most once a second. Open connections continue,
 * unless their authority was removed. If
 * the new files are wrong, or have a flaw that the old ones lack, the old certificates stay in use,
 * and the reason is logged once a minute. The files therefore need not be replaced at one moment.
 * While one thread reads them, all others use the old certificates.
 *
 * Only TLS 1.3 is supported. Thread-safe. */
#ifndef RPC_TLS_H
#define RPC_TLS_H

#include <stdbool.h>
#include <stdint.h>

#include "rpc/rpc.h"

struct logger;
struct rpc_tls;

/* Names of files in PEM format. They are copied. */
struct rpc_tls_options {
    /* The own certificate, followed by those between it and the authority, and its private key.
     * NULL: none, which only a client can do without. */
    const char *cert, *key;
    /* Authorities: the certificate of the other side must lead to one of them, root or not. NULL:
     * those that the system trusts. Do not use these for a server: they would vouch for clients. */
    const char *ca;
    struct logger *log; /* borrowed; NULL: the log of the process */
    /* The files are read again by rpc_tls_version and rpc_tls_expiry only, which the owner calls
     * regularly. New connections then never wait for a disk. Otherwise they read the files, too. */
    bool is_watched;
    /* For a certificate that is used by both a server and channels: the address that it must name,
     * and the unit that it must have. Both borrowed. NULL: only its time is checked. */
    const char *address, *unit;
    /* Decides whether an owner has a unit (tls_unit of a channel). Any thread. NULL: the subject
     * must contain it. */
    bool (*has_unit)(void *user, const struct rpc_identity *identity, const char *unit);
    void *user;
};

/* Reads the files. INVALID_ARGUMENT: one cannot be read or is malformed, or the key belongs to
 * another certificate; the text names the file and the cause, but never has a key that was given as
 * a name. RESOURCE_EXHAUSTED: out of memory. */
replog_status rpc_tls_open(const struct rpc_tls_options *options, struct rpc_tls **tls,
                           replog_error *err);
/* Frees the credentials. No server or channel may use them any more. Ignores NULL. */
void rpc_tls_close(struct rpc_tls *tls);
/* Copies the text of a failed call. Adds the name of the file if a certificate was refused. */
void rpc_tls_explain(const struct rpc_tls *tls, const char *text, char *out, size_t size_bytes);
/* Returns a number that changes when the files were read again. Reads changed files first, unless
 * another thread does so. */
unsigned rpc_tls_version(struct rpc_tls *tls);
enum { RPC_TLS_WARNING_S = 14 * 24 * 3600 }; /* a certificate expires soon within this time */
/* The certificate that expires first: the own one, an issuer of it, or an authority. */
struct rpc_tls_expiry {
    int64_t at_s; /* since 1970; 0: there is no own certificate */
    char name[RPC_NAME_BYTES];
};
/* Returns that certificate. Reads changed files like rpc_tls_version. */
struct rpc_tls_expiry rpc_tls_expiry(struct rpc_tls *tls);
/* Checks that other sides will accept the own certificate, apart from its time.
 * FAILED_PRECONDITION: they will not; the text has the reason. */
replog_status rpc_tls_check_own(struct rpc_tls *tls, replog_error *err);
/* Checks in the same way that the certificate names the host of a further address. */
replog_status rpc_tls_check_address(struct rpc_tls *tls, const char *address, replog_error *err);
/* Reports that `has_unit` may have other results. Connections whose server has lost its unit end
 * with their next write. */
void rpc_tls_units_changed(struct rpc_tls *tls);
/* Returns the own certificates and the key that are in use, as one string in PEM format. The caller
 * frees it. Returns NULL if out of memory. */
char *rpc_tls_export(struct rpc_tls *tls);
struct transport;
/* Returns a transport (transport.h) with TLS, for one listener of another protocol. If
 * `is_optional`, clients without TLS are accepted, too. */
const struct transport *rpc_tls_transport(struct rpc_tls *tls, bool is_optional);
struct x509_st;
/* Reads the owner of a certificate of OpenSSL. */
void rpc_tls_identify(const struct x509_st *cert, struct rpc_identity *identity);

#endif
