/* s3_credentials.h: keeps temporary credentials, and renews them before they expire. One caller
 * fetches them. The others wait only if there are no valid ones. Thread-safe. */
#ifndef SERVER_OBJECTS_S3_CREDENTIALS_H
#define SERVER_OBJECTS_S3_CREDENTIALS_H

#include <stdatomic.h>

#include "base/thread.h"
#include "server/objects/s3_settings.h"

struct s3_credentials {
    struct mutex lock; /* guards the rest */
    struct cond fetched;
    bool is_fetching;
    uint64_t source_hash; /* of the settings that the rest belongs to */
    struct s3_keys keys;  /* without an id: none */
    uint64_t renew_ms;    /* since 1970, like their expiry */
    uint64_t rest_ms;     /* no fetch begins before this monotonic time */
    replog_error result;  /* of the last fetch */
};

void s3_credentials_init(struct s3_credentials *c);
void s3_credentials_destroy(struct s3_credentials *c);
/* Copies the current keys for these settings. Fails with UNAVAILABLE. */
replog_status s3_credentials_get(struct s3_credentials *c, const struct s3_settings *settings,
                                 const atomic_bool *is_stopping, struct s3_keys *keys,
                                 replog_error *err);
/* Causes an early renewal, after the service has rejected the keys. */
void s3_credentials_doubt(struct s3_credentials *c);

#endif
