/* rpc_impl.h: internal declarations: connections and calls.
 *
 * A connection is a byte stream (transport.h) and an nghttp2 session, both guarded by `mu`:
 *
 *     read -> nghttp2 (locked) -> inputs, ready calls -> callbacks (unlocked) -> write (locked)
 *
 * nghttp2's callbacks run with the lock held and only add to two lists: `inputs`, bytes of messages
 * in the receive buffer, and `ready`, calls with something else to report. conn_run works through
 * both lists on the calling thread, unless another thread is `delivering` already. It releases the
 * lock for the user's callbacks, which may therefore call any function of rpc.h. Callbacks of one
 * connection run one at a time and in order.
 *
 * All inputs must be delivered before the connection reads again, because they point into the
 * receive buffer. This also applies back-pressure to the sender if a handler is slow.
 *
 * Lock order: `mu` of a connection, `mu` of its server or channel, the lock of loop.c. No thread
 * holds the locks of two connections. "Locked" below means that the caller holds the connection's
 * `mu`.
 *
 * References: a connection has one until loop.c has ended it, one for each of its calls, and one
 * for each use by loop.c. A call has one while its connection lists it, one for each entry in
 * `inputs` and `ready`, and those of its users. */
#ifndef RPC_IMPL_H
#define RPC_IMPL_H

#include <nghttp2/nghttp2.h>
#include <stdatomic.h>

#include "base/cause.h"
#include "base/thread.h"
#include "rpc/admission.h"
#include "rpc/routes.h"
#include "rpc/rpc.h"
#include "rpc/send_queue.h"
#include "rpc/net/transport.h"

enum {
    METADATA_MAX = RPC_MAX_HEADERS + 2, /* limit of stored headers of one call */
    LINGER_MS = 500, /* time for the peer to hang up after the last call of a drained connection */
    /* The flow-control window of a stream. That of a client shrinks if undelivered bytes use more
     * than this part of their limit. */
    WINDOW_MAX_BYTES = 4 * 1024 * 1024,
    WINDOW_MIN_BYTES = 64 * 1024,
    WINDOW_SHRINKS_AT = 4,
    FLOOD_BURST = 10000,
    FLOOD_PER_S = 2000 /* limits of useless frames: see session_take_token */
};

/* ---- Connections (conn.c) ------------------------------------------------------------------- */

enum conn_state { CONN_WAITING, CONN_DIALLING, CONN_OPEN, CONN_DEAD };

/* Part of a message, within the receive buffer. With size 0 and `last`: the peer has ended its side
 * of the call. */
struct rpc_input {
    struct rpc_call *call;
    const uint8_t *data;
    uint32_t size_bytes;
    bool last;
};

/* Undelivered bytes belong to messages that no handler has received yet. */
struct input_pool {
    _Atomic uint64_t bytes;
    _Atomic uint64_t limited_bytes; /* those beyond the reserve of each connection */
    _Atomic uint64_t large_bytes;   /* reserved for large messages, and not part of the others */
};
struct rpc_conn_limits {
    size_t send_queue_bytes;  /* limit of the send queue of one call */
    uint64_t max_bytes;       /* limit of undelivered bytes of this connection */
    struct input_pool *pool;  /* the undelivered bytes of all connections; NULL: not counted */
    uint64_t max_total;       /* limit of pool->limited_bytes */
    struct input_pool *aside; /* has the `bytes` of the calls that are set aside instead */
    uint32_t max_streams;     /* limit of concurrent calls */
    uint32_t window_bytes;    /* what the peer may send ahead on each call; 0: WINDOW_MAX_BYTES */
    uint32_t max_message_bytes, max_metadata_bytes; /* limits of what the peer sends */
    uint32_t handshake_ms; /* timeout for connecting, and then the same for the peer's SETTINGS */
    uint32_t keepalive_ms;
    bool measures; /* the round trip */
    bool spreads;  /* see rpc_channel_options */
};

