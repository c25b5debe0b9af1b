/* handle.h: handles of named logs. A handle is only a client_scope, and keeps the memory of its
 * client.
 *
 * The `replog_client *` of a public function may be a handle. Use client_of and client_log_of, or
 * pass it to a function that accepts a handle. */
#ifndef CLIENT_LIB_CALLS_HANDLE_H
#define CLIENT_LIB_CALLS_HANDLE_H

#include "client/lib/calls/client_state.h"

/* Returns the client of a handle, or the client itself. */
static inline replog_client *client_of(replog_client *handle) {
    const struct client_scope *scope = (const void *)handle;
    return scope->owner ? scope->owner : handle;
}
/* Returns the name of the log of a handle or a client; "" for the default log. */
static inline const char *client_log_of(const replog_client *handle) {
    return ((const struct client_scope *)(const void *)handle)->log;
}
/* Returns INVALID_ARGUMENT unless a log may have that name. */
replog_status client_check_log_name(const char *name, replog_error *err);
/* Implements replog_client_log, without a check of the name. */
replog_status client_new_handle(replog_client *client, const char *name, replog_client **handle,
                                replog_error *err);
/* Returns an error if the client was inherited or closed. Must be called without the lock. */
replog_status client_check_open(replog_client *c, replog_error *err);
/* Returns the status of a failed call of the service Logs. Adds the name of a missing log to its
 * text. */
replog_status client_explain_log(replog_error *err, struct slice log, replog_status status,
                                 replog_cause cause, const char *text);
/* Does the same for a refused append, whose records and conditions may name further logs. */
replog_status client_explain_append(replog_error *err, const struct blob *request,
                                    replog_status status, replog_cause cause, const char *text);

#endif
