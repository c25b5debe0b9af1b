/* replog tls show, and the lines that the other actions print for each file. */
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <openssl/x509.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/json.h"
#include "client/cli/common/table.h"
#include "client/cli/common/terminal.h"
#include "client/cli/tls/tls_issue.h"
#include "rpc/tls.h"

enum { DAY_S = 24 * 3600 };

static int is_certificate(const struct dirent *entry) {
    size_t n = strlen(entry->d_name);
    return n > 4 && strcmp(entry->d_name + n - 4, ".crt") == 0;
}

replog_status tls_for_each(const char *dir,
                           replog_status (*fn)(const char *name, void *user, replog_error *err),
                           void *user, replog_error *err) {
    struct dirent **entries;
    replog_status status = REPLOG_OK;
    int n = scandir(dir, &entries, is_certificate, alphasort);
    if (n < 0) return error_errno(err, errno, "cannot list %s", dir);
    for (int i = 0; i < n; i++) {
        entries[i]->d_name[strlen(entries[i]->d_name) - 4] = '\0';
        if (!status) status = fn(entries[i]->d_name, user, err);
        free(entries[i]);
    }
    free(entries);
    return status;
}

static int64_t now_s(void) {
    return (int64_t)(clock_wall_us() / 1000000);
}

/* ---- JSON */

static void describe_json(struct buffer *b, X509 *certificate) {
    struct certificate_subject subject;
    certificate_subject(certificate, &subject);
    struct rpc_identity identity;
    rpc_tls_identify(certificate, &identity);
    json_members(b, JSON_TEXT("name", subject.name), JSON_TEXT("access_name", identity.name),
                 JSON_TEXT("role", subject.role));
    json_open_array(b, "hosts");
    for (size_t i = 0; i < subject.n_hosts; i++) json_text_member(b, NULL, subject.hosts[i]);
    json_close_array(b);
    json_members(b, JSON_SIGNED("expires_us", certificate_expires_s(certificate) * 1000000),
                 JSON_BOOL("expires_soon", certificate_expires_soon(certificate, now_s())));
}

/* Prints one object. `action` and `certificate` may be NULL. */
static void print_json(const char *path, const char *action, X509 *certificate) {
    struct buffer b = {0};
    size_t n = strlen(path);
    json_open_object(&b, NULL);
    json_bytes_member(&b, "file", "file_b64", path, n);
    if (action) json_text_member(&b, "action", action);
    if (certificate) describe_json(&b, certificate);
    cli_finish_object(&b);
}

/* ---- Text */

static void format_date(const X509 *certificate, char date[CLI_TIME_BYTES]) {
    int64_t end_s = certificate_expires_s(certificate);
    cli_format_time(end_s > 0 ? (uint64_t)end_s * 1000000 : 0, date);
    date[sizeof "2026-12-21" - 1] = '\0';
}

void tls_print_change(const struct tls_issuer *issuer, const char *action, const char *name,
                      const char *ending, X509 *certificate) {
    char path[PATH_MAX], date[CLI_TIME_BYTES];
    snprintf(path, sizeof path, "%s/%s.%s", issuer->dir.path, name, ending);
    if (!issuer->cli) return;
    if (issuer->cli->json) {
        print_json(path, action, certificate);
    } else if (certificate) {
        format_date(certificate, date);
        printf("%-7s  %s, valid until %s\n", action, path, date);
    } else {
        printf("%-7s  %s\n", action, path);
    }
}

static void print_text(const char *path, X509 *certificate) {
    char date[CLI_TIME_BYTES];
    struct certificate_subject subject;
    int64_t left_s = certificate_expires_s(certificate) - now_s();
    certificate_subject(certificate, &subject);
    struct rpc_identity identity;
    rpc_tls_identify(certificate, &identity);
    format_date(certificate, date);
    const char *role = subject.role[0] ? subject.role : "no role";
    struct buffer line = {0};
    if (table_is_open()) {
        terminal_field(&line, path, strlen(path));
        buffer_u8(&line, '\t');
        terminal_field(&line, role, strlen(role));
        buffer_printf(&line, "\t%s\t", date);
    } else {
        buffer_printf(&line, "%-24s  %-9s  until %s  ", path, role, date);
    }
    terminal_field(&line, identity.name, strlen(identity.name));
    for (size_t i = 0; i < subject.n_hosts; i++) {
        if (strcmp(subject.hosts[i], identity.name) == 0) continue;
        buffer_printf(&line, ", ");
        terminal_field(&line, subject.hosts[i], strlen(subject.hosts[i]));
    }
    if (left_s <= 0)
        buffer_printf(&line, "  (has expired)");
    else if (certificate_expires_soon(certificate, now_s()))
        buffer_printf(&line, "  (expires in %" PRId64 " days)", left_s / DAY_S);
    cli_print(&line);
    buffer_free(&line);
}

/* ---- The command */

static replog_status show_file(const struct cli *cli, const char *path, replog_error *err) {
    X509 *certificate;
    replog_status status = certificate_read_file(path, &certificate, err);
    if (status) return status;
    if (cli->json)
        print_json(path, NULL, certificate);
    else
        print_text(path, certificate);
    X509_free(certificate);
    return REPLOG_OK;
}

struct listing {
    const struct cli *cli;
    const char *dir;
    size_t n;
};

static replog_status show_entry(const char *name, void *user, replog_error *err) {
    struct listing *listing = user;
    char path[PATH_MAX];
    listing->n++;
    snprintf(path, sizeof path, "%s/%s.crt", listing->dir, name);
    return show_file(listing->cli, path, err);
}

int tls_show(const struct cli *cli, const char *path) {
    struct listing listing = {.cli = cli, .dir = path};
    struct stat st;
    replog_error err;
    replog_status status;
    table_begin(cli->json, "FILE\tROLE\tUNTIL\tNAMES");
    if (stat(path, &st) || !S_ISDIR(st.st_mode)) {
        status = show_file(cli, path, &err);
    } else {
        status = tls_for_each(path, show_entry, &listing, &err);
        if (!status && !listing.n)
            status = error_set(&err, REPLOG_NOT_FOUND, "%s has no certificates (*.crt)", path);
    }
    return status ? cli_failed(status, err.text) : CLI_DONE;
}
