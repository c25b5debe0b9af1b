#include "replica/peer/history_source.h"

#include <stdlib.h>

#include "base/error.h"
#include "replica/peer/block_source.h"
#include "replica/peer/transfer.h"
#include "state/entries/prefixes.h"
#include "wire/peers/seed.h"

enum {
    MESSAGE_BYTES = 256 << 10,
    LOG_COST_BYTES = 4 << 10, /* what the seeks for one log count */
    CURSOR_BYTES = 64 << 20   /* then it is opened again, because it keeps trimmed runs */
};

/* One call. */
struct round {
    struct replica *replica;
    struct store *store;
    struct prefixes prefixes;
    uint64_t least_bytes;
    bool has_begun;
    struct prefix_match match;
    struct log_state log;   /* the name is empty before the first one */
    uint64_t seq, last_seq; /* the part of that log which is left; later blocks wait for a round */
    struct history_cursor cursor;
    uint64_t cursor_bytes, applied_seq;
    struct buffer entries, scratch;
    struct seed_sum sum;
};

static void add_entry(struct round *s, uint64_t seq, size_t key_bytes) {
    const struct buffer *b = &s->scratch;
    s->entries.failed |= b->failed;
    if (b->failed) return;
    const struct store_op op = {STORE_LOG_PUT,
                                seq,
                                {b->data, key_bytes},
                                .value = {b->data + key_bytes, b->size_bytes - key_bytes}};
    seed_add_entry(&s->entries, &op, &s->sum);
}

/* Leaves the cursor closed if a trim has come between its state and its scan. */
static replog_status open_log(struct round *s, replog_error *err) {
    replog_status status = history_open(&s->cursor, s->store, &s->log, s->seq, err);
    if (status == REPLOG_OK) status = history_refresh(s->store, &s->log, err);
    if (status || log_state_local_seq(&s->log) != log_state_local_seq(&s->cursor.log)) {
        history_close(&s->cursor);
        return status;
    }
    s->applied_seq = s->cursor.applied_seq;
    s->cursor_bytes = 0;
    buffer_clear(&s->scratch);
    history_put_name(&s->scratch, slice_of_text(s->log.name), NULL);
    size_t key_bytes = s->scratch.size_bytes;
    history_put_state(&s->scratch, &s->log);
    add_entry(s, s->log.time_bound, key_bytes);
    return REPLOG_OK;
}

static replog_status add_block(struct round *s, replog_error *err) {
    struct history_block b;
    replog_status status = history_next(&s->cursor, &b, err);
    if (status != REPLOG_OK) return status;
    s->seq = block_last_seq(&b.header) + 1;
    s->cursor_bytes += b.header.length;
    buffer_clear(&s->scratch);
    history_put_block_key(&s->scratch, s->log.id, s->seq - 1);
    size_t key_bytes = s->scratch.size_bytes;
    history_put_block(&s->scratch, b.before, (struct slice){b.bytes, b.header.length});
    add_entry(s, b.before.data_seq, key_bytes);
    return REPLOG_OK;
}

/* NOT_FOUND: no log is left. */
static replog_status enter_next_log(struct round *s, replog_error *err) {
    history_close(&s->cursor);
    char name[sizeof s->log.name];
    memcpy(name, s->log.name, sizeof name);
    replog_status status = history_next_log(s->store, name, &s->log, err);
    s->last_seq = s->log.last_seq;
    s->seq = max_u64(prefixes_next_seq(&s->prefixes, s->log.id), s->log.first_seq);
    return status;
}

/* Leaves the rest of a damaged log to another source. */
static replog_status gather(struct round *s, replog_error *err) {
    for (size_t cost = 0; cost + s->entries.size_bytes < MESSAGE_BYTES && !s->entries.failed;) {
        bool is_new = s->seq > s->last_seq;
        replog_status status = is_new ? enter_next_log(s, err) : REPLOG_OK;
        if (status != REPLOG_OK) return status;
        cost += is_new ? LOG_COST_BYTES : 0;
        if (s->cursor_bytes >= CURSOR_BYTES) history_close(&s->cursor);
        status = s->cursor.scan ? add_block(s, err) : open_log(s, err);
        if (status == REPLOG_DATA_LOSS) replica_report_store_damage(s->replica, err);
        if (status == REPLOG_DATA_LOSS || status == REPLOG_NOT_FOUND)
            s->seq = s->last_seq + 1;
        else if (status != REPLOG_OK)
            return status;
    }
    return s->entries.failed ? error_no_memory(err, "blocks of the logs") : REPLOG_OK;
}

static replog_status begin(struct round *s, replog_error *err) {
    replog_status status = prefixes_compare(&s->prefixes, s->store, &s->match, err);
    s->has_begun = true;
    s->seq = 1;
    if (status == REPLOG_OK && s->match.differs)
        return error_set(err, REPLOG_FAILED_PRECONDITION, "the members have different histories");
    return status || s->match.lacked_bytes >= s->least_bytes ? status : REPLOG_NOT_FOUND;
}

static enum transfer_state next(void *user, struct buffer *message, replog_error *err) {
    struct round *s = user;
    buffer_clear(&s->entries);
    replog_status status = s->has_begun ? gather(s, err) : begin(s, err);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(s->replica, err);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return TRANSFER_FAILED;
    const struct store_ops *ops = s->store->ops;
    uint64_t content_bytes =
        ops->content_bytes && s->sum.n_entries == 0 ? ops->content_bytes(s->store) : 0;
    uint64_t lacked_bytes = content_bytes - min_u64(content_bytes, s->match.had_bytes);
    seed_encode_reply(
        message, &(struct seed_reply){.entries = {s->entries.data, s->entries.size_bytes},
                                      .sum = s->sum,
                                      .total_bytes = max_u64(lacked_bytes, s->match.lacked_bytes),
                                      .applied_seq = s->applied_seq,
                                      .had_bytes = s->match.had_bytes});
    return status == REPLOG_OK ? TRANSFER_MORE : TRANSFER_LAST;
}

static void close_round(void *user, bool is_whole) {
    struct round *s = user;
    (void)is_whole;
    history_close(&s->cursor);
    prefixes_free(&s->prefixes);
    buffer_free(&s->entries);
    buffer_free(&s->scratch);
    free(s);
}

static void history_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    static const struct transfer_source source = {.next = next, .close = close_round};
    struct replica *r = rpc_call_user(call);
    struct seed_request request;
    struct round *s = calloc(1, sizeof *s);
    struct store *store = replica_store(r);
    rpc_call_set_user(call, NULL);
    if (s && store && seed_decode_request(bytes, size_bytes, &request) &&
        block_source_is_fit(r, request.cluster_id) &&
        store->ops->applied(store) >= max_u64(request.min_seq, 1) &&
        prefixes_decode(request.prefixes, &s->prefixes)) {
        s->replica = r;
        s->store = store;
        s->least_bytes = request.least_bytes;
        s->applied_seq = store->ops->applied(store);
        if (transfer_start(r, call, &source, s)) return;
    }
    if (s) close_round(s, false);
    rpc_finish(call, REPLOG_UNAVAILABLE, "the store of this member is not ready");
}

const struct rpc_handlers history_source_handlers = {
    .message = history_message, .writable = transfer_writable, .closed = transfer_closed};
