#include "replica/fetch/history_target.h"

#include "base/error.h"
#include "runs/copy.h"

enum { SILENCE_MS = 3000, SLOW_SILENCE_MS = 30000 };

void history_target_begin(struct history_target *h) {
    h->phase = HISTORY_PROBES;
    h->n_in_vain = 0;
    h->last_round_bytes = UINT64_MAX;
}

/* The first call only asks the leader for the sizes. The rounds also try members that are not
 * heard: these may not know a new member yet. */
bool history_target_ask(struct history_target *h, const struct sources *sources,
                        struct rpc_channel *leader) {
    bool probes = h->phase == HISTORY_PROBES;
    if (h->phase == HISTORY_IS_OVER || (!probes && h->n_in_vain >= max_u64(sources->n, 1)))
        return false;
    struct seed_request asked = copy_writer_request(h->writer, sources->cluster_id, 0);
    struct buffer request = {0};
    h->lacks_followers = !probes && sources->n < 2;
    asked.least_bytes = probes ? UINT64_MAX : h->round_bytes;
    seed_encode_request(&request, &asked);
    source_call_start(&h->call,
                      probes || h->lacks_followers ? leader
                                                   : sources->items[h->source % sources->n].channel,
                      "/replog.v1.Peer/History", &request);
    h->bytes = h->lacked_bytes = 0;
    h->at = (struct history_place_in_copy){0};
    return true;
}

void history_target_review(struct history_target *h, const struct sources *sources) {
    replog_error err;
    if (sources->n < 2) return;
    (void)error_set(&err, REPLOG_ABORTED, "a follower can send the rest");
    source_call_fail(&h->call, &err);
}

static replog_status take_state(struct copy_writer *w, struct history_place_in_copy *at,
                                const struct store_op *op, replog_error *err) {
    struct log_state log;
    if (history_decode_log(op, &log, err) != REPLOG_OK || log.id == 0)
        return error_set(err, REPLOG_DATA_LOSS, "the state of a log is malformed");
    if (log.id != at->prefix.id) at->prefix = prefixes_of(&w->prefixes, &log);
    at->prefix.id = log.id;
    at->next_bytes = max_u64(at->prefix.end.bytes, log_state_local_mark(&log).bytes);
    runs_copy_trim(&w->trims, &at->prefix, log_state_local_seq(&log));
    return REPLOG_OK;
}

static replog_status take_block(struct copy_writer *w, struct history_place_in_copy *at,
                                const struct store_op *op, replog_error *err) {
    struct history_block b;
    replog_status status = history_decode_block(op, &b, err);
    if (status != REPLOG_OK) return status;
    uint64_t seq = block_last_seq(&b.header);
    if (b.log_id == 0 || b.log_id != at->prefix.id || b.before.bytes != at->next_bytes ||
        seq <= at->prefix.last_seq || seq != history_key_number(op->key, 1))
        return error_set(err, REPLOG_DATA_LOSS, "a block does not continue its log");
    prefix_advance(&at->prefix, &b);
    at->next_bytes = at->prefix.end.bytes;
    copy_writer_add(w, op);
    return REPLOG_OK;
}

static replog_status decode(struct copy_writer *w, struct slice message, struct seed_reply *reply,
                            struct history_place_in_copy *at, replog_error *err) {
    bool is_valid = seed_decode_reply(message.data, message.size_bytes, reply);
    copy_writer_begin(w);
    for (struct store_op op; is_valid && seed_next_entry(&reply->entries, &op, &at->sum);) {
        int kind = op.type == STORE_LOG_PUT && op.key.size_bytes ? op.key.data[0] : 0;
        is_valid = kind == HISTORY_BLOCKS || kind == HISTORY_CATALOG;
        replog_status status = !is_valid                ? REPLOG_OK
                               : kind == HISTORY_BLOCKS ? take_block(w, at, &op, err)
                                                        : take_state(w, at, &op, err);
        if (status != REPLOG_OK) return status;
    }
    if (is_valid && reply->entries.size_bytes == 0 && reply->sum.hash == at->sum.hash)
        return REPLOG_OK;
    return error_set(err, REPLOG_DATA_LOSS, "a message of the transfer is malformed");
}

static void end_call(struct history_target *h) {
    bool is_whole = h->call.end.status == REPLOG_OK;
    if (h->phase == HISTORY_PROBES) {
        bool is_worth =
            is_whole ? h->lacked_bytes >= h->round_bytes : h->call.end.status == REPLOG_DATA_LOSS;
        h->phase = is_worth ? HISTORY_FETCHES : HISTORY_IS_OVER;
    } else if (is_whole) {
        if (h->bytes < h->round_bytes || h->bytes >= h->last_round_bytes)
            h->phase = HISTORY_IS_OVER;
        h->last_round_bytes = h->bytes;
    } else {
        h->source += !h->lacks_followers;
        h->n_in_vain = h->bytes ? 0 : h->n_in_vain + 1;
    }
}

replog_status history_target_step(struct history_target *h, enum intake_state *state,
                                  replog_error *err) {
    struct slice message;
    struct seed_reply reply;
    struct history_place_in_copy at = h->at;
    /* The first message is small. A later one may be slow, or wait behind the WAL. */
    *state = source_call_next(&h->call, h->lacked_bytes ? SLOW_SILENCE_MS : SILENCE_MS, &message);
    if (*state == INTAKE_ENDED) end_call(h);
    if (*state != INTAKE_MESSAGE) return REPLOG_OK;
    if (decode(h->writer, message, &reply, &at, err) != REPLOG_OK) {
        source_call_fail(&h->call, err);
        return REPLOG_OK;
    }
    uint64_t block_bytes = 0;
    for (size_t i = 0; i < h->writer->n_ops; i++) block_bytes += h->writer->ops[i].value.size_bytes;
    replog_status status = copy_writer_write(h->writer, reply.applied_seq, message.size_bytes, err);
    if (status != REPLOG_OK) return status;
    if (at.sum.n_entries == 0) copy_writer_expect(h->writer, &reply);
    h->at = at;
    h->bytes += block_bytes;
    h->lacked_bytes = reply.total_bytes;
    intake_drop(h->call.intake);
    return REPLOG_OK;
}
