/* tls_impl.h: internal declarations of tls.c (credentials), tls_files.c, tls_certificate.c and
 * transport_tls.c (streams). */
#ifndef RPC_TLS_IMPL_H
#define RPC_TLS_IMPL_H

#include <openssl/ssl.h>

#include "rpc/rpc.h"
#include "rpc/tls.h"
#include "rpc/net/transport.h"

/* Streams use OpenSSL between these calls, and never wait for another thread there. Returns false
 * if the process is ending: OpenSSL may have freed its memory, if the application has used it
 * before this module. fork() waits for tls_leave. */
bool tls_enter(void);
void tls_leave(void);
/* Returns a new connection with the present certificates, or NULL if out of memory. */
SSL *tls_connection(struct rpc_tls *tls, bool is_server);
/* Empties OpenSSL's list of errors. Returns true if one of them was a lack of memory, which often
 * causes others that look like wrong certificates. */
bool tls_out_of_memory(void);
/* Returns the log for problems with connections. */
struct logger *tls_log(const struct rpc_tls *tls);
/* Returns true if the owner of a certificate has that unit, according to `has_unit`. */
bool tls_accepts(const struct rpc_tls *tls, const struct rpc_identity *identity, const char *unit);
/* Returns false if the authority of the other side is no longer in the file. */
bool tls_still_trusts(struct rpc_tls *tls, SSL *ssl);
/* Returns a number that changes with rpc_tls_units_changed, and with new files. */
unsigned tls_units_version(const struct rpc_tls *tls);

/* ---- tls_files.c */

enum tls_file { CERT_FILE, KEY_FILE, CA_FILE, N_FILES };
/* Reads the files into a context. NULL: none. Returns the errors of rpc_tls_open. */
replog_status tls_load(SSL_CTX *context, char *const files[N_FILES], replog_error *err);

/* ---- tls_certificate.c */

enum { TLS_VERIFY_DEPTH = 4 };
#define TLS_HOST_FLAGS (X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT)
/* Reasons for which the other side would refuse the own certificate. */
enum tls_flaw { FLAW_UNIT, FLAW_CHAIN, FLAW_SERVER, FLAW_CLIENT, FLAW_HOST, FLAW_TIME, N_FLAWS };
struct tls_report {
    struct rpc_identity identity;
    struct rpc_tls_expiry expiry;
    char flaws[N_FLAWS][360]; /* a text for each one that it has; not FLAW_UNIT, which changes */
};
/* Examines the own certificate. `address`: as in rpc_tls_options. */
void tls_examine(SSL_CTX *context, const char *address, struct tls_report *report);
/* Returns true if the subject has that organizational unit. */
bool tls_has_unit(const struct rpc_identity *identity, const char *unit);
/* Logs the certificates of the other side that expire soon. */
void tls_warn_of_expiry(SSL *ssl, struct logger *log, const char *address);

/* ---- transport_tls.c */

/* What a server that requires TLS sends to a client of HTTP/2 without TLS: GOAWAY with the error
 * INADEQUATE_SECURITY. It must not be preceded by SETTINGS. Stock clients would take that for a
 * working connection, and connect again at once, hundreds of times a second. */
enum { TLS_REQUIRED_BYTES = 17 };
extern const uint8_t tls_required[TLS_REQUIRED_BYTES];

/* A transport that encrypts the streams of transport_tcp. */
struct tls_transport {
    struct transport base; /* must be the first field */
    struct rpc_tls *tls;
    const char *unit; /* dial: as tls_unit of rpc_channel_options */
    bool is_optional; /* listen: streams without TLS are accepted, too */
    bool is_foreign;  /* listen: its clients do not speak HTTP/2 */
};
/* Initialises a transport. It must exist as long as its streams. */
void tls_transport_init(struct tls_transport *transport, struct rpc_tls *tls);

/* Returns true if the certificate is valid for the host of HOST:PORT, and writes that host. */
bool tls_names_host(X509 *cert, const char *address, char host[256]);

#endif
