/* json.h: writes JSON into a buffer, fast enough for every record of a read.
 *
 * Each function with a `name` writes a member of the open object, after a comma if it needs one.
 * With the name NULL, it writes an element of the open array, or a value that begins a line or
 * follows "NAME=". */
#ifndef BASE_JSON_H
#define BASE_JSON_H

#include "base/bytes.h"

/* Returns the size of the first character of `left` > 0 bytes, or 0 if it is not valid UTF-8. */
size_t json_char_bytes(const void *data, size_t left);
/* Returns true if the bytes are valid UTF-8. */
bool json_is_utf8(const void *data, size_t size_bytes);
/* Writes a string with its quotes. The bytes must be UTF-8. */
void json_quoted(struct buffer *b, const void *data, size_t size_bytes);
/* Writes any text as a string. Bytes that are not UTF-8 become '?'. */
void json_text(struct buffer *b, const char *text);
void json_number(struct buffer *b, uint64_t value);
/* Begins a member. The caller writes its value. */
void json_member(struct buffer *b, const char *name);

void json_open_object(struct buffer *b, const char *name);
void json_close_object(struct buffer *b);
void json_open_array(struct buffer *b, const char *name);
void json_close_array(struct buffer *b);

void json_text_member(struct buffer *b, const char *name, const char *text);
void json_number_member(struct buffer *b, const char *name, uint64_t value);
void json_bool_member(struct buffer *b, const char *name, bool value);
void json_null_member(struct buffer *b, const char *name);
/* Writes a number, or null if that is unknown. */
void json_optional_member(struct buffer *b, const char *name, bool is_known, uint64_t value);
/* Writes an array of numbers. */
void json_numbers_member(struct buffer *b, const char *name, const uint64_t *values, size_t n);

/* ---- Several members in one call: json_members(b, JSON_ID("id", id), JSON_BOOL("ok", true)) */

struct json_field {
    const char *name;
    enum {
        JSON_AS_NUMBER,
        JSON_AS_SIGNED,
        JSON_AS_DECIMAL, /* with `digits` after the point */
        JSON_AS_ID,      /* a string of 16 hexadecimal digits */
        JSON_AS_BOOL,
        JSON_AS_TEXT, /* as json_text writes it */
        JSON_AS_UTF8  /* an empty string if the text is not UTF-8 */
    } type;
    int digits;
    union {
        uint64_t number;
        int64_t integer;
        double decimal;
        const char *text;
    };
};
#define JSON_FIELD(...)              ((struct json_field){__VA_ARGS__})
#define JSON_NUMBER(name, value)     JSON_FIELD(name, JSON_AS_NUMBER, .number = (value))
#define JSON_SIGNED(name, value)     JSON_FIELD(name, JSON_AS_SIGNED, .integer = (value))
#define JSON_DECIMAL(name, value, n) JSON_FIELD(name, JSON_AS_DECIMAL, n, .decimal = (value))
#define JSON_ID(name, value)         JSON_FIELD(name, JSON_AS_ID, .number = (value))
#define JSON_BOOL(name, value)       JSON_FIELD(name, JSON_AS_BOOL, .number = (value))
#define JSON_TEXT(name, value)       JSON_FIELD(name, JSON_AS_TEXT, .text = (value))
#define JSON_UTF8(name, value)       JSON_FIELD(name, JSON_AS_UTF8, .text = (value))
#define JSON_FIELDS(...)             ((const struct json_field[]){__VA_ARGS__, {0}})

/* Writes fields up to one without a name. */
void json_fields(struct buffer *b, const struct json_field *fields);
/* Does the same within a new object. */
void json_fields_object(struct buffer *b, const char *name, const struct json_field *fields);
#define json_members(b, ...)         json_fields(b, JSON_FIELDS(__VA_ARGS__))
#define json_object_of(b, name, ...) json_fields_object(b, name, JSON_FIELDS(__VA_ARGS__))

#endif
