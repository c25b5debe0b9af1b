/* append_utf16.h: converts a stream of UTF-16 to UTF-8. */
#ifndef CLIENT_CLI_IMPORT_APPEND_UTF16_H
#define CLIENT_CLI_IMPORT_APPEND_UTF16_H

#include "base/bytes.h"

/* Begins as zero, except for the byte order. */
struct utf16 {
    bool is_big_endian;
    uint8_t bytes[4]; /* of an incomplete character */
    size_t n_bytes;
};

/* Appends the complete characters to `out`. Returns false at a lone surrogate, and at a NUL, which
 * indicates UTF-32 or binary data. */
bool utf16_convert(struct utf16 *u, struct slice bytes, struct buffer *out);

#endif
