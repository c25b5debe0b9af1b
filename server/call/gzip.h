/* gzip.h: compressed requests. Clients in other languages compress them without asking what a
 * server supports. */
#ifndef SERVER_CALL_GZIP_H
#define SERVER_CALL_GZIP_H

#include "base/bytes.h"
#include "replog/status.h"

/* Decompresses a message, for rpc_server_options.inflate. Thread-safe. */
replog_status gzip_inflate(const uint8_t *data, size_t size_bytes, size_t limit_bytes,
                           struct buffer *out);

#endif