/* The state of header_block.c, which parses long header blocks of a client. */
struct rpc_header_block {
    enum {
        BLOCK_PREFIX,  /* `left` bytes before the first header */
        BLOCK_HEADER,  /* the first byte of a header */
        BLOCK_INDEX,   /* more bytes of its index */
        BLOCK_STRINGS, /* the first byte of a string */
        BLOCK_LENGTH,  /* more bytes of its length; collected in `held` */
        BLOCK_STRING,  /* `left` bytes of a string */
        BLOCK_VALUE,   /* `left` bytes that replace a value that is too long */
        BLOCK_FILLERS, /* `left` headers that follow it */
        BLOCK_IGNORED  /* passed on as it is */
    } state;
    uint8_t n_strings; /* of the current header, still to come */
    uint8_t shift, held[8], n_held;
    uint64_t integer, left, n_fillers;
};

/* The state of frames.c, which parses the frames of a client. */
struct rpc_frames {
    uint32_t left;           /* bytes until the next frame header */
    uint32_t highest_stream; /* the highest id for which HEADERS arrived */
    uint8_t head[9], n_head; /* an incomplete frame header, not passed to nghttp2 yet */
    bool dropping;           /* the next `left` bytes are dropped */
    bool strict;             /* first frame, or within a header block: nothing is dropped */
    bool parses_block;       /* the next `left` bytes belong to `block` */
    struct rpc_header_block block;
};

struct rpc_conn {
    _Atomic uint32_t refs;
    struct mutex mu;
    struct cond idle;            /* a delivery or a write has ended in a dead connection */
    struct rpc_server *server;   /* the server that accepted the connection; else NULL */
    struct rpc_channel *channel; /* the channel that dialled the connection; else NULL */
    struct rpc_conn_limits limits;
    char peer[280]; /* "HOST:PORT" */
    struct rpc_identity identity;
    bool has_identity, is_encrypted;
    bool is_not_tls;                   /* ended because the server does not use TLS */
    const struct transport *transport; /* only for a client */

    _Atomic int state;          /* enum conn_state; written with the lock held */
    struct byte_stream *stream; /* NULL before dialling, and once loop.c closes it */
    nghttp2_session *session;
    struct rpc_frames frames; /* only used by a server */

    uint8_t *rx_bytes;        /* the receive buffer; borrowed within conn_run */
    size_t window_used_bytes; /* delivered since limits.window_bytes was set */
    size_t queued_bytes;      /* in the send queues of its calls */
    struct send_buffer sending;
    bool write_waits;          /* no writes until `ready` reports STREAM_WRITABLE */
    bool is_handed_over;       /* by conn_flush_batch, until all output is written */
    bool writes_unlocked;      /* the delivering thread is writing it, without the lock */
    uint64_t written_ns;       /* time of the last write */
    uint64_t blocked_since_ms; /* time at which the stream stopped accepting bytes; UINT64_MAX: it
                                  accepts them */

    struct rpc_call *calls;
    _Atomic size_t n_calls;                  /* written with the lock held */
    _Atomic uint32_t peer_max_calls;         /* with limits.spreads; a guess until `greeted` */
    struct rpc_input *inputs, *inputs_spare; /* the spare one is reused after delivery */
    size_t n_inputs, inputs_capacity, inputs_spare_capacity;
    struct rpc_call *ready, *ready_tail;
    bool delivering;        /* a thread is in conn_run */
    _Atomic bool scheduled; /* loop.c will call conn_run */

    /* The header block that is being received; blocks never interleave. */
    struct {
        size_t bytes;
        char path[256];
        bool has_path, post, bad_type, bad_timeout, is_gzip, is_too_large;
        uint64_t timeout_ms;
    } head;

