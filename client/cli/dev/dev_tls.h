/* dev_tls.h: the certificates and the first user of `replog dev --tls`. */
#ifndef CLIENT_CLI_DEV_DEV_TLS_H
#define CLIENT_CLI_DEV_DEV_TLS_H

#include "client/cli/access/password.h"

enum { DEV_TLS_OPTIONS = 3, DEV_TLS_PATH_BYTES = 2 * PATH_MAX };
struct dev_tls {
    bool is_on;
    const char *user; /* NULL: none */
    struct password password;
    char options[DEV_TLS_OPTIONS][DEV_TLS_PATH_BYTES]; /* of replogd */
    char ca[DEV_TLS_PATH_BYTES], cert[DEV_TLS_PATH_BYTES], key[DEV_TLS_PATH_BYTES];
};

/* Each function does nothing unless is_on. The first two return CLI_DONE, or the exit status after
 * an error message. */

/* Creates or renews the certificates in `dir`/tls, and gives `cli` that of the administrator. */
int dev_tls_prepare(struct dev_tls *t, const char *dir, struct cli *cli);
int dev_tls_add_user(const struct dev_tls *t, const struct cli *cli);
/* Prints the settings for clients. */
void dev_tls_print(const struct dev_tls *t, bool has_kafka);

#endif
