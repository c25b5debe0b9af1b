/* entry.c: the first handler of each call of a client. Checks the cluster and the log for which
 * the call is meant, and decides whether this member processes it. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/error.h"
#include "server/call/access.h"
#include "server/call/calls.h"
#include "server/call/forward_impl.h"
#include "server/call/names.h"
#include "server/call/needs.h"
#include "server/call/scope.h"
#include "wire/request.h"
#include "wire/work.h"

replog_status forwards_start(struct server *s, replog_error *err) {
    s->forwards = calloc(1, sizeof *s->forwards);
    if (!s->forwards) return error_no_memory(err, "the forwarded calls");
    mutex_init(&s->forwards->lock);
    mutex_init(&s->forwards->held_lock);
    TAILQ_INIT(&s->forwards->held);
    return usage_start(s, err);
}

void forwards_free(struct server *s) {
    if (!s->forwards) return;
    bundles_tick(&s->forwards->waiting_bundles); /* releases their calls */
    throttle_release(s, true);
    usage_free(s);
    mutex_destroy(&s->forwards->held_lock);
    mutex_destroy(&s->forwards->lock);
    free(s->forwards);
    s->forwards = NULL;
}

/* ---- The first callback of a call */

/* Returns false, after ending the call, if it is meant for another cluster. */
static bool is_for_this_cluster(const struct entry *e, struct rpc_call *call) {
    const char *wanted = rpc_call_metadata(call, "replog-cluster");
    if (!wanted) {
        const char *own_text = atomic_load(&e->s->forwards->cluster_name);
        if (own_text) rpc_call_set_header(call, "replog-cluster", own_text);
        return true;
    }
    uint64_t own = wal_identity(replica_log(e->s->replica)).cluster_id;
    char *end;
    replog_error err;
    uint64_t id = strtoull(wanted, &end, 16);
    bool is_id = strspn(wanted, "0123456789abcdefABCDEF") == strlen(wanted) && *wanted;
    if (is_id && id == own && own != 0) return true;
    if (!is_id)
        (void)error_set(&err, REPLOG_INVALID_ARGUMENT,
                        "replog-cluster is not a cluster id in hexadecimal");
    else if (own == 0)
        (void)error_caused(
            &err, REPLOG_FAILED_PRECONDITION, REPLOG_CAUSE_NO_CLUSTER,
            "the call is for cluster %016" PRIx64 ", and this member belongs to none", id);
    else
        (void)error_caused(
            &err, REPLOG_FAILED_PRECONDITION, REPLOG_CAUSE_OTHER_CLUSTER,
            "the call is for cluster %016" PRIx64 ", and this is cluster %016" PRIx64, id, own);
    const struct failure why = failure_of_error(&err);
    server_fail(call, &why, e->needs_leader);
    return false;
}

/* Ends a call whose first request is refused (scope.h). */
static void refuse(struct rpc_call *call, const replog_error *err) {
    const struct failure why = failure_of_error(err);
    server_fail(call, &why, true);
}

static bool may_forward(const struct entry *e, const struct rpc_call *call, const char *choice) {
    return (e->needs_leader || e->is_read) && !rpc_call_metadata(call, "replog-forwarded") &&
           !(choice && strcmp(choice, "no") == 0);
}

/* Reserves memory for a copy of the request. Large reads leave half of it to appends. */
static bool take_bytes(const struct entry *e, size_t size_bytes) {
    struct forwards *f = e->s->forwards;
    uint64_t limit = FORWARD_MAX_BYTES / (e->method->flags & METHOD_ASKS_MUCH ? 2 : 1);
    if (atomic_fetch_add(&f->stored_bytes, size_bytes) + size_bytes <= limit) return true;
    (void)atomic_fetch_sub(&f->stored_bytes, size_bytes);
    return false;
}

/* Creates the context of a call. Stores the request if it may have to be forwarded: always, except
 * for a stream that this member can process. */
