/* json.h: writes JSON into a buffer, fast enough for every record of a read. */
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
/* Writes the name of a member and a colon, after a comma unless it is the first one. */
void json_member(struct buffer *b, const char *name);
/* Writes a member with its value. */
void json_text_member(struct buffer *b, const char *name, const char *text);
void json_number_member(struct buffer *b, const char *name, uint64_t value);
/* Writes a member with a number, or with null if that is unknown. */
void json_optional_member(struct buffer *b, const char *name, bool is_known, uint64_t value);

#endif
