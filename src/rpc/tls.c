/* tls.c: reads certificates and keys, and reads them again when the files change. */
#include "rpc/tls.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/logger.h"
#include "base/thread.h"
#include "rpc/net/fork.h"
#include "rpc/tls_impl.h"

enum {
    CHECK_MS = 1000, /* the shortest interval between two looks at the files */
    END_MS = 100     /* limit of the wait in end_use */
};

/* What changes when a file is replaced or rewritten. */
struct file_mark {
    ino_t inode;
    off_t size_bytes;
    struct timespec modified;
};

struct rpc_tls {
    char *files[N_FILES];           /* NULL: none */
    struct rpc_tls_options options; /* without the names of the files */
    atomic_uint units_version;
    struct file_mark marks[N_FILES]; /* only for the thread that reads the files */
    struct mutex mu;                 /* guards the fields below; never held during file access */
    SSL_CTX *context;
    struct tls_report report; /* of `context` */
    unsigned version;
    bool is_refreshing; /* a thread reads the files */
    uint64_t checked_ms;
    struct tls_transport transport; /* of rpc_tls_transport */
};

/* ---- Reading the files */

/* gRPC requires the protocol "h2" of both sides. */
static const unsigned char protocols[] = {2, 'h', '2'};

static int choose_protocol(SSL *ssl, const unsigned char **chosen, unsigned char *chosen_bytes,
                           const unsigned char *offered, unsigned offered_bytes, void *unused) {
    (void)ssl;
    (void)unused;
    unsigned char *found;
    if (SSL_select_next_proto(&found, chosen_bytes, protocols, sizeof protocols, offered,
                              offered_bytes) != OPENSSL_NPN_NEGOTIATED)
        return SSL_TLSEXT_ERR_ALERT_FATAL;
    *chosen = found;
    return SSL_TLSEXT_ERR_OK;
}

/* Refuses encrypted keys. OpenSSL would otherwise ask for a password on the terminal. */
static int no_password(char *text, int size, int is_for_writing, void *unused) {
    (void)text;
    (void)size;
    (void)is_for_writing;
    (void)unused;
    return -1;
}

bool tls_out_of_memory(void) {
    bool is_found = false;
    for (unsigned long code; (code = ERR_get_error()) != 0;)
        if (ERR_GET_REASON(code) == ERR_R_MALLOC_FAILURE) is_found = true;
    return is_found;
}

static replog_status make_context(const struct rpc_tls *tls, SSL_CTX **made, replog_error *err) {
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    if (!context) return error_no_memory(err, "the certificates");
    SSL_CTX_set_default_passwd_cb(context, no_password);
    (void)SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION);
    (void)SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    (void)SSL_CTX_set_num_tickets(context, 0);
    (void)SSL_CTX_set_mode(context, SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_verify_depth(context, TLS_VERIFY_DEPTH);
    (void)X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
    SSL_CTX_set_alpn_select_cb(context, choose_protocol, NULL);
    (void)SSL_CTX_set_alpn_protos(context, protocols, sizeof protocols);
    replog_status status = tls_load(context, tls->files, err);
    if (!status && tls_out_of_memory()) status = error_no_memory(err, "the certificates");
    if (status)
        SSL_CTX_free(context);
    else
        *made = context;
    return status;
}

/* Returns the text of a flaw, or NULL if the certificate does not have it. */
static const char *flaw_text(const struct rpc_tls *tls, struct tls_report *r, enum tls_flaw flaw) {
    const char *unit = tls->options.unit;
    if (flaw != FLAW_UNIT) return r->flaws[flaw][0] ? r->flaws[flaw] : NULL;
    if (!unit || tls_accepts(tls, &r->identity, unit)) return NULL;
    (void)snprintf(r->flaws[flaw], sizeof r->flaws[flaw],
                   "the certificate (%.80s) has not the organizational unit \"%.20s\"%s",
                   r->identity.name, unit,
                   tls->options.has_unit ? ", or that role in the access file" : "");
    return r->flaws[flaw];
}

