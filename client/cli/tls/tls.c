/* replog tls: certificates and tokens for a secure cluster. */
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/cli/common/verbs.h"
#include "client/cli/tls/tls_issue.h"
#include "client/cli/tls/tls_members.h"

const char help_tls[] =
    "usage: replog tls init DIR [--members HOST,...] [--days N]\n"
    "       replog tls client DIR NAME --role ROLE [--days N]\n"
    "       replog tls token NAME --role ROLE\n"
    "       replog tls show FILE|DIR\n"
    "\n"
    "init creates an authority (ca.crt, ca.key), HOST.crt and HOST.key for each member, and\n"
    "client.crt and client.key for an administrator. Run it again with --members to add or\n"
    "renew these members, and without to renew all certificates in DIR. The authority and\n"
    "all keys stay the same, so the members need only the new HOST.crt, and no restart.\n"
    "\n"
    "client creates NAME.crt and NAME.key for another client, or renews NAME.crt.\n"
    "token prints a random bearer token, and its line for the file that the option --access\n"
    "of replogd names. replog does not store the token.\n"
    "show prints owner, role, hosts and expiry of certificates.\n"
    "\n"
    "      --members LIST  the hosts of the members, as clients reach them. Ports are ignored.\n"
    "                      Further names of a host follow it: db1/10.0.0.1/db1.example.com.\n"
    "                      All members may also be reached as localhost.\n"
    "      --role ROLE     logs, read, append or admin. Each one includes those before it.\n"
    "                      read and append cover only the default log. The role logs has\n"
    "                      only the named logs that the access file grants to NAME.\n"
    "      --days N        life of the new certificates (default 365, at most 3650)\n"
    "\n"
    "Whoever has ca.key can create administrators. Keep it off the servers, with a backup.\n"
    "\n"
    "JSON:\n"
    "init, client and show print one object for each file.\n"
    "  file, file_b64  its path; the second, in Base64, if that is not UTF-8\n"
    "  action          created, renewed or kept; absent for show\n"
    "  name, role      the owner of a certificate\n"
    "  access_name     its name for the access file; the first in the last column of the text\n"
    "  hosts           an array of the hosts for which it is valid\n"
    "  expires_us      its end, in microseconds since 1970\n"
    "  expires_soon    true if it should be renewed\n"
    "\n"
    "token prints one object.\n"
    "  name, role  the owner of the token\n"
    "  token       the secret for REPLOG_TOKEN\n"
    "  sha256      its hash, for the access file\n";

struct tls_options {
    const char *members, *role;
    uint64_t days; /* 0: the default */
};

enum { DEFAULT_DAYS = 365 };

/* ---- init */

static const char steps[] =
    "\n"
    "On each server HOST, with replog installed, as root, in a directory with its files:\n"
    "    install -D -m 644 -t /etc/replog ca.crt HOST.crt\n"
    "    install -m 640 -g replog -t /etc/replog HOST.key\n"
    "There, in section [replogd] of /etc/replog/replogd.conf:\n"
    "    tls_ca = /etc/replog/ca.crt\n"
    "    tls_cert = /etc/replog/HOST.crt\n"
    "    tls_key = /etc/replog/HOST.key\n";

static void print_steps(const struct tls_issuer *issuer) {
    const char *dir = issuer->dir.path;
    char *absolute = realpath(dir, NULL);
    if (absolute) dir = absolute;
    if (issuer->has_new_keys)
        fputs(steps, stdout);
    else
        puts("\nCopy each HOST.crt to its server. replogd reads it without a restart.");
    printf("\n"
           "For the command line, in addition to REPLOG_ENDPOINTS=HOST:PORT,...:\n"
           "    export REPLOG_TLS_CA='%s/ca.crt'\n"
           "    export REPLOG_TLS_CERT='%s/client.crt' REPLOG_TLS_KEY='%s/client.key'\n"
           "\n"
           "Keep ca.key off the servers, with a backup. It can create administrators.\n",
           dir, dir, dir);
    free(absolute);
}

static replog_status issue_members(struct tls_issuer *issuer,
                                   const struct certificate_subject members[], size_t n,
                                   replog_error *err) {
    static const struct certificate_subject admin = {.name = "admin", .role = "admin"};
    if (!issuer->has_new_authority) {
        tls_print_change(issuer, "kept", "ca", "key", NULL);
        tls_print_change(issuer, "kept", "ca", "crt", issuer->authority);
    }
    replog_status status = n ? REPLOG_OK : tls_renew_all(issuer, err);
    for (size_t i = 0; i < n && !status; i++) {
        char file[CERTIFICATE_NAME_BYTES];
        tls_file_name(&members[i], file);
        status = tls_issue(issuer, file, &members[i], err);
    }
    if (!status && (n || !certificate_dir_has(&issuer->dir, "client", "crt")))
        status = tls_issue(issuer, "client", &admin, err);
    return status;
}

static int tls_init(struct cli *cli, const char *dir, const struct tls_options *o) {
    struct certificate_subject members[TLS_MAX_MEMBERS];
    struct tls_issuer issuer;
    size_t n = 0;
    replog_error err;
    if (o->members && tls_parse_members(o->members, members, &n, &err))
        return cli_usage("tls", "%s", err.text);
    replog_status status = tls_issuer_open(&issuer, cli, dir, n > 0, &err);
    issuer.days = (uint32_t)o->days;
    if (!status) status = issue_members(&issuer, members, n, &err);
    if (!status && !cli->json) print_steps(&issuer);
    tls_issuer_close(&issuer);
    return status ? cli_failed(status, err.text) : CLI_DONE;
}

