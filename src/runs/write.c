/* Implements `write` of the store, by dividing its batch:
 *
 * - Blocks of named logs go to the active buffer.
 * - The states of logs that have only grown go to the ends (ends.h).
 * - The deletion of a range of blocks, which is how a trim arrives here, only raises the floor of
 *   the log. clean.c frees the runs later.
 * - All else goes to the index, also the blocks up to plain_seq and their deletion.
 *
 * Ends, floors and buffered blocks change only after the index was written, so an error leaves them
 * unchanged. */
#include "base/array.h"
#include "base/clock.h"
#include "base/error.h"
#include "record/levels.h"
#include "runs/runs_impl.h"

enum { PREPARE_AGAIN_MS = 60000 };

struct write {
    const struct store_op *ops;
    size_t n;
    uint64_t applied_seq, plain_seq;
    size_t block_bytes;
    bool is_change; /* it raises a floor or outdates an end, and so needs runs_change */
};

/* Returns the place of the block of a named log that `op` puts, or the last place of the range of
 * such blocks that it deletes; otherwise {0, 0}. */
static struct run_place last_place(const struct store_op *op) {
    bool is_range = op->type == STORE_LOG_DELETE_RANGE;
    if (!is_range && op->type != STORE_LOG_PUT) return (struct run_place){0};
    struct run_place place = run_place_of(op->type, is_range ? op->value : op->key);
    place.seq -= is_range;
    return run_place_is_named(place) ? place : (struct run_place){0};
}

static bool is_state(const struct store_op *op) {
    return op->type >= STORE_LOG_PUT && run_ends_is_key(op->key);
}

static bool is_deferred(const struct write *w, const struct store_op *op) {
    return op->type == STORE_LOG_PUT_END && w->plain_seq != UINT64_MAX;
}

static bool may_begin_runs(struct runs *r) {
    replog_error err;
    if (!runs_have_level(r, LEVEL_RUNS) || clock_mono_ms() < r->prepare_ms) return false;
    replog_status status = run_dir_prepare(&r->dir, &err);
    if (status == REPLOG_OK) return true;
    r->prepare_ms =
        status == REPLOG_UNIMPLEMENTED ? UINT64_MAX : clock_mono_ms() + PREPARE_AGAIN_MS;
    log_event(r->options.log, LOG_WARN, "runs_not_used", log_text("error", err.text),
              log_text("effect", "named logs stay in RocksDB, which writes them several times"));
    return false;
}

static void pass(struct runs *r, const struct store_op *op) {
    if (ARRAY_GROW(r->passed, r->n_passed, r->passed_capacity))
        r->passed[r->n_passed++] = *op;
    else
        r->added.bytes.failed = true;
}

/* Selects the operations for the index, and adds an entry for each raised floor. The part of a
 * deleted range up to plain_seq has plain entries, and is deleted in the index. */
static void divide(struct runs *r, struct write *w) {
    r->n_passed = 0;
    store_batch_clear(&r->added);
    for (const struct store_op *op = w->ops; op < w->ops + w->n; op++) {
        struct run_place last = last_place(op);
        if (is_deferred(w, op)) continue;
        if (last.seq <= w->plain_seq) {
            w->is_change |= op->type != STORE_LOG_PUT_END && is_state(op);
            pass(r, op);
        } else if (op->type == STORE_LOG_PUT) {
            w->block_bytes += run_buffer_room(op->value.size_bytes + op->tail.size_bytes);
        } else {
            struct run_key end = run_block_key((struct run_place){last.id, w->plain_seq + 1});
            if (slice_compare(op->key, run_key_slice(&end)) < 0)
                store_batch_add(&r->added, op->type, 0, op->key, run_key_slice(&end));
            index_meta_set(&r->added, INDEX_META_FLOOR, last.id, last.seq + 1);
            w->is_change = true;
        }
    }
}

static struct run_buffer *new_buffer(struct runs *r, size_t least_bytes) {
    if (least_bytes > r->options.buffer_bytes) return run_buffer_new(least_bytes);
    mutex_lock(&r->lock);
    struct run_buffer *b = r->spare;
    r->spare = NULL;
    mutex_unlock(&r->lock);
    return b ? b : run_buffer_new(r->options.buffer_bytes);
}

