#include "client/lib/calls/call.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "client/lib/calls/endpoints.h"
#include "client/lib/calls/handle.h"
#include "client/lib/calls/identity.h"
#include "client/lib/calls/inherited.h"
#include "client/lib/calls/probe.h"
#include "rpc/call_cause.h"
#include "rpc/tls.h"
#include "wire/request.h"

static void unref_locked(struct client_call *call) {
    if (--call->refs) return;
    if (call->rpc) rpc_call_unref(call->rpc);
    blob_unref(call->reply);
    free(call);
}

void client_call_release_locked(struct client_call *call) {
    unref_locked(call);
}

/* Returns false, after ending the call, if its reply comes from another cluster than the first one.
 * Only calls that began before that was known can have one. */
static bool is_of_cluster_locked(struct client_call *call, struct rpc_call *rpc) {
    if (call->is_checked || client_accepts_reply_locked(call->client, rpc, call->text)) {
        call->is_checked = true;
        return true;
    }
    call->closed = true;
    call->status = REPLOG_UNAVAILABLE;
    rpc_cancel(rpc);
    return false;
}

static void on_message(struct rpc_call *rpc, const uint8_t *bytes, size_t size_bytes) {
    struct client_call *call = rpc_call_user(rpc);
    replog_client *c = call->client;
    if (call->kind == CALL_STREAM) {
        mutex_lock(&c->mu);
        if (is_of_cluster_locked(call, rpc)) call->lane->on_message_locked(call, bytes, size_bytes);
        mutex_unlock(&c->mu);
        return;
    }
    struct blob *copy = blob_copy(bytes, size_bytes);
    mutex_lock(&c->mu);
    blob_unref(call->reply);
    call->reply = copy;
    call->no_memory = !copy;
    (void)is_of_cluster_locked(call, rpc);
    mutex_unlock(&c->mu);
}

static void on_writable(struct rpc_call *rpc) {
    struct client_call *call = rpc_call_user(rpc);
    mutex_lock(&call->client->mu);
    call->blocked = false;
    client_wake_locked(call->client);
    mutex_unlock(&call->client->mu);
}

static void keep_end_locked(struct client_call *call, const struct rpc_call *rpc,
                            replog_status status, const char *text) {
    const char *leader = rpc_call_metadata(rpc, "replog-leader");
    const char *outcome = rpc_call_metadata(rpc, "replog-outcome");
    const char *actual_seq = rpc_call_metadata(rpc, "replog-actual-seq");
    call->closed = true;
    call->cause = rpc_call_cause(rpc, status, text);
    call->status =
        client_call_status_locked(call->client, call->endpoint, rpc, status, call->cause.code);
    call->is_foreign = client_is_foreign(call->cause.code);
    snprintf(call->text, sizeof call->text, "%s",
             text && *text ? text : replog_status_text(status));
    if (status == REPLOG_UNAUTHENTICATED && text && *text && call->client->tls)
        rpc_tls_explain(call->client->tls, text, call->text, sizeof call->text);
    snprintf(call->leader, sizeof call->leader, "%s", leader ? leader : "");
    call->has_outcome = outcome != NULL;
    call->is_unreached = rpc_call_is_unprocessed(rpc);
    call->is_too_large = rpc_call_http_status(rpc) == 413;
    call->is_applied = outcome && strcmp(outcome, "applied") == 0;
    call->is_not_applied =
        rpc_call_is_unprocessed(rpc) || (outcome && strcmp(outcome, "not-applied") == 0);
    if (actual_seq) call->actual_seq = strtoull(actual_seq, NULL, 10);
}

static void on_closed(struct rpc_call *rpc, replog_status status, const char *text) {
    struct client_call *call = rpc_call_user(rpc);
    replog_client *c = call->client;
    mutex_lock(&c->mu);
    if (status == REPLOG_NOT_FOUND) (void)is_of_cluster_locked(call, rpc);
    /* After an unusable reply, the trailers would be applied to the wrong append. */
    if (!call->closed) keep_end_locked(call, rpc, status, text);
    if (call->kind == CALL_COMMIT) c->positions_due_ms = 0;
    if (call->kind == CALL_RENEW) c->renewals_due_ms = 0;
    if (call->kind != CALL_UNARY && call->kind != CALL_WORK) {
        client_wake_locked(c);
    } else if (call->waiter) {
        cond_signal(&call->waiter->cond);
    }
    unref_locked(call);
    mutex_unlock(&c->mu);
}

