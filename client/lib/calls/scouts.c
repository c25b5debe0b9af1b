/* Keeps a client from waiting for a member that is far away, or has vanished. If the connection to
 * a freely chosen endpoint takes longer than a near one would, the others get a health check. Once
 * one of them serves, that connection is given up. Its calls have not been sent, and are repeated.
 *
 * Members that are equally far never win, because the first one has a head start. */
#include "client/lib/calls/scouts.h"

#include "client/lib/calls/call.h"

/* An endpoint is avoided for this time, and not given up again within it. */
enum { FAR_FOR_MS = 30000 };

void client_scouts_stop_locked(replog_client *c) {
    struct client_scouts *s = &c->scouts;
    for (int i = 0; i < CLIENT_MAX_ENDPOINTS; i++) {
        if (!s->calls[i]) continue;
        if (!s->calls[i]->closed) client_call_cancel_locked(s->calls[i]);
        client_call_release_locked(s->calls[i]);
    }
    *s = (struct client_scouts){0};
}

static void send_scouts_locked(replog_client *c, uint64_t now_ms) {
    static const struct buffer no_fields;
    struct client_scouts *s = &c->scouts;
    s->are_out = true;
    for (int i = 0; i < c->n_given; i++) {
        if (i == s->endpoint || now_ms < c->endpoints[i].avoid_until_ms) continue;
        s->calls[i] =
            client_call_start_locked(client_call_new_locked(c, CALL_SCOUT, i),
                                     "/grpc.health.v1.Health/Check", CLIENT_CONNECT_MS, &no_fields);
    }
}

static bool serves(const struct client_call *call) {
    static const uint8_t serving[] = {8, 1}; /* a HealthCheckResponse */
    return call->status == REPLOG_OK && call->reply && call->reply->size_bytes == sizeof serving &&
           memcmp(call->reply->data, serving, sizeof serving) == 0;
}

uint64_t client_scouts_step_locked(replog_client *c, uint64_t now_ms) {
    struct client_scouts *s = &c->scouts;
    if (!s->due_ms) return UINT64_MAX;
    if (now_ms < s->due_ms) return s->due_ms;
    struct client_endpoint *slow = &c->endpoints[s->endpoint];
    bool waits = false, is_dialling = slow->channel && rpc_channel_is_dialling(slow->channel);
    if (is_dialling && !s->are_out) send_scouts_locked(c, now_ms);
    for (int i = 0; i < c->n_given && is_dialling; i++) {
        const struct client_call *call = s->calls[i];
        waits |= call && !call->closed;
        if (!call || !call->closed || !serves(call) || c->leader == s->endpoint) continue;
        slow->far_until_ms = now_ms + FAR_FOR_MS;
        slow->is_far = true;
        c->next_endpoint = i;
        rpc_channel_stop_dialling(slow->channel);
        is_dialling = false;
    }
    if (!is_dialling || !waits) client_scouts_stop_locked(c);
    return UINT64_MAX;
}