/* A flaw that the present certificate has, too, does not matter: a single member needs no
 * clientAuth, for example. After that one has expired, any other one is better. */
static replog_status check_not_worse(const struct rpc_tls *tls, struct tls_report *fresh,
                                     replog_error *err) {
    struct tls_report present;
    tls_examine(tls->context, tls->options.address, &present);
    if (present.flaws[FLAW_TIME][0]) return REPLOG_OK;
    for (enum tls_flaw flaw = 0; flaw < N_FLAWS; flaw++) {
        const char *text = flaw_text(tls, fresh, flaw);
        if (text && !flaw_text(tls, &present, flaw))
            return error_set(err, REPLOG_INVALID_ARGUMENT, "%s: %s", tls->files[CERT_FILE], text);
    }
    return REPLOG_OK;
}

static void take_marks(const struct rpc_tls *tls, struct file_mark marks[N_FILES]) {
    memset(marks, 0, N_FILES * sizeof *marks);
    for (int i = 0; i < N_FILES; i++) {
        struct stat st;
        if (!tls->files[i] || stat(tls->files[i], &st)) continue;
        marks[i].inode = st.st_ino;
        marks[i].size_bytes = st.st_size;
        marks[i].modified = st.st_mtim;
    }
}

/* Reads the files if they have changed. The marks are taken before: a change during the reading is
 * then seen the next time. After an error they keep their old values, so that the next look reads
 * the files again. Only one thread at a time may call this. */
static replog_status refresh(struct rpc_tls *tls, replog_error *err) {
    struct file_mark marks[N_FILES];
    take_marks(tls, marks);
    bool is_first = tls->context == NULL;
    if (!is_first && memcmp(marks, tls->marks, sizeof marks) == 0) return REPLOG_OK;
    SSL_CTX *fresh = NULL;
    replog_status status = make_context(tls, &fresh, err);
    if (status) return status;
    struct tls_report report;
    tls_examine(fresh, tls->options.address, &report);
    if (!is_first) status = check_not_worse(tls, &report, err);
    if (tls_out_of_memory()) status = error_no_memory(err, "the certificates");
    if (status) {
        SSL_CTX_free(fresh);
        return status;
    }
    memcpy(tls->marks, marks, sizeof marks);
    mutex_lock(&tls->mu);
    SSL_CTX *old = tls->context;
    tls->context = fresh;
    tls->report = report;
    tls->version++;
    mutex_unlock(&tls->mu);
    if (!is_first) rpc_tls_units_changed(tls);
    SSL_CTX_free(old); /* open connections have references */
    if (!is_first)
        log_event(tls->options.log, LOG_INFO, "certificates_reloaded",
                  log_text("cert", tls->files[CERT_FILE]));
    return REPLOG_OK;
}

/* Looks for new files, unless another thread does, or has done so within CHECK_MS. */
static void refresh_if_due(struct rpc_tls *tls) {
    replog_error err;
    mutex_lock(&tls->mu);
    uint64_t now_ms = clock_mono_ms();
    bool is_due = !tls->is_refreshing && now_ms - tls->checked_ms >= CHECK_MS;
    if (is_due) {
        tls->is_refreshing = true;
        tls->checked_ms = now_ms;
    }
    mutex_unlock(&tls->mu);
    if (!is_due) return;
    if (refresh(tls, &err) != REPLOG_OK)
        log_problem(tls->options.log, LOG_ERROR, "certificates_invalid",
                    log_text("error", err.text),
                    log_text("action", "the old certificates stay in use"));
    mutex_lock(&tls->mu);
    tls->is_refreshing = false;
    mutex_unlock(&tls->mu);
}

/* ---- The end of the process */

static atomic_uint n_inside; /* threads between tls_enter and tls_leave */
static atomic_bool is_ending;

bool tls_enter(void) {
    fork_delay();
    atomic_fetch_add(&n_inside, 1);
    if (!atomic_load(&is_ending)) return true;
    tls_leave();
    return false;
}

void tls_leave(void) {
    atomic_fetch_sub(&n_inside, 1);
    fork_permit();
}

