#include "sim_call.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/cause.h"
#include "base/check.h"
#include "sim_impl.h"
#include "wire/request.h"

void sim_caller_init(struct sim_caller *c, struct sim *sim, unsigned who) {
    *c = (struct sim_caller){.sim = sim, .who = who};
    mutex_init(&c->lock);
    cond_init(&c->changed);
}

static void drop_replies(struct sim_caller *c) {
    while (c->n_replies > 0) blob_unref(c->replies[--c->n_replies]);
}

void sim_caller_free(struct sim_caller *c) {
    for (unsigned id = 1; id <= SIM_MAX_NODES; id++)
        if (c->channels[id]) rpc_channel_close(c->channels[id]);
    drop_replies(c);
    free(c->replies);
    cond_destroy(&c->changed);
    mutex_destroy(&c->lock);
}

static void on_reply(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct sim_caller *c = rpc_call_user(call);
    struct blob *reply = blob_new(size_bytes);
    CHECK(reply && ARRAY_GROW(c->replies, c->n_replies, c->capacity));
    if (size_bytes) memcpy(reply->data, bytes, size_bytes);
    reply->size_bytes = size_bytes;
    c->replies[c->n_replies++] = reply;
    cond_signal(&c->changed);
}

static void on_closed(struct rpc_call *call, replog_status status, const char *text) {
    struct sim_caller *c = rpc_call_user(call);
    const char *outcome = rpc_call_metadata(call, "replog-outcome");
    const char *cause = rpc_call_metadata(call, "replog-cause");
    c->cause = cause ? (replog_cause)cause_parse(cause).code : REPLOG_CAUSE_NONE;
    c->cause_number = cause ? cause_parse(cause).number : 0;
    c->is_over = true;
    c->is_not_applied = outcome && strcmp(outcome, "not-applied") == 0;
    c->status = status;
    snprintf(c->text, sizeof c->text, "%s", text ? text : "");
    cond_signal(&c->changed);
}

void sim_call_begin(struct sim_caller *c, uint64_t member, const char *path, uint32_t timeout_ms) {
    static const struct rpc_handlers handlers = {.message = on_reply, .closed = on_closed};
    const struct rpc_channel_options options = {.address = sim_rpc_client_address(member)};
    replog_error err;
    if (!c->channels[member]) CHECK(!rpc_channel_open(&options, &c->channels[member], &err));
    drop_replies(c);
    c->is_over = false;
    c->path = path;
    c->member = member;
    struct rpc_header headers[3];
    size_t n = 0;
    if (c->client_id) headers[n++] = (struct rpc_header){"replog-client", c->client_id};
    if (c->asks_for_bundles) headers[n++] = (struct rpc_header){"replog-bundles", "131072"};
    if (c->sim->has_large && !c->is_released)
        headers[n++] = (struct rpc_header){"replog-large", "yes"};
    c->call = rpc_start_with(c->channels[member], path, timeout_ms, &handlers, c, headers, n);
}

void sim_call_send(struct sim_caller *c, struct buffer *request, const char *log) {
    request_encode_log(request, slice_of_text(log));
    CHECK(!request->failed);
    (void)rpc_send(c->call, &(struct rpc_piece){request->data, request->size_bytes, NULL}, 1);
    buffer_free(request);
}

void sim_call_wait_open(struct sim_caller *c, size_t n_replies) {
    mutex_lock(&c->lock);
    while (!c->is_over && c->n_replies < n_replies) cond_wait(&c->changed, &c->lock);
    mutex_unlock(&c->lock);
}

void sim_call_wait(struct sim_caller *c, size_t n_replies) {
    if (!c->is_over) rpc_end(c->call);
    sim_call_wait_open(c, n_replies);
}

replog_status sim_call_finish(struct sim_caller *c) {
    if (!c->is_over) rpc_cancel(c->call);
    sim_call_wait_open(c, SIZE_MAX);
    rpc_call_unref(c->call);
    sim_trace(c->sim, c->who, "%s at %" PRIu64 ": %zu replies, %s %s", c->path, c->member,
              c->n_replies, replog_status_name(c->status), c->text);
    return c->status;
}
