/* rpc.h: gRPC servers, channels and calls. Clients and members use the same code. The module
 * handles connections, HTTP/2, gRPC's framing, deadlines, keepalive, flow control and memory
 * limits. src/rpc/README.md describes the implementation.
 *
 * Threads: all functions are thread-safe unless their comment excludes it. Handlers run on threads
 * of this module, never within a call of a function here. They must not block, because all calls of
 * the same connection wait for them. Queue long work and return. The handlers of one call run one
 * at a time, in the order message*, end, closed.
 *
 * Locks: no lock of this module is held while a handler runs. A handler may call any function on
 * its own or another call, and may take locks that are also held around calls of functions here.
 * rpc_channel_close, rpc_unary and rpc_server_drain wait for handlers: do not hold such a lock when
 * you call them.
 *
 * Ownership: calls are reference-counted. A handler may use its call without a reference; code that
 * keeps the call for later takes one with rpc_call_ref. After a call has ended, functions on it
 * have no effect, and report that the call has ended. */
#ifndef RPC_RPC_H
#define RPC_RPC_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "replog/status.h"

struct rpc_call;

enum {
    RPC_MAX_MESSAGE_BYTES = 13 * 1024 * 1024, /* larger messages fail with RESOURCE_EXHAUSTED */
    RPC_MAX_METADATA_BYTES = 16 * 1024, /* of all headers of a call, each with 32 bytes more */
    RPC_MAX_CALLS = 1024,               /* concurrent calls of one connection */
    RPC_MAX_PRIVILEGED_CALLS = 32768,   /* the same for members, which forward those of clients */
    RPC_IDLE_SILENCE_MS = 15000 /* a channel without calls sends a PING after this silence */
};

/* ---- Calls, both sides ---------------------------------------------------------------------- */

struct rpc_handlers {
    /* Receives one whole message. The bytes are valid during the callback. */
    void (*message)(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes);
    /* Server: the client will send no more messages. Client: never called. May be NULL. */
    void (*end)(struct rpc_call *call);
    /* Called after rpc_send has returned RESOURCE_EXHAUSTED, when the send queue is at most half
     * full again. May be NULL. */
    void (*writable)(struct rpc_call *call);
    /* The last callback, called exactly once: the call has finished, was cancelled, missed its
     * deadline or lost its connection. May be NULL. Client: `status` and `text` are the outcome. It
     * is normally delivered after all messages, even if the call is paused. If the call was
     * cancelled, missed its deadline or lost its connection, undelivered messages are dropped.
     * Server: OK after rpc_finish, else CANCELLED, DEADLINE_EXCEEDED or UNAVAILABLE. Not called if
     * neither `message` nor `end` was called before. */
    void (*closed)(struct rpc_call *call, replog_status status, const char *text);
    /* Called every 50 ms while parts of one message keep arriving, with the time since the first.
     * Not called for the first message. May be NULL. */
    void (*arriving)(struct rpc_call *call, uint64_t for_ms);
};

struct rpc_call *rpc_call_ref(struct rpc_call *call);
void rpc_call_unref(struct rpc_call *call);

/* Set and return a pointer for the call's handlers. A client passes it to rpc_start. A server may
 * replace it, but only in the first callback of the call, because no lock protects it. */
void rpc_call_set_user(struct rpc_call *call, void *user);
void *rpc_call_user(const struct rpc_call *call);

/* Returns the time of clock_mono_ms() at which the call's deadline passes; UINT64_MAX: none. */
uint64_t rpc_call_deadline_ms(const struct rpc_call *call);
bool rpc_call_is_open(const struct rpc_call *call);
/* Returns the path of the method of a server's call, valid as long as the server. */
const char *rpc_call_path(const struct rpc_call *call);
/* Returns "HOST:PORT" of the other side, for logs; valid as long as the call. */
const char *rpc_call_peer(const struct rpc_call *call);
/* Returns the value of a header, or NULL if there is none. Server: a header of the request. Client:
 * a header of the reply, or in `closed` also an entry of the trailers. Only names that begin with
 * "replog-" are kept, and "authorization" on a server. Valid as long as the call. */
const char *rpc_call_metadata(const struct rpc_call *call, const char *name);