/* Called by exit, before OpenSSL's own function. The threads of rpc/ still run then. The time is
 * limited, so that the process ends in any case. */
static void end_use(void) {
    atomic_store(&is_ending, true);
    for (int ms = 0; atomic_load(&n_inside) > 0 && ms < END_MS; ms++) thread_sleep_ms(1);
}

static void begin_use(void) {
    /* If the application has not used OpenSSL yet, this also prevents the cleanup at exit. */
    (void)OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, NULL);
    (void)atexit(end_use);
}

/* ---- Opening and closing */

replog_status rpc_tls_open(const struct rpc_tls_options *options, struct rpc_tls **opened,
                           replog_error *err) {
    const char *const names[N_FILES] = {options->cert, options->key, options->ca};
    if (!names[CERT_FILE] != !names[KEY_FILE])
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a certificate and its private key belong together: %s is missing",
                         names[CERT_FILE] ? "tls_key" : "tls_cert");
    static CRYPTO_ONCE once = CRYPTO_ONCE_STATIC_INIT;
    fork_delay();
    (void)CRYPTO_THREAD_run_once(&once, begin_use);
    fork_permit();
    struct rpc_tls *tls = calloc(1, sizeof *tls);
    if (!tls) return error_no_memory(err, "the certificates");
    mutex_init(&tls->mu);
    tls->options = *options;
    tls->options.cert = tls->options.key = tls->options.ca = NULL;
    tls->checked_ms = clock_mono_ms();
    replog_status status = REPLOG_OK;
    for (int i = 0; i < N_FILES && !status; i++) {
        if (!names[i]) continue;
        tls->files[i] = strdup(names[i]);
        if (!tls->files[i]) status = error_no_memory(err, "the certificates");
    }
    fork_delay();
    if (!status) status = refresh(tls, err);
    fork_permit();
    if (status)
        rpc_tls_close(tls);
    else
        *opened = tls;
    return status;
}

void rpc_tls_close(struct rpc_tls *tls) {
    if (!tls) return;
    fork_delay();
    SSL_CTX_free(tls->context);
    fork_permit();
    for (int i = 0; i < N_FILES; i++) free(tls->files[i]);
    mutex_destroy(&tls->mu);
    free(tls);
}

void rpc_tls_explain(const struct rpc_tls *tls, const char *text, char *out, size_t size_bytes) {
    const char *cert = tls->files[CERT_FILE], *ca = tls->files[CA_FILE];
    if (cert && strstr(text, "certificate of this client"))
        (void)snprintf(out, size_bytes, "%s (tls_cert is %s)", text, cert);
    else if (ca && strstr(text, "certificate of the server is not valid"))
        (void)snprintf(out, size_bytes, "%s (tls_ca is %s)", text, ca);
    else
        (void)snprintf(out, size_bytes, "%s", text);
}

unsigned rpc_tls_version(struct rpc_tls *tls) {
    refresh_if_due(tls);
    mutex_lock(&tls->mu);
    unsigned version = tls->version;
    mutex_unlock(&tls->mu);
    return version;
}

struct rpc_tls_expiry rpc_tls_expiry(struct rpc_tls *tls) {
    refresh_if_due(tls);
    mutex_lock(&tls->mu);
    /* That may have been an authority that nobody needs any more. */
    if (tls->report.expiry.at_s < (int64_t)(clock_wall_us() / 1000000))
        tls_examine(tls->context, tls->options.address, &tls->report);
    struct rpc_tls_expiry expiry = tls->report.expiry;
    mutex_unlock(&tls->mu);
    return expiry;
}

replog_status rpc_tls_check_own(struct rpc_tls *tls, replog_error *err) {
    mutex_lock(&tls->mu);
    struct tls_report report = tls->report;
    mutex_unlock(&tls->mu);
    if (!report.expiry.at_s)
        return error_set(err, REPLOG_FAILED_PRECONDITION, "there is no certificate");
    for (enum tls_flaw flaw = 0; flaw < FLAW_TIME; flaw++) {
        const char *text = flaw_text(tls, &report, flaw);
        if (text) return error_set(err, REPLOG_FAILED_PRECONDITION, "%s", text);
    }
    return REPLOG_OK;
}

