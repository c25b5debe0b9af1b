/* request.h: finds single fields in any request of proto/replog.proto, without decoding it. */
#ifndef WIRE_REQUEST_H
#define WIRE_REQUEST_H

#include "base/protobuf.h"

/* Reserved in every request for the id of a log. A server that ignored it would use the wrong
 * log. */
enum { REQUEST_RESERVED_FIELD = 15 };
#define REQUEST_RESERVED_TEXT                                                                      \
    "the request has field 15, which is reserved for the id of a log, and this cluster has only "  \
    "one log: remove the field"

/* Returns true if the message has the field, and sets *field to its last occurrence. Accepts any
 * bytes, and ignores those after a malformed field. */
bool request_find(struct slice message, uint32_t number, struct pb_field *field);
/* Returns true if the message has REQUEST_RESERVED_FIELD, with any type and value. */
bool request_has_reserved(struct slice message);
/* Writes the fields of a request for the method at `path`, such as "change=REMOVE id=3". Accepts
 * any bytes. Omits unknown fields, and those that do not fit. */
void request_describe(const char *path, struct slice message, char *text, size_t size);

#endif