    bool was_open; /* the stream was connected */
    bool draining, goaway_seen;
    bool is_spare;          /* client: a further connection of its channel; ends when it is idle */
    bool submit_failed;     /* nghttp2 could not allocate a frame: the connection ends */
    _Atomic bool retired;   /* client: accepts no more calls */
    _Atomic bool greeted;   /* the peer's SETTINGS have arrived */
    _Atomic bool timed_out; /* the connection has ended because they were late */
    bool ping_out;
    bool is_flooded; /* session_take_token has failed */
    uint64_t last_rx_ms, ping_at_ms, handshake_due_ms, dial_at_ms, close_at_ms;
    uint64_t flood_tokens, flood_at_ms;
    uint64_t measure_at_ms;
    uint32_t round_trips_us[5], n_round_trips; /* a ring of the last ones */
    _Atomic uint32_t round_trip_us;            /* the shortest of them; 0: none */
    char reason[160];                          /* why an nghttp2 callback failed */
    _Atomic uint64_t buffered;                 /* undelivered bytes of its calls */
    _Atomic uint64_t due_ms;                   /* when loop.c has to call conn_tick */

    /* Only for a server. */
    struct admission_entry admission; /* guarded by the server's lock */
    bool has_place;                   /* a call of place_kind may begin without that lock */
    enum admission_kind place_kind;
    bool is_privileged;               /* limits of clients do not apply */
    _Atomic bool replaced;            /* loop.c calls conn_make_room */
    _Atomic uint64_t unsent_bytes;    /* its part of the server's count */
    _Atomic uint64_t unsent_since_ms; /* since then, these bytes have not become fewer */
    atomic_bool is_too_slow;          /* conn_tick ends it, because others need the memory */

    struct rpc_conn *owner_prev, *owner_next, *owner_visit; /* lists of the server or channel */
    /* The lists of loop.c, guarded by its lock. */
    struct rpc_conn *timer_next, **timer_at, *loop_visit, *scheduled_next, *reap_next;
    bool has_timers;  /* from loop_add to loop_remove */
    bool is_in_batch; /* some thread will write its output in rpc_batch_end */
    struct rpc_conn *batch_next;
};

/* Returns a connection with two references, one for loop.c and one for the caller, or NULL if out
 * of memory. The caller sets `server`, or `channel`, `transport`, `peer` and
 * `dial_at_ms`. */
struct rpc_conn *conn_new(bool is_server, const struct rpc_conn_limits *limits);
/* Frees a connection that was never started. */
void conn_discard(struct rpc_conn *conn);
void conn_ref(struct rpc_conn *conn);
void conn_unref(struct rpc_conn *conn);
/* Serves an accepted stream, which the connection then owns. */
void conn_start_accepted(struct rpc_conn *conn, struct byte_stream *stream);
/* Schedules the first connection attempt for dial_at_ms. Locked. */
void conn_start_dialling(struct rpc_conn *conn);
/* Ends the connection: all open calls are closed with `status`, and loop.c calls conn_reap.
 * Locked. */
void conn_fail(struct rpc_conn *conn, replog_status status, const char *text);
/* Delivers, writes and reads until no work is left. Returns at once if another thread is doing so.
 * Functions of rpc.h must not call it. Locked; releases the lock while callbacks run. */
void conn_run(struct rpc_conn *conn);
/* Writes the output, for functions of rpc.h. Does not deliver messages: another thread does.
 * Locked. */
void conn_flush(struct rpc_conn *conn);
/* Does the same at the end of a batch. Locked. */
void conn_flush_batch(struct rpc_conn *conn);
/* Schedules a call of conn_run on the thread of loop.c. Locked. */
void conn_schedule(struct rpc_conn *conn);
/* Checks all timers of the connection. */
void conn_tick(struct rpc_conn *conn, uint64_t now_ms);
/* Schedules a call of conn_tick at at_ms, unless an earlier one is scheduled. Locked. */
void conn_due(struct rpc_conn *conn, uint64_t at_ms);
/* Ends a connection because another one has taken its place. It has no open calls, or only those
 * that anybody may make. If a thread is delivering, does nothing: conn_run then schedules the
 * connection again. Locked. */
void conn_make_room(struct rpc_conn *conn);
/* Sends GOAWAY. The connection ends when its calls have ended and the peer has hung up, or 500 ms
 * after its last call. Locked. */
void conn_drain(struct rpc_conn *conn);
/* Closes the stream of a dead connection, waits until no callback runs, and releases the
 * connection. */
