/* request.h: finds single fields in any request of proto/replog.proto, without decoding it. */
#ifndef WIRE_REQUEST_H
#define WIRE_REQUEST_H

#include <protobuf-c/protobuf-c.h>

#include "base/protobuf.h"
#include "replog/status.h"

/* The name of a log. Only the service Logs takes it. */
enum { REQUEST_RESERVED_FIELD = 15 };
#define REQUEST_RESERVED_TEXT                                                                      \
    "the request has field 15, which is reserved for the name of a log: remove the field, or call the service replog.v1.Logs"
/* The same holds for shared consumers and jobs. */
#define REQUEST_JOBS_TEXT "shared consumers and jobs need the service replog.v1.Logs"

/* Returns true if the message has the field, and sets *field to its last occurrence. Accepts any
 * bytes, and ignores those after a malformed field. */
bool request_find(struct slice message, uint32_t number, struct pb_field *field);
/* Returns true if the message has REQUEST_RESERVED_FIELD, with any type and value. */
bool request_has_reserved(struct slice message);
/* Returns the name of the log in a request that was checked. It is empty for the default log. */
struct slice request_log(const uint8_t *bytes, size_t size_bytes);
/* Adds the name of a log to a request. Omits an empty one. */
void request_encode_log(struct buffer *out, struct slice log);
/* Returns the type of the request of the method at `path`; NULL: it is none of
 * proto/replog.proto. */
const ProtobufCMessageDescriptor *request_type(const char *path);
/* Checks a request for the service Logs, and sets *log to its name, which may have
 * TOPICS_ALL_SUFFIX. INVALID_ARGUMENT: it is malformed, has an unknown field at any depth, or an
 * invalid name, or two names. A later version may give such a field a meaning that must not be
 * ignored. */
replog_status request_check(const ProtobufCMessageDescriptor *type, struct slice message,
                            struct slice *log, replog_error *err);
/* Writes the fields of a request for the method at `path`, such as "change=REMOVE id=3". Accepts
 * any bytes. Omits unknown fields, and those that do not fit. */
void request_describe(const char *path, struct slice message, char *text, size_t size);

#endif
