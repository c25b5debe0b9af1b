/* Does all I/O on the files of runs: compresses and writes runs, reads and checks them, and punches
 * holes. */
#include "runs/files.h"

#include <inttypes.h>
#include <lz4.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/cause.h"
#include "base/error.h"
#include "base/hash.h"
#include "kafka/batches/batch.h"
#include "runs/runs.h"
#include "state/entries/history.h"

/* Each write to a file of runs delays the writes of the WAL. So a calm writer collects CALM_BYTES,
 * and writes them in parts of GENTLE_BYTES. A hurried one writes a whole chunk, which the system
 * splits into requests that are in flight together. */
enum { CHUNK_BYTES = 2 << 20, CALM_BYTES = 256 << 10, GENTLE_BYTES = 64 << 10 };
/* After PACK_TRIES runs in a row that LZ4 does not shrink, only one run in PACK_EVERY is tried. */
enum { PACK_TRIES = 4, PACK_EVERY = 16 };
/* After one such run, a large run is only tried if LZ4 shrinks a sample of it. */
enum { SAMPLE_BYTES = 32 << 10, SAMPLED_FROM_BYTES = 192 << 10 };

static const char *path_of(const struct run_dir *dir, uint64_t number, struct wal_path *path) {
    (void)snprintf(path->text, sizeof path->text, "%s/%08" PRIu64 ".run", dir->path, number);
    return path->text;
}

replog_status run_file_open(const struct run_dir *dir, uint64_t number, enum disk_open how,
                            struct disk_file **file, replog_error *err) {
    struct wal_path path;
    return dir->disk->open(dir->disk->ctx, path_of(dir, number, &path), how, file, err);
}

