#include "client/cli/tls/tls_issue.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/x509.h>
#include <string.h>

#include "base/error.h"

/* ---- The authority */

/* Fails for a certificate whose authority has disappeared. A new authority could not renew it. */
static replog_status refuse_orphan(const char *name, void *user, replog_error *err) {
    const struct tls_issuer *issuer = user;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "%s has %s.crt, but not the authority: put ca.crt and ca.key back, or choose "
                     "an empty directory",
                     issuer->dir.path, name);
}

/* Creates what is missing. The key comes first, so that an interrupted run can be continued. */
static replog_status create_authority(struct tls_issuer *issuer, bool has_key, replog_error *err) {
    const struct certificate_dir *dir = &issuer->dir;
    replog_status status;
    issuer->has_new_authority = true;
    if (has_key) {
        status = certificate_dir_read_key(dir, "ca", &issuer->authority_key, err);
    } else {
        status = tls_for_each(dir->path, refuse_orphan, issuer, err);
        if (!status) status = certificate_new_key(&issuer->authority_key, err);
        if (!status) status = certificate_dir_write_key(dir, "ca", issuer->authority_key, err);
    }
    if (!status) tls_print_change(issuer, has_key ? "kept" : "created", "ca", "key", NULL);
    if (!status) status = certificate_new_authority(issuer->authority_key, &issuer->authority, err);
    if (!status) status = certificate_dir_write(dir, "ca", issuer->authority, err);
    if (!status) tls_print_change(issuer, "created", "ca", "crt", issuer->authority);
    return status;
}

static replog_status read_authority(struct tls_issuer *issuer, replog_error *err) {
    const struct certificate_dir *dir = &issuer->dir;
    replog_error why;
    replog_status status = certificate_dir_read(dir, "ca", &issuer->authority, err);
    if (!status) status = certificate_dir_read_key(dir, "ca", &issuer->authority_key, err);
    if (status) return status;
    status = certificate_check_authority(issuer->authority, issuer->authority_key, &why);
    if (status) return error_set(err, status, "%s/ca.crt and ca.key %s", dir->path, why.text);
    return REPLOG_OK;
}

replog_status tls_issuer_open(struct tls_issuer *issuer, const struct cli *cli, const char *path,
                              bool create, replog_error *err) {
    *issuer = (struct tls_issuer){.cli = cli, .dir = {.path = path, .fd = -1}};
    replog_status status = certificate_dir_open(path, create, &issuer->dir, err);
    if (status && status != REPLOG_NOT_FOUND) return status;
    bool has_key = !status && certificate_dir_has(&issuer->dir, "ca", "key");
    bool has_certificate = !status && certificate_dir_has(&issuer->dir, "ca", "crt");
    if (has_key && has_certificate) return read_authority(issuer, err);
    if (has_certificate)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%s/ca.key is missing, and nothing can be signed without it: put it back "
                         "from its backup. The certificates work until they expire, see 'replog "
                         "tls show %s'. If the key is lost, create a new authority in another "
                         "directory before that",
                         path, path);
    if (create) return status ? status : create_authority(issuer, has_key, err);
    return error_set(err, REPLOG_NOT_FOUND,
                     "%s has no authority: run 'replog tls init %s --members HOST,...' first", path,
                     path);
}

void tls_issuer_close(struct tls_issuer *issuer) {
    X509_free(issuer->authority);
    EVP_PKEY_free(issuer->authority_key);
    certificate_dir_close(&issuer->dir);
}

/* ---- Certificates of members and clients */

/* Reads the certificate that is renewed. Adds its hosts to the subject, and returns its public
 * key. */
