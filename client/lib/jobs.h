/* jobs.h: checks, calls and error texts that all functions for shared consumers use. */
#ifndef CLIENT_LIB_JOBS_H
#define CLIENT_LIB_JOBS_H

#include "client/lib/call.h"

/* Returns INVALID_ARGUMENT unless a consumer may have that name. */
replog_status client_check_consumer_name(const char *name, replog_error *err);
/* Does the same as client_explain_log for a call about jobs. */
replog_status client_explain_jobs(replog_error *err, const char *log, replog_status status,
                                  replog_cause cause, const char *text);
/* Calls a method of the service Logs, also for the default log. Adds the log of the handle to the
 * request, and frees that. */
replog_status client_unary_of_jobs(replog_client *client, const char *method,
                                   struct buffer *request, uint32_t timeout_ms,
                                   struct client_reply *reply, replog_error *err);
/* Does the same as client_unary_of_jobs for a request that needs version 0.6. `what` names its
 * purpose in the error for an older member. */
replog_status client_unary_of_new_jobs(replog_client *client, const char *method, const char *what,
                                       struct buffer *request, uint32_t timeout_ms,
                                       struct client_reply *reply, replog_error *err);

#endif