static const struct rpc_handlers handlers = {
    .message = on_message, .writable = on_writable, .closed = on_closed};

struct client_call *client_call_start(replog_client *c, struct client_lane *lane,
                                      enum client_call_kind kind, int endpoint, const char *method,
                                      uint32_t timeout_ms, const struct buffer *request) {
    struct client_call *call = calloc(1, sizeof *call);
    if (!call) return NULL;
    call->client = c;
    call->lane = lane;
    call->kind = kind;
    call->endpoint = endpoint;
    call->refs = 2;
    mutex_lock(&c->mu);
    bool is_work = kind == CALL_WORK || kind == CALL_RENEW;
    struct rpc_channel *channel =
        client_channel_locked(c, endpoint, is_work ? PATH_WORK : PATH_MAIN);
    call->forwards = client_forwards_locked(c);
    struct rpc_header headers[3] = {{"replog-forward", call->forwards ? "brief" : "no"}};
    size_t n_headers = 1 + client_cluster_header_locked(c, &headers[1]);
    if (c->takes_large || kind == CALL_STREAM ||
        kind == CALL_APPEND) /* a batch has its own limits */
        headers[n_headers++] = (struct rpc_header){"replog-large", "yes"};
    mutex_unlock(&c->mu);
    char path[96];
    const char *service = *method == '/'        ? ""
                          : strchr(method, '/') ? "/replog.v1."
                                                : "/replog.v1.Log/";
    snprintf(path, sizeof path, "%s%s", service, method);
    struct rpc_call *rpc =
        channel ? rpc_start_with(channel, path, timeout_ms, &handlers, call, headers, n_headers)
                : NULL;
    if (!rpc) {
        free(call);
        return NULL;
    }
    mutex_lock(&c->mu);
    call->rpc = rpc;
    mutex_unlock(&c->mu);
    if (request) {
        rpc_send(rpc, &(struct rpc_piece){request->data, request->size_bytes, NULL}, 1);
        rpc_end(rpc);
    }
    return call;
}

bool client_may_repeat(replog_status status) {
    return status == REPLOG_UNAVAILABLE || status == REPLOG_DEADLINE_EXCEEDED ||
           status == REPLOG_RESOURCE_EXHAUSTED || status == REPLOG_CANCELLED ||
           status == REPLOG_INTERNAL;
}

uint64_t client_deadline_ms(replog_client *client, uint32_t timeout_ms) {
    return clock_mono_ms() + (timeout_ms ? timeout_ms : client_of(client)->timeout_ms);
}

uint32_t client_left_ms(uint64_t deadline_ms) {
    uint64_t now_ms = clock_mono_ms();
    return deadline_ms > now_ms ? (uint32_t)(deadline_ms - now_ms) : 1;
}

void client_skip_refusing(replog_client *c) {
    c->skips_refusing = true;
}

/* Waits until a call has ended. Cancels it if the client closes. */
static void wait_closed_locked(replog_client *c, struct client_call *call) {
    struct client_waiter waiter;
    bool cancelled = false;
    client_waiter_add_locked(c, &waiter);
    call->waiter = &waiter;
    while (!call->closed) {
        if (c->stopping && !cancelled) {
            cancelled = true;
            rpc_cancel(call->rpc);
        }
        cond_wait(&waiter.cond, &c->mu);
    }
    call->waiter = NULL;
    client_waiter_remove_locked(&waiter);
}

