#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/lib/appends/backlog.h"
#include "client/lib/calls/call.h"
#include "client/lib/calls/endpoints.h"
#include "client/lib/calls/handle.h"
#include "client/lib/calls/identity.h"
#include "client/lib/calls/inherited.h"
#include "client/lib/appends/lane.h"
#include "client/lib/reading/position.h"
#include "client/lib/calls/probe.h"
#include "client/lib/jobs/renewal.h"
#include "client/lib/calls/scouts.h"
#include "client/lib/appends/stream.h"
#include "rpc/tls.h"
#include "wire/consumer.h"

static void leave_call_locked(struct client_lane *lane) {
    struct client_call *call = lane->call;
    if (!call) return;
    lane->call = NULL;
    client_call_cancel_locked(call);
    client_call_release_locked(call);
}

static void *worker_main(void *arg) {
    replog_client *c = arg;
    mutex_lock(&c->mu);
    while (!c->stopping) {
        c->woken = false;
        bool again = client_deliver_locked(c);
        uint64_t now = clock_mono_ms();
        if (client_expire_locked(c, now)) again = true;
        uint64_t wake = backlog_step_locked(c, now);
        for (int i = 0; i < 2; i++) {
            uint64_t at = client_lane_step_locked(&c->lanes[i], now);
            if (at < wake) wake = at;
        }
        uint64_t at = client_positions_step_locked(c, now);
        if (at < wake) wake = at;
        at = client_renewals_step_locked(c, now);
        if (at < wake) wake = at;
        at = client_scouts_step_locked(c, now);
        if (at < wake) wake = at;
        /* While another thread runs callbacks, expired appends must wait. A busy loop here would
         * prevent that thread from taking the lock. */
        if (c->delivering)
            c->worker_waits = true;
        else if (c->next_expiry_ms < wake)
            wake = c->next_expiry_ms;
        if (again || wake <= now) continue;
        while (!c->woken && !c->stopping && cond_wait_until(&c->work, &c->mu, wake)) continue;
    }
    for (int i = 0; i < 2; i++) leave_call_locked(&c->lanes[i]);
    client_positions_stop_locked(c);
    client_scouts_stop_locked(c);
    client_cancel_all_locked(c);
    while (c->backlog.first) (void)backlog_step_locked(c, clock_mono_ms());
    mutex_unlock(&c->mu);
    return NULL;
}

static void set_options(replog_client *c, const replog_client_options *o) {
    c->timeout_ms = o && o->timeout_ms ? o->timeout_ms : CLIENT_TIMEOUT_MS;
    c->has_timeout = o && o->timeout_ms;
    c->window = o && o->window ? o->window : CLIENT_WINDOW;
    c->window_bytes = o && o->window_bytes ? o->window_bytes : CLIENT_WINDOW_BYTES;
    c->no_session = o && o->no_session;
    if (o && o->session_name)
        snprintf(c->session_name, sizeof c->session_name, "%s", o->session_name);
    c->fixed_endpoints = o && o->fixed_endpoints;
}

/* HTTP/2 forbids a space at either end of a header. */
static replog_status set_client_id(replog_client *c, const char *id, replog_error *err) {
    const size_t n = strlen(id);
    bool is_valid = n < sizeof c->client_id && (!n || (id[0] != ' ' && id[n - 1] != ' '));
    for (size_t i = 0; i < n; i++) is_valid &= id[i] >= ' ' && id[i] <= '~';
    if (!is_valid)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the client id is invalid: use up to %u printable ASCII characters, "
                         "without a space at either end",
                         REPLOG_MAX_CLIENT_ID_BYTES);
    memcpy(c->client_id, id, n);
    return REPLOG_OK;
}

/* Copies a token without the white space around it, such as the line end of its file. */
static replog_status set_token(replog_client *c, const char *token, replog_error *err) {
    static const char space[] = " \t\r\n";
    token += strspn(token, space);
    size_t n = strlen(token);
    while (n && strchr(space, token[n - 1])) n--;
    if (n == 0) return error_set(err, REPLOG_INVALID_ARGUMENT, "token has only white space");
    for (size_t i = 0; i < n; i++)
        if ((unsigned char)token[i] < ' ' || token[i] == 127)
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "token has a line end or another control character at byte %zu: give "
                             "only the token",
                             i + 1);
    c->token = strndup(token, n);
    return c->token ? REPLOG_OK : error_no_memory(err, "a client");
}