static replog_status read_old(const struct tls_issuer *issuer, const char *file,
                              struct certificate_subject *subject, EVP_PKEY **key,
                              replog_error *err) {
    const char *dir = issuer->dir.path;
    struct certificate_subject old;
    X509 *certificate;
    replog_status status = certificate_dir_read(&issuer->dir, file, &certificate, err);
    if (status) return status;
    certificate_subject(certificate, &old);
    bool is_ours = X509_verify(certificate, issuer->authority_key) == 1;
    ERR_clear_error();
    bool is_same = strcmp(old.name, subject->name) == 0 && !old.n_hosts == !subject->n_hosts;
    bool has_space = true;
    for (size_t i = 0; i < old.n_hosts; i++)
        has_space = has_space && certificate_add_host(subject, old.hosts[i]);
    *key = X509_get_pubkey(certificate);
    X509_free(certificate);
    if (!is_ours)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%s/%s.crt is from another authority: move it to another directory", dir,
                         file);
    if (!is_same)
        return error_set(err, REPLOG_ALREADY_EXISTS,
                         "%s/%s.crt belongs to %s '%s': choose another name", dir, file,
                         old.n_hosts ? "member" : "client", old.name);
    if (!has_space)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%s/%s.crt would have more than %d names: delete it to drop the old ones",
                         dir, file, CERTIFICATE_MAX_HOSTS);
    return *key ? REPLOG_OK : error_no_memory(err, "a key");
}

/* Finds or creates the key of a subject. A renewal keeps it: replogd and clients may read their two
 * files again at any time, also between the replacement of one and the other. */
static replog_status find_key(struct tls_issuer *issuer, const char *file, bool is_renewal,
                              EVP_PKEY **key, replog_error *err) {
    EVP_PKEY *stored = NULL;
    replog_status status;
    if (certificate_dir_has(&issuer->dir, file, "key")) {
        status = certificate_dir_read_key(&issuer->dir, file, &stored, err);
        if (status) return status;
        if (is_renewal && EVP_PKEY_eq(stored, *key) != 1)
            status = error_set(err, REPLOG_FAILED_PRECONDITION,
                               "%s/%s.crt and %s.key do not belong together: delete both to create "
                               "new ones",
                               issuer->dir.path, file, file);
        EVP_PKEY_free(*key);
        *key = stored;
        if (!status) tls_print_change(issuer, "kept", file, "key", NULL);
        return status;
    }
    if (is_renewal) return REPLOG_OK; /* the key is on its server only */
    status = certificate_new_key(key, err);
    if (!status) status = certificate_dir_write_key(&issuer->dir, file, *key, err);
    if (status) return status;
    issuer->has_new_keys = true;
    tls_print_change(issuer, "created", file, "key", NULL);
    return REPLOG_OK;
}

replog_status tls_issue(struct tls_issuer *issuer, const char *file,
                        const struct certificate_subject *subject, replog_error *err) {
    struct certificate_subject whole = *subject;
    EVP_PKEY *key = NULL;
    X509 *certificate = NULL;
    replog_status status = REPLOG_OK;
    bool is_renewal = certificate_dir_has(&issuer->dir, file, "crt");
    if (is_renewal) status = read_old(issuer, file, &whole, &key, err);
    if (!status) status = find_key(issuer, file, is_renewal, &key, err);
    if (!status)
        status = certificate_sign(issuer->authority, issuer->authority_key, key, &whole,
                                  issuer->days, &certificate, err);
    if (!status) status = certificate_dir_write(&issuer->dir, file, certificate, err);
    if (!status)
        tls_print_change(issuer, is_renewal ? "renewed" : "created", file, "crt", certificate);
    X509_free(certificate);
    EVP_PKEY_free(key);
    return status;
}

static replog_status renew(const char *name, void *user, replog_error *err) {
    struct tls_issuer *issuer = user;
    struct certificate_subject subject;
    X509 *certificate;
    if (strcmp(name, "ca") == 0) return REPLOG_OK;
    replog_status status = certificate_dir_read(&issuer->dir, name, &certificate, err);
    if (status) return status;
    certificate_subject(certificate, &subject);
    X509_free(certificate);
    return tls_issue(issuer, name, &subject, err);
}

replog_status tls_renew_all(struct tls_issuer *issuer, replog_error *err) {
    return tls_for_each(issuer->dir.path, renew, issuer, err);
}
