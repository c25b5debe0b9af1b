/* send_queue.h: the queue of outgoing messages of a call, and the send buffer of a connection.
 *
 * A queued message is a list of segments. Pieces with an owner, and large ones, stay in a blob that
 * the segment references; the others are copied into the message. When nghttp2 asks for a DATA
 * frame, out_plan computes what the frame can take from a call's queue, and send_buffer_take moves
 * it into the connection's send buffer. There small parts are copied and large parts are written
 * from their blob, so that the payload of a large message is never copied.
 *
 * The functions take no locks: callers hold the connection's lock. */
#ifndef RPC_SEND_QUEUE_H
#define RPC_SEND_QUEUE_H

#include "rpc/rpc.h"
#include "rpc/net/transport.h"

enum { MESSAGE_PREFIX_BYTES = 5, SEND_BUFFER_BYTES = 256 * 1024 };

struct out_segment {
    const uint8_t *data;
    size_t size_bytes;
    struct blob *owner; /* holds the bytes; NULL: they were copied, and follow the array
                           `segments` */
};
struct out_message {
    struct out_message *next;
    size_t left_bytes; /* bytes that are not in a frame yet, including the gRPC prefix */
    size_t at_byte;    /* position within segment number `at` */
    uint32_t at, n_segments;
    struct out_segment segments[];
};
/* Return one message with its gRPC prefix, or NULL if out of memory or n is over 64. */
struct out_message *out_new(const struct rpc_piece *pieces, size_t n);
struct out_message *out_new_message(const ProtobufCMessage *message);
void out_free(struct out_message *message);
/* Returns the memory of a queue with left_bytes. A blob counts until all of it is sent, and is
 * divided among its references, because many readers get the same one. */
size_t out_held_bytes(const struct out_message *head, size_t left_bytes);

/* The content of the next DATA frame. */
struct frame_plan {
    size_t size_bytes, copied_bytes;
    uint32_t n_large; /* parts that are written without a copy */
};
struct frame_plan out_plan(const struct out_message *head, size_t limit_bytes);

/* The bytes to be written next: small parts are copied to `bytes`, large parts stay in blobs that
 * are referenced. */
struct send_buffer {
    uint8_t *bytes; /* NULL, except from send_buffer_begin until all is written */
    size_t size_bytes;
    bool is_shrunk; /* `bytes` is not borrowed, and has only size_bytes */
    struct iovec iov[STREAM_IOV_MAX];
    uint32_t n_iov, n_owners; /* n_iov is 0 when everything has been written */
    struct blob *owners[STREAM_IOV_MAX];
};
/* Prepares an empty buffer for the next four functions. Returns false if out of memory. */
bool send_buffer_begin(struct send_buffer *buffer);
/* Copies n bytes. Returns false, and copies nothing, if they do not fit. */
bool send_buffer_copy(struct send_buffer *buffer, const void *data, size_t n);
/* Returns the number of bytes that send_buffer_copy accepts. */
size_t send_buffer_room(const struct send_buffer *buffer);
/* Returns true if a planned frame fits, with its header. */
bool send_buffer_fits(const struct send_buffer *buffer, const struct frame_plan *plan);
/* Moves the planned bytes from the queue into the buffer, and frees messages that have been moved
 * completely. */
void send_buffer_take(struct send_buffer *buffer, struct out_message **head, size_t size_bytes);
/* Drops n bytes that have been written. */
void send_buffer_advance(struct send_buffer *buffer, size_t n);
/* Returns the memory of the bytes that wait, like out_held_bytes. */
size_t send_buffer_held_bytes(const struct send_buffer *buffer);
/* Gives up the memory that the unwritten bytes do not need. Nothing can be added until they are
 * written. */
void send_buffer_shrink(struct send_buffer *buffer);
/* Drops all bytes, and gives up the memory. */
void send_buffer_clear(struct send_buffer *buffer);

#endif
