/* s3_keys.h: a set of credentials, and the replies that carry one. No error text contains any part
 * of them. Safe for any input. */
#ifndef SERVER_OBJECTS_S3_KEYS_H
#define SERVER_OBJECTS_S3_KEYS_H

#include "base/bytes.h"
#include "replog/status.h"

enum { S3_TOKEN_BYTES = 16384 };

struct s3_keys {
    char id[256], secret[256], token[S3_TOKEN_BYTES]; /* the token may be empty */
    uint64_t expiry_ms;                               /* since 1970; 0: none */
};

/* Copies the values. The token may be NULL. Fails if one cannot be part of a header. */
replog_status s3_keys_set(struct s3_keys *keys, const char *id, const char *secret,
                          const char *token, replog_error *err);
/* Reads the reply of a container endpoint, a metadata service or a credential_process. */
replog_status s3_keys_from_json(struct slice reply, struct s3_keys *keys, replog_error *err);
/* Reads the reply of STS. */
replog_status s3_keys_from_xml(struct slice reply, struct s3_keys *keys, replog_error *err);

#endif