void conn_reap(struct rpc_conn *conn);
/* Adds READY_... flags to a call and appends it to `ready`. Locked. */
void conn_add_ready(struct rpc_conn *conn, struct rpc_call *call, uint8_t flags);
/* Adds received bytes of a call to `inputs`. Returns false if out of memory. Locked. */
bool conn_add_input(struct rpc_conn *conn, struct rpc_call *call, const uint8_t *data,
                    size_t size_bytes, bool last);

/* ---- HTTP/2 (frames.c, header_block.c, session.c) -------------------------------------------- */

void frames_begin(struct rpc_frames *frames);
/* Passes received bytes to nghttp2, except RST_STREAM frames of streams that were never opened.
 * Returns 0 or nghttp2's error code. Locked. */
int frames_receive(struct rpc_conn *conn, const uint8_t *bytes, size_t n);
/* Passes bytes to nghttp2. Returns 0 or nghttp2's error code. Locked. */
int frames_pass_on(struct rpc_conn *conn, const uint8_t *bytes, size_t n);
/* Begins a header block, with the flags of its HEADERS frame. */
void header_block_begin(struct rpc_header_block *block, uint8_t flags);
/* Passes bytes of conn->frames.block to nghttp2, and shortens values that it cannot decode.
 * Returns 0 or nghttp2's error code. Locked. */
int header_block_receive(struct rpc_conn *conn, const uint8_t *bytes, size_t n);

/* Returns a session with the callbacks, settings and windows of rpc/, or NULL if out of memory. */
nghttp2_session *session_new(struct rpc_conn *conn, bool is_server);
/* Submits the request of a client's call, with n entries of metadata. Returns 0 or nghttp2's error
 * code. Locked. */
int session_request(struct rpc_call *call, const char *path, uint32_t timeout_ms,
                    const struct rpc_header *headers, size_t n);
/* Lets nghttp2 send the queued messages of the call. Locked. */
void session_send_queue(struct rpc_call *call);
/* Permits the peer to open this number of concurrent calls. Locked. */
void session_allow_calls(struct rpc_conn *conn, uint32_t n);
/* Permits the peer to send this number of bytes ahead on each call. Locked. */
void session_set_window(struct rpc_conn *conn, uint32_t size_bytes);
/* Submits RST_STREAM. Locked. */
void session_reset(struct rpc_call *call, uint32_t error_code);
/* Counts a useless frame: PING, SETTINGS, RST_STREAM, empty DATA and unknown types. Returns false,
 * and sets `reason`, if the peer has sent more than FLOOD_BURST of them at once or FLOOD_PER_S in
 * the long run. Each DATA frame that is sent permits one more. Locked. */
bool session_take_token(struct rpc_conn *conn);

/* ---- Calls (call.c) ------------------------------------------------------------------------- */

enum { READY_RESUME = 1, READY_WRITABLE = 2, READY_CLOSED = 4 };

struct rpc_metadata {
    char *name, *value;
};

struct rpc_call {
    _Atomic uint32_t refs;
    struct rpc_conn *conn;         /* never changes; holds a reference */
    bool is_server, is_gzip;       /* is_gzip: the client may compress messages */
    const struct rpc_route *route; /* only for a server */
    struct rpc_handlers handlers;
    void *user;
    uint64_t deadline_ms;
    uint32_t max_message_bytes; /* 0: only the limit of the connection applies */
    struct rpc_metadata metadata[METADATA_MAX];
    uint32_t n_metadata;
    atomic_bool hides_metadata;
    void *_Atomic attached; /* passed to `release` with the call */
    void (*release)(void *memory);
    _Atomic enum rpc_aside aside; /* see rpc_set_aside; 0: none */
    bool is_aside;                /* the thread that delivers has seen that */
    struct rpc_call *visit_next;  /* for rpc_server_each_call */

