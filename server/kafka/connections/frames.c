/* A frame above SMALL_BYTES has a share of the port's budget (budget.h) until its request begins.
 * A Produce and a large request keep that share as long as their frame.
 *
 * A Produce and a wait for a read index end without the client's help, so new requests just wait at
 * the gates `frames`, `arenas` and `reads`. Fetches that wait for records share PORT_PARKED_BYTES.
 * Only clients can free the rest (held_bytes), so the port closes the connections that hold it too
 * long. Large replies to fetches also have a reservation (replies.h).
 *
 * The gate `frames` keeps ordinary frames from beginning all at once, which would fill their
 * account of the budget with parts. An incomplete one counts there with up to CLAIM_TIMES its
 * received bytes, and only for CLAIM_MS. */
#include "server/kafka/connections/frames.h"

#include <stdio.h>
#include <stdlib.h>

#include "server/kafka/connections/loans.h"
#include "server/kafka/connections/quotas.h"
#include "server/kafka/connections/replies.h"
#include "server/kafka/connections/request.h"

enum { SIZE_BYTES = 4, FIRST_BYTES = 1100 << 10, CLAIM_TIMES = 8, CLAIM_MS = 1000 };
enum { SMALL_BYTES = BUDGET_FREE_BYTES }; /* also the limit before credentials */

static size_t frame_bytes(const struct connection *c) {
    return __builtin_bswap32(get_u32(c->size));
}

bool frames_is_complete(const struct connection *c) {
    return c->frame.data && c->frame.size_bytes >= frame_bytes(c);
}

/* ---- The budget */

static void resume(struct budget_share *share) {
    connection_wake(
        (struct connection *)(void *)((char *)share - offsetof(struct connection, share)));
}

void frames_init(struct connection *c) {
    c->frame_ticket.c = c;
    c->share.resume = resume;
}

static bool is_large(size_t size_bytes) {
    return size_bytes > BUDGET_ORDINARY_BYTES;
}

static bool next_has_share(const struct connection *c) {
    return c->frame.data && frame_bytes(c) > SMALL_BYTES;
}

/* Returns true if the share belongs to the frame of the newest request. No other frame with a share
 * begins meanwhile, because the connection has no room for it. */
static bool newest_has_share(const struct connection *c) {
    const struct request *r = c->newest;
    return r && r->frame.size_bytes > SMALL_BYTES &&
           ((r->api->flags & API_OVERLAPS) || r->is_large);
}

static void end_unused_share(struct connection *c) {
    if (!next_has_share(c) && !newest_has_share(c)) budget_end(&c->share);
}

uint64_t frames_check_pace(struct connection *c) {
    bool needs_client = next_has_share(c)
                            ? !frames_is_complete(c) || c->out.size_bytes > 0
                            : newest_has_share(c) && !(c->newest->api->flags & API_OVERLAPS);
    uint64_t due_ms = needs_client ? budget_check_pace(&c->share, c->now_ms) : UINT64_MAX;
    due_ms = min_u64(due_ms, replies_check_pace(c));
    if (due_ms == 0) connection_drop(c, FRAMES_TOO_SLOW);
    return due_ms;
}

/* ---- Reading */

bool frames_awaits_arena(struct connection *c) {
    return is_large(frame_bytes(c)) && gate_ticket_waits(&c->frame_ticket, &c->port->arenas);
}

struct buffer frames_take(struct connection *c) {
    struct buffer frame = c->frame;
    size_t size_bytes = frame_bytes(c);
    c->n_size = frame.size_bytes - size_bytes;
    memcpy(c->size, frame.data + size_bytes, c->n_size);
    frame.size_bytes = size_bytes;
    c->frame = (struct buffer){0};
    c->moved_ms = c->now_ms;
    return frame;
}

/* Adds the number of bytes that were read to *n. */
static bool read_into(struct connection *c, uint8_t *bytes, size_t capacity, size_t *n) {
    struct byte_stream *stream = c->stream;
    ssize_t got = stream->ops->read(stream, bytes + *n, capacity - *n);
    if (got > 0) {
        *n += (size_t)got;
        c->work_bytes += (size_t)got / 4;
        stats_add(&c->port->bytes_in, (size_t)got);
    }
    c->has_ended = got == STREAM_FAILED;
    if (got != STREAM_AGAIN || stream->has_more) return true;
    stream->ops->wait(stream, STREAM_READABLE);
    return false;
}

static bool has_credentials(struct connection *c) {
    replog_error err;
    return c->stream->identity || connection_review(c, &err) == REPLOG_OK;
}

