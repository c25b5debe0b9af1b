/* Keeps the floors, buffers and header in memory consistent with the index. */
#include "base/array.h"
#include "base/check.h"
#include "base/error.h"
#include "runs/runs_impl.h"

struct floor *runs_find_floor(const struct runs *r, uint64_t id) {
    size_t at = ARRAY_COUNT_BELOW(r->floors, r->n_floors, id);
    return at < r->n_floors && r->floors[at].id == id ? &r->floors[at] : NULL;
}

struct floor *runs_raise_floor(struct runs *r, struct run_place from, uint64_t seq) {
    struct floor *f = runs_find_floor(r, from.id);
    if (!f) {
        size_t at = ARRAY_COUNT_BELOW(r->floors, r->n_floors, from.id);
        CHECK_MEMORY(ARRAY_GROW(r->floors, r->n_floors, r->floors_capacity));
        f = &r->floors[at];
        memmove(f + 1, f, (r->n_floors++ - at) * sizeof *f);
        *f = (struct floor){.id = from.id, .from_seq = max_u64(from.seq, r->header.plain_seq + 1)};
    }
    CHECK(seq >= f->now.seq);
    f->now = (struct floor_step){seq, r->version};
    r->floor_version = r->version;
    return f;
}

/* Under load a buffer is used again, because new pages cost more than filling them. */
void runs_release_buffer(struct runs *r, struct run_buffer *b) {
    if (!b || --b->refs > 0) return;
    bool is_kept = r->buffers[ACTIVE] && b->capacity == r->options.buffer_bytes;
    run_buffer_free(r->spare);
    r->spare = is_kept ? b : NULL;
    if (is_kept)
        run_buffer_clear(b);
    else
        run_buffer_free(b);
}

replog_status runs_change(struct runs *r, const struct store_op *ops, size_t n,
                          uint64_t applied_seq, replog_error *err) {
    mutex_lock(&r->lock);
    r->version++;
    mutex_unlock(&r->lock);
    replog_status status = r->index->ops->write(r->index, ops, n, applied_seq, err);
    mutex_lock(&r->lock);
    r->version++;
    return status;
}

replog_status runs_change_batch(struct runs *r, struct store_batch *batch, uint64_t applied_seq,
                                replog_error *err) {
    replog_status status = store_batch_finish(batch, err);
    if (status == REPLOG_OK) return runs_change(r, batch->ops, batch->n, applied_seq, err);
    mutex_lock(&r->lock);
    return status;
}

replog_status runs_change_header(struct runs *r, struct store_batch *batch,
                                 const struct runs_header *header, replog_error *err) {
    runs_header_put(batch, header);
    replog_status status = runs_change_batch(r, batch, r->applied_seq, err);
    if (status == REPLOG_OK) r->header = *header;
    return status;
}

replog_status runs_scan_index(const struct runs *r, struct run_key from, struct run_key to,
                              bool is_reversed, struct store_scan **scan, replog_error *err) {
    const struct store_range range = {.from = run_key_slice(&from),
                                      .to = run_key_slice(&to),
                                      .is_reversed = is_reversed,
                                      .is_of_logs = true};
    uint64_t unused;
    return r->index->ops->scan_open(r->index, &range, scan, &unused, err);
}

static replog_status decode_entry(const struct store_op *op, struct run_entry *entry,
                                  struct buffer *bytes, replog_error *err) {
    struct run *run = &entry->run;
    *entry = (struct run_entry){.last = run_place_of(op->type, op->key)};
    run->first_seq = entry->last.seq;
    bool is_plain = op->seq != RUN_ENTRY_SEQ;
    replog_status status = is_plain ? REPLOG_OK : run_decode(op, run, err);
    struct slice in_entry = run->bytes;
    run->bytes = (struct slice){0};
    if (status != REPLOG_OK || !bytes) return status;
    buffer_clear(bytes);
    buffer_append(bytes, in_entry.data, in_entry.size_bytes);
    if (is_plain) run_item_append(bytes, &(struct run_item){entry->last.seq, op->seq, op->value});
    run->bytes = (struct slice){bytes->data, bytes->size_bytes};
    return bytes->failed ? error_no_memory(err, "a run") : REPLOG_OK;
}

replog_status runs_find_entry(const struct runs *r, struct run_place from, uint64_t end_seq,
                              bool takes_last, struct run_entry *entry, struct buffer *bytes,
                              replog_error *err) {
    struct store_scan *scan = NULL;
    struct store_op op;
    if (from.seq >= end_seq) return REPLOG_NOT_FOUND;
    replog_status status =
        runs_scan_index(r, run_block_key(from), run_block_key((struct run_place){from.id, end_seq}),
                        takes_last, &scan, err);
    if (status != REPLOG_OK) return status;
    status = r->index->ops->scan_next(scan, &op, err);
    if (status == REPLOG_OK) status = decode_entry(&op, entry, bytes, err);
    r->index->ops->scan_close(scan);
    return status;
}

bool runs_find_outline(struct store *store, uint64_t id, uint64_t seq,
                       struct history_outline *outline) {
    struct run_entry entry;
    if (runs_find_entry(runs_of(store), (struct run_place){id, seq}, UINT64_MAX, false, &entry,
                        NULL, NULL))
        return false;
    *outline = entry.run.outline;
    return outline->first_seq != 0;
}

replog_status runs_checked(const struct runs *r, struct run_place last, const struct run *run,
                           replog_status status) {
    const struct runs_options *o = &r->options;
    if (status == REPLOG_DATA_LOSS && o->suspect)
        o->suspect(o->suspect_user, last.id, last.seq, run->is_cut_off ? run->file : 0);
    return status;
}

uint64_t runs_whole_seq(const struct store *store) {
    struct runs *r = runs_of(store);
    mutex_lock(&r->lock);
    uint64_t seq = min_u64(r->header.whole_seq, r->applied_seq);
    mutex_unlock(&r->lock);
    return seq;
}