static struct call_context *call_context_new(const struct entry *e, struct rpc_call *call,
                                             const uint8_t *bytes, size_t size_bytes,
                                             bool is_here) {
    struct forwards *f = e->s->forwards;
    const char *choice = rpc_call_metadata(call, "replog-forward");
    bool stores =
        may_forward(e, call, choice) && !(is_here && e->is_stream) && take_bytes(e, size_bytes);
    bool has_bundles = e->is_stream && e->is_append && bundles_offer(call) > 0;
    size_t end = sizeof(struct call_context) + (stores ? size_bytes : 0);
    end += -end % _Alignof(struct bundles);
    struct call_context *p = malloc(end + (has_bundles ? sizeof(struct bundles) : 0));
    if (!p) {
        if (stores) (void)atomic_fetch_sub(&f->stored_bytes, size_bytes);
        return NULL;
    }
    memset(p, 0, offsetof(struct call_context, text));
    p->entry = e;
    p->call = call;
    p->may_forward = stores;
    p->is_brief = e->is_read || (choice && strcmp(choice, "brief") == 0);
    p->is_idle_worker =
        (e->method->flags & METHOD_WORKS) && work_may_wait((struct slice){bytes, size_bytes});
    p->can_continue = choice != NULL;
    p->text[0] = '\0';
    p->size_bytes = stores ? size_bytes : 0;
    if (p->size_bytes > 0) memcpy(p->message, bytes, size_bytes);
    if (has_bundles) {
        p->bundles = (struct bundles *)(void *)((char *)p + end);
        bundles_init(p->bundles, call, &f->waiting_bundles);
    }
    return p;
}

static void call_context_free(void *memory) {
    usage_close(&((struct call_context *)memory)->throttle.caller);
    free(memory);
}

static void log_call(const struct entry *e, const struct rpc_call *call, struct slice request) {
    char text[768];
    request_describe(e->method->path, request, text, sizeof text);
    access_log_call(e->s, call, e->method->path, text);
}

void forward_log_call(const struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    const struct call_context *p = rpc_call_attached(call);
    log_call(p->entry, call, (struct slice){bytes, size_bytes});
}

/* Passes the first request to the handlers of this member. If it is held, they also get it after a
 * change of the leader, because they check the rights of an append. */
static void serve_first(struct call_context *p, struct slice request) {
    const enum throttled outcome = throttle_request(p, request);
    p->throttle.holds_first = outcome == THROTTLE_HOLDS;
    p->is_refused = outcome != THROTTLE_PASSES;
    if (!p->is_refused) p->entry->handlers.message(p->call, request.data, request.size_bytes);
}

static void begin(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    const struct entry *e = rpc_call_user(call);
    bool is_here = atomic_load(&e->s->forwards->is_here);
    rpc_call_set_user(call, e->s);
    if (!is_for_this_cluster(e, call)) return;
    /* The handlers of appends do that themselves, which saves the leader a second pass. */
    bool checks_scope = !(e->is_append && is_here);
    struct slice request = {bytes, size_bytes}, log = {0};
    replog_error err;
    if (checks_scope && scope_find_log(e, request, &log, &err) != REPLOG_OK) {
        refuse(call, &err);
        return;
    }
    struct call_context *p = call_context_new(e, call, bytes, size_bytes, is_here);
    if (!p) {
        const struct failure why = {.status = REPLOG_RESOURCE_EXHAUSTED,
                                    .text = "out of memory",
                                    .outcome = REPLOG_OUTCOME_NOT_APPLIED};
        server_fail(call, &why, e->needs_leader);
        return;
    }
    const struct slice stored = log.size_bytes ? names_stored(e->s, log) : log;
    if (stored.size_bytes > 0) memcpy(p->log, stored.data, stored.size_bytes);
    p->log[stored.size_bytes] = '\0';
    p->is_renamed = stored.size_bytes < log.size_bytes;
    /* This precedes the check, so that scope_review cannot miss the call. */
    rpc_call_attach(call, p, call_context_free);
    p->is_refused = checks_scope && scope_permit(call, request, log, &err) != REPLOG_OK;
    if (p->is_refused) {
        refuse(call, &err);
        return;
    }
    p->is_refused = p->is_idle_worker && !rpc_call_may_last(call);
    if (p->is_refused) return;
    if (e->is_administrative) log_call(e, call, request);
    p->is_refused = !(e->method->flags & METHOD_ALWAYS) && !needs_require(e->s, call, NEED_LOOP);
    if (p->is_refused) return;
    throttle_identify(p);
    if (is_here || !p->may_forward || e->is_read)
        serve_first(p, request);
    else
        forward_begin(p);
}

/* ---- Handlers */

