#include "state/compaction/rekeying.h"

#include "base/error.h"
#include "kafka/batches/packed.h"
#include "state/entries/visibility.h"

enum { ENTRY_COST_BYTES = 64 };

static struct slice key_of(const replog_record *r) {
    return (struct slice){r->key, r->key_bytes};
}

/* Points *bytes to the records that a block gives to the keys, or to NULL if it gives none. */
static replog_status find_records(bool is_aborted, struct block_header *h, const uint8_t **bytes,
                                  struct blob **plain, replog_error *err) {
    replog_status status = is_aborted ? REPLOG_OK : kafka_unpack(bytes, h, plain, err);
    if (is_aborted || status != REPLOG_OK) *bytes = NULL;
    return status == REPLOG_DATA_LOSS ? REPLOG_OK : status;
}

replog_status rekeying_begin(struct rekeying *x, struct store *store, const struct log_state *log,
                             const struct history_block *block, replog_error *err) {
    const uint8_t *bytes = block->bytes;
    struct blob *plain = NULL;
    enum block_verdict verdict;
    replog_record r;
    *x = (struct rekeying){.log_id = log->id, .header = block->header};
    if (log->no_kv || block_last_seq(&x->header) > log_state_final_seq(log))
        return REPLOG_NOT_FOUND;
    replog_status status =
        visibility_judge(&(struct visibility){0}, store, log, &x->header, &verdict, err);
    if (!status) status = find_records(verdict != VERDICT_VISIBLE, &x->header, &bytes, &plain, err);
    x->plain = !status && bytes ? blob_ref(plain) : NULL;
    blob_unref(plain);
    for (struct block_walk at = {0}; x->plain && block_next(bytes, &x->header, &at, &r);)
        if (r.key_bytes && !key_offsets_set(&x->keys, key_of(&r), r.seq))
            return error_no_memory(err, "the keys of a block");
    history_put_prefix(&x->position, HISTORY_KEYS, log->id);
    return status;
}

/* Deletes the keys that have a seq of the block, although the block lacks them. */
static replog_status delete_foreign(struct rekeying *x, struct store *store, size_t max_bytes,
                                    struct store_batch *batch, replog_error *err) {
    struct buffer bounds[2] = {x->position};
    struct store_scan *scan;
    struct store_op e;
    x->position = (struct buffer){0};
    history_put_prefix(&bounds[1], HISTORY_KEYS, x->log_id + 1);
    replog_status status =
        history_open_scan(store, bounds, (struct store_range){0}, &scan, &(uint64_t){0}, err);
    if (status != REPLOG_OK) return status;
    for (size_t bytes = 0; !(status = store->ops->scan_next(scan, &e, err)) && bytes < max_bytes;) {
        const struct slice key = {e.key.data + HISTORY_PREFIX_BYTES,
                                  e.key.size_bytes - HISTORY_PREFIX_BYTES};
        if (e.seq >= x->header.first_seq && e.seq <= block_last_seq(&x->header) &&
            !key_offsets_find(&x->keys, key))
            store_batch_add(batch, STORE_LOG_DELETE, e.seq, e.key, (struct slice){0});
        bytes += ENTRY_COST_BYTES + e.key.size_bytes + e.value.size_bytes;
    }
    if (status == REPLOG_OK) buffer_append(&x->position, e.key.data, e.key.size_bytes);
    store->ops->scan_close(scan);
    if (status != REPLOG_NOT_FOUND) return status;
    x->next_seq = block_last_seq(&x->header) + 1;
    return REPLOG_OK;
}

/* Notes the keys that later blocks have. NOT_FOUND: it has reached the end of the keys' view. */
static replog_status pass_later(struct rekeying *x, struct store *store,
                                const struct log_state *log, size_t max_bytes, replog_error *err) {
    struct decided_cursor c;
    struct history_block b;
    struct blob *plain = NULL;
    bool is_aborted;
    replog_record r;
    replog_status status = decided_open(&c, store, log, x->next_seq, err);
    for (size_t bytes = 0;
         !status && bytes < max_bytes && !(status = decided_next(&c, &b, &is_aborted, err));) {
        status = block_last_seq(&b.header) > log_state_final_seq(log)
                     ? REPLOG_NOT_FOUND
                     : find_records(is_aborted, &b.header, &b.bytes, &plain, err);
        for (struct block_walk at = {0};
             !status && b.bytes && block_next(b.bytes, &b.header, &at, &r);) {
            uint64_t *seq = r.key_bytes ? key_offsets_find(&x->keys, key_of(&r)) : NULL;
            if (seq) *seq = 0;
        }
        x->next_seq = block_last_seq(&b.header) + 1;
        bytes += b.header.length; /* find_records has set that of the unpacked block */
    }
    decided_close(&c);
    blob_unref(plain);
    return status;
}

replog_status rekeying_step(struct rekeying *x, struct store *store, const struct log_state *log,
                            size_t max_bytes, struct store_batch *batch, replog_error *err) {
    replog_record r;
    if (!x->next_seq) return delete_foreign(x, store, max_bytes, batch, err);
    if (!x->plain) return REPLOG_NOT_FOUND;
    if (x->next_seq < log_state_local_seq(log))
        return error_set(err, REPLOG_ABORTED, "the log was trimmed meanwhile");
    replog_status status = pass_later(x, store, log, max_bytes, err);
    for (struct block_walk at = {0};
         status == REPLOG_NOT_FOUND && block_next(x->plain->data, &x->header, &at, &r);)
        if (r.key_bytes && *key_offsets_find(&x->keys, key_of(&r)) == r.seq)
            history_put_key(batch, x->log_id, &r);
    return status;
}

void rekeying_free(struct rekeying *x) {
    blob_unref(x->plain);
    key_offsets_clear(&x->keys);
    buffer_free(&x->position);
    *x = (struct rekeying){0};
}