replog_status rpc_tls_check_address(struct rpc_tls *tls, const char *address, replog_error *err) {
    char host[256];
    mutex_lock(&tls->mu);
    bool is_named = tls_names_host(SSL_CTX_get0_certificate(tls->context), address, host);
    mutex_unlock(&tls->mu);
    return is_named ? REPLOG_OK
                    : error_set(err, REPLOG_FAILED_PRECONDITION, "the certificate does not name %s",
                                host);
}

char *rpc_tls_export(struct rpc_tls *tls) {
    STACK_OF(X509) *chain = NULL;
    BIO *out = BIO_new(BIO_s_secmem());
    mutex_lock(&tls->mu);
    bool ok = out && PEM_write_bio_X509(out, SSL_CTX_get0_certificate(tls->context)) &&
              SSL_CTX_get0_chain_certs(tls->context, &chain);
    for (int i = 0; ok && i < sk_X509_num(chain); i++)
        ok = PEM_write_bio_X509(out, sk_X509_value(chain, i));
    ok = ok && PEM_write_bio_PrivateKey(out, SSL_CTX_get0_privatekey(tls->context), NULL, NULL, 0,
                                        NULL, NULL);
    mutex_unlock(&tls->mu);
    char *bytes = NULL;
    long n = ok ? BIO_get_mem_data(out, &bytes) : 0;
    char *text = n > 0 ? strndup(bytes, (size_t)n) : NULL;
    BIO_free(out);
    return text;
}

/* ---- Connections */

struct logger *tls_log(const struct rpc_tls *tls) {
    return tls->options.log;
}

SSL *tls_connection(struct rpc_tls *tls, bool is_server) {
    if (!tls->options.is_watched) refresh_if_due(tls);
    mutex_lock(&tls->mu);
    SSL *ssl = SSL_new(tls->context);
    mutex_unlock(&tls->mu);
    if (!ssl) return NULL;
    /* A server also accepts clients without a certificate: they may have a token. */
    SSL_set_verify(ssl, SSL_VERIFY_PEER, NULL);
    if (is_server)
        SSL_set_accept_state(ssl);
    else
        SSL_set_connect_state(ssl);
    /* In OpenSSL 3.5, SSL_set_*_state hides a failed allocation, which SSL_clear repeats. */
    if (SSL_clear(ssl) == 1) return ssl;
    SSL_free(ssl);
    return NULL;
}

bool tls_accepts(const struct rpc_tls *tls, const struct rpc_identity *identity, const char *unit) {
    const struct rpc_tls_options *o = &tls->options;
    return o->has_unit ? o->has_unit(o->user, identity, unit) : tls_has_unit(identity, unit);
}

void rpc_tls_units_changed(struct rpc_tls *tls) {
    atomic_fetch_add(&tls->units_version, 1);
}

bool tls_still_trusts(struct rpc_tls *tls, SSL *ssl) {
    X509 *cert = SSL_get0_peer_certificate(ssl);
    if (!cert) return true;
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    bool is_trusted = true; /* also if out of memory */
    mutex_lock(&tls->mu);
    if (check && X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(tls->context), cert,
                                     SSL_get0_verified_chain(ssl)) == 1) {
        X509_STORE_CTX_set_flags(check, X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_NO_CHECK_TIME);
        is_trusted = X509_verify_cert(check) == 1;
    }
    X509_STORE_CTX_free(check);
    mutex_unlock(&tls->mu);
    ERR_clear_error();
    return is_trusted;
}

unsigned tls_units_version(const struct rpc_tls *tls) {
    return atomic_load(&tls->units_version);
}

const struct transport *rpc_tls_transport(struct rpc_tls *tls, bool is_optional) {
    tls_transport_init(&tls->transport, tls);
    tls->transport.is_foreign = true;
    tls->transport.is_optional = is_optional;
    return &tls->transport.base;
}