enum {
    RPC_NAME_BYTES = 128,
    RPC_UNITS_BYTES = 256,
    RPC_SERIAL_BYTES = 64,
    RPC_SUBJECT_BYTES = 256
};
/* The subject of a certificate that the authority has signed (tls.h). */
struct rpc_identity {
    /* The common name; else the first DNS name, URI or mail address; else `serial`. */
    char name[RPC_NAME_BYTES];
    char units[RPC_UNITS_BYTES];   /* organizational units, each followed by a newline */
    char serial[RPC_SERIAL_BYTES]; /* "serial:" and pairs of capital hexadecimal digits */
    /* In the form of RFC 2253, as OpenSSL and as Java spell it; empty if that is too long. */
    char subject[RPC_SUBJECT_BYTES], java_subject[RPC_SUBJECT_BYTES];
};
/* Returns the identity of the other side, or NULL if it has presented no certificate. Valid as long
 * as the call. */
const struct rpc_identity *rpc_call_identity(const struct rpc_call *call);
/* Returns true if the call's connection uses TLS. */
bool rpc_call_is_encrypted(const struct rpc_call *call);
/* Applies the limit of `is_reader` (struct rpc_permission) to a server's call. Returns false, after
 * ending the call, if it is reached. Only in the first callback. */
bool rpc_call_may_last(struct rpc_call *call);
/* Attaches memory to a server's call, which passes it to `release` with the last reference to the
 * call. Only in the first callback, and only once. */
void rpc_call_attach(struct rpc_call *call, void *memory, void (*release)(void *memory));
/* Adds an entry to the headers of a server's reply. Both strings must outlive the call. Only in the
 * first callback, and only once. */
void rpc_call_set_header(struct rpc_call *call, const char *name, const char *value);
/* Returns the attached memory; NULL: none. Any thread. */
void *rpc_call_attached(const struct rpc_call *call);

/* One piece of a message. `data` points into `owner`, which is referenced until the bytes are sent;
 * if owner is NULL, the bytes are copied. */
struct rpc_piece {
    const void *data;
    size_t size_bytes;
    struct blob *owner;
};
/* Queues one message made of n pieces (at most 64). OK: queued. RESOURCE_EXHAUSTED: queued, and the
 * call's send queue is now full: stop until `writable`. A server receives no more messages of this
 * call until then. CANCELLED: not queued, because the call has ended. If out of memory, the call
 * ends on both sides with UNAVAILABLE; messages sent before are not affected. The reply of a unary
 * call is sent together with its rpc_finish. */
replog_status rpc_send(struct rpc_call *call, const struct rpc_piece *pieces, size_t n);
/* Queues a protobuf-c message; otherwise like rpc_send. */
replog_status rpc_send_message(struct rpc_call *call, const ProtobufCMessage *message);
/* Returns the memory of the messages that have not reached the connection's send buffer. Of a blob
 * with several references, only a share counts. */
size_t rpc_queued_bytes(struct rpc_call *call);
/* Sets the size at which the call's send queue is full, at most that of the options. Must not be
 * called while the caller waits for `writable`. */
void rpc_limit_queue(struct rpc_call *call, size_t limit_bytes);
/* Declares that a client's call expects no message within silence_ms, at most RPC_IDLE_SILENCE_MS.
 * Its channel then needs no PING for it after keepalive_ms. 0: it expects one. */
void rpc_allow_silence(struct rpc_call *call, uint32_t silence_ms);

/* Begins a batch: messages and trailers of this thread are only queued. rpc_batch_end then writes
 * once to each connection, or leaves the large output of a channel to another thread. For threads
 * that answer many calls in a row. Batches cannot be nested, and the code between the two calls
 * must not block. */
void rpc_batch_begin(void);
void rpc_batch_end(void);

/* Ends a server's call with a status, after the messages that are queued. `text` may be NULL. */
void rpc_finish(struct rpc_call *call, replog_status status, const char *text);
/* Does the same, but drops the messages that are queued. */
void rpc_abort(struct rpc_call *call, replog_status status, const char *text);
/* One entry of the trailers. The name is in lower case. */
struct rpc_trailer {
    const char *name, *value;
};
enum { RPC_MAX_TRAILERS = 5 };
/* Does the same with n more entries in the trailers, at most RPC_MAX_TRAILERS. */
void rpc_finish_with(struct rpc_call *call, replog_status status, const char *text,
                     const struct rpc_trailer *trailers, size_t n);
/* Half-closes the call: the client sends no more messages. */
void rpc_end(struct rpc_call *call);
/* Cancels the call. Client: resets the stream, and `closed` gets CANCELLED. Server: finishes the
 * call with CANCELLED. */
void rpc_cancel(struct rpc_call *call);

