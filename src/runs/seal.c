/* Seals the frozen buffer: writes its blocks to a new file as runs, and once the file is durable,
 * enters the runs into the index. A flush seals both buffers, and then flushes the index. */
#include "base/clock.h"
#include "base/error.h"
#include "record/levels.h"
#include "runs/runs_impl.h"
#include "state/entries/history.h"

/* A seal that nobody waits for is spread over time. It aims to end when the active buffer is filled
 * to SPREAD_PERCENT, or after SPREAD_MS if that is earlier. */
enum { SPREAD_PERCENT = 70, SPREAD_MS = 1000, PAUSE_MS = 4 };

static size_t size_at(const struct run_buffer *b, const struct run_list *list, size_t i) {
    return RUN_ITEM_HEAD_BYTES + run_buffer_item(b, list, i).value.size_bytes;
}

/* Only a copy of a store can have a gap. A run ends there. */
static bool follows_gap(const struct run_buffer *b, const struct run_list *list, size_t i) {
    if (b->after_seq) return false;
    const struct slice before = run_buffer_item(b, list, i - 1).value;
    const struct slice value = run_buffer_item(b, list, i).value;
    return before.size_bytes > HISTORY_MARK_BYTES && value.size_bytes > HISTORY_MARK_BYTES &&
           get_u64(value.data) != get_u64(before.data) + before.size_bytes - HISTORY_MARK_BYTES;
}

/* Returns the bytes of the run that begins at block *at, and moves *at past the run. */
static struct slice gather(struct seal *s, const struct run_list *list, size_t *at) {
    const struct run_buffer *b = s->buffer;
    size_t first = *at, bytes = 0;
    bool is_contiguous = true;
    do {
        is_contiguous &= list->offsets[*at] == list->offsets[first] + bytes;
        bytes += size_at(b, list, (*at)++);
    } while (*at < list->n && bytes + size_at(b, list, *at) <= RUN_FULL_BYTES &&
             !follows_gap(b, list, *at));
    if (is_contiguous) return (struct slice){b->bytes + list->offsets[first], bytes};
    buffer_clear(&s->gathered);
    for (size_t i = first; i < *at; i++)
        buffer_append(&s->gathered, b->bytes + list->offsets[i], size_at(b, list, i));
    return (struct slice){s->gathered.data, bytes};
}

/* Decides whether the seal pauses, and otherwise how it writes its next run. */
static void set_pace(struct runs *r, struct seal *s, bool may_pause) {
    uint64_t done_bytes = s->writer.raw_bytes, whole_bytes = r->options.buffer_bytes;
    mutex_lock(&r->lock);
    size_t active_bytes = r->buffers[ACTIVE] ? r->buffers[ACTIVE]->used_bytes : 0;
    bool is_awaited = r->wanted_seq > r->durable_seq;
    bool is_copy = r->applied_seq == 0;
    mutex_unlock(&r->lock);
    if (!s->is_paused) s->raced_bytes += active_bytes - s->active_bytes;
    s->active_bytes = active_bytes;
    uint64_t due_bytes = max_u64(active_bytes * 100 / SPREAD_PERCENT,
                                 (clock_mono_ms() - s->began_ms) * whole_bytes / SPREAD_MS);
    s->is_paused = may_pause && !is_awaited && !is_copy && !r->is_short && done_bytes > due_bytes;
    /* The active buffer fills at over half the speed at which the frozen buffer is written. */
    bool is_behind = s->raced_bytes > whole_bytes / 16 + done_bytes / 2;
    s->writer.is_hurried = is_behind || active_bytes > whole_bytes / 16 + done_bytes;
    /* The copy for a new member arrives at full speed, and must not be larger than its source. */
    s->writer.skips_packing = is_behind && !is_copy && !r->is_short;
}

/* Writes the next run of a log, and adds its entry to the batch. If the log has less than a page in
 * the buffer, the run goes into the entry instead of the file; the compactions of the index keep
 * such runs together. */
static replog_status seal_run(struct seal *s, const struct run_list *list, bool is_first,
                              replog_error *err) {
    const struct run_item first = run_buffer_item(s->buffer, list, s->at);
    struct run run = {.first_seq = first.key_seq};
    run.bytes = gather(s, list, &s->at);
    if (s->gathered.failed) return error_no_memory(err, "a run");
    struct run_item last = run_buffer_item(s->buffer, list, s->at - 1);
    run.data_seq = history_data_seq(last.value);
    if (!is_first || s->at < list->n || run.bytes.size_bytes >= RUN_PAGE_BYTES) {
        /* With large blocks, each small write would wait for a large write of the WAL. */
        s->writer.is_hurried |= last.value.size_bytes >= RUN_FULL_BYTES / 2;
        s->writer.may_borrow = run.bytes.data != s->gathered.data;
        replog_status status = run_writer_add(&s->writer, &run, err);
        if (status != REPLOG_OK) return status;
        if (s->has_outlines) run.outline = run_outline_of(&first, &last);
    }
    run_put(&s->batch, (struct run_place){list->id, last.key_seq}, &run);
    return REPLOG_OK;
}

