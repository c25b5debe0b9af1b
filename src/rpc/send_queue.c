#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "rpc/net/buffers.h"
#include "rpc/send_queue.h"

enum {
    PIECES_MAX = 64,
    PIECE_LARGE_BYTES = 4096,     /* size of a large part, which is written without a copy */
    FRAME_LARGE_MAX = 3,          /* maximum number of large parts in one DATA frame */
    FRAME_COPY_BYTES = 64 * 1024, /* limit of copied bytes in one DATA frame */
    FRAME_HEADER_BYTES = 9,
    SHARED_MESSAGES = 8 /* out_held_bytes looks no further */
};

static bool is_large(size_t size_bytes) {
    return size_bytes >= PIECE_LARGE_BYTES;
}

/* Returns true if the piece is copied into the message. Small pieces with an owner are copied only
 * later, to the send buffer. */
static bool is_copied(const struct rpc_piece *piece) {
    return piece->owner ? piece->size_bytes == 0 : !is_large(piece->size_bytes);
}

static void put_prefix(uint8_t *p, size_t size_bytes) {
    p[0] = 0; /* not compressed */
    for (int i = 0; i < 4; i++) p[1 + i] = (uint8_t)(size_bytes >> (24 - 8 * i));
}

/* Allocates a message with room for n segments, followed by `inline_bytes` for copied pieces. */
static struct out_message *out_alloc(size_t n, size_t inline_bytes, uint8_t **inline_at) {
    size_t head = sizeof(struct out_message) + n * sizeof(struct out_segment);
    struct out_message *out = malloc(head + inline_bytes);
    if (!out) return NULL;
    *out = (struct out_message){0};
    *inline_at = (uint8_t *)out + head;
    return out;
}

static void add_segment(struct out_message *out, const uint8_t *data, size_t size_bytes,
                        struct blob *owner) {
    out->segments[out->n_segments++] = (struct out_segment){data, size_bytes, owner};
    out->left_bytes += size_bytes;
}

struct out_message *out_new(const struct rpc_piece *pieces, size_t n) {
    if (n > PIECES_MAX) return NULL;
    size_t copied = MESSAGE_PREFIX_BYTES, total = 0;
    for (size_t i = 0; i < n; i++) {
        total += pieces[i].size_bytes;
        if (is_copied(&pieces[i])) copied += pieces[i].size_bytes;
    }
    if (total > UINT32_MAX) return NULL;
    uint8_t *at;
    struct out_message *out = out_alloc(2 * n + 1, copied, &at);
    if (!out) return NULL;
    put_prefix(at, total);
    uint8_t *run = at; /* copied bytes not yet in a segment */
    at += MESSAGE_PREFIX_BYTES;
    for (size_t i = 0; i < n; i++) {
        const struct rpc_piece *piece = &pieces[i];
        if (is_copied(piece)) {
            if (piece->size_bytes) memcpy(at, piece->data, piece->size_bytes);
            at += piece->size_bytes;
            continue;
        }
        if (at > run) add_segment(out, run, (size_t)(at - run), NULL);
        run = at;
        struct blob *owner =
            piece->owner ? blob_ref(piece->owner) : blob_copy(piece->data, piece->size_bytes);
        if (!owner) {
            out_free(out);
            return NULL;
        }
        add_segment(out, piece->owner ? piece->data : owner->data, piece->size_bytes, owner);
    }
    if (at > run) add_segment(out, run, (size_t)(at - run), NULL);
    return out;
}

struct out_message *out_new_message(const ProtobufCMessage *message) {
    size_t size = protobuf_c_message_get_packed_size(message);
    if (size > UINT32_MAX) return NULL;
    uint8_t *at;
    if (!is_large(size)) {
        struct out_message *out = out_alloc(1, MESSAGE_PREFIX_BYTES + size, &at);
        if (!out) return NULL;
        put_prefix(at, size);
        protobuf_c_message_pack(message, at + MESSAGE_PREFIX_BYTES);
        add_segment(out, at, MESSAGE_PREFIX_BYTES + size, NULL);
        return out;
    }
    struct blob *blob = blob_new(size);
    if (!blob) return NULL;
    protobuf_c_message_pack(message, blob->data);
    struct rpc_piece piece = {blob->data, size, blob};
    struct out_message *out = out_new(&piece, 1);
    blob_unref(blob);
    return out;
}

