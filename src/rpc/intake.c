#include "rpc/intake.h"

#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/thread.h"
#include "rpc/call_cause.h"

enum { QUEUE_BYTES = 2 << 20 };

struct piece {
    struct piece *next;
    size_t size_bytes;
    uint8_t bytes[];
};

struct intake {
    void (*wake)(void *user);
    void *user;

    struct mutex lock; /* guards all other fields */
    struct rpc_call *call;
    struct piece *head, **tail;
    size_t queued_bytes;
    bool is_active, is_paused, has_ended;
    replog_error error; /* why the call has ended */
};

struct intake *intake_new(void (*wake)(void *user), void *user) {
    struct intake *in = calloc(1, sizeof *in);
    if (!in) return NULL;
    in->wake = wake;
    in->user = user;
    in->tail = &in->head;
    mutex_init(&in->lock);
    return in;
}

/* ---- On the threads of rpc/ */

static void on_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct intake *in = rpc_call_user(call);
    struct piece *piece = malloc(sizeof *piece + size_bytes);
    if (!piece) {
        rpc_cancel(call);
        return;
    }
    *piece = (struct piece){.size_bytes = size_bytes};
    memcpy(piece->bytes, bytes, size_bytes);
    mutex_lock(&in->lock);
    *in->tail = piece;
    in->tail = &piece->next;
    in->queued_bytes += size_bytes;
    if (in->queued_bytes >= QUEUE_BYTES && !in->is_paused) {
        in->is_paused = true;
        rpc_pause(call); /* under the lock: the matching rpc_resume must come later */
    }
    mutex_unlock(&in->lock);
    in->wake(in->user);
}

static void on_closed(struct rpc_call *call, replog_status status, const char *text) {
    struct intake *in = rpc_call_user(call);
    mutex_lock(&in->lock);
    in->has_ended = true;
    error_caused(&in->error, status, rpc_call_cause(call, status).code, "%s", text ? text : "");
    mutex_unlock(&in->lock);
    in->wake(in->user);
}

/* ---- On the caller's thread */

void intake_start(struct intake *in, struct rpc_channel *channel, const char *path,
                  const struct rpc_header *header, struct slice request) {
    static const struct rpc_handlers handlers = {.message = on_message, .closed = on_closed};
    mutex_lock(&in->lock);
    in->is_active = true;
    in->has_ended = in->is_paused = false;
    /* Under the lock: the call may end at once, and then intake_end needs it. */
    struct rpc_call *call = rpc_start_with(channel, path, 0, &handlers, in, header, header != NULL);
    in->call = call;
    if (!call) {
        in->has_ended = true;
        error_set(&in->error, REPLOG_RESOURCE_EXHAUSTED, "out of memory");
    }
    mutex_unlock(&in->lock);
    if (!call) {
        in->wake(in->user);
        return;
    }
    (void)rpc_send(call, &(struct rpc_piece){request.data, request.size_bytes, NULL}, 1);
    rpc_end(call);
}

enum intake_state intake_peek(struct intake *in, struct slice *message, replog_error *end) {
    mutex_lock(&in->lock);
    const struct piece *piece = in->head;
    enum intake_state state = !in->is_active  ? INTAKE_IDLE
                              : piece         ? INTAKE_MESSAGE
                              : in->has_ended ? INTAKE_ENDED
                                              : INTAKE_WAITS;
    if (state == INTAKE_ENDED) *end = in->error;
    mutex_unlock(&in->lock);
    if (state == INTAKE_MESSAGE) *message = (struct slice){piece->bytes, piece->size_bytes};
    return state;
}

void intake_drop(struct intake *in) {
    mutex_lock(&in->lock);
    struct piece *piece = in->head;
    in->head = piece->next;
    if (!in->head) in->tail = &in->head;
    in->queued_bytes -= piece->size_bytes;
    struct rpc_call *resumed =
        in->is_paused && in->queued_bytes < QUEUE_BYTES / 2 ? in->call : NULL;
    if (resumed) in->is_paused = false;
    mutex_unlock(&in->lock);
    if (resumed) rpc_resume(resumed);
    free(piece);
}

static void drop_all(struct intake *in) {
    while (in->head) {
        struct piece *piece = in->head;
        in->head = piece->next;
        free(piece);
    }
    in->tail = &in->head;
    in->queued_bytes = 0;
}

bool intake_end(struct intake *in) {
    mutex_lock(&in->lock);
    struct rpc_call *call = in->call;
    bool has_ended = in->has_ended || !in->is_active;
    if (has_ended) {
        drop_all(in);
        in->call = NULL;
        in->is_active = false;
    }
    mutex_unlock(&in->lock);
    if (!has_ended)
        rpc_cancel(call);
    else if (call)
        rpc_call_unref(call);
    return has_ended;
}

void intake_free(struct intake *in) {
    if (!in) return;
    drop_all(in);
    if (in->call) rpc_call_unref(in->call);
    mutex_destroy(&in->lock);
    free(in);
}
