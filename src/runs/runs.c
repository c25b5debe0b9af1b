/* Opens and closes the store, and passes on the calls that concern only the index. */
#include <stdlib.h>

#include "base/error.h"
#include "runs/runs_impl.h"

enum { DEFAULT_BUFFER_BYTES = 16 << 20, MAX_BUFFER_BYTES = 1 << 30 };

static struct store *index_of(const struct store *s) {
    return runs_of(s)->index;
}

static replog_status get(struct store *s, struct slice key, struct buffer *value, uint64_t *seq,
                         replog_error *err) {
    return index_of(s)->ops->get(index_of(s), key, value, seq, err);
}

static replog_status get_logs(struct store *s, const struct store_lookup *lookup,
                              uint64_t *applied_seq, replog_error *err) {
    return index_of(s)->ops->get_logs(index_of(s), lookup, applied_seq, err);
}

static replog_status meta_each(struct store *s,
                               void (*fn)(struct slice key, struct slice value, void *user),
                               void *user, replog_error *err) {
    return index_of(s)->ops->meta_each(index_of(s), fn, user, err);
}

static replog_status each(struct store *s,
                          void (*fn)(struct slice key, uint64_t seq, struct slice value,
                                     void *user),
                          void *user, replog_error *err) {
    return index_of(s)->ops->each(index_of(s), fn, user, err);
}

static uint64_t applied(const struct store *s) {
    return runs_of(s)->applied_seq;
}

struct sizes {
    uint64_t in_buffers, in_files, memory;
};

static struct sizes measure(struct runs *r) {
    mutex_lock(&r->lock);
    struct sizes sizes = {.in_files = r->header.raw_bytes};
    for (int i = 0; i < BUFFERS && runs_are_used(&r->header); i++) {
        sizes.in_buffers += r->buffers[i] ? r->buffers[i]->used_bytes : 0;
        sizes.memory += r->options.buffer_bytes;
    }
    if (runs_are_used(&r->header)) sizes.memory += r->recent.limit_bytes;
    mutex_unlock(&r->lock);
    return sizes;
}

static uint64_t content_bytes(const struct store *s) {
    struct sizes sizes = measure(runs_of(s));
    return index_of(s)->ops->content_bytes(index_of(s)) + sizes.in_buffers + sizes.in_files;
}

static uint64_t range_bytes(const struct store *s, struct slice from, struct slice to) {
    return index_of(s)->ops->range_bytes(index_of(s), from, to);
}

static uint64_t memory_bytes(const struct store *s) {
    return index_of(s)->ops->memory_bytes(index_of(s)) + measure(runs_of(s)).memory;
}

/* Padding can double the size of small runs. */
static uint64_t room_bytes(const struct store *s) {
    struct runs *r = runs_of(s);
    uint64_t bytes = r->index->ops->room_bytes(r->index);
    r->index_room_bytes = bytes;
    return bytes + 2 * measure(r).in_buffers;
}

static replog_status reclaim(struct store *s, bool is_short, uint64_t free_bytes,
                             replog_error *err) {
    struct runs *r = runs_of(s);
    r->is_short = is_short;
    mutex_lock(&r->order);
    replog_status status = r->index->ops->reclaim(r->index, is_short, free_bytes, err);
    mutex_unlock(&r->order);
    return status;
}

static replog_status check(struct store *s, struct buffer *position, uint64_t *bytes,
                           replog_error *err) {
    replog_status status = index_of(s)->ops->check(index_of(s), position, bytes, err);
    if (status == REPLOG_NOT_FOUND) run_dir_uncache(&runs_of(s)->dir);
    return status;
}

static void suspect(struct store *s, uint64_t log_id, uint64_t seq) {
    (void)runs_checked(runs_of(s), (struct run_place){log_id, seq}, &(struct run){0},
                       REPLOG_DATA_LOSS);
}

static void close_runs(struct store *s) {
    struct runs *r = runs_of(s);
    runs_end_seal(r, true); /* the next start deletes the file */
    for (int i = 0; i < BUFFERS; i++) run_buffer_free(r->buffers[i]);
    run_buffer_free(r->spare);
    store_batch_free(&r->added);
    blob_unref(r->ends);
    recent_runs_forget(&r->recent, 0);
    mutex_destroy(&r->recent.lock);
    free(r->passed);
    free(r->floors);
    mutex_destroy(&r->cleaning);
    mutex_destroy(&r->sealing);
    mutex_destroy(&r->order);
    mutex_destroy(&r->lock);
    free(r);
}

static struct store_ops ops_over(const struct store_ops *index) {
    return (struct store_ops){.write = runs_write,
                              .get = get,
                              .get_log = runs_get_log,
                              .get_logs = get_logs,
                              .meta_each = meta_each,
                              .flush = runs_flush,
                              .poll_flush = index->poll_flush ? runs_poll_flush : NULL,
                              .applied = applied,
                              .whole_seq = runs_whole_seq,
                              .each = each,
                              .scan_open = runs_scan_open,
                              .scan_next = runs_scan_next,
                              .scan_rewind = runs_scan_rewind,
                              .scan_hold = runs_scan_hold,
                              .scan_close = runs_scan_close,
                              .content_bytes = index->content_bytes ? content_bytes : NULL,
                              .range_bytes = index->range_bytes ? range_bytes : NULL,
                              .memory_bytes = memory_bytes,
                              .room_bytes = index->room_bytes ? room_bytes : NULL,
                              .reclaim = index->reclaim ? reclaim : NULL,
                              .erase = runs_erase,
                              .check = index->check ? check : NULL,
                              .suspect = suspect,
                              .pass_hole = runs_pass_hole,
                              .find_outline = runs_find_outline,
                              .close = close_runs};
}

replog_status runs_open(const struct runs_options *options, struct store **store,
                        replog_error *err) {
    struct runs *r = calloc(1, sizeof *r);
    if (!r) return error_no_memory(err, "opening %s", options->dir);
    r->options = *options;
    r->options.buffer_bytes = options->buffer_bytes
                                  ? min_u64(options->buffer_bytes, MAX_BUFFER_BYTES)
                                  : DEFAULT_BUFFER_BYTES;
    r->index = options->index;
    r->ops = ops_over(r->index->ops);
    r->base.ops = &r->ops;
    r->dir = run_dir_of(options->disk, options->dir);
    r->recent.limit_bytes = r->options.buffer_bytes;
    mutex_init(&r->recent.lock);
    mutex_init(&r->cleaning);
    mutex_init(&r->sealing);
    mutex_init(&r->order);
    mutex_init(&r->lock);
    replog_status status = runs_recover(r, err);
    if (status == REPLOG_OK)
        *store = &r->base;
    else
        close_runs(&r->base);
    return status;
}