void out_free(struct out_message *out) {
    if (!out) return;
    for (uint32_t i = 0; i < out->n_segments; i++) blob_unref(out->segments[i].owner);
    free(out);
}

static size_t share_of(const struct blob *blob) {
    return blob->size_bytes / atomic_load(&blob->refs);
}

size_t out_held_bytes(const struct out_message *head, size_t left_bytes) {
    size_t held_bytes = left_bytes, n = 0;
    for (const struct out_message *out = head; out && n++ < SHARED_MESSAGES; out = out->next) {
        for (uint32_t at = 0; at < out->n_segments; at++) {
            const struct out_segment *s = &out->segments[at];
            if (!s->owner) continue;
            held_bytes += share_of(s->owner);
            if (at >= out->at) held_bytes -= s->size_bytes - (at == out->at ? out->at_byte : 0);
        }
    }
    return held_bytes;
}

/* Returns the number of bytes of a segment that fit into a frame with `room` bytes left. Sets
 * *large if they are written without a copy. Shared by out_plan and send_buffer_take, which must
 * agree. */
static size_t segment_part(const struct out_message *out, uint32_t at, size_t at_byte, size_t room,
                           bool *large) {
    const struct out_segment *s = &out->segments[at];
    size_t part = s->size_bytes - at_byte;
    if (part > room) part = room;
    *large = s->owner && is_large(part);
    return part;
}

struct frame_plan out_plan(const struct out_message *head, size_t limit_bytes) {
    struct frame_plan plan = {0};
    for (const struct out_message *out = head; out; out = out->next) {
        size_t at_byte = out->at_byte;
        for (uint32_t at = out->at; at < out->n_segments; at++, at_byte = 0) {
            bool large;
            size_t part = segment_part(out, at, at_byte, limit_bytes - plan.size_bytes, &large);
            if (part == 0 || (large && plan.n_large == FRAME_LARGE_MAX)) return plan;
            if (!large && part > FRAME_COPY_BYTES - plan.copied_bytes) {
                part = FRAME_COPY_BYTES - plan.copied_bytes;
                plan.copied_bytes += part;
                plan.size_bytes += part;
                return plan;
            }
            if (large)
                plan.n_large++;
            else
                plan.copied_bytes += part;
            plan.size_bytes += part;
        }
    }
    return plan;
}

/* ---- The send buffer */

bool send_buffer_begin(struct send_buffer *buffer) {
    _Static_assert((int)SEND_BUFFER_BYTES <= BUFFERS_BYTES, "a borrowed buffer is large enough");
    buffer->bytes = buffers_borrow();
    return buffer->bytes != NULL;
}

static bool continues_last(const struct send_buffer *buffer, const void *data) {
    if (!buffer->n_iov) return false;
    const struct iovec *last = &buffer->iov[buffer->n_iov - 1];
    return (const uint8_t *)last->iov_base + last->iov_len == data;
}

static bool add_iov(struct send_buffer *buffer, const uint8_t *data, size_t n) {
    if (continues_last(buffer, data)) {
        buffer->iov[buffer->n_iov - 1].iov_len += n;
        return true;
    }
    if (buffer->n_iov == STREAM_IOV_MAX) return false;
    /* the cast is safe: writev only reads the data */
    buffer->iov[buffer->n_iov].iov_base = (void *)data;
    buffer->iov[buffer->n_iov++].iov_len = n;
    return true;
}

