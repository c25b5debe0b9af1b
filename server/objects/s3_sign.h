/* s3_sign.h: version 4 of the signatures of AWS. Thread-safe. */
#ifndef SERVER_OBJECTS_S3_SIGN_H
#define SERVER_OBJECTS_S3_SIGN_H

#include <time.h>

#include "server/objects/s3_keys.h"

struct s3_signer {
    const struct s3_keys *keys;
    const char *region, *service;
    time_t now_s;
};

/* Appends the text, with %XX for each byte but letters, digits, "-._~" and those in `kept`. */
void s3_escape(struct buffer *out, const char *text, const char *kept);

/* Adds the headers that sign a request. `headers` has strings "name:value", each with its NUL.
 * Those that it already has are signed, too: their names must be in lower case, in order, and
 * precede "host". Returns false if the URL is malformed, or memory is lacking. */
bool s3_sign(const struct s3_signer *signer, const char *method, const char *url,
             struct slice content, struct buffer *headers);

#endif
