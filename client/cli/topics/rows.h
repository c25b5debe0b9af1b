/* rows.h: prints the same fields as JSON, as lines with tabs, or as tables on a terminal. main
 * reports an error of the output. */
#ifndef CLIENT_CLI_TOPICS_ROWS_H
#define CLIENT_CLI_TOPICS_ROWS_H

#include "client/cli/common/cli.h"

/* Set is_json, and leave the rest zero. */
struct rows {
    bool is_json;
    const char *label; /* of the present list; NULL: there is none yet */
    bool is_nested;    /* the rows form an array in the JSON object of the first row */
    bool is_open;      /* the present row has a field */
    struct buffer line;
};
/* Begins a list. In a pipe, its lines begin with `label`, which may be empty. For `titles`, see
 * table_begin. */
void rows_list(struct rows *r, const char *label, const char *titles);
/* Does the same for the details of the first row, in place of its rows_end. In JSON, they are
 * its member `name`. */
void rows_details(struct rows *r, const char *name, const char *label, const char *titles);
void rows_end(struct rows *r);
/* Ends all lists, and frees the memory. */
void rows_close(struct rows *r);

/* Each of these adds a field to the present row. */
void rows_bytes(struct rows *r, const char *name, struct slice text);
void rows_text(struct rows *r, const char *name, const char *text);
void rows_number(struct rows *r, const char *name, int64_t value);
/* Adds null or "-" for a negative value. A terminal shows sizes and durations with a unit. */
void rows_quantity(struct rows *r, const char *name, int64_t value, enum quantity_unit unit);

#endif