/* Applies the batch to ends, buffer and floors, after the index was written. Needs `lock`. */
static void publish(struct runs *r, const struct write *w) {
    for (const struct store_op *op = w->ops; op < w->ops + w->n; op++) {
        struct run_place last = last_place(op);
        if (is_state(op))
            run_ends_set(&r->ends, op->key, op->seq,
                         is_deferred(w, op) ? op->value : (struct slice){0});
        if (last.seq <= w->plain_seq)
            r->plain_upto = max_u64(r->plain_upto, last.seq);
        else if (op->type == STORE_LOG_PUT)
            run_buffer_add(r->buffers[ACTIVE], last.id,
                           &(struct run_item){last.seq, op->seq, op->value}, op->tail);
        else
            (void)runs_raise_floor(r, run_place_of(op->type, op->key), last.seq + 1);
    }
    r->applied_seq = w->applied_seq;
}

static replog_status commit(struct runs *r, const struct write *w, replog_error *err) {
    struct runs_header header = r->header;
    struct run_buffer *fresh = NULL;
    header.plain_seq = w->plain_seq;
    if (w->block_bytes && !r->buffers[ACTIVE]) {
        fresh = new_buffer(r, w->block_bytes);
        if (!fresh) return error_no_memory(err, "a buffer for named logs");
        fresh->refs = 1;
        fresh->aligns = true;
        fresh->after_seq = r->applied_seq;
        header.whole_seq = min_u64(header.whole_seq, r->applied_seq);
    }
    if (memcmp(&header, &r->header, sizeof header) != 0) runs_header_put(&r->added, &header);
    replog_status status = store_batch_finish(&r->added, err);
    for (size_t i = 0; status == REPLOG_OK && i < r->added.n; i++) pass(r, &r->added.ops[i]);
    if (r->added.bytes.failed) {
        run_buffer_free(fresh);
        return error_no_memory(err, "a store batch");
    }
    if (w->is_change) {
        status = runs_change(r, r->passed, r->n_passed, w->applied_seq, err);
    } else {
        status = r->index->ops->write(r->index, r->passed, r->n_passed, w->applied_seq, err);
        mutex_lock(&r->lock);
    }
    if (status == REPLOG_OK) {
        r->header = header;
        if (fresh) r->buffers[ACTIVE] = fresh;
        publish(r, w);
    }
    mutex_unlock(&r->lock);
    if (status != REPLOG_OK) run_buffer_free(fresh);
    return status;
}

static replog_status write_blocks(struct runs *r, struct write *w, replog_error *err) {
    mutex_lock(&r->lock);
    const struct run_buffer *active = r->buffers[ACTIVE];
    size_t room_bytes = active ? active->capacity - active->used_bytes : SIZE_MAX;
    w->plain_seq = r->header.plain_seq;
    mutex_unlock(&r->lock);
    if (w->plain_seq == UINT64_MAX && may_begin_runs(r))
        w->plain_seq = max_u64(r->applied_seq, r->plain_upto);
    divide(r, w);
    replog_status status = w->block_bytes > room_bytes ? runs_freeze(r, err) : REPLOG_OK;
    if (status != REPLOG_OK) return status;
    mutex_lock(&r->order);
    status = commit(r, w, err);
    mutex_unlock(&r->order);
    return status;
}

static void forget_state(struct runs *r) {
    for (int i = BUFFERS; i-- > 0;) {
        struct run_buffer *b = r->buffers[i];
        r->buffers[i] = NULL;
        runs_release_buffer(r, b);
    }
    blob_unref(r->ends);
    r->ends = NULL;
    r->applied_seq = r->wanted_seq = r->durable_seq = 0;
    r->has_failed = false;
    r->n_clears++;
}

/* Deletes the files of a cleared store. Flushes first, so that no crash can bring back an index
 * that names them. */
static replog_status delete_files(struct runs *r, replog_error *err) {
    replog_status status = runs_flush_index(r, err);
    if (status == REPLOG_OK) status = run_dir_delete_after(&r->dir, 0, err);
    r->has_cleared_files = status != REPLOG_OK;
    return status;
}