static replog_status set_credentials(replog_client *c, const replog_client_options *o,
                                     replog_error *err) {
    bool uses_tls = o && (o->tls_ca || o->tls_cert), has_token = o && o->token && *o->token;
    if (o && !uses_tls && (o->tls_key || has_token))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "%s needs tls_ca, or tls_cert and tls_key",
                         has_token ? "token" : "tls_key");
    if (!uses_tls) return REPLOG_OK;
    replog_status status = has_token ? set_token(c, o->token, err) : REPLOG_OK;
    if (status) return status;
    const struct rpc_tls_options options = {
        .cert = o->tls_cert, .key = o->tls_key, .ca = o->tls_ca};
    return rpc_tls_open(&options, &c->tls, err);
}

/* Frees all but the lock and the flags, which remaining handles need to return CANCELLED. */
static void destroy(replog_client *c) {
    for (int i = 0; i < c->n_endpoints; i++)
        for (int k = 0; k < CLIENT_PATHS; k++) rpc_channel_close(c->endpoints[i].channels[k]);
    rpc_tls_close(c->tls);
    free(c->token);
    for (int i = 0; i < 2; i++) free(c->lanes[i].ring);
    buffer_free(&c->header);
    client_unref(c);
}

replog_status replog_client_open(const char *endpoints, const replog_client_options *options,
                                 replog_client **client, replog_error *err) {
    if (options && options->window > REPLOG_MAX_INFLIGHT) {
        return error_set(err, REPLOG_INVALID_ARGUMENT, "window is %u appends, limit %u",
                         options->window, REPLOG_MAX_INFLIGHT);
    }
    const char *name = options ? options->session_name : NULL;
    if (name && !name_is_valid((struct slice){(const uint8_t *)name, strlen(name)}))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "session_name: " NAME_RULES);
    if (name && options->no_session)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "session_name and no_session exclude each other");
    replog_client *c = calloc(1, sizeof *c);
    if (!c) return error_no_memory(err, "a client");
    c->refs = 1;
    c->pid = getpid();
    c->generation = thread_generation();
    mutex_init(&c->mu);
    cond_init(&c->work);
    cond_init(&c->room);
    cond_init(&c->changed);
    set_options(c, options);
    client_set_cluster_locked(c, options ? options->cluster_id : 0);
    c->leader = -1;
    c->rng = random_u64();
    c->next_expiry_ms = UINT64_MAX;
    replog_status status = client_endpoints_parse(c, endpoints, err);
    c->n_given = c->n_endpoints;
    if (!status) status = set_credentials(c, options, err);
    if (!status && options && options->client_id)
        status = set_client_id(c, options->client_id, err);
    for (int i = 0; i < 2; i++) {
        struct client_lane *lane = &c->lanes[i];
        lane->client = c;
        lane->unary = i == 1;
        lane->on_message_locked = client_stream_message_locked;
        lane->acked_below = lane->next_number = 1;
        lane->open_ms = CLIENT_OPEN_MS;
    }
    if (!status) {
        c->next_endpoint = (int)(c->rng % (uint64_t)c->n_endpoints);
        status = thread_start(&c->worker, "replog client", worker_main, c, err);
    }
    if (status) {
        destroy(c);
        return status;
    }
    *client = c;
    return REPLOG_OK;
}

void replog_client_close(replog_client *client) {
    replog_client *c = client ? client_of(client) : NULL;
    if (!c || client_keep_inherited(c, client)) return;
    if (client != c) {
        free(client);
        client_unref(c);
        return;
    }
    mutex_lock(&c->mu);
    c->is_closing = true;
    client_positions_flush_locked(c);
    c->stopping = true;
    cond_broadcast(&c->work);
    cond_broadcast(&c->room);
    cond_broadcast(&c->changed);
    for (struct client_waiter *w = c->waiters; w; w = w->next) cond_signal(&w->cond);
    mutex_unlock(&c->mu);
    thread_join(c->worker);
    mutex_lock(&c->mu);
    while (c->callers) cond_wait(&c->changed, &c->mu);
    mutex_unlock(&c->mu);
    destroy(c);
}
