#include "client/kafka_import/net/security.h"

#include <openssl/err.h>
#include <openssl/provider.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/error.h"
#include "client/kafka_import/net/key_store.h"
#include "client/kafka_import/net/trust_store.h"

#define CONVERT "keytool -importkeystore -srckeystore %s -destkeystore NEW -deststoretype pkcs12"

struct setup {
    struct properties *file;
    SSL_CTX *tls;
    replog_error *err;
    struct buffer content; /* of the last entry that `load` has found */
    const char *entry, *path;
};

static struct slice content_of(const struct setup *s) {
    return (struct slice){s->content.data, s->content.size_bytes};
}

static bool is_pem(const struct setup *s) {
    return s->content.data && memmem(s->content.data, s->content.size_bytes, "-----BEGIN ", 11);
}

/* Loads the first of the entries that has a value, which is a path or else PEM. `names` ends with
 * NULL. Leaves s->entry NULL if none has a value. */
static replog_status load(struct setup *s, const char *const *names) {
    const char *value = NULL;
    buffer_clear(&s->content);
    while (*names && !(value = properties_take_value(s->file, *names))) names++;
    s->entry = *names;
    s->path = value && strstr(s->entry, ".location") ? value : NULL;
    if (s->path) return properties_read_file(s->path, &s->content, s->err);
    if (value) properties_mend_pem(value, &s->content);
    return s->content.failed ? error_no_memory(s->err, "%s", s->entry) : REPLOG_OK;
}
#define LOAD(s, ...) load(s, (const char *const[]){__VA_ARGS__, NULL})

static replog_status refuse(struct setup *s, const char *entry) {
    const char *reason = ERR_reason_error_string(ERR_peek_last_error());
    return error_set(s->err, REPLOG_INVALID_ARGUMENT, "OpenSSL rejects %s: %s", entry,
                     reason ? reason : "check its value");
}

/* ---- Authorities */

static replog_status add_authorities(struct setup *s) {
    const char *password = properties_take_value(s->file, "ssl.truststore.password");
    struct key_store found = {0};
    struct buffer pem = {0};
    bool is_read =
        is_pem(s)
            ? key_store_add_pem_certificates(&found, content_of(s))
            : trust_store_to_pem(content_of(s), password, &pem) &&
                  key_store_add_pem_certificates(&found, (struct slice){pem.data, pem.size_bytes});
    for (int i = 0; is_read && i < sk_X509_num(found.certificates); i++)
        is_read = X509_STORE_add_cert(SSL_CTX_get_cert_store(s->tls),
                                      sk_X509_value(found.certificates, i));
    key_store_free(&found);
    buffer_free(&pem);
    if (is_read) return REPLOG_OK;
    if (!s->path) return refuse(s, s->entry);
    return error_set(s->err, REPLOG_INVALID_ARGUMENT,
                     "no certificate is readable in %s: check ssl.truststore.password, or convert "
                     "it with 'keytool -list -rfc -keystore %s >NEW'",
                     s->path, s->path);
}

static replog_status set_trust(struct setup *s) {
    const char *own = properties_take_value(s->file, "ssl.ca.location");
    const char *revoked = properties_take_value(s->file, "ssl.crl.location");
    X509_STORE *trusted = SSL_CTX_get_cert_store(s->tls);
    struct stat about;
    (void)properties_take(s->file, "ssl.truststore.type");
    if (own && !strcmp(own, "probe")) own = NULL; /* librdkafka's word for those of the system */
    if (own && !(!stat(own, &about) && S_ISDIR(about.st_mode) ? X509_STORE_load_path(trusted, own)
                                                              : X509_STORE_load_file(trusted, own)))
        return refuse(s, "ssl.ca.location");
    if (revoked && !X509_STORE_load_file(trusted, revoked)) return refuse(s, "ssl.crl.location");
    (void)X509_STORE_set_flags(trusted,
                               X509_V_FLAG_PARTIAL_CHAIN | (revoked ? X509_V_FLAG_CRL_CHECK : 0));
    replog_status status =
        LOAD(s, "ssl.truststore.location", "ssl.truststore.certificates", "ssl.ca.pem");
    if (status || s->entry) return status ? status : add_authorities(s);
    return own || SSL_CTX_set_default_verify_paths(s->tls) ? REPLOG_OK
                                                           : refuse(s, "the system's authorities");
}

/* ---- Keys */

