/* record_extras.h: the inside of a replog_extras. Those of a reader or a worker only point into a
 * reply. Those of the application are encoded by each setter, so a record merely copies bytes. */
#ifndef CLIENT_LIB_CALLS_RECORD_EXTRAS_H
#define CLIENT_LIB_CALLS_RECORD_EXTRAS_H

#include "replog/records.h"
#include "wire/read.h"
#include "wire/write_record.h"

struct extras_draft {
    struct extras fields; /* points into `headers` */
    struct route route;   /* points into `log` */
    char log[REPLOG_MAX_NAME_BYTES + 1];
    struct buffer headers;
    size_t n_headers;
    struct buffer encoded; /* fields of a WriteRecord: first the headers, then the others */
    size_t encoded_headers_bytes;
};

struct replog_extras {
    struct extras_draft *draft;   /* NULL: they were received */
    struct read_details received; /* only without a draft */
};

/* Removes the event time from extras of the application. */
void client_extras_clear_time(replog_extras *x);

/* The next three accept NULL. */

/* Returns the fields. Of the headers, only the size may be used. */
struct extras client_extras_fields(const replog_extras *x);
/* Returns the route; NULL: the record enters the log of its append at once. */
const struct route *client_extras_route(const replog_extras *x);
/* Returns true if no field is set. */
static inline bool client_extras_are_empty(const replog_extras *x) {
    return !x || (x->draft ? !x->draft->encoded.size_bytes : !x->received.flags);
}

#endif