size_t send_buffer_room(const struct send_buffer *buffer) {
    bool free_iov = buffer->n_iov < STREAM_IOV_MAX ||
                    continues_last(buffer, buffer->bytes + buffer->size_bytes);
    return free_iov ? SEND_BUFFER_BYTES - buffer->size_bytes : 0;
}

bool send_buffer_copy(struct send_buffer *buffer, const void *data, size_t n) {
    if (n > SEND_BUFFER_BYTES - buffer->size_bytes ||
        !add_iov(buffer, buffer->bytes + buffer->size_bytes, n))
        return false;
    memcpy(buffer->bytes + buffer->size_bytes, data, n);
    buffer->size_bytes += n;
    return true;
}

bool send_buffer_fits(const struct send_buffer *buffer, const struct frame_plan *plan) {
    return buffer->n_iov + 1 + 2 * plan->n_large <= STREAM_IOV_MAX &&
           SEND_BUFFER_BYTES - buffer->size_bytes >= FRAME_HEADER_BYTES + plan->copied_bytes;
}

void send_buffer_take(struct send_buffer *buffer, struct out_message **head, size_t size_bytes) {
    while (size_bytes) {
        struct out_message *out = *head;
        bool large;
        size_t part = segment_part(out, out->at, out->at_byte, size_bytes, &large);
        struct out_segment *s = &out->segments[out->at];
        if (large) {
            CHECK(add_iov(buffer, s->data + out->at_byte, part));
            buffer->owners[buffer->n_owners++] = blob_ref(s->owner);
        } else {
            CHECK(send_buffer_copy(buffer, s->data + out->at_byte, part));
        }
        size_bytes -= part;
        out->left_bytes -= part;
        out->at_byte += part;
        if (out->at_byte == s->size_bytes) {
            out->at++;
            out->at_byte = 0;
        }
        if (!out->left_bytes) {
            *head = out->next;
            out_free(out);
        }
    }
}

void send_buffer_clear(struct send_buffer *buffer) {
    for (uint32_t i = 0; i < buffer->n_owners; i++) blob_unref(buffer->owners[i]);
    buffer->n_owners = buffer->n_iov = 0;
    buffer->size_bytes = 0;
    if (buffer->is_shrunk)
        free(buffer->bytes);
    else
        buffers_return(&buffer->bytes);
    buffer->bytes = NULL;
    buffer->is_shrunk = false;
}

size_t send_buffer_held_bytes(const struct send_buffer *buffer) {
    size_t held_bytes = buffer->size_bytes;
    for (uint32_t i = 0; i < buffer->n_owners; i++) held_bytes += share_of(buffer->owners[i]);
    return held_bytes;
}

void send_buffer_shrink(struct send_buffer *buffer) {
    if (buffer->is_shrunk || buffer->size_bytes > SEND_BUFFER_BYTES / 2) return;
    uint8_t *copy = malloc(buffer->size_bytes + 1);
    if (!copy) return;
    memcpy(copy, buffer->bytes, buffer->size_bytes);
    for (uint32_t i = 0; i < buffer->n_iov; i++) {
        size_t offset = (uintptr_t)buffer->iov[i].iov_base - (uintptr_t)buffer->bytes;
        if (offset < buffer->size_bytes) buffer->iov[i].iov_base = copy + offset;
    }
    buffers_return(&buffer->bytes);
    buffer->bytes = copy;
    buffer->is_shrunk = true;
}

void send_buffer_advance(struct send_buffer *buffer, size_t n) {
    uint32_t i = 0;
    while (i < buffer->n_iov && n >= buffer->iov[i].iov_len) n -= buffer->iov[i++].iov_len;
    if (i == buffer->n_iov) {
        send_buffer_clear(buffer);
        return;
    }
    memmove(buffer->iov, buffer->iov + i, (buffer->n_iov - i) * sizeof buffer->iov[0]);
    buffer->n_iov -= i;
    buffer->iov[0].iov_base = (uint8_t *)buffer->iov[0].iov_base + n;
    buffer->iov[0].iov_len -= n;
}