static replog_status take_reply(struct client_call *call, struct client_reply *reply,
                                replog_error *err) {
    reply->address = call->client->endpoints[call->endpoint].address;
    reply->message = call->reply;
    call->reply = NULL;
    if (reply->message) return REPLOG_OK;
    if (call->no_memory) {
        return error_no_memory(err, "the reply of %s", reply->address);
    }
    return error_set(err, REPLOG_INTERNAL, "%s ended a call without a reply", reply->address);
}

/* Returns true if a failed call should be repeated, and sets *at_ms to the time of the next
 * attempt. */
static bool retry_at_locked(replog_client *c, struct client_call *call, bool anywhere,
                            struct client_backoff *backoff, unsigned *redirects, uint64_t *at_ms) {
    if (call->status != REPLOG_UNAVAILABLE || (c->skips_refusing && call->is_unreached))
        return false;
    bool at_once = client_endpoint_failed_locked(c, call) || anywhere;
    *at_ms = clock_mono_ms();
    if (!at_once || ++*redirects > CLIENT_MAX_REDIRECTS)
        *at_ms += client_backoff_locked(c, backoff);
    return true;
}

/* Waits until the next attempt is due, and sets *left_ms to its timeout. Returns an error if no
 * further attempt is possible. */
static replog_status wait_for_attempt_locked(replog_client *c, uint64_t at_ms, uint64_t deadline_ms,
                                             uint32_t *left_ms) {
    while (!c->stopping && clock_mono_ms() < at_ms && clock_mono_ms() < deadline_ms)
        cond_wait_until(&c->changed, &c->mu, at_ms < deadline_ms ? at_ms : deadline_ms);
    if (c->stopping) return REPLOG_CANCELLED;
    uint64_t now_ms = clock_mono_ms();
    if (now_ms >= deadline_ms) return REPLOG_UNAVAILABLE;
    *left_ms = (uint32_t)(deadline_ms - now_ms);
    return REPLOG_OK;
}

/* Returns the error of a call. If time ran out after other attempts, adds why the last one of them
 * failed, or which member it led to. */
static replog_status explain_locked(const replog_client *c, const struct client_call *call,
                                    bool is_repeated, bool is_in_doubt, replog_error *err) {
    const char *asked = c->endpoints[call->endpoint].address;
    bool has_failed = c->last_failure_status != REPLOG_OK;
    if (call->status != REPLOG_DEADLINE_EXCEEDED && is_in_doubt)
        return error_caused(err, call->status, call->cause.code,
                            "%s; an earlier attempt may have taken effect", call->text);
    if (call->status == REPLOG_UNIMPLEMENTED) /* an older member does not name itself */
        return error_caused(err, call->status, call->cause.code, "%s answered: %s", asked,
                            call->text);
    if (call->status != REPLOG_DEADLINE_EXCEEDED || !is_repeated)
        return error_caused(err, call->status, call->cause.code, "%s", call->text);
    return error_caused(err, call->status, client_delay_cause_locked(c), "%s; %s: %s", call->text,
                        has_failed ? "earlier attempt" : "asked",
                        has_failed ? c->last_failure : asked);
}

/* Returns the endpoint for the next attempt, without those that have a bit in `skipped`; -1 if none
 * is left. */
static int pick_locked(replog_client *c, uint64_t skipped) {
    int first = client_endpoint_pick_locked(c),
        n = c->fixed_endpoints ? c->n_given : c->n_endpoints;
    if (!(skipped >> first & 1)) return first;
    for (int i = 1; i <= n; i++)
        if (!(skipped >> (first + i) % n & 1)) return (first + i) % n;
    return -1;
}

/* Adds the endpoint of a call to *skipped, and returns true, if it lacks the method. After the
 * first such one, does the same for endpoints that are unreachable. */
static bool skips(const struct client_call *call, uint64_t *skipped) {
    if (call->status != REPLOG_UNIMPLEMENTED && !(*skipped && call->is_unreached)) return false;
    *skipped |= UINT64_C(1) << call->endpoint;
    return true;
}

enum server { LEADER, ANY_MEMBER, RECENT_MEMBER }; /* that can process a method */

