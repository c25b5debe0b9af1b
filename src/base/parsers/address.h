/* address.h: the text form of network addresses. */
#ifndef BASE_PARSERS_ADDRESS_H
#define BASE_PARSERS_ADDRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "replog/status.h"

enum { ADDRESS_MAX_BYTES = 255 }; /* of HOST:PORT, without a NUL */

struct address {
    const char *host; /* within the parsed text; without brackets and without a NUL */
    size_t host_bytes;
    uint16_t port;
};

/* Parses HOST:PORT or [IPV6]:PORT. Returns false if the text has neither form. Accepts port 0 and
 * any characters in a host name: callers that do not support these must check for them. */
bool address_parse(const char *text, struct address *address);
/* Checks an address that a person has written. INVALID_ARGUMENT: the text quotes the address and
 * names the cause, such as a scheme or port 0. The caller may put a noun before it. */
replog_status address_check(const char *text, size_t size_bytes, replog_error *err);

/* Finds the next entry of a list with commas, and moves *list after it. Skips white space around
 * entries, and empty entries. Returns the size of *entry, which has no NUL; 0 at the end. */
size_t address_list_next(const char **list, const char **entry);
/* Checks a list of addresses, and copies it to `clean` without white space and empty entries.
 * `clean` needs the size of the list, and may be the list itself. INVALID_ARGUMENT: the list is
 * empty, or as in address_check; `clean` is then unchanged. */
replog_status address_list_clean(const char *list, char *clean, replog_error *err);

#endif
