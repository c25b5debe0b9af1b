#include "replica/peer/seed_source.h"

#include <stdlib.h>

#include "base/error.h"
#include "replica/peer/transfer.h"
#include "wire/seed.h"

enum { CHUNK_BYTES = 256 << 10 };

struct seed {
    struct replica *replica;
    struct store *store;
    struct store_scan *scan; /* NULL before the first message */
    struct wal_pos pos;      /* the scan shows the store as of here */
    struct seed_sum sum;
    struct buffer entries;
    uint64_t total_bytes;
};

/* Opens the scan, and finds its position in the log. */
static replog_status begin(struct seed *s, replog_error *err) {
    struct wal *wal = replica_log(s->replica);
    uint64_t seq;
    replog_status status = s->store->ops->scan_open(s->store, NULL, &s->scan, &seq, err);
    if (status == REPLOG_OK) status = wal_pos_at(wal, seq, &s->pos, err);
    if (s->store->ops->content_bytes) s->total_bytes = s->store->ops->content_bytes(s->store);
    return status;
}

/* Fills s->entries with the next entries. Returns NOT_FOUND after the last one. */
static replog_status gather(struct seed *s, replog_error *err) {
    replog_status status = REPLOG_OK;
    buffer_clear(&s->entries);
    while (s->entries.size_bytes < CHUNK_BYTES && status == REPLOG_OK) {
        struct store_op entry;
        status = s->store->ops->scan_next(s->scan, &entry, err);
        if (status == REPLOG_OK) seed_add_entry(&s->entries, &entry, &s->sum);
    }
    return s->entries.failed ? error_no_memory(err, "the store's entries") : status;
}

static enum transfer_state next(void *user, struct buffer *message, replog_error *err) {
    struct seed *s = user;
    replog_status status = s->scan ? REPLOG_OK : begin(s, err);
    if (status == REPLOG_OK) status = gather(s, err);
    if (status == REPLOG_DATA_LOSS && s->scan) replica_report_store_damage(s->replica, err->text);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) {
        err->status = REPLOG_UNAVAILABLE; /* the receiver tries again */
        return TRANSFER_FAILED;
    }
    struct seed_reply reply = {.entries = {s->entries.data, s->entries.size_bytes},
                               .total_bytes = s->total_bytes};
    if (status == REPLOG_NOT_FOUND) {
        reply.pos = s->pos;
        reply.sum = s->sum;
    }
    seed_encode_reply(message, &reply);
    return status == REPLOG_NOT_FOUND ? TRANSFER_LAST : TRANSFER_MORE;
}

static void close_seed(void *user, bool is_whole) {
    struct seed *s = user;
    (void)is_whole;
    if (s->scan) s->store->ops->scan_close(s->scan);
    buffer_free(&s->entries);
    free(s);
}

static void seed_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    static const struct transfer_source source = {.next = next, .close = close_seed};
    struct replica *r = rpc_call_user(call);
    struct replica_view view;
    uint64_t min_seq;
    replica_view(r, &view);
    rpc_call_set_user(call, NULL);
    if (!seed_decode_request(bytes, size_bytes, &min_seq)) {
        rpc_finish(call, REPLOG_INVALID_ARGUMENT, "malformed request");
        return;
    }
    struct store *store = replica_store(r);
    if (!store || view.applied_seq < min_seq || view.applied_seq == 0) {
        rpc_finish(call, REPLOG_UNAVAILABLE, "the store of this member is not ready");
        return;
    }
    struct seed *s = calloc(1, sizeof *s);
    if (s) {
        *s = (struct seed){.replica = r, .store = store};
        if (transfer_start(r, call, &source, s)) return;
        free(s);
    }
    rpc_finish(call, REPLOG_RESOURCE_EXHAUSTED, "out of memory");
}

const struct rpc_handlers seed_handlers = {
    .message = seed_message, .writable = transfer_writable, .closed = transfer_closed};
