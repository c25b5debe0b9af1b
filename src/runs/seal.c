/* Seals a buffer: writes its blocks to a new file as runs, and once that is durable, enters these
 * into the index. A flush seals both buffers, and then flushes the index. */
#include "base/clock.h"
#include "base/error.h"
#include "runs/runs_impl.h"
#include "state/history.h"

enum { RUN_BYTES = 128 << 10 }; /* a larger block is a run of its own */

struct sealing {
    struct runs *runs;
    const struct run_buffer *buffer;
    struct run_writer writer;
    struct store_batch batch;
    struct buffer gathered;
};

static size_t size_at(const struct run_buffer *b, const struct run_list *list, size_t i) {
    return RUN_ITEM_HEAD_BYTES + run_buffer_item(b, list, i).value.size_bytes;
}

/* Returns the bytes of the run that begins at block *at, and moves that past it. */
static struct slice gather(struct sealing *s, const struct run_list *list, size_t *at) {
    const struct run_buffer *b = s->buffer;
    size_t first = *at, bytes = 0;
    bool is_in_one_piece = true;
    do {
        is_in_one_piece &= list->offsets[*at] == list->offsets[first] + bytes;
        bytes += size_at(b, list, (*at)++);
    } while (*at < list->n && bytes + size_at(b, list, *at) <= RUN_BYTES);
    if (is_in_one_piece) return (struct slice){b->bytes + list->offsets[first], bytes};
    buffer_clear(&s->gathered);
    for (size_t i = first; i < *at; i++)
        buffer_append(&s->gathered, b->bytes + list->offsets[i], size_at(b, list, i));
    return (struct slice){s->gathered.data, bytes};
}

/* Returns true if the active buffer fills at over half the speed at which this one is written. */
static bool is_behind(const struct sealing *s) {
    mutex_lock(&s->runs->lock);
    const struct run_buffer *b = s->runs->buffers[ACTIVE];
    bool is_late = b && b->used_bytes > b->capacity / 16 + s->writer.raw_bytes / 2;
    mutex_unlock(&s->runs->lock);
    return is_late;
}

/* A log with less than a page stays in the index, whose compactions keep it together. */
static replog_status seal_log(struct sealing *s, const struct run_list *list, uint64_t floor_seq,
                              replog_error *err) {
    size_t at = floor_seq ? run_buffer_count_below(s->buffer, list, floor_seq) : 0;
    for (unsigned n = 0; at < list->n; n++) {
        struct run run = {.first_seq = run_buffer_item(s->buffer, list, at).key_seq};
        run.bytes = gather(s, list, &at);
        if (s->gathered.failed) return error_no_memory(err, "a run");
        struct run_item last = run_buffer_item(s->buffer, list, at - 1);
        run.data_seq = history_data_seq(last.value);
        if (n > 0 || at < list->n || run.bytes.size_bytes >= RUN_PAGE_BYTES) {
            /* With large blocks, each small write would wait for a large one of the WAL. */
            s->writer.is_hurried = last.value.size_bytes >= RUN_BYTES / 2 || is_behind(s);
            replog_status status = run_writer_add(&s->writer, &run, err);
            if (status != REPLOG_OK) return status;
        }
        run_put(&s->batch, (struct run_place){list->id, last.key_seq}, &run);
    }
    return REPLOG_OK;
}

static replog_status enter(struct runs *r, struct sealing *s, replog_error *err) {
    mutex_lock(&r->order);
    struct runs_header header = r->header;
    header.whole_seq = r->buffers[ACTIVE] ? r->buffers[ACTIVE]->after_seq : UINT64_MAX;
    if (s->writer.n_runs) {
        header.last_file = s->writer.number;
        header.raw_bytes += s->writer.raw_bytes;
        run_set_note(&s->batch, RUN_NOTE_FILE, s->writer.number, s->writer.n_runs);
    }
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

/* Seals the frozen buffer, if there is one. The caller holds `sealing`. */
static replog_status seal(struct runs *r, replog_error *err) {
    mutex_lock(&r->lock);
    struct sealing s = {.runs = r,
                        .buffer = r->buffers[FROZEN],
                        .writer = {.dir = &r->dir, .number = r->header.last_file + 1}};
    mutex_unlock(&r->lock);
    if (!s.buffer) return REPLOG_OK;
    replog_status status = REPLOG_OK;
    for (size_t i = 0; status == REPLOG_OK && i < s.buffer->n_lists; i++)
        status = seal_log(&s, &s.buffer->lists[i], floor_of(r, s.buffer->lists[i].id), err);
    if (status == REPLOG_OK) status = run_writer_finish(&s.writer, err);
    if (status == REPLOG_OK) status = enter(r, &s, err);
    run_writer_close(&s.writer, status == REPLOG_OK);
    store_batch_free(&s.batch);
    buffer_free(&s.gathered);
    return status;
}

/* Returns true if no buffer is active any more. */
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
        status = seal(r, err);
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
        status = seal(r, err);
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

void runs_seal(struct store *store) {
    struct runs *r = runs_of(store);
    replog_error ignored;
    mutex_lock(&r->lock);
    uint64_t wanted_seq = r->wanted_seq > r->durable_seq ? r->wanted_seq : 0;
    bool has_failed = r->has_failed;
    mutex_unlock(&r->lock);
    if (has_failed) return;
    mutex_lock(&r->sealing);
    replog_status status = seal(r, &ignored);
    mutex_unlock(&r->sealing);
    if (status == REPLOG_OK) status = seal_upto(r, wanted_seq, &ignored);
    if (status == REPLOG_OK && wanted_seq) status = runs_flush_index(r, &ignored);
    if (status != REPLOG_OK) set_failed(r, true);
}
