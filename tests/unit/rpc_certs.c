#include "rpc_certs.h"

#include <openssl/evp.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "client/cli/tls/certificate_dir.h"
#include "client/cli/tls/certificate.h"

static char dir[128];

void certs_use_dir(const char *path) {
    (void)snprintf(dir, sizeof dir, "%s", path);
}

void certs_remove(void) {
    char command[160];
    if (!dir[0]) return;
    (void)snprintf(command, sizeof command, "rm -rf '%s'", dir);
    CHECK(system(command) == 0);
}

static struct certificate_dir open_dir(void) {
    struct certificate_dir d;
    if (!dir[0]) {
        (void)snprintf(dir, sizeof dir, "/tmp/replog-certs.XXXXXX");
        CHECK(mkdtemp(dir));
    }
    CHECK(certificate_dir_open(dir, false, &d, NULL) == REPLOG_OK);
    return d;
}

const char *certs_path(const char *file) {
    static char paths[4][224];
    static unsigned next;
    char *path = paths[next++ % 4];
    (void)snprintf(path, sizeof paths[0], "%s/%s", dir, file);
    return path;
}

static void load_authority(const struct certificate_dir *d, const char *name, X509 **authority,
                           EVP_PKEY **key) {
    if (!certificate_dir_has(d, name, "crt")) {
        CHECK(certificate_new_key(key, NULL) == REPLOG_OK);
        CHECK(certificate_new_authority(*key, authority, NULL) == REPLOG_OK);
        CHECK(certificate_dir_write_key(d, name, *key, NULL) == REPLOG_OK);
        CHECK(certificate_dir_write(d, name, *authority, NULL) == REPLOG_OK);
        return;
    }
    CHECK(certificate_dir_read(d, name, authority, NULL) == REPLOG_OK);
    CHECK(certificate_dir_read_key(d, name, key, NULL) == REPLOG_OK);
}

void certs_write(const struct certs_subject *s) {
    struct certificate_dir d = open_dir();
    X509 *authority, *certificate;
    EVP_PKEY *authority_key, *key;
    struct certificate_subject subject = {.n_hosts = 0};
    load_authority(&d, s->authority ? s->authority : "ca", &authority, &authority_key);
    (void)snprintf(subject.name, sizeof subject.name, "%s", s->name);
    (void)snprintf(subject.role, sizeof subject.role, "%s", s->role);
    if (s->host) CHECK(certificate_add_host(&subject, s->host));
    CHECK(certificate_new_key(&key, NULL) == REPLOG_OK);
    CHECK(certificate_sign(authority, authority_key, key, &subject,
                           s->days > 0 ? (uint32_t)s->days : 1, &certificate, NULL) == REPLOG_OK);
    if (s->days < 0) {
        CHECK(X509_gmtime_adj(X509_getm_notAfter(certificate), -60));
        CHECK(X509_sign(certificate, authority_key, EVP_sha256()) > 0);
    }
    CHECK(certificate_dir_write_key(&d, s->name, key, NULL) == REPLOG_OK);
    CHECK(certificate_dir_write(&d, s->name, certificate, NULL) == REPLOG_OK);
    X509_free(authority);
    X509_free(certificate);
    EVP_PKEY_free(authority_key);
    EVP_PKEY_free(key);
    certificate_dir_close(&d);
}

struct rpc_tls *certs_open(const char *name, const char *authority) {
    char cert[80], key[80], ca[80];
    struct rpc_tls *tls = NULL;
    replog_error err;
    (void)snprintf(cert, sizeof cert, "%s.crt", name ? name : "");
    (void)snprintf(key, sizeof key, "%s.key", name ? name : "");
    (void)snprintf(ca, sizeof ca, "%s.crt", authority ? authority : "ca");
    const struct rpc_tls_options options = {.cert = name ? certs_path(cert) : NULL,
                                            .key = name ? certs_path(key) : NULL,
                                            .ca = certs_path(ca)};
    if (rpc_tls_open(&options, &tls, &err) != REPLOG_OK) (void)fprintf(stderr, "%s\n", err.text);
    CHECK(tls);
    return tls;
}
