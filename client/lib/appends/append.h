/* append.h: admits appends to the window, and waits for their outcomes. */
#ifndef CLIENT_LIB_APPENDS_APPEND_H
#define CLIENT_LIB_APPENDS_APPEND_H

#include "client/lib/appends/lane.h"

/* Returns true if the window has space for an append of this size. */
bool client_has_room_locked(const replog_client *c, size_t size_bytes);
/* Adds an append to the window, and takes over its records. Fails only if out of memory. */
replog_status client_push_locked(replog_client *c, const struct client_append *model,
                                 replog_error *err);
/* Does the same as replog_append, and finishes `job` unless that is NULL. Waits through an outage
 * until *outage_until_ms, which may change under the lock; NULL: only for its timeout. */
replog_status client_append(replog_client *client, const replog_batch *batch,
                            const replog_append_options *options, const struct block_job *job,
                            const uint64_t *outage_until_ms, replog_append_result *result,
                            replog_error *err);

#endif