    /* Read by all threads. */
    _Atomic bool open;       /* rpc_send and rpc_finish have an effect */
    _Atomic bool drop_input; /* no more messages are delivered, only `closed` */
    _Atomic uint32_t paused;
    _Atomic size_t queued_bytes, queue_limit_bytes;
    _Atomic uint32_t silence_ms; /* of rpc_allow_silence */

    /* Accessed with the connection's lock held. */
    struct rpc_call *prev, *next;
    bool listed;
    int32_t stream_id;
    bool stream_open;    /* nghttp2 knows the stream */
    bool response_begun; /* the headers of the reply were submitted, or have arrived */
    bool deferred;       /* nghttp2 waits for session_send_queue */
    bool out_ended;      /* the queue is complete: trailers (server) or END_STREAM follow */
    bool trailers_sent;  /* only for a server */
    bool was_full;       /* the user waits for `writable` */
    bool is_deferred;    /* see rpc_permission */
    bool stalled;        /* input waits: the call is paused, or its reply queue is full */
    struct out_message *out_head, *out_tail;
    struct rpc_call *ready_next;
    uint8_t ready_flags;
    /* Server: the arguments of rpc_finish. Client: the values received from the peer. */
    replog_status status;
    bool has_status;
    int http_status;
    char *text;
    struct rpc_metadata trailers[RPC_MAX_TRAILERS];
    uint32_t n_trailers;
    struct rpc_header header; /* of a server's reply; name NULL: none */
    /* The arguments and the progress of `closed`. */
    replog_status close_status;
    char *close_text;
    replog_status gave_up_with; /* not OK: replaces an outcome that was not delivered yet */
    bool is_unprocessed;        /* client: the server has not seen the call */
    bool close_set;             /* the outcome is known */
    bool close_waits;           /* `closed` waits until earlier messages are delivered */
    bool closed_called;

    /* Accessed only by the thread that delivers. */
    uint8_t *pending; /* bytes not delivered yet: [pending_at, pending_size) */
    size_t pending_at, pending_size, pending_capacity;
    size_t large_bytes; /* of that capacity, or reserved for it in large_pool */
    struct input_pool *large_pool;
    uint64_t arriving_ms, reported_ms; /* of the incomplete message; 0: there is none */
    size_t held_bytes;   /* received, and not returned to the stream's flow-control window */
    size_t credit_bytes; /* delivered, and to be returned to that window */
    uint32_t n_messages;
    bool keeps_message; /* see rpc_keep_if_paused */
    bool blocked;       /* delivery has stopped; see `stalled` */
    bool end_seen, end_called;
    bool user_called; /* a handler has run */
};

/* Creates a call and adds it to its connection. The only reference belongs to that list. Locked. */
struct rpc_call *call_new(struct rpc_conn *conn, bool is_server);
/* Sets the arguments of `closed`. `abort` drops messages not delivered yet. Locked. */
void call_close(struct rpc_call *call, replog_status status, const char *text, bool abort);
/* Ends a client's call and resets its stream. Replaces an outcome that was not delivered yet.
 * Locked. */
void call_give_up(struct rpc_call *call, replog_status status, const char *text);
/* Ends a server's call with trailers if rpc/ itself ends it, not a handler: for example after its
 * deadline. `closed` receives close_status. Locked. */
void call_abort(struct rpc_call *call, replog_status status, const char *text,
                replog_status close_status);
/* Does the same for a call of which no handler has received a message, and reports that with the
 * trailer "replog-outcome: not-applied". Locked. */
void call_reject(struct rpc_call *call, replog_status status, const char *text);
/* Ends a server's call whose input is invalid: like call_reject before its first message, otherwise
 * like call_abort. Locked. */
void call_fail_input(struct rpc_call *call, replog_status status, struct cause cause,
                     const char *text);
/* Ends a server's call that was not processed, so that the client may repeat it elsewhere.
 * Locked. */
void call_refuse(struct rpc_call *call);
/* Implements rpc_finish_with. Locked. */
void call_finish(struct rpc_call *call, replog_status status, const char *text,
                 const struct rpc_trailer *trailers, size_t n);
