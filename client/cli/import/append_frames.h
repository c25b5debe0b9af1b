/* append_frames.h: finds the records in JSON input that has arrays, or objects of several lines.
 * It checks no syntax, and the record after a malformed line is found again. */
#ifndef CLIENT_CLI_IMPORT_APPEND_FRAMES_H
#define CLIENT_CLI_IMPORT_APPEND_FRAMES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Begins as all zero. */
struct frames {
    enum { FRAMES_OUTSIDE, FRAMES_REST_OF_LINE, FRAMES_ARRAY_BEGIN, FRAMES_ARRAY } place;
    size_t depth; /* 0: between records. Otherwise a line end does not end the record */
    size_t indent, record_indent; /* of this line, and of the first line of the record */
    bool in_string, is_escaped;
    bool has_text, has_record_end; /* this line has more than its indent; a record ends in it */
    bool has_junk;                 /* this line has an item of an array that is no object */
};

enum frame_step {
    FRAME_TEXT,
    FRAME_PUNCTUATION, /* a bracket or comma of an array of records */
    FRAME_LINE_END,
    FRAME_NEXT_ITEM, /* the byte begins a further record in the same line */
    FRAME_RESTART    /* the byte begins a record, and the one in the lines before is cut off */
};

/* Returns the role of the next byte of the input. */
enum frame_step frames_step(struct frames *s, uint8_t byte);
/* Does the steps for the bytes from `at` to before `end`, as long as they lie within the present
 * string. Returns the place of the next one. */
size_t frames_pass_string(struct frames *s, const uint8_t *bytes, size_t at, size_t end);
bool frames_in_array(const struct frames *s);

#endif
