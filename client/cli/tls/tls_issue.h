/* tls_issue.h: signs the certificates in a directory, and prints what happens to each file. */
#ifndef CLIENT_CLI_TLS_TLS_ISSUE_H
#define CLIENT_CLI_TLS_TLS_ISSUE_H

#include "client/cli/tls/certificate.h"
#include "client/cli/tls/certificate_dir.h"
#include "client/cli/common/cli.h"

/* A directory with the authority of a cluster. */
struct tls_issuer {
    const struct cli *cli; /* NULL: nothing is printed */
    uint32_t days;         /* life of new certificates */
    struct certificate_dir dir;
    X509 *authority;
    EVP_PKEY *authority_key;
    bool has_new_authority;
    bool has_new_keys; /* tls_issue has created a key */
};

/* Opens the directory. With `create`, creates the directory and its authority if necessary, but
 * never replaces one. Errors: FAILED_PRECONDITION if ca.key is missing, if ca.crt and ca.key are
 * not a pair from this program, or if the directory has certificates of a lost authority. NOT_FOUND
 * if there is no authority. The caller calls tls_issuer_close, also after an error. */
replog_status tls_issuer_open(struct tls_issuer *issuer, const struct cli *cli, const char *path,
                              bool create, replog_error *err);
void tls_issuer_close(struct tls_issuer *issuer);

/* Creates FILE.key and FILE.crt, or renews FILE.crt. Renewal keeps the key and the hosts that the
 * certificate has. It also works without FILE.key. FAILED_PRECONDITION: the files belong to another
 * subject or authority, or not together. */
replog_status tls_issue(struct tls_issuer *issuer, const char *file,
                        const struct certificate_subject *subject, replog_error *err);
/* Renews all certificates of the directory except that of the authority. */
replog_status tls_renew_all(struct tls_issuer *issuer, replog_error *err);

/* ---- tls_show.c */

/* Calls fn with the name of each certificate in a directory, without ".crt" and in alphabetical
 * order, until it returns an error. */
replog_status tls_for_each(const char *dir,
                           replog_status (*fn)(const char *name, void *user, replog_error *err),
                           void *user, replog_error *err);
/* Prints the action, for example "created", and the file DIR/NAME.ENDING. `certificate` is NULL for
 * a key. */
void tls_print_change(const struct tls_issuer *issuer, const char *action, const char *name,
                      const char *ending, X509 *certificate);
/* Runs `replog tls show` and returns the exit status. */
int tls_show(const struct cli *cli, const char *path);

#endif
