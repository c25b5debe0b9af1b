#include "client/cli/copy/copy_window.h"

#include "base/clock.h"
#include "base/error.h"
#include "client/lib/appends/halt.h"
#include "client/lib/calls/handle.h"
#include "client/lib/calls/probe.h"

enum { WINDOW_BYTES = 8 << 20 };

void window_init(struct window *w) {
    mutex_init(&w->mu);
    cond_init(&w->answer);
}

void window_free(struct window *w) {
    cond_destroy(&w->answer);
    mutex_destroy(&w->mu);
}

static void on_answer(void *user, replog_status status, const replog_append_result *result,
                      const replog_error *error) {
    struct window *w = user;
    mutex_lock(&w->mu);
    w->size_bytes -= w->sizes_bytes[w->answered++ % REPLOG_MAX_INFLIGHT];
    if (!status) w->last_seq = result->last_seq;
    if (status && !w->failure.status) w->failure = *error;
    if (status || w->sent - w->answered <= REPLOG_MAX_INFLIGHT / 2) cond_signal(&w->answer);
    mutex_unlock(&w->mu);
}

void window_send(struct window *w, replog_client *client, replog_batch *batch,
                 replog_append_options options) {
    size_t size_bytes = replog_batch_bytes(batch);
    replog_error err;
    mutex_lock(&w->mu);
    w->sizes_bytes[w->sent++ % REPLOG_MAX_INFLIGHT] = size_bytes;
    w->size_bytes += size_bytes;
    mutex_unlock(&w->mu);
    options.timeout_ms = UINT32_MAX;
    if (replog_append_async(client, batch, &options, on_answer, w, &err)) {
        (void)replog_flush(client, 0, NULL); /* an earlier append may report the cause */
        on_answer(w, err.status, &(replog_append_result){0}, &err);
    }
    replog_batch_clear(batch);
}

replog_status window_await(struct window *w, replog_client *client, uint64_t appends,
                           uint32_t timeout_ms, replog_error *err) {
    bool in_time = true;
    mutex_lock(&w->mu);
    while (in_time && !w->failure.status &&
           (w->sent - w->answered > appends || w->size_bytes > WINDOW_BYTES)) {
        uint64_t before = w->answered;
        in_time = cond_wait_until(&w->answer, &w->mu, clock_mono_ms() + timeout_ms) ||
                  w->answered > before || client_was_throttled(client, timeout_ms);
    }
    replog_status status = w->failure.status;
    if (status) *err = w->failure;
    mutex_unlock(&w->mu);
    if (in_time) return status;
    const replog_error last = client_last_failure(client_of(client));
    return error_set(err, REPLOG_DEADLINE_EXCEEDED, "no answer within %u ms%s%s", timeout_ms,
                     last.text[0] ? "; last failure: " : "", last.text);
}
