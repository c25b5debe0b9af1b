#include "transport_mem.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/check.h"
#include "one_thread.h"

enum { MAX_STREAMS = 64, PORT = 7401 };

struct mem_stream {
    struct byte_stream base;
    unsigned waits;
    bool dialling, answered; /* answered: `ready` is still due */
    bool hung_up, closed;
    const uint8_t *in; /* during transport_mem_feed */
    size_t in_bytes;
    struct buffer out;
    size_t room_bytes;
};
struct listener {
    uint32_t (*accepted)(void *user, struct byte_stream *stream);
    void *user;
};

static struct listener *listener;
static struct mem_stream *streams[MAX_STREAMS];
static size_t n_streams;

static struct mem_stream *of(const struct byte_stream *stream) {
    return (struct mem_stream *)(uintptr_t)stream;
}

static unsigned events_of(const struct mem_stream *s) {
    bool writable = s->hung_up || s->answered || s->room_bytes > s->out.size_bytes;
    if (s->closed || s->dialling) return 0;
    return (s->hung_up || s->in_bytes > 0 ? (unsigned)STREAM_READABLE : 0) |
           (writable ? (unsigned)STREAM_WRITABLE : 0);
}

bool transport_mem_turn(void) {
    for (size_t i = 0; i < n_streams; i++) {
        struct mem_stream *s = streams[i];
        unsigned due = s->waits & events_of(s);
        if (!due) continue;
        s->waits &= ~due;
        s->answered = false;
        s->base.ready(s->base.user, due);
        return true;
    }
    return false;
}

void transport_mem_free_all(void) {
    for (size_t i = 0; i < n_streams; i++) {
        CHECK(streams[i]->closed);
        buffer_free(&streams[i]->out);
        free(streams[i]);
    }
    n_streams = 0;
}

/* ---- The product's side */

static ssize_t failed(struct mem_stream *s) {
    s->base.error = "closed by peer";
    return STREAM_FAILED;
}

static ssize_t mem_read(struct byte_stream *stream, void *bytes, size_t capacity) {
    struct mem_stream *s = of(stream);
    CHECK(!s->closed && !s->dialling && capacity > 0);
    size_t n = s->in_bytes < capacity ? s->in_bytes : capacity;
    if (n == 0) return s->hung_up ? failed(s) : STREAM_AGAIN;
    memcpy(bytes, s->in, n);
    s->in += n;
    s->in_bytes -= n;
    return (ssize_t)n;
}

static ssize_t mem_writev(struct byte_stream *stream, const struct iovec *iov, unsigned n) {
    struct mem_stream *s = of(stream);
    CHECK(!s->closed && !s->dialling && n > 0 && n <= STREAM_IOV_MAX);
    size_t before = s->out.size_bytes;
    if (s->hung_up) return failed(s);
    for (unsigned i = 0; i < n && s->out.size_bytes < s->room_bytes; i++) {
        size_t room = s->room_bytes - s->out.size_bytes;
        CHECK(iov[i].iov_len > 0);
        buffer_append(&s->out, iov[i].iov_base, iov[i].iov_len < room ? iov[i].iov_len : room);
    }
    s->out.failed = false; /* out of memory: treated as a full buffer */
    return s->out.size_bytes > before ? (ssize_t)(s->out.size_bytes - before) : STREAM_AGAIN;
}

static void mem_wait(struct byte_stream *stream, unsigned events) {
    CHECK(!of(stream)->closed);
    of(stream)->waits |= events;
}

static void mem_close(struct byte_stream *stream) {
    CHECK(!of(stream)->closed);
    of(stream)->closed = true;
}

static struct mem_stream *stream_new(void) {
    static const struct byte_stream_ops ops = {mem_read, mem_writev, mem_wait, mem_close};
    CHECK(n_streams < MAX_STREAMS);
    struct mem_stream *s = calloc(1, sizeof *s);
    if (!s) return NULL;
    s->base.ops = &ops;
    strcpy(s->base.peer, "127.0.0.1:1");
    return streams[n_streams++] = s;
}

static struct byte_stream *mem_dial(const struct transport *transport, const char *address,
                                    void (*ready)(void *user, unsigned events), void *user) {
    (void)transport;
    (void)address;
    struct mem_stream *s = stream_new();
    if (!s) return NULL;
    s->base.ready = ready;
    s->base.user = user;
    s->waits = STREAM_WRITABLE;
    s->dialling = true;
    return &s->base;
}

static replog_status mem_listen(const struct transport *transport, const char *address,
                                uint32_t (*accepted)(void *user, struct byte_stream *stream),
                                void *user, struct listener **out, uint16_t *port,
                                replog_error *err) {
    (void)transport;
    (void)address;
    (void)err;
    *out = listener = calloc(1, sizeof *listener);
    if (!listener) return REPLOG_RESOURCE_EXHAUSTED;
    *listener = (struct listener){accepted, user};
    *port = PORT;
    return REPLOG_OK;
}

static void mem_stop(struct listener *l) {
    free(l);
    listener = NULL;
}

const struct transport transport_tcp = {mem_dial, mem_listen, mem_stop};

/* ---- The peer's side */

struct byte_stream *transport_mem_connect(void) {
    struct mem_stream *s = stream_new();
    if (!s) return NULL;
    (void)listener->accepted(listener->user, &s->base);
    one_thread_run();
    return &s->base;
}

void transport_mem_accept(struct byte_stream *stream) {
    (void)listener->accepted(listener->user, stream);
}

static struct mem_stream *newest_dial(void) {
    size_t i = n_streams;
    while (i > 0 && (!streams[i - 1]->dialling || streams[i - 1]->closed)) i--;
    return i > 0 ? streams[i - 1] : NULL;
}

struct byte_stream *transport_mem_answer_dial(const char *error) {
    struct mem_stream *s = newest_dial();
    if (!s) return NULL;
    s->dialling = false;
    s->hung_up = error != NULL;
    s->answered = true;
    s->base.error = error;
    one_thread_run();
    return error ? NULL : &s->base;
}

size_t transport_mem_feed(struct byte_stream *stream, const uint8_t *bytes, size_t size_bytes) {
    struct mem_stream *s = of(stream);
    if (s->closed || s->hung_up) return 0;
    s->in = bytes;
    s->in_bytes = size_bytes;
    one_thread_run();
    size_t n = size_bytes - s->in_bytes;
    s->in_bytes = 0;
    return n;
}

void transport_mem_set_room(struct byte_stream *stream, size_t room_bytes) {
    of(stream)->room_bytes = room_bytes;
}

size_t transport_mem_take(struct byte_stream *stream, uint8_t *bytes, size_t max) {
    struct mem_stream *s = of(stream);
    if (s->out.size_bytes == 0 && s->room_bytes < max) {
        size_t room_bytes = s->room_bytes;
        s->room_bytes = max;
        one_thread_run();
        s->room_bytes = room_bytes;
    }
    size_t n = s->out.size_bytes < max ? s->out.size_bytes : max;
    if (n == 0) return 0;
    memcpy(bytes, s->out.data, n);
    s->out.size_bytes -= n;
    memmove(s->out.data, s->out.data + n, s->out.size_bytes);
    return n;
}

void transport_mem_hang_up(struct byte_stream *stream) {
    of(stream)->hung_up = true;
    one_thread_run();
}

void transport_mem_hang_up_all(void) {
    while (newest_dial()) (void)transport_mem_answer_dial("Connection refused");
    for (size_t i = 0; i < n_streams; i++) streams[i]->hung_up = true;
    one_thread_run();
}

bool transport_mem_is_closed(const struct byte_stream *stream) {
    return of(stream)->closed;
}