/* Stops the delivery of messages to this call until rpc_resume; flow control then stops the sender,
 * too. Pauses are counted: each one needs its own rpc_resume. A message that is being delivered is
 * not affected. */
void rpc_pause(struct rpc_call *call);
void rpc_resume(struct rpc_call *call);
/* Returns true if the call is paused. The present message then counts as undelivered, and arrives
 * again after rpc_resume. Only for the handler `message` of a server. */
bool rpc_keep_if_paused(struct rpc_call *call);
/* Declares that a call may be paused often, or for long. Its undelivered messages then share a
 * limit with other such calls, and take no memory of the rest. Beyond it, the call fails. The
 * long ones leave some of it to the others. Only for a server. */
enum rpc_aside { RPC_ASIDE_OFTEN = 1, RPC_ASIDE_LONG };
void rpc_set_aside(struct rpc_call *call, enum rpc_aside kind);

/* ---- Server --------------------------------------------------------------------------------- */

/* One method. `message` is called for each request message, of unary calls and streams alike, and
 * the handler replies with rpc_send... and rpc_finish. If the method has no client stream, a call
 * with no message or with several fails with INTERNAL before any handler runs. */
struct rpc_method {
    const char *name;                  /* as in the service's descriptor: "AppendStream" */
    bool client_stream, server_stream; /* not part of protobuf-c's descriptors */
    struct rpc_handlers handlers;
    void *user; /* initial value of rpc_call_user; NULL: the service's `user` */
};
/* A service: its descriptor (for names, and for reflection) and its methods. Calls of a method that
 * is not listed fail with UNIMPLEMENTED. The descriptor must outlive the server; the rest is
 * copied. */
struct rpc_service {
    const ProtobufCServiceDescriptor *descriptor;
    const struct rpc_method *methods;
    size_t n_methods;
    void *user; /* default for methods without a `user` */
};

/* What the owner of a server decides about a call. */
struct rpc_permission {
    replog_status status; /* OK: the call begins. Otherwise it ends with this status and `text` */
    char text[328];
    /* The connection belongs to a member or an administrator. From now on, it does not count
     * towards max_connections, and the other limits of clients do not apply to it. */
    bool is_privileged;
    /* Both clients and administrators make this call. It needs no place among the clients, but
     * their limits apply, and the next call of a client does need one. */
    bool is_visitor;
    /* Anybody may make this call. It does not give its connection a place among those of clients:
     * the connection is closed if others need the room, even while the call is open. */
    bool is_public;
    /* The call may last for ever, and only reads. It must leave an eighth of max_connections to
     * others. */
    bool is_reader;
    /* Limit of each message of this call, also after its decompression; 0: only that of the
     * connection applies. */
    uint32_t max_message_bytes;
    /* The owner decides later, and must call rpc_call_permit_again. The call waits until then,
     * whatever `status` is. */
    bool is_deferred;
};
/* Asks `permit` again about a deferred call, unless that has ended. Not within `permit`. */
void rpc_call_permit_again(struct rpc_call *call);

/* Limits for clients. They do not apply to privileged connections. */
struct rpc_client_limits {
    uint32_t max_connections; /* that have begun a call. Beyond it, the longest idle one is closed.
                                 If all have open calls, calls of others fail; 0 means 256 */
    uint32_t max_calls;       /* concurrent calls of one connection; 0 means RPC_MAX_CALLS */
    uint32_t max_message_bytes, max_metadata_bytes; /* of one call's message, and of its headers; 0
                                                       means RPC_MAX_..._BYTES */
};