static replog_status clear_all(struct runs *r, replog_error *err) {
    replog_status status = runs_change(r, &(struct store_op){.type = STORE_CLEAR}, 1, 0, err);
    if (status != REPLOG_OK) return status;
    r->has_cleared_files |= r->header.last_file > 0;
    r->header = RUNS_NO_HEADER;
    r->n_floors = r->plain_upto = 0;
    r->is_copy = false;
    return REPLOG_OK;
}

/* The meta entries lie outside the range that the index spares, so they are put again. */
static replog_status add_meta(const struct runs *r, struct store_batch *b, replog_error *err) {
    struct store_scan *scan = NULL;
    struct store_op entry;
    replog_status status =
        runs_scan_index(r, index_meta_key(0, 0), index_meta_key(UINT8_MAX, 0), false, &scan, err);
    if (status != REPLOG_OK) return status;
    while ((status = r->index->ops->scan_next(scan, &entry, err)) == REPLOG_OK)
        store_batch_add(b, entry.type, entry.seq, entry.key, entry.value);
    r->index->ops->scan_close(scan);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status clear_state(struct runs *r, replog_error *err) {
    struct run_key from = run_block_key((struct run_place){1, 0}),
                   to = run_block_key(RUN_PLACE_END);
    struct runs_header header = r->header;
    struct store_batch batch = {0};
    header.whole_seq = UINT64_MAX;
    store_batch_add(&batch, STORE_CLEAR, 0, run_key_slice(&from), run_key_slice(&to));
    replog_status status = add_meta(r, &batch, err);
    if (r->applied_seq) index_meta_set(&batch, INDEX_META_COPY, 0, r->applied_seq);
    runs_header_put(&batch, &header);
    if (status == REPLOG_OK)
        status = runs_change_batch(r, &batch, 0, err);
    else
        mutex_lock(&r->lock);
    store_batch_free(&batch);
    if (status == REPLOG_OK) r->header = header;
    return status;
}

static replog_status clear(struct runs *r, bool keeps_history, replog_error *err) {
    mutex_lock(&r->cleaning);
    mutex_lock(&r->sealing);
    runs_end_seal(r, false);
    mutex_lock(&r->order);
    /* Both return with `lock` locked. */
    replog_status status =
        keeps_history && runs_are_used(&r->header) ? clear_state(r, err) : clear_all(r, err);
    if (status == REPLOG_OK) forget_state(r);
    mutex_unlock(&r->lock);
    mutex_unlock(&r->order);
    mutex_unlock(&r->sealing);
    mutex_unlock(&r->cleaning);
    return status;
}

replog_status runs_clear_state(struct runs *r, replog_error *err) {
    replog_status status = clear(r, true, err);
    if (status == REPLOG_OK) r->is_copy = true;
    return status;
}

replog_status runs_write(struct store *s, const struct store_op *ops, size_t n,
                         uint64_t applied_seq, replog_error *err) {
    struct runs *r = runs_of(s);
    replog_status status = REPLOG_OK;
    r->writing_seq = applied_seq;
    if (n > 0 && ops->type == STORE_CLEAR) {
        status = clear(r, false, err);
        ops++;
        n--;
    } else if (applied_seq > 0 && r->is_copy) {
        status = clear(r, false, err); /* the store is built from the WAL, which has everything */
    }
    if (status == REPLOG_OK && r->has_cleared_files) status = delete_files(r, err);
    if (status != REPLOG_OK) return status;
    for (size_t i = 0; i < n; i++)
        if (last_place(&ops[i]).id || is_state(&ops[i]))
            return write_blocks(r, &(struct write){.ops = ops, .n = n, .applied_seq = applied_seq},
                                err);
    mutex_lock(&r->order);
    status = r->index->ops->write(r->index, ops, n, applied_seq, err);
    mutex_lock(&r->lock);
    if (status == REPLOG_OK) r->applied_seq = applied_seq;
    mutex_unlock(&r->lock);
    mutex_unlock(&r->order);
    return status;
}