void runs_count_file(struct runs_header *header, struct store_batch *batch,
                     const struct run_writer *w) {
    header->last_file = w->number;
    header->raw_bytes += w->raw_bytes;
    index_meta_set(batch, INDEX_META_FILE, w->number, w->n_runs);
}

/* Completes a seal: writes its runs, the ends and the header to the index, and releases the
 * buffer. */
static replog_status enter(struct runs *r, struct seal *s, replog_error *err) {
    mutex_lock(&r->order);
    struct runs_header header = r->header;
    header.whole_seq = r->buffers[ACTIVE] ? r->buffers[ACTIVE]->after_seq : UINT64_MAX;
    if (s->writer.n_runs) runs_count_file(&header, &s->batch, &s->writer);
    run_ends_put_all(r->ends, &s->batch);
    replog_status status = runs_change_header(r, &s->batch, &header, err);
    if (status == REPLOG_OK) {
        runs_release_buffer(r, r->buffers[FROZEN]);
        r->buffers[FROZEN] = NULL;
        blob_unref(r->ends);
        r->ends = NULL;
        r->has_failed = false;
    }
    mutex_unlock(&r->lock);
    mutex_unlock(&r->order);
    return status;
}

static uint64_t floor_of(struct runs *r, uint64_t id) {
    mutex_lock(&r->lock);
    const struct floor *f = runs_find_floor(r, id);
    uint64_t seq = f ? f->now.seq : 0;
    mutex_unlock(&r->lock);
    return seq;
}

/* Writes the next run. Leaves out the blocks that were trimmed while they were in the buffer. */
static replog_status advance(struct runs *r, struct seal *s, replog_error *err) {
    const struct run_list *list = &s->buffer->lists[s->list];
    bool is_first = s->at == 0;
    uint64_t floor_seq = is_first ? floor_of(r, list->id) : 0;
    if (floor_seq) s->at = run_buffer_count_below(s->buffer, list, floor_seq);
    replog_status status = s->at < list->n ? seal_run(s, list, is_first, err) : REPLOG_OK;
    if (s->at == list->n) {
        s->list++;
        s->at = 0;
    }
    return status;
}

void runs_end_seal(struct runs *r, bool keeps_file) {
    run_writer_close(&r->seal.writer, keeps_file);
    store_batch_free(&r->seal.batch);
    buffer_free(&r->seal.gathered);
    r->seal = (struct seal){0};
}

/* Begins or continues to seal the frozen buffer, if it exists. The caller has locked `sealing`. */
static replog_status seal(struct runs *r, bool may_pause, replog_error *err) {
    struct seal *s = &r->seal;
    mutex_lock(&r->lock);
    if (!s->buffer && r->buffers[FROZEN])
        *s = (struct seal){.buffer = r->buffers[FROZEN],
                           .writer = {.dir = &r->dir,
                                      .number = r->header.last_file + 1,
                                      .demand = &r->recent.demand},
                           .has_outlines = runs_have_level(r, LEVEL_OUTLINES),
                           .began_ms = clock_mono_ms(),
                           .is_paused = true}; /* earlier appends have not raced with it */
    mutex_unlock(&r->lock);
    if (!s->buffer) return REPLOG_OK;
    replog_status status = REPLOG_OK;
    while (status == REPLOG_OK && s->list < s->buffer->n_lists) {
        set_pace(r, s, may_pause);
        if (s->is_paused) return REPLOG_OK;
        status = advance(r, s, err);
    }
    if (status == REPLOG_OK) status = run_writer_finish(&s->writer, err);
    if (status == REPLOG_OK) status = enter(r, s, err);
    runs_end_seal(r, status == REPLOG_OK);
    return status;
}

replog_status runs_seal_apart(struct runs *r, uint64_t id, struct slice items,
                              struct store_batch *batch, struct run_writer *writer,
                              replog_error *err) {
    struct run_buffer *b = run_buffer_new(items.size_bytes);
    if (!b) return error_no_memory(err, "blocks of a log");
    for (struct run_item item; run_item_take(&items, &item);)
        run_buffer_add(b, id, &item, (struct slice){0});
    replog_status status = seal(r, false, err); /* one that has begun has the next number */
    mutex_lock(&r->lock);
    struct seal s = {.buffer = b,
                     .batch = *batch,
                     .writer = {.dir = &r->dir, .number = r->header.last_file + 1}};
    mutex_unlock(&r->lock);
    while (status == REPLOG_OK && s.at < b->lists->n)
        status = seal_run(&s, b->lists, s.at == 0, err);
    if (status == REPLOG_OK) status = run_writer_finish(&s.writer, err);
    *batch = s.batch;
    *writer = s.writer;
    buffer_free(&s.gathered);
    run_buffer_free(b);
    return status;
}

/* Freezes the active buffer unless a frozen buffer exists. Returns true if no buffer is active any
 * more. */
static bool try_freeze(struct runs *r) {
    mutex_lock(&r->order);
    mutex_lock(&r->lock);
    if (!r->buffers[FROZEN]) {
        r->buffers[FROZEN] = r->buffers[ACTIVE];
        r->buffers[ACTIVE] = NULL;
    }
    bool is_done = !r->buffers[ACTIVE];
    mutex_unlock(&r->lock);
    mutex_unlock(&r->order);
    return is_done;
}