struct rpc_server_options {
    const char *listen;              /* "HOST:PORT" */
    struct rpc_client_limits limits; /* can be changed with rpc_server_set_limits */
    uint64_t max_connection_bytes; /* undelivered request bytes of one connection; 0 means 16 MiB */
    uint64_t max_total_bytes;      /* the same for all connections together; 0 means 32 MiB */
    uint64_t max_unsent_bytes;     /* replies that wait for all clients; 0 means 512 MiB */
    uint32_t max_total_calls; /* open calls beyond which a client may have only a few, and twice
                                      as many for privileged ones; 0 means 262144 */
    size_t send_queue_bytes;  /* limit of one call's send queue; 0 means 1 MiB */
    uint32_t handshake_ms;    /* timeout for the client's preface and SETTINGS; 0 means 3000 */
    uint32_t keepalive_ms;    /* time without received data before a PING, and then before
                                      closing; 0 means 10000 */
    /* Called after the handlers of all messages that one read from a connection has delivered, on
     * the same thread. May call rpc_send and rpc_finish; must not block. May be NULL. */
    void (*delivered)(void *user);
    void *user;
    /* Decides about each call, also of built-in services and of unknown methods, before anything
     * else happens with it. `permission` is all zero first. The connection's lock is held: the
     * function must not block, and may only use the rpc_call_... functions that return something
     * about the other side. NULL: all calls begin. */
    void (*permit)(void *user, const struct rpc_call *call, const char *path,
                   struct rpc_permission *permission);
    struct rpc_tls *tls;  /* borrowed; NULL: no TLS */
    bool tls_is_optional; /* clients without TLS are served, too */
    /* Decompresses a message that a client has compressed with gzip, and appends the result to
     * `out`. RESOURCE_EXHAUSTED: it is larger than limit_bytes. INVALID_ARGUMENT: it is damaged.
     * NULL: compressed messages are refused. */
    replog_status (*inflate)(const uint8_t *data, size_t size_bytes, size_t limit_bytes,
                             struct buffer *out);
    /* For reflection: serialised FileDescriptorSets, as in the generated NAME.desc.h
     * (NAME_descriptor_set). They must outlive the server. */
    const struct slice *descriptor_files;
    size_t n_descriptor_files;
};
struct rpc_server;
/* Listens and serves, with grpc.health.v1.Health and server reflection (v1alpha and v1) in addition
 * to the given services. UNAVAILABLE: the address is in use. INVALID_ARGUMENT: a malformed address,
 * or a method that is missing in the service's descriptor. RESOURCE_EXHAUSTED: out of memory or
 * threads. */
replog_status rpc_server_start(const struct rpc_server_options *options,
                               const struct rpc_service *services, size_t n_services,
                               struct rpc_server **server, replog_error *err);
/* Returns the port that the server listens on. Needed if `listen` has port 0 (any free port). */
uint16_t rpc_server_port(const struct rpc_server *server);
/* Sets the health status of the server ("") and of all its services. Initially false. */
void rpc_server_set_serving(struct rpc_server *server, bool serving);
/* Calls `visit` for each call that was permitted and is open, without a lock of a connection.
 * Handlers must not call it. */
void rpc_server_each_call(struct rpc_server *server,
                          void (*visit)(void *user, struct rpc_call *call), void *user);
/* Changes the limits for clients. Open connections keep their old ones, and only idle ones are
 * closed if there are too many. */
void rpc_server_set_limits(struct rpc_server *server, const struct rpc_client_limits *limits);
/* Shuts the server down: reports NOT_SERVING, stops accepting, sends GOAWAY, and waits until all
 * calls have ended and their clients have hung up. Closes the remaining connections after
 * timeout_ms. Handlers must not call it. Does not free the server: the process is expected to end
 * with _exit. */
void rpc_server_drain(struct rpc_server *server, uint32_t timeout_ms);

struct rpc_stats {
    uint64_t connections, connections_refused;
    uint64_t connections_replaced; /* idle ones that were closed to make room for others */
    uint64_t privileged;           /* open connections of members and administrators */
    uint64_t calls_open, calls_total, bytes_in, bytes_out, buffered_bytes, protocol_errors;
};
void rpc_server_stats(struct rpc_server *server, struct rpc_stats *stats);
/* Calls `visit` for each method and each status, with the number of calls that have ended so. All
 * unknown methods share the path NULL. A call that ends before its status is sent counts as
 * CANCELLED. */
typedef void rpc_ended_fn(void *user, const char *path, replog_status status, uint64_t n);
void rpc_server_list_ended(struct rpc_server *server, rpc_ended_fn *visit, void *user);

/* ---- Client --------------------------------------------------------------------------------- */

/* Calls to one address. A channel connects when a call is started while it is not connected. After
 * a failed attempt it waits before the next one: 50 ms, doubling to 1 s, with jitter. Calls that
 * wait for a connection fail with UNAVAILABLE if the attempt fails. */
