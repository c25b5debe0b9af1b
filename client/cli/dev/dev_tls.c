#include "client/cli/dev/dev_tls.h"

#include <stdlib.h>

#include "client/cli/tls/tls_issue.h"

enum { DAYS = 365 };

static replog_status issue(const char *dir, replog_error *err) {
    static const struct certificate_subject admin = {.name = "admin", .role = "admin"};
    struct certificate_subject member = {.name = "localhost", .role = "member"};
    struct tls_issuer issuer;
    (void)certificate_add_host(&member, "localhost");
    (void)certificate_add_host(&member, "127.0.0.1");
    replog_status status = tls_issuer_open(&issuer, NULL, dir, true, err);
    issuer.days = DAYS;
    if (!status) status = tls_issue(&issuer, "localhost", &member, err);
    if (!status) status = tls_issue(&issuer, "client", &admin, err);
    tls_issuer_close(&issuer);
    return status;
}

int dev_tls_prepare(struct dev_tls *t, const char *dir, struct cli *cli) {
    char absolute[PATH_MAX], tls[PATH_MAX + 8];
    replog_error err;
    if (!t->is_on) return CLI_DONE;
    (void)snprintf(tls, sizeof tls, "%s/tls", realpath(dir, absolute) ? absolute : dir);
    if (issue(tls, &err)) return cli_failed(err.status, err.text);
    (void)snprintf(t->options[0], sizeof t->options[0], "--tls-ca=%s/ca.crt", tls);
    (void)snprintf(t->options[1], sizeof t->options[1], "--tls-cert=%s/localhost.crt", tls);
    (void)snprintf(t->options[2], sizeof t->options[2], "--tls-key=%s/localhost.key", tls);
    (void)snprintf(t->ca, sizeof t->ca, "%s/ca.crt", tls);
    (void)snprintf(t->cert, sizeof t->cert, "%s/client.crt", tls);
    (void)snprintf(t->key, sizeof t->key, "%s/client.key", tls);
    cli->tls_ca = t->ca;
    cli->tls_cert = t->cert;
    cli->tls_key = t->key;
    return CLI_DONE;
}

int dev_tls_add_user(const struct dev_tls *t, const struct cli *cli) {
    if (!t->user) return CLI_DONE;
    struct kafka_caller k = kafka_caller_of(cli, "user", t->user);
    replog_status status = password_set(&k, &t->password, CREDENTIAL_LEAST_ITERATIONS);
    kafka_arena_free(&k.arena);
    return status ? cli_failed(status, k.err.text) : CLI_DONE;
}

static void print_export(const char *name, const char *path) {
    (void)printf(" %s='", name);
    for (; *path; path++) (void)printf(*path == '\'' ? "'\\''" : "%c", *path);
    (void)printf("'");
}

void dev_tls_print(const struct dev_tls *t, bool has_kafka) {
    if (!t->is_on) return;
    (void)printf("export");
    print_export("REPLOG_TLS_CA", t->ca);
    print_export("REPLOG_TLS_CERT", t->cert);
    print_export("REPLOG_TLS_KEY", t->key);
    (void)printf("\n");
    (void)cli_flush();
    if (has_kafka)
        (void)fprintf(stderr, "replog dev: Kafka's clients use SASL_SSL or SSL, and trust %s\n",
                      t->ca);
    if (t->user)
        (void)fprintf(stderr, "replog dev: the user %s gets its rights from 'replog acl add'\n",
                      t->user);
}