static replog_status read_keys(struct setup *s, struct key_store *keys) {
    const char *password = properties_take(s->file, "ssl.keystore.password");
    const char *key_password = properties_take(s->file, "ssl.key.password");
    (void)properties_take(s->file, "ssl.keystore.type");
    replog_status status =
        LOAD(s, "ssl.keystore.location", "ssl.keystore.key", "ssl.key.location", "ssl.key.pem");
    if (status || !s->entry) return status;
    bool is_store = !strcmp(s->entry, "ssl.keystore.location");
    if (is_store && trust_store_is_jks(content_of(s)))
        return error_set(
            s->err, REPLOG_INVALID_ARGUMENT,
            "ssl.keystore.location has the type JKS or JCEKS: convert it with '" CONVERT "'",
            s->path);
    if (is_store && !is_pem(s))
        return key_store_add_pkcs12(keys, content_of(s), password, key_password)
                   ? REPLOG_OK
                   : error_set(s->err, REPLOG_INVALID_ARGUMENT,
                               "%s is not readable as PKCS#12: check ssl.keystore.password and "
                               "ssl.key.password, or convert it with '" CONVERT "'",
                               s->path, s->path);
    if (!key_store_add_pem_key(keys, content_of(s), key_password))
        return error_set(s->err, REPLOG_INVALID_ARGUMENT,
                         "%s has no readable key: check it, and ssl.key.password", s->entry);
    if (!is_store)
        status = LOAD(s, "ssl.keystore.certificate.chain", "ssl.certificate.location",
                      "ssl.certificate.pem");
    if (status || !s->entry || key_store_add_pem_certificates(keys, content_of(s))) return status;
    return refuse(s, s->entry);
}

static void free_keys(void *tls, void *keys, CRYPTO_EX_DATA *all, int index, long number,
                      void *user) {
    (void)tls, (void)all, (void)index, (void)number, (void)user;
    if (keys) key_store_free(keys);
    free(keys);
}

/* The keys end with the last reference to s->tls. */
static replog_status set_keys(struct setup *s) {
    struct key_store *keys = calloc(1, sizeof *keys);
    int index = SSL_CTX_get_ex_new_index(0, NULL, NULL, NULL, free_keys);
    if (!keys || index < 0 || !SSL_CTX_set_ex_data(s->tls, index, keys)) {
        free(keys);
        return error_no_memory(s->err, "the keys");
    }
    SSL_CTX_set_cert_cb(s->tls, key_store_choose, keys);
    replog_status status = read_keys(s, keys);
    for (size_t i = 0; !status && i < keys->n_keys; i++) {
        STACK_OF(X509) *chain = key_store_chain(keys, keys->keys[i]);
        if (!chain)
            status = error_set(s->err, REPLOG_INVALID_ARGUMENT,
                               "a key lacks its certificate: add it to the key store, or give "
                               "ssl.keystore.certificate.chain");
        sk_X509_free(chain);
    }
    return status;
}

/* ---- The rest */

/* The provider "legacy" has RC2, with which Java 8 and OpenSSL 1 encrypt their stores. */
static replog_status load_providers(struct setup *s) {
    const char *list = properties_take_value(s->file, "ssl.providers");
    char name[256];
    (void)OSSL_PROVIDER_try_load(NULL, "legacy", 1);
    for (const char *entry; list && *list;) {
        size_t n = address_list_next(&list, &entry);
        (void)snprintf(name, sizeof name, "%.*s", (int)n, n ? entry : "");
        if (n && !OSSL_PROVIDER_try_load(NULL, name, 1)) return refuse(s, "ssl.providers");
    }
    return REPLOG_OK;
}

static replog_status set_checks(struct setup *s, struct link_rules *rules) {
    const char *verifies = properties_take_value(s->file, "enable.ssl.certificate.verification");
    const char *hosts = properties_take(s->file, "ssl.endpoint.identification.algorithm");
    const char *curves = properties_take_value(s->file, "ssl.curves.list");
    const char *signatures = properties_take_value(s->file, "ssl.sigalgs.list");
    bool is_off = verifies && (!strcasecmp(verifies, "false") || !strcasecmp(verifies, "f") ||
                               !strcmp(verifies, "0"));
    SSL_CTX_set_verify(s->tls, is_off ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
    rules->checks_host = !hosts || (*hosts && strcasecmp(hosts, "none") != 0);
    if (curves && !SSL_CTX_set1_groups_list(s->tls, (char *)curves))
        return refuse(s, "ssl.curves.list");
    if (signatures && !SSL_CTX_set1_sigalgs_list(s->tls, (char *)signatures))
        return refuse(s, "ssl.sigalgs.list");
    return REPLOG_OK;
}

replog_status security_configure(struct properties *file, struct link_rules *rules,
                                 replog_error *err) {
    struct setup s = {file, .err = err};
    replog_status status = load_providers(&s);
    if (!status && !(s.tls = rules->tls = SSL_CTX_new(TLS_client_method())))
        status = error_no_memory(err, "TLS");
    if (!status) status = set_trust(&s);
    if (!status) status = set_keys(&s);
    if (!status) status = set_checks(&s, rules);
    buffer_free(&s.content);
    ERR_clear_error();
    return status;
}
