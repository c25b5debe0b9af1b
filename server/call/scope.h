/* scope.h: checks the log that a request names, and the caller's right to it. That happens before
 * the request is forwarded, and before the name is looked up. Every message of a stream passes
 * here. The leader trusts the member that forwards a request.
 *
 * Thread-safe, but one thread at a time checks the requests of a call. */
#ifndef SERVER_CALL_SCOPE_H
#define SERVER_CALL_SCOPE_H

#include "server/call/state.h"

struct entry;

/* Sets *log to the name in a request; empty: the default log. INVALID_ARGUMENT: the request has a
 * name or concerns jobs outside of the service Logs, or a field that its service refuses. Also
 * fails like names_admit. */
replog_status scope_find_log(const struct entry *e, struct slice request, struct slice *log,
                             replog_error *err);
/* Checks the right to the logs of a request, and to its job. Fails like access_check. This and the
 * functions below need the context of the call. */
replog_status scope_permit(const struct rpc_call *call, struct slice request, struct slice log,
                           replog_error *err);
/* Does both. A handler with METHOD_APPENDS calls it itself for the service Logs, so that errors
 * keep the order of the replies. */
replog_status scope_check(const struct rpc_call *call, struct slice request, struct slice *log,
                          replog_error *err);

/* Returns the stored name (names.h) of the log of any call but an append. */
struct slice scope_log(const struct rpc_call *call);
/* Applies names_check_log to the name in such a call. */
replog_status scope_check_name(const struct rpc_call *call, replog_error *err);

/* Keeps a Read with the log that has this id, if the leader continues it. */
void scope_bind(struct rpc_call *call, uint64_t log_id);
/* Returns true if the call is one of the service Logs. */
bool scope_is_named(const struct rpc_call *call);
/* Returns the owner of the sessions that a call may use, after the check of its first request. */
struct session_owner scope_owner(const struct rpc_call *call);
/* Ends an open call whose caller has lost the right to its log. Accepts calls without a context. */
void scope_review(struct rpc_call *call);

#endif
