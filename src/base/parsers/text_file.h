/* text_file.h: turns the bytes of a user's text file into UTF-8, with iconv.
 *
 * A byte order mark of UTF-8 or UTF-16 names the encoding. Without one, that of the format holds.
 * Nothing is guessed, and UTF-8 is passed on unchecked. The text has no marks, also not at the
 * beginning of later lines, where joined files have them. */
#ifndef BASE_PARSERS_TEXT_FILE_H
#define BASE_PARSERS_TEXT_FILE_H

#include <iconv.h>

#include "base/bytes.h"
#include "replog/status.h"

/* Begins as zeros, except for `encoding`. */
struct text_decoder {
    const char *encoding; /* of the format, as iconv names it; NULL: UTF-8 */
    bool has_begun, converts, in_line;
    iconv_t converter;
    struct buffer rest; /* the first bytes, or a part of a character */
    size_t mark_bytes;  /* the text so far ends with this part of a mark */
};

/* Appends the text of the next bytes to *text. INVALID_ARGUMENT: a character is malformed; *text
 * then has everything before it. After an error, only text_decoder_free may be called. */
replog_status text_decode(struct text_decoder *d, struct slice bytes, bool is_last,
                          struct buffer *text, replog_error *err);
void text_decoder_free(struct text_decoder *d);
/* Does the same for a whole file. On success, a NUL follows the text, but is not counted. */
replog_status text_decode_all(const char *encoding, struct slice bytes, struct buffer *text,
                              replog_error *err);

#endif
