#include "client/cli/tls/tls_members.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/parsers/address.h"
#include "base/error.h"

enum { LABEL_BYTES = 63, ITEM_BYTES = CERTIFICATE_HOST_BYTES + sizeof "[]:65535" };

/* Writes the usual form of an IP address. Returns false if it is none. */
static bool parse_ip(int family, const char *text, char host[CERTIFICATE_HOST_BYTES]) {
    struct in6_addr ip;
    return inet_pton(family, text, &ip) == 1 &&
           inet_ntop(family, &ip, host, CERTIFICATE_HOST_BYTES) != NULL;
}

/* Converts a host name to lower case. Returns false if it is malformed. */
static bool parse_name(char *host) {
    size_t label_bytes = 0;
    bool is_number = true; /* a last label of digits is a mistyped IP address */
    for (char *c = host;; c++) {
        if (*c == '.' || !*c) {
            if (!label_bytes || label_bytes > LABEL_BYTES || c[-1] == '-') return false;
            if (!*c) return !is_number;
            label_bytes = 0;
            is_number = true;
            continue;
        }
        bool is_letter = isalpha((unsigned char)*c) || *c == '_' || (*c == '-' && label_bytes);
        if (!is_letter && !isdigit((unsigned char)*c)) return false;
        if (is_letter) is_number = false;
        *c = (char)tolower((unsigned char)*c);
        label_bytes++;
    }
}

static bool parse_host(const char *text, size_t text_bytes, char host[CERTIFICATE_HOST_BYTES]) {
    char item[ITEM_BYTES];
    struct address address = {.host = item, .host_bytes = text_bytes};
    if (text_bytes >= sizeof item) return false;
    snprintf(item, sizeof item, "%.*s", (int)text_bytes, text);
    if (parse_ip(AF_INET6, item, host)) return true;
    bool has_brackets = item[0] == '[';
    if (has_brackets && item[text_bytes - 1] == ']') {
        address.host++;
        address.host_bytes -= 2;
    } else if (strchr(item, ':') && !address_parse(item, &address)) {
        return false;
    }
    if (address.host_bytes >= CERTIFICATE_HOST_BYTES) return false;
    item[address.host - item + (ptrdiff_t)address.host_bytes] = '\0';
    if (has_brackets) return parse_ip(AF_INET6, address.host, host);
    if (parse_ip(AF_INET, address.host, host)) return true;
    snprintf(host, CERTIFICATE_HOST_BYTES, "%s", address.host);
    return parse_name(host);
}

/* Parses the names of one member. */
static replog_status parse_member(const char *text, size_t text_bytes,
                                  struct certificate_subject *member, replog_error *err) {
    static const char *const local[] = {"localhost", "127.0.0.1", "::1"};
    const char *end = text + text_bytes;
    bool has_space = true;
    *member = (struct certificate_subject){.role = "member"};
    for (const char *at = text; at <= end;) {
        char host[CERTIFICATE_HOST_BYTES];
        const char *slash = memchr(at, '/', (size_t)(end - at));
        size_t n = (size_t)((slash ? slash : end) - at);
        if (!parse_host(at, n, host))
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "'%.*s' in --members is neither a host name nor an IP address", (int)n,
                             at);
        has_space = has_space && certificate_add_host(member, host);
        at += n + 1;
    }
    for (size_t i = 0; i < sizeof local / sizeof local[0]; i++)
        has_space = has_space && certificate_add_host(member, local[i]);
    if (!has_space)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "member %s has too many names, limit %zu",
                         member->hosts[0], CERTIFICATE_MAX_HOSTS - sizeof local / sizeof local[0]);
    if (strlen(member->hosts[0]) >= sizeof member->name)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the first name of a member has more than 64 characters: put a shorter "
                         "one before '%s', as in db1/%s",
                         member->hosts[0], member->hosts[0]);
    memcpy(member->name, member->hosts[0], strlen(member->hosts[0]) + 1);
    return REPLOG_OK;
}

replog_status tls_parse_members(const char *text, struct certificate_subject members[],
                                size_t *n_members, replog_error *err) {
    *n_members = 0;
    for (const char *at = text;; at++) {
        if (*n_members == TLS_MAX_MEMBERS)
            return error_set(err, REPLOG_INVALID_ARGUMENT, "--members has more than %d members",
                             TLS_MAX_MEMBERS);
        struct certificate_subject *member = &members[*n_members];
        size_t n = strcspn(at, ",");
        replog_status status = parse_member(at, n, member, err);
        if (status) return status;
        if (tls_is_reserved(member->name))
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "%s.crt is the name of another file: use a longer name for host '%s'",
                             member->name, member->name);
        for (size_t i = 0; i < *n_members; i++)
            if (strcmp(members[i].name, member->name) == 0)
                return error_set(err, REPLOG_INVALID_ARGUMENT, "--members has '%s' twice",
                                 member->name);
        ++*n_members;
        at += n;
        if (!*at) return REPLOG_OK;
    }
}

bool tls_is_name(const char *name) {
    size_t n = strlen(name);
    for (size_t i = 0; i < n; i++)
        if (!isalnum((unsigned char)name[i]) && (i == 0 || !strchr("-_.", name[i]))) return false;
    return n > 0 && n < CERTIFICATE_NAME_BYTES;
}

bool tls_is_reserved(const char *name) {
    return strcmp(name, "ca") == 0 || strcmp(name, "client") == 0;
}

void tls_file_name(const struct certificate_subject *subject, char name[CERTIFICATE_NAME_BYTES]) {
    size_t n = 0;
    if (subject->name[0] == ':') name[n++] = '0';
    for (const char *c = subject->name; *c && n + 1 < CERTIFICATE_NAME_BYTES; c++)
        name[n++] = *c == ':' ? '-' : *c;
    name[n] = '\0';
}