/* Appends a message to the queue. session_send_queue starts sending. Locked. */
void call_queue(struct rpc_call *call, struct out_message *message);
void call_drop_queue(struct rpc_call *call);
/* Accounts for bytes of the queue that moved to the send buffer. Locked. */
void call_sent(struct rpc_call *call, size_t size_bytes);
/* Removes the call from its connection once both the stream and the user are done with it.
 * Locked. */
void call_unlist_if_done(struct rpc_call *call);
/* Stores a header for rpc_call_metadata. Returns false if the call has METADATA_MAX entries
 * already, or if out of memory. */
bool call_keep_metadata(struct rpc_call *call, const uint8_t *name, size_t name_size,
                        const uint8_t *value, size_t value_size);
/* Returns true if the calling thread is in rpc_batch_end. */
bool call_batch_ends(void);

/* ---- Delivery (input.c): not locked, on the thread that delivers ---------------------------- */

void input_deliver(const struct rpc_input *input);
/* Delivers the messages that waited for READY_RESUME. */
void input_resume(struct rpc_call *call);
/* Calls `closed`, unless earlier messages are still undelivered. */
void input_closed(struct rpc_call *call);
/* Drops undelivered bytes and returns them to the budgets. */
void input_drop(struct rpc_call *call);
/* Counts the undelivered bytes of a connection in another pool from now on. */
void input_move_to_pool(struct rpc_conn *conn, struct input_pool *pool);

/* ---- The threads of rpc/ (loop.c) ----------------------------------------------------------- */

/* Starts the threads at the first call. Returns false if the system cannot create them. */
bool loop_start(void);
/* Does the work of both threads that is due now, for programs with a single thread. Returns false
 * if no work was due. */
bool loop_turn(void);
/* Adds a connection, whose conn_tick is then called when it is due. */
void loop_add(struct rpc_conn *conn);
void loop_remove(struct rpc_conn *conn);
/* Does the same as conn_due, and does not need the connection's lock. */
void loop_set_timer(struct rpc_conn *conn, uint64_t at_ms);
/* Schedules a call of conn_run on the timer thread, or of conn_make_room if `replaced` is set. */
void loop_schedule(struct rpc_conn *conn);
/* Schedules a call of conn_reap, which takes over the caller's reference. */
void loop_reap(struct rpc_conn *conn);

/* ---- Owners of connections (server.c, channel.c) -------------------------------------------- */

/* Removes a connection that has been reaped. */
void server_conn_gone(struct rpc_server *server, struct rpc_conn *conn);
void channel_conn_gone(struct rpc_channel *channel, struct rpc_conn *conn);
/* Returns the value of the header "authorization", or NULL. */
const char *channel_authorization(const struct rpc_channel *channel);
const struct rpc_routes *server_routes(const struct rpc_server *server);
/* Asks the owner whether a call may begin, and whether its connection has a place. Returns false,
 * after ending the call, if not. Locked. */
bool server_permits(struct rpc_server *server, struct rpc_call *call, const char *path);
/* Reports that the last call of the connection has ended. Locked. */
void server_conn_idle(struct rpc_server *server, struct rpc_conn *conn);
/* Counts the output that waits for a client. If that of all clients exceeds its limit, ends the
 * connections that have not moved for the longest time. Locked. */
void server_count_unsent(struct rpc_server *server, struct rpc_conn *conn);
enum server_count { COUNT_CALL_OPEN, COUNT_IN, COUNT_OUT, COUNT_PROTOCOL_ERROR };
void server_count(struct rpc_server *server, enum server_count what, uint64_t n);
/* Counts a call that has ended, by method and status. Locked. */
void server_count_ended(struct rpc_server *server, const struct rpc_call *call);
/* Calls the owner's `delivered`. */
void server_delivered(struct rpc_server *server);
/* Decompresses a message, as in rpc_server_options. UNIMPLEMENTED: the server cannot do that. */
replog_status server_inflate(const struct rpc_server *server, const uint8_t *data,
                             size_t size_bytes, size_t limit_bytes, struct buffer *out);

#endif