static void drop_large(struct connection *c) {
    char text[240];
    (void)snprintf(
        text, sizeof text, "a request has %zu bytes, limit %d%s: %s", frame_bytes(c),
        has_credentials(c) ? BUDGET_LARGEST_BYTES : SMALL_BYTES,
        has_credentials(c) ? "" : " without credentials",
        c->size[0] == 0x16  ? "the client seems to use TLS, and this member does not"
        : c->size[0] >= 'A' ? "the client does not seem to be one of Kafka"
        : !has_credentials(c)
            ? "give the client a certificate or a token"
            : "lower the client's limit for a request, such as max.request.size, message.max.bytes or BrokerMaxWriteBytes");
    connection_drop(c, text);
}

/* Leaves room for the size of the next frame, too, which saves a read. */
static bool grow_frame(struct connection *c) {
    size_t capacity =
        min_u64(frame_bytes(c), max_u64(FIRST_BYTES, 2 * c->frame.size_bytes)) + SIZE_BYTES;
    uint8_t *data = realloc(c->frame.data, capacity);
    if (!data) return false;
    c->frame.data = data;
    c->frame.capacity = capacity;
    return true;
}

/* Reads as much of the frame as the budget allows. */
static bool read_counted(struct connection *c) {
    size_t before_bytes = c->frame.size_bytes;
    size_t allowed_bytes = budget_allowance(&c->share, c->now_ms);
    if (allowed_bytes == 0) return false;
    size_t end_bytes = min_u64(c->frame.capacity, before_bytes + allowed_bytes);
    bool has_moved = read_into(c, c->frame.data, end_bytes, &c->frame.size_bytes);
    budget_add(&c->share, c->frame.size_bytes - before_bytes, c->now_ms);
    return has_moved;
}

bool frames_read(struct connection *c, bool is_wanted) {
    if (c->has_ended || frames_is_complete(c)) return false;
    if (c->n_size < SIZE_BYTES) return read_into(c, c->size, SIZE_BYTES, &c->n_size);
    if (!c->frame.data && frame_bytes(c) > SMALL_BYTES) {
        if (!is_wanted || (!c->tunnel && quotas_hold(c, QUOTA_PRODUCE))) return false;
        if (frame_bytes(c) > BUDGET_LARGEST_BYTES || !has_credentials(c)) {
            drop_large(c);
            return true;
        }
        if (!is_large(frame_bytes(c)) && gate_ticket_waits(&c->frame_ticket, &c->port->frames))
            return false;
        budget_end(&c->share);
        budget_begin(&c->port->budget, &c->share, frame_bytes(c), c->now_ms);
    }
    if (!c->frame.data) c->moved_ms = c->frame_ms = c->now_ms;
    if (c->frame.size_bytes == c->frame.capacity && !grow_frame(c)) {
        connection_drop(c, "out of memory for a request");
        return true;
    }
    if (frames_is_complete(c)) return true;
    if (next_has_share(c)) return read_counted(c);
    return read_into(c, c->frame.data, c->frame.capacity, &c->frame.size_bytes);
}

/* ---- Writing */

bool frames_write(struct connection *c) {
    struct byte_stream *stream = c->stream;
    if (c->out.size_bytes == 0) return false;
    while (c->sent_bytes < c->out.size_bytes) {
        const struct iovec rest = {c->out.data + c->sent_bytes, c->out.size_bytes - c->sent_bytes};
        ssize_t n = stream->ops->writev(stream, &rest, 1);
        if (n == STREAM_AGAIN) stream->ops->wait(stream, STREAM_WRITABLE);
        if (n == STREAM_FAILED) connection_drop(c, NULL);
        if (n < 0) return false;
        c->sent_bytes += (size_t)n;
        c->written_ms = c->now_ms;
        stats_add(&c->port->bytes_out, (size_t)n);
    }
    buffer_free(&c->out);
    c->sent_bytes = 0;
    c->moved_ms = c->now_ms;
    return true;
}

struct pieces {
    struct iovec items[STREAM_IOV_MAX];
    unsigned n;
};

/* After an error of the stream, `out` keeps all pieces, and frames_write gets that error again. */
static void write_or_keep(struct connection *c, struct pieces *pieces) {
    bool is_next = c->out.size_bytes == 0 && !c->out.failed && pieces->n > 0;
    ssize_t n = is_next ? c->stream->ops->writev(c->stream, pieces->items, pieces->n) : 0;
    size_t sent_bytes = n > 0 ? (size_t)n : 0;
    stats_add(&c->port->bytes_out, sent_bytes);
    for (const struct iovec *p = pieces->items; p < pieces->items + pieces->n; p++) {
        size_t own_bytes = min_u64(sent_bytes, p->iov_len);
        buffer_append(&c->out, (uint8_t *)p->iov_base + own_bytes, p->iov_len - own_bytes);
        sent_bytes -= own_bytes;
    }
    pieces->n = 0;
}

