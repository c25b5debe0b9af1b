/* extras_json.h: writes the extras of a record as JSON, which `replog append` can import. */
#ifndef CLIENT_CLI_COMMON_EXTRAS_JSON_H
#define CLIENT_CLI_COMMON_EXTRAS_JSON_H

#include "base/bytes.h"
#include "replog/records.h"

/* Writes an array of headers. Without `all_base64`, only values that are not UTF-8 are encoded. */
void extras_json_headers(struct buffer *b, const char *name, const replog_extras *extras,
                         bool all_base64);
/* Writes a member of an object for each field that is present. */
void extras_json_members(struct buffer *b, const replog_extras *extras);

#endif
