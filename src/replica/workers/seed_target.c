#include "replica/workers/seed_target.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "rpc/intake.h"
#include "state/entries/continuity.h"
#include "wire/peers/seed.h"

struct seed_target {
    struct wal *wal;
    struct store *store;
    struct intake *intake;
    _Atomic uint64_t total_bytes; /* estimate of the source */

    struct mutex lock; /* guards is_active, for seed_target_start */
    bool is_active;

    /* Used in a step, and by seed_target_start while the transfer is not active. */
    struct rpc_channel *source;
    uint64_t id;         /* of the transfer, which can be continued; 0: none can */
    struct buffer last;  /* the last entry that was written, without its value */
    unsigned n_failures; /* calls that have ended since then */
    _Atomic uint64_t received_bytes;
    bool is_cleared, is_received;
    struct wal_pos pos;
    struct seed_sum sum;
    struct continuity continuity; /* a source of version 0.4 does not check it */
    struct store_op *ops;
    size_t n_ops, capacity;
    uint64_t stuck_seq, stuck_ms; /* end of the log, and since when it is there */
    uint64_t full_ms;             /* since when the disk is full; 0: it is not */
    uint64_t differs_ms;          /* since when the log has another history; 0: it has not */
};

/* Limit of the time for which the log neither reaches the store's position nor comes closer, or has
 * another history there. After a loss of data, the source may have records that no log gets. */
enum { SEAL_WAIT_MS = 5000 };
/* A transfer is continued with a member that no longer leads, until this number of calls has
 * failed. */
enum { OLD_SOURCE_TRIES = 3 };
/* Limit of the wait for disk space: the snapshot keeps the source from freeing any. */
enum { FULL_WAIT_MS = 20000 };

struct seed_target *seed_target_new(struct wal *wal, struct store *store, void (*wake)(void *user),
                                    void *user) {
    struct seed_target *t = calloc(1, sizeof *t);
    if (!t) return NULL;
    t->wal = wal;
    t->store = store;
    t->intake = intake_new(wake, user);
    mutex_init(&t->lock);
    if (t->intake) return t;
    seed_target_free(t);
    return NULL;
}

void seed_target_start(struct seed_target *t, struct rpc_channel *channel, uint64_t min_seq) {
    mutex_lock(&t->lock);
    bool is_busy = t->is_active;
    t->is_active = true;
    mutex_unlock(&t->lock);
    if (is_busy) return;
    struct buffer request = {0};
    struct seed_request asked = {.min_seq = min_seq};
    if (channel != t->source && t->n_failures > OLD_SOURCE_TRIES) t->id = 0;
    if (t->id) {
        asked = (struct seed_request){
            min_seq, t->id, t->sum.n_entries, {t->last.data, t->last.size_bytes}};
    } else {
        t->source = channel;
        t->is_cleared = false;
        continuity_clear(&t->continuity);
        t->sum = (struct seed_sum){0};
        atomic_store(&t->received_bytes, 0);
    }
    seed_encode_request(&request, &asked);
    intake_start(t->intake, t->source, "/replog.v1.Peer/Seed", NULL,
                 (struct slice){request.data, request.size_bytes});
    buffer_free(&request);
}

uint64_t seed_target_bytes(struct seed_target *t, uint64_t *total_bytes) {
    *total_bytes = atomic_load(&t->total_bytes);
    return atomic_load(&t->received_bytes);
}

/* Ends the call. Waits for its end first, because its handlers use the intake. */
static enum seed_state end_call(struct seed_target *t, enum seed_state state) {
    if (!intake_end(t->intake)) return SEED_WAITS;
    t->is_received = false;
    t->n_failures++;
    t->n_ops = 0;
    t->stuck_ms = t->differs_ms = t->full_ms = 0;
    mutex_lock(&t->lock);
    t->is_active = false;
    mutex_unlock(&t->lock);
    return state;
}

/* Ends the transfer for good. */
static enum seed_state end(struct seed_target *t, enum seed_state state) {
    t->id = 0;
    return end_call(t, state);
}

/* Remembers where a later call can continue. */
static void note_progress(struct seed_target *t, const struct seed_reply *reply, size_t bytes) {
    struct store_op last = t->n_ops ? t->ops[t->n_ops - 1] : (struct store_op){.type = STORE_CLEAR};
    struct seed_sum ignored = {0};
    last.value = (struct slice){0};
    buffer_free(&t->last);
    if (last.type != STORE_CLEAR) seed_add_entry(&t->last, &last, &ignored);
    t->id = t->last.size_bytes && !t->last.failed ? reply->id : 0;
    t->n_failures = 0;
    atomic_fetch_add(&t->received_bytes, bytes);
}

