/* append_json.h: parses one line of `replog append --format json`. */
#ifndef CLIENT_CLI_DATA_APPEND_JSON_H
#define CLIENT_CLI_DATA_APPEND_JSON_H

#include "base/bytes.h"
#include "replog/client.h"

enum append_line_kind {
    APPEND_LINE_EMPTY,
    APPEND_LINE_PUT,
    APPEND_LINE_DELETE,
    APPEND_LINE_MARKER,    /* a control record */
    APPEND_LINE_SCAN_PAIR, /* a PUT from `replog scan` */
    APPEND_LINE_SCAN_END
};

/* Begins as all zero, and can be reused. The owner frees both buffers. */
struct append_line {
    enum append_line_kind kind;
    bool has_ends_batch, ends_batch;
    struct buffer key, value;
    char log[REPLOG_MAX_NAME_BYTES + 1]; /* the field "log"; empty if it is absent or too long */
};

/* Parses a line without its line end. INVALID_ARGUMENT: the text names the wrong part. */
replog_status append_json_parse(struct slice text, struct append_line *line, replog_error *err);
/* Returns the operation that replog_op_name calls `name`, or 0. */
int append_op_named(struct slice name);

#endif