struct rpc_channel;
struct rpc_channel_options {
    const char *address;     /* "HOST:PORT" */
    uint32_t connect_ms;     /* timeout for connecting, and then the same for the server's SETTINGS;
                                0 means 2000 */
    uint32_t keepalive_ms;   /* time without received data before a PING, and then before closing;
                                0 means 10000 */
    size_t send_queue_bytes; /* limit of one call's send queue; 0 means 1 MiB */
    struct rpc_tls *tls;     /* borrowed until the channel is closed; NULL: no TLS */
    /* NULL: the server's certificate must name the host of `address`. Otherwise its subject must
     * have this organizational unit, and may name any host. */
    const char *tls_unit;
    /* What the server may send ahead on each call; 0 means 4 MiB. Calls fail if more than 16
     * windows or 64 MiB, whichever is more, cannot be delivered. */
    uint32_t window_bytes;
    /* No call waits for others. If a connection has as many calls as the server permits, or paused
     * calls use half of its memory, new calls use a further one. That ends when it is idle. */
    bool spreads;
    bool measures;        /* sends a PING every second, for rpc_channel_round_trip_us */
    bool tls_is_optional; /* if the server does not use TLS, connects without */
    const char *token;    /* sent with each call as "authorization: Bearer TOKEN"; NULL: none */
};
replog_status rpc_channel_open(const struct rpc_channel_options *options,
                               struct rpc_channel **channel, replog_error *err);
/* Closes all open calls with CANCELLED, waits until their `closed` has returned, and frees the
 * channel. Handlers must not call it. Ignores NULL. */
void rpc_channel_close(struct rpc_channel *channel);
const char *rpc_channel_address(const struct rpc_channel *channel);
bool rpc_channel_connected(const struct rpc_channel *channel);
/* Returns true if the last connection that has ended was not established within connect_ms. */
bool rpc_channel_timed_out(struct rpc_channel *channel);
/* Returns true if calls wait for a connection of which nothing has been sent yet. */
bool rpc_channel_is_dialling(struct rpc_channel *channel);
/* Ends such a connection. Its calls fail with UNAVAILABLE, and are unprocessed. */
void rpc_channel_stop_dialling(struct rpc_channel *channel);
/* Replaces connect_ms for later connections. */
void rpc_channel_allow(struct rpc_channel *channel, uint32_t connect_ms);
/* Returns how much longer a new connection may take, because this process opens many at once. */
uint32_t rpc_crowd_delay_ms(void);
/* Returns the shortest recent round trip of the connection, in microseconds; 0: unknown. Only for a
 * channel with `measures`. */
uint64_t rpc_channel_round_trip_us(struct rpc_channel *channel);

/* Starts a call of `path`, "/package.Service/Method". timeout_ms 0: no deadline. The handlers are
 * copied. Returns the call with a reference for the caller, or NULL if out of memory or the channel
 * is closing. All other failures are reported by `closed`. */
struct rpc_call *rpc_start(struct rpc_channel *channel, const char *path, uint32_t timeout_ms,
                           const struct rpc_handlers *handlers, void *user);
/* One entry of a request's metadata. The name is in lower case and begins with "replog-". */
struct rpc_header {
    const char *name, *value;
};
enum { RPC_MAX_HEADERS = 10 };
/* Does the same with n entries of metadata, at most RPC_MAX_HEADERS. They are copied. */
struct rpc_call *rpc_start_with(struct rpc_channel *channel, const char *path, uint32_t timeout_ms,
                                const struct rpc_handlers *handlers, void *user,
                                const struct rpc_header *headers, size_t n);
/* Returns true if the server has certainly not processed the call: no connection was established,
 * or the server has refused the HTTP/2 stream. Only for `closed` of a client's call. */
bool rpc_call_is_unprocessed(const struct rpc_call *call);
/* Returns the HTTP status of the reply; 0: no reply has begun. Only for `closed` of a client's
 * call. */
int rpc_call_http_status(const struct rpc_call *call);

/* Makes a unary call and waits for the reply. If OK, *reply (unless NULL) is an unpacked message of
 * the method's output type; free it with protobuf_c_message_free_unpacked. `leader` (300 bytes, or
 * NULL) gets the value of "replog-leader" in the trailers, or "". Handlers must not call it. */
replog_status rpc_unary(struct rpc_channel *channel, const ProtobufCServiceDescriptor *service,
                        const char *method, const ProtobufCMessage *request, uint32_t timeout_ms,
                        ProtobufCMessage **reply, char *leader, replog_error *err);

/* ---- Untrusted input ------------------------------------------------------------------------- */

/* Unpacks a message with a limit on memory: 1 MiB of hostile input can become 71 MB. Returns NULL
 * if it is malformed or needs more than budget_bytes (errno EBADMSG), or if out of memory (ENOMEM).
 * Free it with protobuf_c_message_free_unpacked(message, NULL). */
ProtobufCMessage *rpc_unpack(const ProtobufCMessageDescriptor *descriptor, const uint8_t *bytes,
                             size_t size_bytes, size_t budget_bytes);

#endif