static replog_status unary(replog_client *c, const char *method, const struct buffer *request,
                           uint32_t timeout_ms, enum server server, struct client_reply *reply,
                           replog_error *err) {
    bool anywhere = server != LEADER;
    if (client_is_inherited(c)) return client_inherited_error(c, err);
    if (request->failed) {
        return error_no_memory(err, "a call");
    }
    if (timeout_ms == 0) timeout_ms = c->timeout_ms;
    uint64_t deadline = clock_mono_ms() + timeout_ms, at = 0, skipped = 0;
    struct client_backoff backoff = {0};
    unsigned redirects = 0;
    bool is_in_doubt = false; /* an attempt may have changed something */
    mutex_lock(&c->mu);
    replog_status status = client_may_wait_locked(c, method, err);
    c->callers++;
    while (!status) {
        uint32_t left_ms = 0;
        status = wait_for_attempt_locked(c, at, deadline, &left_ms);
        if (status == REPLOG_CANCELLED) error_set(err, status, "client is closing");
        if (status == REPLOG_UNAVAILABLE)
            error_caused(err, status, client_delay_cause_locked(c),
                         "no answer to %s within %u ms; last failure: %s", method, timeout_ms,
                         c->last_failure);
        if (status) break;
        int endpoint = pick_locked(c, skipped);
        if (endpoint < 0) {
            status = error_set(err, REPLOG_UNIMPLEMENTED, "no reachable member has %s", method);
            break;
        }
        mutex_unlock(&c->mu);
        struct client_call *call =
            client_call_start(c, NULL, CALL_UNARY, endpoint, method, left_ms, request);
        mutex_lock(&c->mu);
        if (!call) {
            status = error_no_memory(err, "a call");
            break;
        }
        wait_closed_locked(c, call);
        bool again = retry_at_locked(c, call, anywhere, &backoff, &redirects, &at);
        again |= server == RECENT_MEMBER && skips(call, &skipped);
        if (!again) reply->is_in_doubt = is_in_doubt;
        if (!again && call->status) {
            status = explain_locked(c, call, redirects > 0 || backoff.ms > 0, is_in_doubt, err);
            reply->is_not_applied = !is_in_doubt && call->is_not_applied;
        } else if (!again) {
            c->endpoints[call->endpoint].down_since_ms = 0;
            status = take_reply(call, reply, err);
        }
        is_in_doubt |= !anywhere && !call->is_not_applied;
        client_call_release_locked(call);
        if (!again) break;
    }
    client_leave_locked(c);
    mutex_unlock(&c->mu);
    return status;
}

replog_status client_unary(replog_client *client, const char *method, const struct buffer *request,
                           uint32_t timeout_ms, bool anywhere, struct client_reply *reply,
                           replog_error *err) {
    return unary(client_of(client), method, request, timeout_ms, anywhere ? ANY_MEMBER : LEADER,
                 reply, err);
}

replog_status client_unary_recent(replog_client *client, const char *method,
                                  const struct buffer *request, uint32_t timeout_ms,
                                  struct client_reply *reply, replog_error *err) {
    return unary(client_of(client), method, request, timeout_ms, RECENT_MEMBER, reply, err);
}

replog_status client_unary_in(replog_client *client, const char *log, const char *method,
                              struct buffer *request, uint32_t timeout_ms, bool anywhere,
                              struct client_reply *reply, replog_error *err) {
    if (!*log) return client_unary(client, method, request, timeout_ms, anywhere, reply, err);
    char path[48];
    snprintf(path, sizeof path, "Logs/%s", method);
    request_encode_log(request, slice_of_text(log));
    replog_status status = client_unary(client, path, request, timeout_ms, anywhere, reply, err);
    if (!status || !err) return status;
    return client_explain_log(err, slice_of_text(log), status, replog_error_cause(err), err->text);
}

replog_status client_finish_reply(const struct client_reply *reply, const char *method, bool valid,
                                  replog_error *err) {
    blob_unref(reply->message);
    if (valid) return REPLOG_OK;
    return error_set(err, REPLOG_INTERNAL, "%s sent a malformed reply to %s", reply->address,
                     method);
}
