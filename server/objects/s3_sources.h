/* s3_sources.h: fetches credentials from STS, a container endpoint, the metadata service of an
 * instance, or a process. Thread-safe. */
#ifndef SERVER_OBJECTS_S3_SOURCES_H
#define SERVER_OBJECTS_S3_SOURCES_H

#include <stdatomic.h>

#include "server/objects/s3_settings.h"

/* Asks the source, and assumes the roles. Fails with UNAVAILABLE, and soon after *is_stopping. */
replog_status s3_sources_fetch(const struct s3_settings *settings, const atomic_bool *is_stopping,
                               struct s3_keys *keys, replog_error *err);

#endif
