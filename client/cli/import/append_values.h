/* append_values.h: reads JSON values one at a time, and converts them. YAJL parses them without a
 * tree, so a line needs little more memory than its text. */
#ifndef CLIENT_CLI_IMPORT_APPEND_VALUES_H
#define CLIENT_CLI_IMPORT_APPEND_VALUES_H

#include "base/bytes.h"
#include "replog/status.h"

struct value {
    enum { IS_ABSENT, IS_NULL, IS_FALSE, IS_TRUE, IS_NUMBER, IS_STRING, IS_NESTED } kind;
    struct slice text;   /* as it is in the input */
    struct blob *string; /* the bytes of a string, which a NUL follows; else NULL */
};

/* Receives a member of an object, or an item of an array with an absent name. Both are borrowed. */
typedef replog_status value_visitor(void *user, const struct value *name, const struct value *v);

/* Checks that the text is one object or array, and visits its members up to the first failure.
 * Strings may also have bytes that are not UTF-8, as kcat writes them. */
replog_status value_each(struct slice text, value_visitor *visit, void *user, replog_error *err);
/* Does the same, but refuses such strings. */
replog_status value_each_in_utf8(struct slice text, value_visitor *visit, void *user,
                                 replog_error *err);
/* Returns the first byte of a text after white space, or -1. */
int value_first_byte(struct slice text);

/* Returns true if the value is present, and not null. */
bool value_is_set(const struct value *v);
static inline bool value_is_boolean(const struct value *v) {
    return v->kind == IS_FALSE || v->kind == IS_TRUE;
}
/* Returns the bytes of a string, and an empty slice for other values. */
struct slice value_string(const struct value *v);
/* Returns a string up to its first NUL, and NULL for other values. */
static inline const char *value_chars(const struct value *v) {
    return v->string ? (const char *)v->string->data : NULL;
}
/* Returns a copy of a borrowed value. Free it with blob_unref of its `string`. */
static inline struct value value_keep(const struct value *v) {
    return (struct value){v->kind, v->text, blob_ref(v->string)};
}

enum rounding { ROUND_NEVER, ROUND_DOWN, ROUND_UP };
/* Converts a number, or a string of digits. Returns false for others, and beyond 64 bits. */
bool value_to_integer(const struct value *v, enum rounding rounding, int64_t *number);
/* Replaces the contents of `out` with the bytes of a string or of Node's Buffer. Other values
 * become their JSON text without white space. The caller checks out->failed. */
void value_to_bytes(const struct value *v, struct buffer *out);
/* Does the same for a string of padded base64. Returns false for other values. */
bool value_from_base64(const struct value *v, struct buffer *out);

#endif