static void add_piece(struct connection *c, struct pieces *pieces, const uint8_t *bytes,
                      size_t size_bytes) {
    if (size_bytes) pieces->items[pieces->n++] = (struct iovec){(void *)bytes, size_bytes};
    if (pieces->n == STREAM_IOV_MAX) write_or_keep(c, pieces);
}

static void add_gap(const struct request *r, struct pieces *pieces, struct slice gap) {
    size_t offset = 0;
    for (size_t i = 0; i < r->n_loans; i++) {
        const struct loan *l = &r->loans[i];
        if (l->owner->data != gap.data) continue;
        add_piece(r->c, pieces, gap.data + offset, l->offset - offset);
        add_piece(r->c, pieces, l->bytes.data, l->bytes.size_bytes);
        offset = l->offset + l->bytes.size_bytes;
    }
    add_piece(r->c, pieces, gap.data + offset, gap.size_bytes - offset);
}

void frames_write_gaps(const struct request *r, const struct kafka_gaps *gaps) {
    struct connection *c = r->c;
    struct buffer fields = c->out;
    struct pieces pieces = {.n = 0};
    size_t offset = 0;
    c->out = (struct buffer){0};
    for (const struct kafka_gap *gap = gaps->items; gap < gaps->items + gaps->n; gap++) {
        add_piece(c, &pieces, fields.data + offset, gap->offset - offset);
        add_gap(r, &pieces, gap->bytes);
        offset = gap->offset;
    }
    add_piece(c, &pieces, fields.data + offset, fields.size_bytes - offset);
    write_or_keep(c, &pieces);
    buffer_free(&fields);
}

/* ---- Memory */

bool frames_park(struct request *r) {
    atomic_size_t *all_bytes = &r->c->port->parked_bytes;
    size_t size_bytes = request_size_bytes(r);
    if (size_bytes <= max_u64(r->parked_bytes, PORT_FREE_BYTES)) return true;
    size_t more_bytes = size_bytes - r->parked_bytes;
    if (atomic_load(all_bytes) + more_bytes > PORT_PARKED_BYTES) return false;
    (void)atomic_fetch_add(all_bytes, more_bytes);
    r->parked_bytes = size_bytes;
    return true;
}

void frames_unpark(struct request *r) {
    if (r->parked_bytes) (void)atomic_fetch_sub(&r->c->port->parked_bytes, r->parked_bytes);
    r->parked_bytes = 0;
}

static void set_share(struct gate *gate, size_t *share_bytes, size_t size_bytes) {
    if (size_bytes > *share_bytes) gate_enter(gate, size_bytes - *share_bytes);
    if (size_bytes < *share_bytes) gate_leave(gate, *share_bytes - size_bytes);
    *share_bytes = size_bytes;
}

uint64_t frames_count(struct connection *c) {
    const struct request *r = c->newest;
    bool is_queued = frames_is_complete(c) && c->out.size_bytes == 0; /* the client is not late */
    bool is_gated = c->frame.size_bytes > 0 && !is_large(frame_bytes(c));
    bool is_fresh = is_gated && !is_queued && c->now_ms < c->frame_ms + CLAIM_MS;
    bool produces = r && (r->api->flags & API_OVERLAPS);
    size_t gate_bytes = produces && !r->is_large ? r->frame.size_bytes : 0;
    size_t arena_bytes = produces && r->is_large ? r->arena.size_bytes : 0;
    size_t own_bytes = arena_bytes + (newest_has_share(c) ? r->frame.size_bytes : gate_bytes);
    size_t held_bytes = c->out.size_bytes, read_bytes = 0;
    end_unused_share(c);
    replies_count(c);
    if (r && c->request_bytes > PORT_FREE_BYTES) {
        read_bytes = r->awaits_index ? r->counted_bytes : 0;
        held_bytes +=
            c->request_bytes - min_u64(c->request_bytes, own_bytes + read_bytes + r->parked_bytes);
    }
    if (!is_queued && !next_has_share(c)) held_bytes += c->frame.size_bytes;
    if (is_queued && is_gated && next_has_share(c)) gate_bytes += c->frame.size_bytes;
    if (is_fresh) gate_bytes += min_u64(frame_bytes(c), CLAIM_TIMES * c->frame.size_bytes);
    if (c->is_over) gate_bytes = held_bytes = read_bytes = 0;
    set_share(&c->port->frames, &c->gate_bytes, gate_bytes);
    set_share(&c->port->arenas, &c->arena_bytes, c->is_over ? 0 : arena_bytes);
    set_share(&c->port->reads, &c->read_bytes, read_bytes);
    size_t before_bytes = atomic_exchange(&c->held_bytes, held_bytes);
    (void)atomic_fetch_add(&c->port->held_bytes, held_bytes - before_bytes);
    return is_fresh ? c->frame_ms + CLAIM_MS : UINT64_MAX;
}
