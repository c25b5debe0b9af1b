#include "server/call/scope.h"

#include "base/error.h"
#include "server/call/forward_impl.h"
#include "wire/request.h"

static struct passage *passage_of(const struct rpc_call *call) {
    return rpc_call_attached(call);
}

replog_status scope_find_log(const struct entry *e, struct slice request, struct slice *log,
                             replog_error *err) {
    if (e->named_type) return request_check(e->named_type, request, log, err);
    *log = (struct slice){0};
    return request_has_reserved(request)
               ? error_set(err, REPLOG_INVALID_ARGUMENT, REQUEST_RESERVED_TEXT)
               : REPLOG_OK;
}

replog_status scope_permit(const struct rpc_call *call, struct slice log, replog_error *err) {
    struct passage *p = passage_of(call);
    const struct method *method = p->entry->method;
    /* For other methods, the role decides alone, and access_permit has checked it. */
    if (!(method->flags & (METHOD_OF_LOGS | METHOD_OF_SESSIONS))) return REPLOG_OK;
    return access_check(p->entry->s, call, method, log, &p->ticket, err);
}

replog_status scope_check(const struct rpc_call *call, struct slice request, struct slice *log,
                          replog_error *err) {
    replog_status status = scope_find_log(passage_of(call)->entry, request, log, err);
    return status == REPLOG_OK ? scope_permit(call, *log, err) : status;
}

void scope_bind(struct rpc_call *call, uint64_t log_id) {
    atomic_store(&passage_of(call)->detour.log_id, log_id);
}

bool scope_is_named(const struct rpc_call *call) {
    return passage_of(call)->entry->named_type != NULL;
}

struct session_owner scope_owner(const struct rpc_call *call) {
    return passage_of(call)->ticket.owner;
}

/* A call without a passage has its first check ahead, and so has the next request of an append. */
void scope_review(struct rpc_call *call) {
    const struct passage *p = passage_of(call);
    struct access_ticket ticket = {0};
    replog_error err;
    if (!p || !p->entry->named_type || p->entry->is_append) return;
    replog_status status =
        access_check(p->entry->s, call, p->entry->method, slice_of_text(p->log), &ticket, &err);
    if (status != REPLOG_OK) rpc_abort(call, status, err.text);
}