/* ---- client, token */

/* Returns CLI_DONE, or CLI_USAGE after an error message. */
static int check_client(const char *name, const char *role) {
    if (!tls_is_name(name))
        return cli_usage("tls",
                         "'%s' is no name: use 1 to 64 letters, digits, '-', '_' and '.', and "
                         "begin with a letter or digit",
                         name);
    if (!role) return cli_usage("tls", "missing option: --role logs, read, append or admin");
    if (strcmp(role, "logs") != 0 && strcmp(role, "read") != 0 && strcmp(role, "append") != 0 &&
        strcmp(role, "admin") != 0)
        return cli_usage("tls", "--role needs logs, read, append or admin, got '%s'", role);
    return CLI_DONE;
}

static int tls_client(struct cli *cli, const char *dir, const char *name,
                      const struct tls_options *o) {
    struct certificate_subject subject = {0};
    struct tls_issuer issuer;
    replog_error err;
    if (check_client(name, o->role) != CLI_DONE) return CLI_USAGE;
    if (tls_is_reserved(name))
        return cli_usage("tls", "%s.crt is the name of another file: choose another name", name);
    snprintf(subject.name, sizeof subject.name, "%s", name);
    snprintf(subject.role, sizeof subject.role, "%s", o->role);
    replog_status status = tls_issuer_open(&issuer, cli, dir, false, &err);
    issuer.days = (uint32_t)o->days;
    if (!status) status = tls_issue(&issuer, name, &subject, &err);
    tls_issuer_close(&issuer);
    return status ? cli_failed(status, err.text) : CLI_DONE;
}

static int tls_token(const struct cli *cli, const char *name, const char *role) {
    enum { TOKEN_WORDS = 4, WORD_DIGITS = 16, HASH_BYTES = 32 };
    char token[TOKEN_WORDS * WORD_DIGITS + 1], hex[2 * HASH_BYTES + 1];
    unsigned char hash[EVP_MAX_MD_SIZE];
    if (check_client(name, role) != CLI_DONE) return CLI_USAGE;
    for (size_t i = 0; i < TOKEN_WORDS; i++)
        snprintf(token + i * WORD_DIGITS, WORD_DIGITS + 1, "%016" PRIx64, random_u64());
    if (!EVP_Digest(token, strlen(token), hash, NULL, EVP_sha256(), NULL))
        return cli_failed(REPLOG_INTERNAL, "OpenSSL has no SHA-256");
    for (size_t i = 0; i < HASH_BYTES; i++) snprintf(hex + 2 * i, 3, "%02x", hash[i]);
    if (cli->json)
        cli_print_object(JSON_TEXT("name", name), JSON_TEXT("role", role),
                         JSON_TEXT("token", token), JSON_TEXT("sha256", hex));
    else
        /* Not indented: the access file does not permit that, and the line is copied there. */
        printf("The token of %s, which is not stored anywhere:\n"
               "%s\n"
               "Its line in section [tokens] of the file that the option --access of replogd "
               "names, on each member:\n"
               "%s = %s %s\n",
               name, token, name, role, hex);
    return CLI_DONE;
}

/* ---- The command */

static int run_action(struct cli *cli, int n, char **args, struct tls_options *o) {
    enum { INIT, CLIENT, TOKEN, SHOW };
    const char *action = args[0];
    int verb = verb_find(action, "init client token show");
    if (verb < 0) return CLI_USAGE;
    bool is_init = verb == INIT, is_client = verb == CLIENT, is_token = verb == TOKEN;
    if (o->members && !is_init) return cli_usage("tls", "--members is for init");
    if (o->role && !is_client && !is_token)
        return cli_usage("tls", "--role is for client and token");
    if (o->days && !is_init && !is_client) return cli_usage("tls", "--days is for init and client");
    cli_offline(cli);
    if (!o->days) o->days = DEFAULT_DAYS;
    if (is_client)
        return n == 3 ? tls_client(cli, args[1], args[2], o)
                      : cli_usage("tls", "expected 'client DIR NAME'");
    if (n != 2)
        return cli_usage("tls", "expected '%s %s'", action,
                         is_init ? "DIR" : (is_token ? "NAME" : "FILE' or 'show DIR"));
    if (is_init) return tls_init(cli, args[1], o);
    return is_token ? tls_token(cli, args[1], o->role) : tls_show(cli, args[1]);
}

int cmd_tls(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"members", required_argument, NULL, 'm'},
                                        {"role", required_argument, NULL, 'r'},
                                        {"days", required_argument, NULL, 'd'},
                                        {0}};
    struct tls_options o = {0};
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        if (option == 'm') o.members = optarg;
        if (option == 'r') o.role = optarg;
        if (option == 'd' &&
            !cli_quantity("--days", optarg, UNIT_DAYS, 1, CERTIFICATE_MAX_DAYS, &o.days))
            return CLI_USAGE;
    }
    return cli->help ? CLI_DONE : run_action(cli, argc - optind, argv + optind, &o);
}
