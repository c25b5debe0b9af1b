#include "server/call/scope.h"

#include "base/error.h"
#include "server/call/forward_impl.h"
#include "wire/request.h"

static const struct entry *entry_of(const struct rpc_call *call) {
    const struct passage *p = rpc_call_attached(call);
    return p->entry;
}

bool scope_is_named(const struct rpc_call *call) {
    return entry_of(call)->named_type != NULL;
}

replog_status scope_check(const struct entry *e, const struct rpc_call *call, struct slice request,
                          struct slice *log, replog_error *err) {
    (void)call;
    if (e->named_type) return request_check(e->named_type, request, log, err);
    *log = (struct slice){0};
    return request_has_reserved(request)
               ? error_set(err, REPLOG_INVALID_ARGUMENT, REQUEST_RESERVED_TEXT)
               : REPLOG_OK;
}

replog_status scope_check_append(const struct rpc_call *call, struct slice request,
                                 struct slice *log, replog_error *err) {
    return scope_check(entry_of(call), call, request, log, err);
}
