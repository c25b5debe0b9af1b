/* Keeps the floors, buffers and header in memory consistent with the index. */
#include "base/array.h"
#include "base/check.h"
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

replog_status runs_change_header(struct runs *r, struct store_batch *batch,
                                 const struct runs_header *header, replog_error *err) {
    runs_header_put(batch, header);
    replog_status status = store_batch_finish(batch, err);
    if (status == REPLOG_OK)
        status = runs_change(r, batch->ops, batch->n, r->applied_seq, err);
    else
        mutex_lock(&r->lock);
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

uint64_t runs_whole_seq(const struct store *store) {
    struct runs *r = runs_of(store);
    mutex_lock(&r->lock);
    uint64_t seq = min_u64(r->header.whole_seq, r->applied_seq);
    mutex_unlock(&r->lock);
    return seq;
}
