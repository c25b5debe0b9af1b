/* listing.h: searches and sorts rows, and writes some of them as JSON. Each row begins with a
 * struct inventory_row, whose `id`, `name` and `lag` need no field here. */
#ifndef SERVER_INVENTORY_LISTING_H
#define SERVER_INVENTORY_LISTING_H

#include "base/bytes.h"

enum { LISTING_USUAL_ROWS = 10, LISTING_MAX_ROWS = 100 };

/* The parameters of a URL. `get` returns NULL for a missing one. */
struct listing_query {
    const char *(*get)(void *user, const char *name);
    void *user;
};

enum listing_kind {
    LISTING_NUMBER, /* a uint64_t; UINT64_MAX is left out */
    LISTING_SUM,    /* likewise, and `total` has its sum */
    LISTING_RATE,   /* likewise, in thousandths. It is rounded when it is written */
    LISTING_MAX,    /* likewise, with its maximum */
    LISTING_FLAG,   /* a bool */
    LISTING_TEXT,   /* a const char *; NULL is left out */
    LISTING_NAME    /* likewise, and a search looks at it */
};
struct listing_field {
    const char *name;
    enum listing_kind kind;
    size_t offset;
};

struct listing {
    const char *name;
    const struct listing_field *fields; /* the last one has no name */
    const void *rows;
    size_t n, row_bytes;
    uint64_t found_id; /* of a row that matches the search for another reason; 0: none */
};

/* Returns `otherwise` unless the text, which may be NULL, is a number. */
uint64_t listing_number(const char *text, uint64_t otherwise);
/* Returns the row with that id, or else with that name, or NULL. */
const void *listing_find(const struct listing *l, const char *text);
/* Appends the members of a row, without braces. */
void listing_put_row(struct buffer *out, const struct listing *l, const void *row);
/* Appends the list as a member, according to these parameters:
 *   search     a part of a name in any case, an id, or # and a partition.
 *              Exact matches come first, unless NAME.sort is given
 *   NAME.sort  a field, by default `lag`. Texts and plain numbers ascend, and amounts descend
 *   NAME.from  the number of rows to skip; beyond the end, the last rows are returned
 *   limit      the number of rows */
void listing_put(struct buffer *out, const struct listing *l, const struct listing_query *query);

#endif
