#include "record/listeners.h"

#include <stdio.h>
#include <string.h>

#include "base/error.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-_"

static replog_status parse_entry(const char *entry, size_t size_bytes, struct named_address *out,
                                 replog_error *err) {
    const char *sign = memchr(entry, '=', size_bytes), *address = entry, *end = entry + size_bytes;
    if (sign) {
        size_t n = strspn(entry, NAME_CHARACTERS);
        if (n == 0 || n > LISTENER_MAX_NAME_BYTES || entry + n + strspn(entry + n, " \t") != sign)
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "a listener's name has 1 to %d of a-z, 0-9, - and _, unlike \"%.*s\"",
                             LISTENER_MAX_NAME_BYTES, (int)(sign - entry), entry);
        memcpy(out->name, entry, n);
        for (address = sign + 1; address < end && strchr(" \t", *address);) address++;
    }
    if (end - address > ADDRESS_MAX_BYTES)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "an address has %td bytes, limit %d",
                         end - address, ADDRESS_MAX_BYTES);
    memcpy(out->address, address, (size_t)(end - address));
    return REPLOG_OK;
}

replog_status listeners_add(struct listeners *all, const char *list, replog_error *err) {
    const char *entry;
    for (size_t n; (n = address_list_next(&list, &entry));) {
        struct named_address next = {0};
        if (parse_entry(entry, n, &next, err)) return REPLOG_INVALID_ARGUMENT;
        if (listeners_find(all, next.name))
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "\"%.80s\" needs a name of its own: write HOST:PORT, NAME=HOST:PORT",
                             next.address);
        if (all->n == LISTENERS_MAX)
            return error_set(err, REPLOG_INVALID_ARGUMENT, "a member has at most %d listeners",
                             LISTENERS_MAX);
        all->items[all->n++] = next;
    }
    return REPLOG_OK;
}

const char *listeners_find(const struct listeners *all, const char *name) {
    for (size_t i = 0; i < all->n; i++)
        if (strcmp(all->items[i].name, name) == 0) return all->items[i].address;
    return NULL;
}

void listeners_print_named(const struct listeners *all, char list[LISTENERS_TEXT_BYTES]) {
    size_t n = 0;
    list[0] = '\0';
    for (const struct named_address *a = all->items; a < all->items + all->n; a++)
        if (a->name[0])
            n += (size_t)snprintf(list + n, LISTENERS_TEXT_BYTES - n, "%s%s=%s", n ? "," : "",
                                  a->name, a->address);
}
