/* properties.h: reads the properties of a Kafka client in Java's format. Safe for any bytes. */
#ifndef CLIENT_IMPORT_PROPERTIES_H
#define CLIENT_IMPORT_PROPERTIES_H

#include "base/bytes.h"
#include "replog/status.h"

/* Begins as zeros. */
struct properties {
    struct property {
        char *name, *value;
        bool is_taken;
    } * items;
    size_t n, capacity;
};
void properties_free(struct properties *all);

/* Adds the entries of a text. Returns false if out of memory. */
bool properties_parse(struct properties *all, struct slice text);
/* Returns the last value with this name, or NULL. Sets is_taken in all entries with that name. */
const char *properties_take(struct properties *all, const char *name);

/* Appends the value of an option in a sasl.jaas.config, with a NUL. Returns false if it has none. */
bool properties_jaas_option(const char *jaas, const char *name, struct buffer *value);
/* Appends a text in PEM's form, with a NUL. It may have lost its line breaks, which Java accepts. */
void properties_mend_pem(const char *text, struct buffer *pem);

#endif
