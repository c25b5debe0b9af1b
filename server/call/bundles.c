#include "server/call/bundles.h"

#include <stdatomic.h>
#include <stdlib.h>

uint32_t bundles_offer(const struct rpc_call *call) {
    const char *wish = rpc_call_metadata(call, "replog-bundles");
    uint64_t bytes = wish ? strtoull(wish, NULL, 10) : 0;
    return bytes < BUNDLE_MAX_BYTES ? (uint32_t)bytes : BUNDLE_MAX_BYTES;
}

void bundles_init(struct bundles *b, struct rpc_call *call, struct waiting_bundles *waiting) {
    *b = (struct bundles){
        .call = call, .waiting = waiting, .offer_bytes = bundles_offer(call), .n_passed = 1};
    mutex_init(&b->lock);
}

static void set_waits_locked(struct bundles *b, uint64_t index, bool waits) {
    uint8_t *byte = &b->waits[index / 8 % sizeof b->waits], bit = (uint8_t)(1 << index % 8);
    *byte = (uint8_t)(waits ? *byte | bit : *byte & ~bit);
}

static bool waits_locked(const struct bundles *b, uint64_t index) {
    return b->waits[index / 8 % sizeof b->waits] >> index % 8 & 1;
}

/* Ends the call without an outcome, so that the client doubts all its unanswered appends. */
static replog_status give_up(const struct bundles *b, const char *text) {
    rpc_finish(b->call, REPLOG_UNAVAILABLE, text);
    return REPLOG_CANCELLED;
}

/* ---- Replies */

static replog_status flush_locked(struct bundles *b) {
    if (b->n_held == 0) return REPLOG_OK;
    struct buffer out = {0};
    append_encode_reply(&out, &b->first);
    bundle_encode_reply(&out, b->offer_bytes, b->further_seqs, 2 * (b->n_held - 1));
    b->offer_bytes = 0;
    b->n_held = 0;
    replog_status status =
        out.failed ? give_up(b, "out of memory")
                   : rpc_send(b->call, &(struct rpc_piece){out.data, out.size_bytes, NULL}, 1);
    buffer_free(&out);
    return status;
}

void bundles_flush(struct bundles *b) {
    mutex_lock(&b->lock);
    (void)flush_locked(b);
    mutex_unlock(&b->lock);
}

static void join_waiting_locked(struct bundles *b) {
    b->is_waiting = true;
    (void)rpc_call_ref(b->call);
    struct bundles *first = atomic_load(&b->waiting->first);
    do {
        b->next_waiting = first;
    } while (!atomic_compare_exchange_weak(&b->waiting->first, &first, b));
}

void bundles_tick(struct waiting_bundles *waiting) {
    for (struct bundles *b = atomic_exchange(&waiting->first, NULL), *next; b; b = next) {
        mutex_lock(&b->lock);
        next = b->next_waiting;
        b->is_waiting = false;
        if (rpc_call_is_open(b->call)) (void)flush_locked(b);
        mutex_unlock(&b->lock);
        rpc_call_unref(b->call); /* may free `b` */
    }
}

replog_status bundles_reply(struct bundles *b, struct slice reply) {
    struct append_reply next;
    if (!append_decode_reply(reply.data, reply.size_bytes, &next))
        return give_up(b, "the leader has sent a malformed reply");
    replog_status status = REPLOG_OK;
    mutex_lock(&b->lock);
    if (next.failed_condition || b->n_held > BUNDLES_MAX_FURTHER) status = flush_locked(b);
    if (b->n_held == 0) {
        b->first = next;
    } else {
        b->further_seqs[2 * b->n_held - 2] = next.result.first_seq;
        b->further_seqs[2 * b->n_held - 1] = next.result.last_seq;
    }
    b->n_held++;
    if (!waits_locked(b, b->n_answered++))
        status = flush_locked(b);
    else if (!b->is_waiting)
        join_waiting_locked(b);
    mutex_unlock(&b->lock);
    return status;
}

/* ---- Requests */

static void count_append(struct bundles *b, bool waits) {
    mutex_lock(&b->lock);
    set_waits_locked(b, b->n_passed++, waits);
    mutex_unlock(&b->lock);
}

void bundles_receive(struct bundles *b, struct slice message,
                     void (*pass)(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes)) {
    if (b->at.n_left == 0 && !bundle_open(message, &b->at)) {
        count_append(b, false);
        pass(b->call, message.data, message.size_bytes);
        return;
    }
    struct buffer request = {0};
    while (b->at.n_left > 0 && rpc_call_is_open(b->call) && !rpc_keep_if_paused(b->call)) {
        bundle_take(message, &b->at, &request);
        count_append(b, b->at.n_left > 0);
        if (request.failed)
            (void)give_up(b, "out of memory");
        else
            pass(b->call, request.data, request.size_bytes);
    }
    buffer_free(&request);
}