static replog_status delete_file(const struct run_dir *dir, uint64_t number, replog_error *err) {
    struct wal_path path;
    replog_status status = dir->disk->unlink(dir->disk->ctx, path_of(dir, number, &path), err);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status create_file(const struct run_dir *dir, uint64_t number,
                                 struct disk_file **file, replog_error *err) {
    replog_status status = delete_file(dir, number, err); /* left by a failed attempt */
    return status ? status : run_file_open(dir, number, DISK_CREATE, file, err);
}

static replog_status sync_names(const struct run_dir *dir, replog_error *err) {
    return dir->disk->sync_dir(dir->disk->ctx, dir->path, err);
}

/* ---- The directory */

struct run_dir run_dir_of(const struct disk *disk, const char *store_dir) {
    struct run_dir dir = {.disk = disk};
    (void)snprintf(dir.path, sizeof dir.path, "%s/" RUNS_DIR, store_dir);
    return dir;
}

static replog_status make_dir(const struct run_dir *dir, replog_error *err) {
    replog_status status = dir->disk->make_dir(dir->disk->ctx, dir->path, err);
    return status ? status : disk_sync_name(dir->disk, dir->path, err);
}

replog_status run_dir_prepare(const struct run_dir *dir, replog_error *err) {
    struct disk_file *file = NULL;
    replog_status status = make_dir(dir, err);
    if (status == REPLOG_OK) status = create_file(dir, UINT64_MAX, &file, err);
    if (status != REPLOG_OK) return status;
    status = dir->disk->punch(file, 0, RUN_PAGE_BYTES, err);
    dir->disk->close(file);
    (void)delete_file(dir, UINT64_MAX, NULL);
    return status;
}

static void note_number(const char *name, void *numbers) {
    char *suffix;
    uint64_t number = strtoull(name, &suffix, 10);
    if (strcmp(suffix, ".run") == 0) buffer_u64(numbers, number);
}

replog_status run_dir_list(const struct run_dir *dir, struct buffer *numbers, replog_error *err) {
    replog_status status = dir->disk->list(dir->disk->ctx, dir->path, note_number, numbers, err);
    if (numbers->failed) return error_no_memory(err, "the files of %s", dir->path);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

replog_status run_dir_delete_after(const struct run_dir *dir, uint64_t last_file,
                                   replog_error *err) {
    struct buffer numbers = {0};
    replog_status status = run_dir_list(dir, &numbers, err);
    for (size_t at = 0; status == REPLOG_OK && at < numbers.size_bytes; at += 8)
        if (get_u64(numbers.data + at) > last_file)
            status = delete_file(dir, get_u64(numbers.data + at), err);
    buffer_free(&numbers);
    return status;
}

void run_dir_uncache(const struct run_dir *dir) {
    struct buffer numbers = {0};
    if (dir->disk->uncache) (void)run_dir_list(dir, &numbers, NULL);
    for (size_t at = 0; at < numbers.size_bytes; at += 8) {
        struct disk_file *file = NULL;
        if (run_file_open(dir, get_u64(numbers.data + at), DISK_READ, &file, NULL)) continue;
        dir->disk->uncache(file);
        dir->disk->close(file);
    }
    buffer_free(&numbers);
}

/* ---- Writing */

static replog_status begin_file(struct run_writer *w, replog_error *err) {
    w->chunk = aligned_alloc(RUN_PAGE_BYTES, CHUNK_BYTES);
    if (!w->chunk) return error_no_memory(err, "a file of runs");
    replog_status status = create_file(w->dir, w->number, &w->file, err);
    if (status != REPLOG_NOT_FOUND) return status;
    status = make_dir(w->dir, err); /* a copy of the store may lack an empty directory */
    return status ? status : create_file(w->dir, w->number, &w->file, err);
}

static replog_status write_pieces(struct run_writer *w, replog_error *err) {
    const struct disk *disk = w->dir->disk;
    uint64_t offset = w->size_bytes - w->unwritten_bytes;
    bool is_paged = w->demand && cache_demand_take(w->demand, w->unwritten_bytes);
    bool is_gentle = !is_paged && !w->is_hurried && w->n_pieces == 1;
    replog_status status = is_gentle ? REPLOG_OK
                                     : (is_paged ? disk->write : disk->write_direct)(
                                           w->file, w->pieces, w->n_pieces, offset, err);
    for (size_t at = 0; is_gentle && !status && at < w->unwritten_bytes; at += GENTLE_BYTES) {
        const struct iovec part = {(uint8_t *)w->pieces->iov_base + at,
                                   min_u64(GENTLE_BYTES, w->unwritten_bytes - at)};
        status = disk->write_direct(w->file, &part, 1, offset + at, err);
    }
    w->n_pieces = w->chunk_bytes = w->unwritten_bytes = 0;
    return status;
}

static replog_status add_pages(struct run_writer *w, const uint8_t *pages, size_t size_bytes,
                               replog_error *err) {
    struct iovec *last = w->n_pieces ? &w->pieces[w->n_pieces - 1] : NULL;
    if (last && (uint8_t *)last->iov_base + last->iov_len == pages)
        last->iov_len += size_bytes;
    else
        w->pieces[w->n_pieces++] = (struct iovec){(void *)pages, size_bytes};
    w->size_bytes += size_bytes;
    w->unwritten_bytes += size_bytes;
    bool is_full = w->unwritten_bytes >= (w->is_hurried ? CHUNK_BYTES : CALM_BYTES) ||
                   w->n_pieces == RUN_WRITER_PIECES;
    return is_full ? write_pieces(w, err) : REPLOG_OK;
}

static replog_status write_padded(struct run_writer *w, struct slice rest, bool may_borrow,
                                  replog_error *err) {
    replog_status status = REPLOG_OK;
    size_t n = rest.size_bytes / RUN_PAGE_BYTES * RUN_PAGE_BYTES;
    if (may_borrow && n >= GENTLE_BYTES && (uintptr_t)rest.data % RUN_PAGE_BYTES == 0) {
        status = add_pages(w, rest.data, n, err);
        rest = (struct slice){rest.data + n, rest.size_bytes - n};
    }
    while (status == REPLOG_OK && rest.size_bytes > 0) {
        uint8_t *to = w->chunk + w->chunk_bytes;
        n = min_u64(rest.size_bytes, CHUNK_BYTES - w->chunk_bytes);
        memcpy(to, rest.data, n);
        memset(to + n, 0, run_padded(n) - n);
        rest = (struct slice){rest.data + n, rest.size_bytes - n};
        w->chunk_bytes += run_padded(n);
        status = add_pages(w, to, run_padded(n), err);
    }
    return status;
}

/* Returns the compressed bytes, or `raw` itself if compressing saves less than an eighth. */
static struct slice pack(struct buffer *packed, struct slice raw) {
    size_t most = raw.size_bytes / 8 * 7;
    buffer_clear(packed);
    char *to = (char *)buffer_extend(packed, most);
    if (!to) return raw;
    int n = LZ4_compress_default((const char *)raw.data, to, (int)raw.size_bytes, (int)most);
    return n > 0 ? (struct slice){packed->data, (size_t)n} : raw;
}

/* Returns true if compressed batches fill more than seven eighths of a run. */
static bool is_compressed(struct slice raw) {
    size_t batch_bytes = 0;
    struct run_item item;
    for (struct slice rest = raw; run_item_take(&rest, &item);) {
        struct slice batch = history_packed_batch(item.value);
        if (batch.size_bytes && kafka_batch_codec(batch) != KAFKA_PLAIN)
            batch_bytes += batch.size_bytes;
    }
    return batch_bytes > raw.size_bytes / 8 * 7;
}

static bool is_promising(struct run_writer *w, struct slice raw) {
    if (w->n_unpacked >= PACK_TRIES && w->n_unpacked % PACK_EVERY != 0) return false;
    if (w->n_unpacked == 0 || raw.size_bytes < SAMPLED_FROM_BYTES) return true;
    const struct slice sample = {raw.data + raw.size_bytes / 2, SAMPLE_BYTES};
    return pack(&w->packed, sample).data != sample.data;
}

replog_status run_writer_add(struct run_writer *w, struct run *run, replog_error *err) {
    replog_status status = w->file ? REPLOG_OK : begin_file(w, err);
    if (status != REPLOG_OK) return status;
    bool may_pack = !w->skips_packing && !is_compressed(run->bytes);
    bool tries = may_pack && is_promising(w, run->bytes);
    struct slice stored = tries ? pack(&w->packed, run->bytes) : run->bytes;
    if (may_pack) w->n_unpacked = stored.data == run->bytes.data ? w->n_unpacked + 1 : 0;
    run->file = w->number;
    run->offset = w->size_bytes;
    run->raw_bytes = run->bytes.size_bytes;
    run->stored_bytes = stored.size_bytes;
    run->hash = hash64(stored.data, stored.size_bytes);
    w->raw_bytes += run->raw_bytes;
    w->n_runs++;
    return write_padded(w, stored, w->may_borrow && stored.data == run->bytes.data, err);
}

replog_status run_writer_finish(struct run_writer *w, replog_error *err) {
    if (!w->file) return REPLOG_OK;
    replog_status status = w->n_pieces ? write_pieces(w, err) : REPLOG_OK;
    if (status == REPLOG_OK) status = w->dir->disk->sync(w->file, err);
    return status ? status : sync_names(w->dir, err);
}

void run_writer_close(struct run_writer *w, bool keeps_file) {
    if (w->file) w->dir->disk->close(w->file);
    if (w->file && !keeps_file) (void)delete_file(w->dir, w->number, NULL);
    buffer_free(&w->packed);
    free(w->chunk);
}

/* Whole pages bypass the cache, so the system need not read a bad sector first. */
static replog_status overwrite(const struct run_dir *dir, const struct run *run,
                               const struct iovec *pages, replog_error *err) {
    struct disk_file *file = NULL;
    replog_status status = run_file_open(dir, run->file, DISK_WRITE, &file, err);
    if (status == REPLOG_NOT_FOUND) {
        status = make_dir(dir, err);
        if (status == REPLOG_OK) status = run_file_open(dir, run->file, DISK_CREATE, &file, err);
        if (status == REPLOG_OK) status = sync_names(dir, err);
    }
    if (status == REPLOG_OK) status = dir->disk->write_direct(file, pages, 1, run->offset, err);
    if (status == REPLOG_OK) status = dir->disk->sync(file, err);
    if (file) dir->disk->close(file);
    return status;
}

replog_status run_rewrite(const struct run_dir *dir, const struct run *run, struct slice raw,
                          replog_error *err) {
    struct buffer packed = {0};
    struct slice stored = run->stored_bytes < run->raw_bytes ? pack(&packed, raw) : raw;
    size_t bytes = run_padded(stored.size_bytes);
    uint8_t *pages = aligned_alloc(RUN_PAGE_BYTES, bytes);
    replog_status status = REPLOG_OK;
    if (!pages || packed.failed) {
        status = error_no_memory(err, "a run");
    } else if (stored.size_bytes != run->stored_bytes ||
               hash64(stored.data, stored.size_bytes) != run->hash) {
        status = error_set(err, REPLOG_ABORTED, "the blocks have another hash than the run");
    } else {
        memcpy(pages, stored.data, stored.size_bytes);
        memset(pages + stored.size_bytes, 0, bytes - stored.size_bytes);
        status = overwrite(dir, run, &(struct iovec){pages, bytes}, err);
    }
    free(pages);
    buffer_free(&packed);
    return status;
}

/* ---- Reading */

static replog_status damaged(const struct run_dir *dir, const struct run *run, const char *how,
                             replog_error *err) {
    struct wal_path path;
    return error_caused(err, REPLOG_DATA_LOSS, CAUSE_RUN_DAMAGED,
                        "store: %s: the run at offset %" PRIu64 " %s",
                        path_of(dir, run->file, &path), run->offset, how);
}

/* Returns NULL if out of memory. */
static uint8_t *reserve(struct blob **memory, size_t bytes) {
    struct blob *b = *memory;
    if (b && blob_is_ours(b) && b->capacity >= bytes && b->capacity / 4 <= bytes) return b->data;
    blob_unref(b);
    *memory = blob_new(bytes + bytes / 16); /* the next run may be a little larger */
    return *memory ? (*memory)->data : NULL;
}

replog_status run_read(const struct run_dir *dir, struct run *run, struct blob **memory,
                       replog_error *err) {
    if (run->file == 0) return REPLOG_OK;
    size_t packed_bytes = run->stored_bytes < run->raw_bytes ? run->stored_bytes : 0;
    size_t got = run->stored_bytes;
    struct disk_file *file = NULL;
    uint8_t *stored = reserve(memory, packed_bytes + run->raw_bytes);
    if (!stored) return error_no_memory(err, "a run of %" PRIu64 " bytes", run->raw_bytes);
    replog_status status = run_file_open(dir, run->file, DISK_READ, &file, err);
    run->is_cut_off = status == REPLOG_NOT_FOUND;
    if (run->is_cut_off) return damaged(dir, run, "is missing with its file", err);
    if (file && dir->disk->read_cached)
        run->missed_cache = !dir->disk->read_cached(file, stored, got, run->offset);
    if (file && (!dir->disk->read_cached || run->missed_cache))
        status = dir->disk->read(file, stored, run->stored_bytes, run->offset, &got, err);
    if (file) dir->disk->close(file);
    run->is_unreadable = status == REPLOG_DATA_LOSS;
    if (run->is_unreadable) return damaged(dir, run, "cannot be read from the disk", err);
    if (status != REPLOG_OK) return status;
    run->is_cut_off = got != run->stored_bytes;
    if (run->is_cut_off) return damaged(dir, run, "is cut off", err);
    if (hash64(stored, got) != run->hash) return damaged(dir, run, "has a wrong checksum", err);
    if (packed_bytes && LZ4_decompress_safe((const char *)stored, (char *)stored + got, (int)got,
                                            (int)run->raw_bytes) != (int)run->raw_bytes)
        return damaged(dir, run, "cannot be decompressed", err);
    run->bytes = (struct slice){stored + packed_bytes, run->raw_bytes};
    return REPLOG_OK;
}

void run_prefetch(const struct run_dir *dir, struct run_span span) {
    struct disk_file *file = NULL;
    if (span.file == 0 || run_file_open(dir, span.file, DISK_READ, &file, NULL)) return;
    dir->disk->prefetch(file, span.offset, span.size_bytes);
    dir->disk->close(file);
}

/* ---- Freeing */

static replog_status punch_range(const struct run_dir *dir, struct disk_file *file, uint64_t from,
                                 uint64_t to, replog_error *err) {
    replog_status status = dir->disk->punch(file, from, to - from, err);
    /* The store was moved to another file system. The space returns with the last run. */
    if (status == REPLOG_UNIMPLEMENTED) status = dir->disk->write_zeros(file, from, to - from, err);
    return status;
}

static replog_status punch(const struct run_dir *dir, const struct run *runs, size_t n,
                           replog_error *err) {
    struct disk_file *file = NULL;
    replog_status status = run_file_open(dir, runs->file, DISK_WRITE, &file, err);
    if (status != REPLOG_OK) return status;
    for (size_t i = 0; status == REPLOG_OK && i < n;) {
        uint64_t from = runs[i].offset, to = from;
        while (i < n && runs[i].offset == to) to += run_padded(runs[i++].stored_bytes);
        status = punch_range(dir, file, from, to, err);
    }
    if (status == REPLOG_OK) status = dir->disk->sync(file, err);
    dir->disk->close(file);
    return status;
}

replog_status run_free_others(const struct run_dir *dir, uint64_t number,
                              const struct run_span *runs, size_t n, replog_error *err) {
    struct disk_file *file = NULL;
    uint64_t from = 0, size_bytes = 0;
    if (n == 0) return run_free(dir, &(struct run){.file = number}, 1, true, err);
    replog_status status = run_file_open(dir, number, DISK_WRITE, &file, err);
    if (status != REPLOG_OK) return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
    status = dir->disk->size(file, &size_bytes, err);
    for (size_t i = 0; status == REPLOG_OK && i <= n; i++) {
        uint64_t to = i < n ? runs[i].offset : run_padded(size_bytes);
        if (from < to) status = punch_range(dir, file, from, to, err);
        if (i < n) from = to + runs[i].size_bytes;
    }
    if (status == REPLOG_OK) status = dir->disk->sync(file, err);
    dir->disk->close(file);
    return status;
}

replog_status run_free(const struct run_dir *dir, const struct run *runs, size_t n,
                       bool are_the_last, replog_error *err) {
    replog_status status =
        are_the_last ? delete_file(dir, runs->file, err) : punch(dir, runs, n, err);
    if (status == REPLOG_OK && are_the_last) status = sync_names(dir, err);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}
