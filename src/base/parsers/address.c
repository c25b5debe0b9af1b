#include "base/parsers/address.h"

#include <string.h>

#include "base/error.h"

#define SPACE " \t\r\n"

static bool parse_port(const char *text, uint16_t *port) {
    uint32_t value = 0;
    if (!*text) return false;
    for (; *text; text++) {
        if (*text < '0' || *text > '9') return false;
        value = value * 10 + (uint32_t)(*text - '0');
        if (value > UINT16_MAX) return false;
    }
    *port = (uint16_t)value;
    return true;
}

bool address_parse(const char *text, struct address *address) {
    const char *colon = strrchr(text, ':');
    if (!colon || colon == text) return false;
    address->host = text;
    address->host_bytes = (size_t)(colon - text);
    if (text[0] == '[') {
        if (address->host_bytes < 4 || colon[-1] != ']') return false; /* shortest: [::] */
        address->host++;
        address->host_bytes -= 2;
    } else if (memchr(text, ':', address->host_bytes)) {
        return false; /* an IPv6 address without brackets: its end is ambiguous */
    }
    return parse_port(colon + 1, &address->port);
}

/* Returns the reason for which a text is no address to connect to, or NULL. */
static const char *flaw_of(const char *text) {
    struct address a;
    const char *colon = strrchr(text, ':'), *bracket = strrchr(text, ']');
    if (strstr(text, "://")) return "has a scheme: write only HOST:PORT";
    for (const char *at = text; *at; at++) {
        if ((unsigned char)*at <= ' ' || *at == ',' || *at == ';')
            return "has a space or a separator in it: write HOST:PORT, with commas between several";
    }
    if (text[0] != '[' && colon != strchr(text, ':'))
        return "has several colons: an IPv6 address needs brackets, as in [::1]:7401";
    if (!colon || !colon[1] || (bracket && bracket > colon)) return "has no port: write HOST:PORT";
    if (!parse_port(colon + 1, &a.port) || a.port == 0)
        return "has a wrong port: write HOST:PORT, with a number from 1 to 65535";
    return address_parse(text, &a) ? NULL : "has no valid host: write HOST:PORT or [IPV6]:PORT";
}

replog_status address_check(const char *text, size_t size_bytes, replog_error *err) {
    char copy[ADDRESS_MAX_BYTES + 1];
    if (size_bytes > ADDRESS_MAX_BYTES)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "address has %zu bytes, limit %d",
                         size_bytes, ADDRESS_MAX_BYTES);
    memcpy(copy, text, size_bytes);
    copy[size_bytes] = '\0';
    const char *flaw = flaw_of(copy), *host = strrchr(copy, '@');
    if (host) /* a password may precede it */
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"...%s\" has a user name: write only HOST:PORT", host);
    return flaw ? error_set(err, REPLOG_INVALID_ARGUMENT, "\"%s\" %s", copy, flaw) : REPLOG_OK;
}

size_t address_list_next(const char **list, const char **entry) {
    *entry = *list + strspn(*list, SPACE ",");
    size_t size_bytes = strcspn(*entry, ",");
    *list = *entry + size_bytes;
    while (size_bytes && strchr(SPACE, (*entry)[size_bytes - 1])) size_bytes--;
    return size_bytes;
}

replog_status address_list_clean(const char *list, char *clean, replog_error *err) {
    const char *rest = list, *entry;
    size_t n, used = 0;
    while ((n = address_list_next(&rest, &entry)))
        if (address_check(entry, n, err)) return REPLOG_INVALID_ARGUMENT;
    while ((n = address_list_next(&list, &entry))) {
        if (used) clean[used++] = ',';
        memmove(clean + used, entry, n);
        used += n;
    }
    if (!used)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "list is empty: give HOST:PORT, or several separated by commas");
    clean[used] = '\0';
    return REPLOG_OK;
}
