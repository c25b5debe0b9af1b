/* visible.h: writes characters that would control a terminal as text. These are C0, DEL, C1, line
 * separators, the controls of the direction of text, and bytes that are not UTF-8. They become \t,
 * \n, \r, \xNN or \uNNNN. Valid JSON without line breaks stays valid. Thread-safe. */
#ifndef BASE_VISIBLE_H
#define BASE_VISIBLE_H

#include <stddef.h>

enum { VISIBLE_CHAR_BYTES = 8 };
/* Writes the first character of `left` > 0 bytes as a string. Returns its size in `data`. */
size_t visible_char(const void *data, size_t left, char text[VISIBLE_CHAR_BYTES]);
/* Writes a string, or as many of its characters as fit. size_bytes is at least 1. */
void visible_copy(char *to, size_t size_bytes, const char *from);

#endif
