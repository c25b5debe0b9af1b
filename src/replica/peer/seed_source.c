#include "replica/peer/seed_source.h"

#include <stdlib.h>

#include "base/error.h"
#include "replica/workers/seed_shelf.h"
#include "replica/peer/transfer.h"

enum { CHUNK_BYTES = 256 << 10 };

/* One call. */
struct sending {
    struct replica *replica;
    struct store *store;
    struct seed *seed;
    struct buffer entries;
    struct buffer after; /* the last entry of a receiver that continues, until the first message */
    bool has_failed;
};

/* Opens the scan, and finds its position in the log. */
static replog_status begin(const struct sending *s, replog_error *err) {
    struct wal *wal = replica_log(s->replica);
    struct seed *seed = s->seed;
    uint64_t seq;
    replog_status status = s->store->ops->scan_open(s->store, NULL, &seed->scan, &seq, err);
    if (status == REPLOG_OK) status = wal_pos_at(wal, seq, &seed->pos, err);
    if (s->store->ops->content_bytes) seed->total_bytes = s->store->ops->content_bytes(s->store);
    return status;
}

static replog_status rewind_scan(struct sending *s, replog_error *err) {
    struct slice bytes = {s->after.data, s->after.size_bytes};
    struct seed_sum ignored = {0};
    struct store_op last;
    replog_status status = seed_next_entry(&bytes, &last, &ignored)
                               ? s->store->ops->scan_rewind(s->seed->scan, &last, err)
                               : error_set(err, REPLOG_INVALID_ARGUMENT, "malformed request");
    buffer_free(&s->after);
    return status;
}

/* Fills s->entries with the next entries. Returns NOT_FOUND after the last one. */
static replog_status gather(struct sending *s, replog_error *err) {
    struct seed *seed = s->seed;
    replog_status status = REPLOG_OK;
    buffer_clear(&s->entries);
    while (s->entries.size_bytes < CHUNK_BYTES && status == REPLOG_OK) {
        struct store_op entry;
        status = continuity_scan_next(&seed->continuity, seed->sum.n_entries + 1, s->store,
                                      seed->scan, &entry, err);
        if (status == REPLOG_OK) seed_add_entry(&s->entries, &entry, &seed->sum);
    }
    seed->sums[seed->n_messages++ % SEED_SUMS] = seed->sum;
    return s->entries.failed ? error_no_memory(err, "the store's entries") : status;
}

static enum transfer_state next(void *user, struct buffer *message, replog_error *err) {
    struct sending *s = user;
    const struct seed *seed = s->seed;
    replog_status status = seed->scan ? REPLOG_OK : begin(s, err);
    bool is_of_wal = status == REPLOG_DATA_LOSS && seed->scan;
    if (is_of_wal) replica_report_damage(s->replica, err->text);
    if (status == REPLOG_OK && s->after.size_bytes) status = rewind_scan(s, err);
    if (status == REPLOG_OK) status = gather(s, err);
    if (status == REPLOG_DATA_LOSS && !is_of_wal) replica_report_store_damage(s->replica, err);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) {
        s->has_failed = true;
        err->status = REPLOG_UNAVAILABLE; /* the receiver tries again */
        return TRANSFER_FAILED;
    }
    struct seed_reply reply = {.entries = {s->entries.data, s->entries.size_bytes},
                               .total_bytes = seed->total_bytes,
                               .id = seed->id};
    if (status == REPLOG_NOT_FOUND) {
        reply.pos = seed->pos;
        reply.sum = seed->sum;
    }
    seed_encode_reply(message, &reply);
    return status == REPLOG_NOT_FOUND ? TRANSFER_LAST : TRANSFER_MORE;
}

/* Also keeps a seed that was sent completely: its end may not arrive. */
static void close_sending(void *user, bool is_whole) {
    struct sending *s = user;
    (void)is_whole;
    seed_shelf_put(replica_seeds(s->replica), s->seed, !s->has_failed && s->seed->scan);
    buffer_free(&s->entries);
    buffer_free(&s->after);
    free(s);
}

/* Goes back to what the receiver has. The sum is this member's own, so that the last message checks
 * the whole store. Returns false if that is not possible. */
static bool go_back(struct sending *s, const struct seed_request *request) {
    buffer_append(&s->after, request->last_entry.data, request->last_entry.size_bytes);
    for (unsigned i = 0; i < SEED_SUMS && s->after.size_bytes; i++) {
        if (s->seed->sums[i].n_entries != request->n_entries) continue;
        s->seed->sum = s->seed->sums[i];
        return true;
    }
    return false;
}

static void seed_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    static const struct transfer_source source = {.next = next, .close = close_sending};
    struct replica *r = rpc_call_user(call);
    struct replica_view view;
    struct seed_request request;
    replica_view(r, &view);
    rpc_call_set_user(call, NULL);
    if (!seed_decode_request(bytes, size_bytes, &request)) {
        rpc_finish(call, REPLOG_INVALID_ARGUMENT, "malformed request");
        return;
    }
    struct store *store = replica_store(r);
    /* Below the safe seq, it may lack carried records that the receiver's log lacks, too. */
    bool lacks_carried = view.config.level >= LEVEL_LOGS && view.applied_seq < view.safe_seq;
    if (!store || lacks_carried || view.applied_seq < request.min_seq || view.applied_seq == 0) {
        rpc_finish(call, REPLOG_UNAVAILABLE, "the store of this member is not ready");
        return;
    }
    struct sending *s = calloc(1, sizeof *s);
    replog_status status =
        s ? seed_shelf_take(replica_seeds(r), request.id, call, &s->seed) : REPLOG_UNAVAILABLE;
    if (status == REPLOG_OK) {
        s->replica = r;
        s->store = store;
        s->has_failed = request.id && !go_back(s, &request);
        if (!s->has_failed && transfer_start(r, call, &source, s)) return;
        status = s->has_failed ? REPLOG_NOT_FOUND : REPLOG_UNAVAILABLE;
        close_sending(s, false);
    } else {
        free(s);
    }
    rpc_finish(call, status,
               status == REPLOG_NOT_FOUND ? "the copy of the store cannot be continued"
                                          : "the copy of the store cannot be sent yet");
}

const struct rpc_handlers seed_handlers = {
    .message = seed_message, .writable = transfer_writable, .closed = transfer_closed};
