#include "base/visible.h"

#include <stdio.h>
#include <string.h>

#include "base/json.h"

static bool is_control(unsigned c) {
    return c < 0x20 || (c >= 0x7f && c < 0xa0) || c == 0x61c || c == 0x200e || c == 0x200f ||
           (c >= 0x2028 && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069);
}

size_t visible_char(const void *data, size_t left, char text[VISIBLE_CHAR_BYTES]) {
    const uint8_t *p = data;
    size_t n = json_char_bytes(p, left);
    unsigned c = n < 2 ? p[0] : p[0] & (0x7fu >> n);
    for (size_t i = 1; i < n; i++) c = c << 6 | (p[i] & 0x3fu);
    if (n > 0 && !is_control(c)) {
        memcpy(text, p, n);
        text[n] = '\0';
    } else if (c == '\t' || c == '\n' || c == '\r') {
        memcpy(text, c == '\t' ? "\\t" : c == '\n' ? "\\n" : "\\r", 3);
    } else {
        (void)snprintf(text, VISIBLE_CHAR_BYTES, n < 2 ? "\\x%02x" : "\\u%04x", c & 0xffffu);
    }
    return n ? n : 1;
}

void visible_copy(char *to, size_t size_bytes, const char *from) {
    const char *end = from + strlen(from);
    size_t at = 0;
    while (from < end) {
        char text[VISIBLE_CHAR_BYTES];
        from += visible_char(from, (size_t)(end - from), text);
        size_t n = strlen(text);
        if (at + n >= size_bytes) break;
        memcpy(to + at, text, n);
        at += n;
    }
    to[at] = '\0';
}
