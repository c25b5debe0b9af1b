/* json_bytes.h: writes bytes that may be no text into JSON. Unlike json.h, it needs OpenSSL. */
#ifndef CLIENT_CLI_COMMON_JSON_BYTES_H
#define CLIENT_CLI_COMMON_JSON_BYTES_H

#include "base/json.h"

/* Writes the bytes in base64 (RFC 4648, padded), with quotes. They are fewer than 1 GiB. */
void json_base64(struct buffer *b, const void *data, size_t size_bytes);
/* Writes "name":"..." if the bytes are UTF-8, otherwise "name_b64":"..." in base64. */
void json_bytes_member(struct buffer *b, const char *name, const char *name_b64, const void *data,
                       size_t size_bytes);

#endif