static void pass_request(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct call_context *p = rpc_call_attached(call);
    if (p->is_relayed)
        relay_request(p, bytes, size_bytes);
    else if (!p->is_refused)
        p->entry->handlers.message(call, bytes, size_bytes);
}

/* A bundle arrives again after each pause. */
static bool is_new_here(const struct call_context *p) {
    return !p->is_relayed && !p->is_refused && !(p->bundles && p->bundles->at.n_left);
}

static void on_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct call_context *p = rpc_call_attached(call);
    const struct slice message = {bytes, size_bytes};
    if (!p)
        begin(call, bytes, size_bytes);
    else if (p->throttle.holds_first)
        serve_first(p, message);
    else if (is_new_here(p) && throttle_request(p, message) != THROTTLE_PASSES)
        return;
    else if (p->bundles)
        bundles_receive(p->bundles, message, pass_request);
    else
        pass_request(call, bytes, size_bytes);
}

static void on_end(struct rpc_call *call) {
    struct call_context *p = rpc_call_attached(call);
    if (!p) { /* a stream without requests */
        const struct entry *e = rpc_call_user(call);
        if (e->is_stream) rpc_finish(call, REPLOG_OK, NULL);
    } else if (p->is_relayed) {
        relay_end(p);
    } else if (!p->is_refused && p->entry->handlers.end) {
        p->entry->handlers.end(call);
    }
}

static void on_writable(struct rpc_call *call) {
    struct call_context *p = rpc_call_attached(call);
    if (!p) return;
    atomic_fetch_add(&p->n_in_writable, 1);
    if (p->is_relayed || atomic_load(&p->is_detour))
        relay_writable(p);
    else if (!p->is_refused && p->entry->handlers.writable)
        p->entry->handlers.writable(call);
    atomic_fetch_sub(&p->n_in_writable, 1);
}

static void on_closed(struct rpc_call *call, replog_status status, const char *text) {
    struct call_context *p = rpc_call_attached(call);
    if (!p) return;
    throttle_closed(p);
    const bool is_here = !p->is_refused && (!p->may_forward || forward_closed(p, status));
    (void)atomic_fetch_sub(forward_counter(p), p->size_bytes);
    if (is_here && p->entry->handlers.closed) p->entry->handlers.closed(call, status, text);
}

/* ---- Registration */

struct rpc_method forward_register(struct server *s, const struct method *method) {
    static const struct rpc_handlers handlers = {
        .message = on_message, .end = on_end, .writable = on_writable, .closed = on_closed};
    struct forwards *f = s->forwards;
    CHECK(f->n_entries < METHODS_MAX);
    struct entry *e = &f->entries[f->n_entries++];
    *e = (struct entry){.s = s,
                        .method = method,
                        .handlers = *method->handlers,
                        .is_stream = method->flags & METHOD_STREAM_IN,
                        .needs_leader = method->flags & METHOD_LEADER,
                        .is_read = method->flags & METHOD_READS,
                        .is_append = method->flags & METHOD_APPENDS,
                        .is_administrative = method->role == ROLE_ADMIN};
    if (method->flags & METHOD_OF_LOGS) e->named_type = request_type(method->path);
    if (strstr(method->path, ".Log/")) e->frozen_type = request_type(method->path);
    return (struct rpc_method){.name = strrchr(method->path, '/') + 1,
                               .client_stream = e->is_stream,
                               .server_stream = method->flags & METHOD_STREAM_OUT,
                               .handlers = handlers,
                               .user = e};
}

replog_status forward_reply(struct rpc_call *call, struct slice reply) {
    const struct call_context *p = rpc_call_attached(call);
    return p->bundles ? bundles_reply(p->bundles, reply)
                      : rpc_send(call, &(struct rpc_piece){reply.data, reply.size_bytes, NULL}, 1);
}

void forward_flush_replies(const struct rpc_call *call) {
    const struct call_context *p = rpc_call_attached(call);
    if (p && p->bundles) bundles_flush(p->bundles);
}

bool forward_needs_leader(const struct rpc_call *call) {
    const struct call_context *p = rpc_call_attached(call);
    return p && p->entry->needs_leader;
}

struct server *forward_server(const struct rpc_call *call) {
    const struct call_context *p = rpc_call_attached(call);
    return p->entry->s;
}
