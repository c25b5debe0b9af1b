#include "client/cli/files/backup_stream.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/thread.h"
#include "client/cli/common/cli.h"
#include "rpc/intake.h"
#include "wire/admin/admin.h"

enum {
    LOOK_MS = 200,    /* interval between two checks for a signal */
    SILENCE_MS = 1500 /* a frozen member is left after twice this time */
};

struct backup_stream {
    void (*idle)(void *user);
    void *user;
    struct mutex lock;
    struct cond cond;
    bool is_woken; /* under the lock */
    struct rpc_channel *channel;
    struct intake *intake;
    struct slice rest; /* of the current message */
    bool has_message;
    replog_error end;
};

static void wake(void *user) {
    struct backup_stream *s = user;
    mutex_lock(&s->lock);
    s->is_woken = true;
    cond_signal(&s->cond);
    mutex_unlock(&s->lock);
}

static void wait_for_news(struct backup_stream *s) {
    mutex_lock(&s->lock);
    if (!s->is_woken) cond_wait_until(&s->cond, &s->lock, clock_mono_ms() + LOOK_MS);
    s->is_woken = false;
    mutex_unlock(&s->lock);
}

struct backup_stream *backup_stream_new(void (*idle)(void *user), void *user) {
    struct backup_stream *s = calloc(1, sizeof *s);
    if (!s) return NULL;
    s->idle = idle;
    s->user = user;
    mutex_init(&s->lock);
    cond_init(&s->cond);
    s->intake = intake_new(wake, s);
    if (s->intake) return s;
    free(s);
    return NULL;
}

replog_status backup_stream_start(struct backup_stream *s, const struct rpc_channel_options *member,
                                  const struct backup_request *request, bool may_forward,
                                  replog_error *err) {
    static const struct rpc_header own_copy = {"replog-forward", "no"};
    struct rpc_channel_options options = *member;
    options.connect_ms = options.keepalive_ms = SILENCE_MS;
    replog_status status = rpc_channel_open(&options, &s->channel, err);
    if (status != REPLOG_OK) return status;
    struct buffer bytes = {0};
    backup_encode_request(&bytes, request);
    intake_start(s->intake, s->channel, "/replog.v1.Admin/Backup", may_forward ? NULL : &own_copy,
                 (struct slice){bytes.data, bytes.size_bytes});
    buffer_free(&bytes);
    s->end = (replog_error){0};
    return REPLOG_OK;
}

/* Waits for the next message. Returns false if there is none any more. */
static bool next_message(struct backup_stream *s) {
    struct slice message;
    if (s->has_message) intake_drop(s->intake);
    s->has_message = false;
    for (;;) {
        if (cli_interrupted()) return false;
        enum intake_state state = intake_peek(s->intake, &message, &s->end);
        if (state == INTAKE_MESSAGE) break;
        if (state != INTAKE_WAITS) return false;
        s->idle(s->user);
        wait_for_news(s);
    }
    s->has_message = true;
    return backup_decode_reply(message.data, message.size_bytes, &s->rest);
}

replog_status backup_stream_read(void *stream, void *data, size_t size_bytes, size_t *got,
                                 replog_error *err) {
    struct backup_stream *s = stream;
    (void)err;
    for (*got = 0; *got < size_bytes;) {
        if (s->rest.size_bytes == 0 && !next_message(s)) break;
        size_t left = size_bytes - *got, part = s->rest.size_bytes;
        if (part > left) part = left;
        if (part) memcpy((char *)data + *got, s->rest.data, part);
        s->rest.data += part;
        s->rest.size_bytes -= part;
        *got += part;
    }
    return REPLOG_OK;
}

bool backup_stream_is_connected(const struct backup_stream *s) {
    return rpc_channel_connected(s->channel);
}

void backup_stream_stop(struct backup_stream *s, replog_error *end) {
    rpc_channel_close(s->channel); /* ends the call, if it is still open */
    while (!intake_end(s->intake)) wait_for_news(s);
    s->has_message = false;
    s->rest = (struct slice){0};
    s->channel = NULL;
    if (end) *end = s->end;
}

void backup_stream_free(struct backup_stream *s) {
    if (!s) return;
    intake_free(s->intake);
    free(s);
}
