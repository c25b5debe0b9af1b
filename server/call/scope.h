/* scope.h: checks the log that a request names, before the request is forwarded or processed. Every
 * message of a stream passes here. Thread-safe. */
#ifndef SERVER_CALL_SCOPE_H
#define SERVER_CALL_SCOPE_H

#include "server/call/state.h"

struct entry;

/* Returns true if the call is one of the service Logs. */
bool scope_is_named(const struct rpc_call *call);
/* Sets *log to the name in a request; empty: the default log. INVALID_ARGUMENT: the request has a
 * name outside of the service Logs, or request_check refuses it. */
replog_status scope_check(const struct entry *e, const struct rpc_call *call, struct slice request,
                          struct slice *log, replog_error *err);
/* Does the same in a handler with METHOD_APPENDS, which checks its requests itself, so that their
 * errors keep the order of the replies. */
replog_status scope_check_append(const struct rpc_call *call, struct slice request,
                                 struct slice *log, replog_error *err);

#endif
