#include "replica/peer/hash.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "replica/fetch/snapshot.h"

enum { WAIT_MS = 60000 }; /* limit of the time until the store reaches the requested seq */

struct snapshot_hash {
    struct replica *replica;
    uint64_t seq, until_ms;
    struct snapshot *snapshot; /* NULL: the store has not reached `seq` yet */
    struct buffer entries;
    struct wal_pos pos;      /* of `seq`; zero: not known yet */
    uint64_t waits_since_ms; /* for a repair */
};

struct snapshot_hash *snapshot_hash_new(struct replica *r, uint64_t seq) {
    struct snapshot_hash *h = calloc(1, sizeof *h);
    if (h)
        *h =
            (struct snapshot_hash){.replica = r, .seq = seq, .until_ms = clock_mono_ms() + WAIT_MS};
    return h;
}

void snapshot_hash_free(struct snapshot_hash *h) {
    if (!h) return;
    snapshot_unref(h->snapshot);
    buffer_free(&h->entries);
    free(h);
}

enum transfer_state snapshot_hash_step(struct snapshot_hash *h, struct store_hash *hash,
                                       replog_error *err) {
    struct wal *wal = replica_log(h->replica);
    if (!h->snapshot) {
        h->snapshot = snapshots_find(replica_snapshots(h->replica), h->seq);
        /* the log may be trimmed while a large store is read */
        if (h->snapshot && wal_pos_at(wal, h->seq, &h->pos, err)) h->pos = (struct wal_pos){0};
    }
    if (!h->snapshot) {
        struct replica_view view;
        replica_view(h->replica, &view);
        if (view.applied_seq < h->seq && clock_mono_ms() < h->until_ms) return TRANSFER_WAITS;
        error_set(err, REPLOG_UNAVAILABLE, "this member has no snapshot as of seq %" PRIu64,
                  h->seq);
        return TRANSFER_FAILED;
    }
    replog_status status = snapshot_hash_some(h->snapshot, &h->entries, err);
    if (h->entries.size_bytes) h->waits_since_ms = 0;
    if (status == REPLOG_OK) return TRANSFER_WORKS;
    if (status == REPLOG_DATA_LOSS && replica_awaits_repair(h->replica, err, &h->waits_since_ms))
        return TRANSFER_WAITS;
    if (status != REPLOG_NOT_FOUND) return TRANSFER_FAILED;
    if (replica_is_damaged(h->replica)) {
        if (replica_awaits_repair(h->replica, NULL, &h->waits_since_ms)) return TRANSFER_WAITS;
        error_set(err, REPLOG_DATA_LOSS,
                  "its log is damaged, or its store, and was not repaired yet");
        return TRANSFER_FAILED;
    }
    if (!h->pos.seq && wal_pos_at(wal, h->seq, &h->pos, err)) return TRANSFER_FAILED;
    *hash = (struct store_hash){h->pos.seq, h->pos.chain, snapshot_sum(h->snapshot)};
    return TRANSFER_LAST;
}

/* ---- Peer.Hash */

static enum transfer_state next(void *user, struct buffer *message, replog_error *err) {
    struct store_hash hash;
    enum transfer_state state = snapshot_hash_step(user, &hash, err);
    if (state == TRANSFER_LAST) hash_encode_reply(message, &hash);
    return state;
}

static void close_hash(void *user, bool is_whole) {
    (void)is_whole;
    snapshot_hash_free(user);
}

static void hash_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    static const struct transfer_source source = {.next = next, .close = close_hash};
    struct replica *r = rpc_call_user(call);
    uint64_t seq;
    rpc_call_set_user(call, NULL);
    if (!hash_decode_request(bytes, size_bytes, &seq) || !replica_store(r)) {
        rpc_finish(call, REPLOG_UNAVAILABLE, "the store of this member is not complete");
        return;
    }
    struct snapshot_hash *h = snapshot_hash_new(r, seq);
    if (h && transfer_start(r, call, &source, h)) return;
    snapshot_hash_free(h);
    rpc_finish(call, REPLOG_RESOURCE_EXHAUSTED, "out of memory");
}

const struct rpc_handlers snapshot_hash_handlers = {
    .message = hash_message, .writable = transfer_writable, .closed = transfer_closed};
