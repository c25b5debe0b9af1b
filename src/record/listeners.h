/* listeners.h: a member's addresses for Kafka's clients, as settings and hellos list them:
 * "HOST:PORT, NAME=HOST:PORT, ...". Members match their listeners by name. The main listener has
 * the empty name. */
#ifndef RECORD_LISTENERS_H
#define RECORD_LISTENERS_H

#include "base/parsers/address.h"

enum {
    LISTENERS_MAX = 4,
    LISTENER_MAX_NAME_BYTES = 15,
    LISTENERS_TEXT_BYTES = LISTENERS_MAX * (LISTENER_MAX_NAME_BYTES + ADDRESS_MAX_BYTES + 3)
};

struct listeners {
    struct named_address {
        char name[LISTENER_MAX_NAME_BYTES + 1], address[ADDRESS_MAX_BYTES + 1];
    } items[LISTENERS_MAX];
    size_t n;
};

/* Adds the entries of a list, without checking the form of their addresses. INVALID_ARGUMENT: a
 * name is invalid or repeated, or a limit is exceeded; the earlier entries were added. */
replog_status listeners_add(struct listeners *all, const char *list, replog_error *err);
/* Returns the address of the listener with that name, or NULL. */
const char *listeners_find(const struct listeners *all, const char *name);
/* Writes the list of the listeners that have names. */
void listeners_print_named(const struct listeners *all, char list[LISTENERS_TEXT_BYTES]);

#endif
