/* properties.h: reads the properties of a Kafka client in Java's format. Safe for any bytes. */
#ifndef CLIENT_KAFKA_IMPORT_NET_PROPERTIES_H
#define CLIENT_KAFKA_IMPORT_NET_PROPERTIES_H

#include "base/bytes.h"
#include "replog/status.h"

/* Begins as zeros. */
struct properties {
    struct property {
        char *name, *value;
        size_t line; /* where it begins, from 1 */
        bool is_taken;
    } * items;
    size_t n, capacity;
};
void properties_free(struct properties *all);

/* Fills an empty buffer with a file of properties, or one that they name. Fails with
 * INVALID_ARGUMENT. */
replog_status properties_read_file(const char *path, struct buffer *content, replog_error *err);
/* Adds the entries of a file. As in Kafka's tools it is Latin-1, unless it has a byte order mark.
 * INVALID_ARGUMENT: the characters of an entry are malformed or ambiguous. Errors quote nothing of
 * the file. After one, only properties_free may be called. */
replog_status properties_parse(struct properties *all, struct slice file, replog_error *err);
/* Returns the last value with this name, or NULL. Sets is_taken in all entries with that name. */
const char *properties_take(struct properties *all, const char *name);
/* Does the same, but returns NULL for an empty value, too, which templates leave behind. */
const char *properties_take_value(struct properties *all, const char *name);

/* Returns true if an entry looks like a setting. Others may be pieces of a password or a key, from
 * a line that has lost its continuation. */
bool properties_may_show_name(const struct property *p);

/* Appends the value of an option in a sasl.jaas.config, with a NUL. Returns false if it has
 * none. */
bool properties_jaas_option(const char *jaas, const char *name, struct buffer *value);
/* Appends a text in PEM's form, with a NUL. It may have lost its line breaks, which Java
 * accepts. */
void properties_mend_pem(const char *text, struct buffer *pem);

#endif
