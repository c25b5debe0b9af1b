/* transport.h: non-blocking byte streams, on which HTTP/2 connections run.
 *
 * transport_nng.c implements them over TCP, and is the only file that calls nng. Tests and fuzzers
 * link tests/sim/transport_mem.c instead, which keeps all bytes in memory. transport_tls.c encrypts
 * the streams of another transport.
 *
 * Threads: the owner of a stream never calls read, writev and wait concurrently; it holds a lock of
 * its own. `ready` runs on a thread of the transport, never within a call of a function here, and
 * may take that lock. Several threads may call `ready` concurrently, even for the same stream. */
#ifndef RPC_NET_TRANSPORT_H
#define RPC_NET_TRANSPORT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "replog/status.h"

enum { STREAM_READABLE = 1, STREAM_WRITABLE = 2 }; /* events */
enum { STREAM_AGAIN = -1, STREAM_FAILED = -2 };    /* results of read and writev */
enum { STREAM_IOV_MAX = 8 };

struct rpc_identity;

struct byte_stream {
    const struct byte_stream_ops *ops;
    /* Reports events that the owner waits for. If the stream was accepted, its owner sets both
     * fields before the first `wait`. */
    void (*ready)(void *user, unsigned events);
    void *user;
    const char *error; /* readable reason if the stream has failed; else NULL */
    char peer[64];     /* "HOST:PORT" of the other side, once connected */
    /* The error to report if the owner stops waiting for a connection; NULL: a general one. */
    const char *_Atomic overdue;
    struct byte_stream *below; /* the stream that carries this one; NULL: none */
    /* Set by `read`: more bytes have arrived, or the stream has ended, and `ready` will not be
     * called for that. The owner must read again, now or later. */
    bool has_more;
    /* Set by the owner before `close`: the peer gets a reset instead of the end of the stream.
     * Written bytes may be lost. */
    bool resets;
    /* ---- TLS: set before the first byte is read */
    bool is_encrypted;
    const struct rpc_identity *identity; /* of the other side; NULL: it has no certificate */
    /* After a failure: nothing that was written has reached the owner of the other side. */
    bool is_rejected;
    bool is_not_tls; /* after a failure: the other side does not use TLS */
};

struct byte_stream_ops {
    /* Reads at most `capacity` bytes that have arrived. Returns their number, or STREAM_AGAIN if
     * there are none, or STREAM_FAILED. If the peer has closed the stream, returns STREAM_FAILED
     * after the last byte. */
    ssize_t (*read)(struct byte_stream *stream, void *bytes, size_t capacity);
    /* Writes n non-empty pieces (1 to STREAM_IOV_MAX), or as many bytes of them as the stream
     * accepts now. Returns the number of bytes written, STREAM_AGAIN if it was zero, or
     * STREAM_FAILED. The next call must begin with the bytes that were not written. */
    ssize_t (*writev)(struct byte_stream *stream, const struct iovec *iov, unsigned n);
    /* Requests one call of `ready` when the stream becomes readable or writable, or immediately if
     * it already is. Spurious calls are allowed. Repeated calls before `ready` have no effect. */
    void (*wait)(struct byte_stream *stream, unsigned events);
    /* Closes and frees the stream. First waits until `ready` has returned, so the caller must not
     * hold a lock that `ready` takes. Written bytes are still sent, unless the peer continues to
     * send. */
    void (*close)(struct byte_stream *stream);
};

/* Returns the error of a stream, or of those that carry it. NULL: none. */
static inline const char *stream_error(const struct byte_stream *stream) {
    while (stream && !stream->error) stream = stream->below;
    return stream ? stream->error : NULL;
}
static inline const char *stream_overdue(struct byte_stream *stream) {
    while (stream->below) stream = stream->below;
    return atomic_load(&stream->overdue);
}

struct listener;

struct transport {
    /* Starts to connect to "HOST:PORT". Returns the stream at once, or NULL if out of memory.
     * `ready` is called when the attempt has succeeded or failed (then `error` is set). Do not read
     * or write the stream before that. */
    struct byte_stream *(*dial)(const struct transport *transport, const char *address,
                                void (*ready)(void *user, unsigned events), void *user);
    /* Listens on "HOST:PORT", and passes each new stream to `accepted`. These calls do not overlap.
     * `accepted` owns the stream and may close it at once. It returns the time until the next
     * stream may be accepted, in ms. With port 0 the system chooses one;
     * *port is set in both cases. INVALID_ARGUMENT: malformed address. UNAVAILABLE: the address is
     * in use, or not one of this machine. RESOURCE_EXHAUSTED: out of memory or threads. */
    replog_status (*listen)(const struct transport *transport, const char *address,
                            uint32_t (*accepted)(void *user, struct byte_stream *stream),
                            void *user, struct listener **listener, uint16_t *port,
                            replog_error *err);
    /* Stops listening and frees the listener. Waits until `accepted` has returned. */
    void (*stop)(struct listener *listener);
};

/* The transport over TCP (transport_nng.c). */
extern const struct transport transport_tcp;
/* Sets the number of its threads, which is two otherwise. Must precede its first use. */
void transport_tcp_set_threads(unsigned n);

#endif