replog_status runs_freeze(struct runs *r, replog_error *err) {
    replog_status status = REPLOG_OK;
    while (status == REPLOG_OK && !try_freeze(r)) {
        mutex_lock(&r->sealing);
        status = seal(r, false, err);
        mutex_unlock(&r->sealing);
    }
    r->options.wake(r->options.user);
    return status;
}

/* ---- Flushing */

replog_status runs_flush_index(struct runs *r, replog_error *err) {
    mutex_lock(&r->lock);
    uint64_t unused, seq = min_u64(r->header.whole_seq, r->applied_seq);
    r->flushed_ms = clock_mono_ms();
    uint64_t version = r->version, n_clears = r->n_clears;
    mutex_unlock(&r->lock);
    replog_status status = r->index->ops->flush(r->index, &unused, err);
    mutex_lock(&r->lock);
    if (status == REPLOG_OK && n_clears == r->n_clears) {
        r->durable_seq = max_u64(r->durable_seq, seq);
        r->durable_version = max_u64(r->durable_version, version);
    }
    mutex_unlock(&r->lock);
    return status;
}

/* Seals the buffers that begin before `seq`. */
static replog_status seal_upto(struct runs *r, uint64_t seq, replog_error *err) {
    replog_status status = REPLOG_OK;
    for (int i = 0; status == REPLOG_OK && i < BUFFERS && runs_whole_seq(&r->base) < seq; i++) {
        mutex_lock(&r->sealing);
        (void)try_freeze(r);
        status = seal(r, false, err);
        mutex_unlock(&r->sealing);
    }
    return status;
}

static void set_failed(struct runs *r, bool has_failed) {
    mutex_lock(&r->lock);
    r->has_failed = has_failed;
    mutex_unlock(&r->lock);
}

replog_status runs_flush(struct store *s, uint64_t *durable_seq, replog_error *err) {
    struct runs *r = runs_of(s);
    uint64_t seq = s->ops->applied(s);
    replog_status status = seal_upto(r, UINT64_MAX, err);
    if (status == REPLOG_OK) status = runs_flush_index(r, err);
    if (status == REPLOG_OK) *durable_seq = seq;
    set_failed(r, status != REPLOG_OK);
    return status;
}

void runs_want_flush(struct runs *r, uint64_t seq) {
    mutex_lock(&r->lock);
    bool is_new = seq > r->wanted_seq;
    if (is_new) r->wanted_seq = min_u64(seq, r->applied_seq);
    mutex_unlock(&r->lock);
    if (is_new) r->options.wake(r->options.user);
}

replog_status runs_poll_flush(struct store *s, uint64_t seq, uint64_t *durable_seq,
                              replog_error *err) {
    struct runs *r = runs_of(s);
    mutex_lock(&r->lock);
    bool is_used = runs_are_used(&r->header), has_failed = r->has_failed;
    *durable_seq = r->durable_seq;
    mutex_unlock(&r->lock);
    if (!is_used) return r->index->ops->poll_flush(r->index, seq, durable_seq, err);
    if (has_failed) return error_set(err, REPLOG_UNAVAILABLE, "store: a flush has failed");
    runs_want_flush(r, seq);
    return REPLOG_OK;
}

/* A copy continues after its last durable run, so each seal is worth a flush. But every few flushes
 * rewrite a part of the index, so a large copy waits for several seals. */
static bool copy_needs_flush(struct runs *r) {
    enum { BYTES_PER_MS = 16 << 20, MOST_WAIT_MS = 10000 };
    mutex_lock(&r->lock);
    uint64_t due_ms = r->flushed_ms + min_u64(r->header.raw_bytes / BYTES_PER_MS, MOST_WAIT_MS);
    bool is_due = r->is_copy && r->durable_version < r->version && clock_mono_ms() >= due_ms;
    mutex_unlock(&r->lock);
    return is_due;
}

bool runs_are_in_use(struct store *store) {
    struct runs *r = runs_of(store);
    mutex_lock(&r->lock);
    bool are_used = runs_are_used(&r->header);
    mutex_unlock(&r->lock);
    return are_used;
}

uint64_t runs_seal(struct store *store) {
    struct runs *r = runs_of(store);
    replog_error ignored;
    mutex_lock(&r->lock);
    uint64_t wanted_seq = r->wanted_seq > r->durable_seq ? r->wanted_seq : 0;
    bool has_failed = r->has_failed;
    mutex_unlock(&r->lock);
    if (has_failed) return 0;
    mutex_lock(&r->sealing);
    replog_status status = seal(r, true, &ignored);
    bool is_paused = r->seal.is_paused;
    mutex_unlock(&r->sealing);
    if (status == REPLOG_OK) status = seal_upto(r, wanted_seq, &ignored);
    if (status == REPLOG_OK && (wanted_seq || copy_needs_flush(r)))
        status = runs_flush_index(r, &ignored);
    if (status != REPLOG_OK) set_failed(r, true);
    return is_paused ? PAUSE_MS : 0;
}