static replog_status decode(struct seed_target *t, struct slice message, struct seed_reply *reply,
                            struct seed_sum *sum, replog_error *err) {
    if (!seed_decode_reply(message.data, message.size_bytes, reply))
        return error_set(err, REPLOG_DATA_LOSS, "a message of the transfer is malformed");
    atomic_store(&t->total_bytes, reply->total_bytes);
    struct store_op op = {.type = STORE_CLEAR};
    bool has_op = !t->is_cleared;
    t->n_ops = 0;
    while (has_op || seed_next_entry(&reply->entries, &op, sum)) {
        if (!ARRAY_GROW(t->ops, t->n_ops, t->capacity)) return error_no_memory(err, "the store");
        t->ops[t->n_ops++] = op;
        has_op = false;
        replog_status status = continuity_add(&t->continuity, sum->n_entries, &op, err);
        if (status != REPLOG_OK) return status;
    }
    if (reply->entries.size_bytes > 0)
        return error_set(err, REPLOG_DATA_LOSS, "an entry of the transfer is malformed");
    bool is_last = reply->pos.seq > 0;
    if (is_last && (reply->sum.n_entries != sum->n_entries || reply->sum.hash != sum->hash))
        return error_set(err, REPLOG_DATA_LOSS,
                         "the store arrived with another hash than it was sent with");
    return is_last ? continuity_end(&t->continuity, err) : REPLOG_OK;
}

static enum seed_state write_piece(struct seed_target *t, struct slice message, replog_error *err) {
    struct seed_reply reply;
    struct seed_sum sum = t->sum;
    replog_status status = decode(t, message, &reply, &sum, err);
    if (status == REPLOG_OK && t->id && reply.id != t->id)
        status = error_set(err, REPLOG_ABORTED, "the source has begun another transfer");
    if (status == REPLOG_OK) status = t->store->ops->write(t->store, t->ops, t->n_ops, 0, err);
    if (status == REPLOG_RESOURCE_EXHAUSTED) {
        if (!t->full_ms) t->full_ms = clock_mono_ms();
        if (clock_mono_ms() - t->full_ms < FULL_WAIT_MS) return SEED_FULL;
    }
    if (status != REPLOG_OK) return end(t, SEED_FAILED);
    t->full_ms = 0;
    t->is_cleared = true;
    t->sum = sum;
    t->pos = reply.pos;
    t->is_received = reply.pos.seq > 0;
    note_progress(t, &reply, message.size_bytes);
    intake_drop(t->intake);
    return SEED_AGAIN;
}

static enum seed_state wait_until(struct seed_target *t, uint64_t since_ms, replog_error *err) {
    if (clock_mono_ms() - since_ms < SEAL_WAIT_MS) return SEED_WAITS;
    error_set(err, REPLOG_ABORTED, "the log does not get the store's last record");
    return end(t, SEED_FAILED);
}

/* Waits until the log is long enough. */
static enum seed_state await_log(struct seed_target *t, uint64_t seq, replog_error *err) {
    if (t->stuck_ms == 0 || seq != t->stuck_seq) t->stuck_ms = clock_mono_ms();
    t->stuck_seq = seq;
    return wait_until(t, t->stuck_ms, err);
}

/* Sets the applied seq once the log contains that position. */
static enum seed_state seal(struct seed_target *t, replog_error *err) {
    struct wal_pos here;
    uint64_t durable_seq = wal_durable(t->wal).seq;
    if (durable_seq < t->pos.seq) return await_log(t, durable_seq, err);
    replog_status status = wal_pos_at(t->wal, t->pos.seq, &here, err);
    bool is_same = status == REPLOG_OK && here.seq == t->pos.seq && here.chain == t->pos.chain;
    /* the log begins later, or is damaged there */
    if (status == REPLOG_OUT_OF_RANGE || status == REPLOG_DATA_LOSS) return end(t, SEED_FAILED);
    if (!is_same && t->differs_ms == 0) t->differs_ms = clock_mono_ms();
    /* the leader will truncate this part of the log */
    if (!is_same) return wait_until(t, t->differs_ms, err);
    status = t->store->ops->write(t->store, NULL, 0, t->pos.seq, err);
    if (status == REPLOG_RESOURCE_EXHAUSTED) return SEED_FULL;
    return end(t, status == REPLOG_OK ? SEED_DONE : SEED_FAILED);
}

enum seed_state seed_target_step(struct seed_target *t, replog_error *err) {
    struct slice message;
    enum intake_state state = intake_peek(t->intake, &message, err);
    if (state == INTAKE_IDLE) return SEED_NONE;
    if (t->is_received) return seal(t, err);
    if (state == INTAKE_MESSAGE) return write_piece(t, message, err);
    if (state != INTAKE_ENDED) return SEED_WAITS;
    bool is_broken = err->status == REPLOG_UNAVAILABLE || err->status == REPLOG_CANCELLED;
    return is_broken ? end_call(t, SEED_FAILED) : end(t, SEED_FAILED);
}

void seed_target_free(struct seed_target *t) {
    if (!t) return;
    intake_free(t->intake);
    continuity_clear(&t->continuity);
    free(t->ops);
    buffer_free(&t->last);
    mutex_destroy(&t->lock);
    free(t);
}
