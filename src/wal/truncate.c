/* Makes the log shorter: wal_trim_head drops its beginning, wal_truncate_tail its end. Both first
 * record the dropped part in the manifest, and then remove files. After a crash between these
 * steps, the next open removes the remaining files. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/error.h"
#include "record/levels.h"
#include "wal/repair.h"
#include "wal/salvage_reader.h"
#include "wal/wal_impl.h"

/* ---- The table */
void wal_remove_segments_locked(struct wal *wal, size_t from, size_t to) {
    if (from == to) return; /* the table may not exist yet */
    for (size_t i = from; i < to; i++) {
        struct wal_segment *segment = wal->segments[i];
        segment->removed = true;
        if (!segment->users) free(segment);
    }
    memmove(wal->segments + from, wal->segments + to, (wal->n_segments - to) * sizeof(void *));
    wal->n_segments -= to - from;
}

/* A segment that was removed from the table, and whose file remains to be removed. */
struct removed_segment {
    uint64_t number;
    bool recycle;
};

static bool worth_recycling(const struct wal *wal, const struct wal_segment *segment) {
    return !segment->users && segment->file_bytes >= wal->segment_bytes / 2 &&
           segment->file_bytes <= 2 * (uint64_t)wal->segment_bytes;
}

/* ---- Head */
/* Sets *base to the end of the last block that ends at or below `upto`. Does not change *base if
 * the log has no such block. Reads one block, and fails if that is damaged. */
static replog_status find_base(struct wal *wal, uint64_t upto, struct wal_pos *base,
                               replog_error *err) {
    struct wal_reader *reader = NULL;
    struct block_header h;
    const uint8_t *bytes;
    replog_status status = wal_reader_open(wal, upto, &reader, err);
    if (!status) status = wal_reader_next(reader, UINT64_MAX, &h, &bytes, err);
    wal_reader_close(reader);
    if (status) return status;
    if (block_last_seq(&h) == upto)
        *base = (struct wal_pos){upto, h.term, h.hash};
    else if (h.first_seq > wal->manifest.base.seq + 1)
        *base = (struct wal_pos){h.first_seq - 1, term_runs_term_at(&wal->runs, h.first_seq - 1),
                                 h.prev_chain};
    return REPLOG_OK;
}

/* Does the same as find_base in a segment with damage. A block proves its own end, and that of the
 * block before it, which may be damaged. */
static replog_status find_base_near_damage(struct wal *wal, const struct wal_segment *segment,
                                           uint64_t upto, struct wal_pos *base, replog_error *err) {
    struct salvage_reader *reader = NULL;
    struct salvage_segment source = {&segment->header, segment->write_end, segment->last,
                                     wal->manifest.base};
    bool is_exact = false;
    if (segment->header.prev.seq > base->seq) *base = segment->header.prev;
    replog_status status = salvage_reader_open_segment(wal->disk, wal->dir, &source, &reader, err);
    while (!status) {
        struct block_header h;
        const uint8_t *bytes;
        status = salvage_reader_next(reader, &h, &bytes, err);
        if (status || h.first_seq > upto + 1) break;
        uint64_t before = h.first_seq - 1, last = block_last_seq(&h);
        if (before > base->seq)
            *base = (struct wal_pos){before, term_runs_term_at(&wal->runs, before), h.prev_chain};
        if ((is_exact = last > upto)) break;
        *base = (struct wal_pos){last, h.term, h.hash};
    }
    salvage_reader_close(reader);
    wal->is_trim_short = !is_exact && base->seq < upto;
    return status == REPLOG_RESOURCE_EXHAUSTED ? status : REPLOG_OK;
}

/* Rounds `upto`, which is in the log, down to the end of a block, and stores that in *base. */
static replog_status round_down(struct wal *wal, uint64_t upto, struct wal_pos *base,
                                replog_error *err) {
    mutex_lock(&wal->mutex);
    const struct wal_segment *segment = wal_find_segment_locked(wal, upto);
    mutex_unlock(&wal->mutex);
    CHECK(segment);
    if (segment->last.seq == upto) {
        *base = segment->last;
        return REPLOG_OK;
    }
    replog_error why;
    replog_status status = find_base(wal, upto, base, &why);
    if (status == REPLOG_DATA_LOSS || status == REPLOG_UNAVAILABLE)
        return find_base_near_damage(wal, segment, upto, base, err);
    return status ? error_set(err, status, "%s", why.text) : REPLOG_OK;
}

/* Returns the data_seq (manifest.h) for a manifest whose base is `upto`. */
static uint64_t find_data_seq(struct wal *wal, uint64_t upto) {
    const struct manifest *old = &wal->manifest;
    bool is_stored = old->identity.bootstrap == WAL_STANDALONE || old->level >= LEVEL_NAMES;
    return is_stored ? wal_last_data_seq(wal, upto) : upto;
}

/* Removes the segments below the base from the table. Stores them in `removed` and returns their
 * number. */
static size_t remove_head(struct wal *wal, struct removed_segment *removed) {
    const struct wal_pos *base = &wal->manifest.base;
    size_t n = 0;
    mutex_lock(&wal->mutex);
    while (n + 1 < wal->n_segments && wal->segments[n + 1]->header.first_seq <= base->seq + 1) {
        removed[n].number = wal->segments[n]->header.number;
        removed[n].recycle = worth_recycling(wal, wal->segments[n]);
        n++;
    }
    wal_remove_segments_locked(wal, 0, n);
    term_runs_trim_head(&wal->runs, base->seq + 1, wal->tail.seq);
    atomic_fetch_add(&wal->changes, 1);
    mutex_unlock(&wal->mutex);
    return n;
}

/* Drops the segments below the base with their files. `removed` has room for all segments. */
static replog_status drop_head(struct wal *wal, struct removed_segment *removed,
                               replog_error *err) {
    replog_status status = REPLOG_OK;
    size_t n = remove_head(wal, removed);
    for (size_t i = 0; i < n && !status; i++)
        status = wal_drop_file(wal, removed[i].number, removed[i].recycle, err);
    if (!status && n) status = wal->disk->sync_dir(wal->disk->ctx, wal->dir, err);
    return status ? wal_break(wal, err) : REPLOG_OK;
}

/* Writes a durable mark if the log will be empty. It proves that no blocks follow the base, even if
 * the last group is damaged later. */
static replog_status mark_empty(struct wal *wal, const struct wal_pos *base, replog_error *err) {
    if (base->seq != wal->tail.seq) return REPLOG_OK;
    replog_status status = wal_write_mark(wal, err);
    if (status == REPLOG_RESOURCE_EXHAUSTED) return REPLOG_OK; /* trimming makes space */
    return status ? status : wal_sync(wal, err);
}

replog_status wal_trim_head(struct wal *wal, uint64_t upto, const struct config *config,
                            replog_error *err) {
    replog_error local;
    if (!err) err = &local;
    replog_status status = wal_check_writable(wal, err);
    if (status) return status;
    struct manifest manifest = wal->manifest;
    wal->is_trim_short = false;
    if (upto > wal->durable.seq) upto = wal->durable.seq;
    if (upto <= manifest.base.seq) return REPLOG_OK;
    status = round_down(wal, upto, &manifest.base, err);
    if (status || manifest.base.seq == wal->manifest.base.seq) return status;
    if (config) manifest.config = *config;
    manifest.data_seq = find_data_seq(wal, manifest.base.seq);
    struct removed_segment *removed = calloc(wal->n_segments + 1, sizeof *removed);
    if (!removed) return error_no_memory(err, "trimming the head");
    if (wal->n_segments) manifest.last_segment = wal->segments[wal->n_segments - 1]->header.number;
    status = mark_empty(wal, &manifest.base, err);
    if (!status) status = wal_store_manifest(wal, &manifest, err);
    if (!status) status = drop_head(wal, removed, err);
    free(removed);
    return status;
}

bool wal_is_trim_short(const struct wal *wal) {
    return wal->is_trim_short;
}

/* ---- Unused parts of files. The size of a file shows that it was cut, also after a restart. */
static replog_status cut_file(struct wal *wal, struct wal_segment *segment, replog_error *err) {
    struct wal_path path;
    struct disk_file *file = NULL;
    wal_segment_path(wal, segment->header.number, &path);
    replog_status status = wal->disk->open(wal->disk->ctx, path.text, DISK_WRITE, &file, err);
    if (status) return status;
    if (!(status = wal->disk->resize(file, segment->write_end, err))) {
        mutex_lock(&wal->mutex);
        segment->file_bytes = segment->write_end;
        mutex_unlock(&wal->mutex);
        if (segment == wal->active) wal->zero_to = 0;
        if (wal->disk->sync(file, err)) status = wal_break(wal, err);
    }
    wal->disk->close(file);
    return status;
}

replog_status wal_erase_unused(struct wal *wal, replog_error *err) {
    enum { MAX_FILES = 4 }; /* appends wait meanwhile */
    replog_status status = wal_check_writable(wal, err);
    /* A trim keeps the last segment, even if it drops all its blocks. */
    if (!status && wal->n_segments > 1 && wal->segments[0]->last.seq <= wal->manifest.base.seq) {
        struct removed_segment *removed = calloc(wal->n_segments, sizeof *removed);
        status = removed ? drop_head(wal, removed, err) : error_no_memory(err, "erasing");
        free(removed);
    }
    for (size_t i = 0, n = 0; !status && i < wal->n_segments; i++) {
        if (wal->segments[i]->file_bytes <= wal->segments[i]->write_end) continue;
        status = n++ < MAX_FILES ? cut_file(wal, wal->segments[i], err)
                                 : error_set(err, REPLOG_UNAVAILABLE, "further files are left");
    }
    while (!status && wal->n_spares) {
        struct wal_path path;
        wal_spare_path(wal, wal->spares[wal->n_spares - 1], &path);
        if (!(status = wal->disk->unlink(wal->disk->ctx, path.text, err))) wal->n_spares--;
    }
    if (!status && wal->disk->sync_dir(wal->disk->ctx, wal->dir, err)) return wal_break(wal, err);
    return status;
}

/* ---- Tail */
struct tail_truncation {
    struct wal_pos keep;
    size_t at;               /* index of the segment to be shortened */
    struct wal_segment copy; /* state of that segment after the truncation */
    struct disk_file *file;
    struct segment_index index;
    uint64_t *numbers; /* numbers of the segments after it */
    size_t n_numbers;
};

/* Returns the index of the segment that will end with keep_seq. */
static size_t find_tail_segment(const struct wal *wal, uint64_t keep_seq) {
    size_t at = wal->n_segments - 1;
    while (at > 0 && wal->segments[at]->header.prev.seq >= keep_seq) at--;
    return at;
}

/* Reads the segment up to keep_seq, without changing anything. */
static replog_status prepare_tail_truncation(struct wal *wal, uint64_t keep_seq,
                                             struct tail_truncation *t, replog_error *err) {
    t->at = find_tail_segment(wal, keep_seq);
    t->copy.header = wal->segments[t->at]->header;
    t->copy.file_bytes = wal->segments[t->at]->file_bytes;
    t->numbers = calloc(wal->n_segments, sizeof *t->numbers);
    if (!t->numbers) return error_no_memory(err, "truncating the tail");
    struct wal_path path;
    wal_segment_path(wal, t->copy.header.number, &path);
    replog_status status = wal->disk->open(wal->disk->ctx, path.text, DISK_WRITE, &t->file, err);
    if (status) return status;
    status = wal_pos_at(wal, keep_seq, &t->keep, err);
    if (status) return status;
    if (t->keep.seq != keep_seq)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "cannot truncate after seq %" PRIu64 ": its block ends with seq %" PRIu64,
                         keep_seq, t->keep.seq);
    struct rescan rescan = {
        .segment = &t->copy, .file = t->file, .target = &t->keep, .index = &t->index};
    return wal_rescan(wal, &rescan, err);
}

/* Changes the log's state in memory. The files follow in finish_tail_truncation. */
static void apply_tail_truncation(struct wal *wal, struct tail_truncation *t) {
    struct wal_segment *segment = wal->segments[t->at], *active = wal->active;
    struct disk_file *unused = NULL;
    mutex_lock(&wal->mutex);
    for (size_t i = t->at + 1; i < wal->n_segments; i++)
        t->numbers[t->n_numbers++] = wal->segments[i]->header.number;
    wal->active = NULL;
    if (active) unused = wal_release_locked(active);
    wal_remove_segments_locked(wal, t->at + 1, wal->n_segments);
    segment->last = t->copy.last;
    segment->data_end = t->copy.data_end;
    segment->write_end = t->copy.write_end;
    segment->last_us = t->copy.last_us;
    segment->mix = t->copy.mix;
    segment->sealed = true;
    wal->tail = wal->durable = t->keep;
    term_runs_truncate_tail(&wal->runs, t->keep.seq);
    term_runs_trim_head(&wal->runs, wal->manifest.base.seq + 1, t->keep.seq);
    wal->is_truncating_tail = false;
    wal->tail_truncations++;
    wal->last_kept_seq = t->keep.seq;
    atomic_store(&wal->tail_seq, t->keep.seq);
    atomic_fetch_add(&wal->changes, 1);
    mutex_unlock(&wal->mutex);
    if (unused) wal->disk->close(unused);
    wal->marked = t->keep;
    wal->unsynced = false; /* finish_tail_truncation syncs the segment */
    wal->growing.length = 0;
}

static replog_status finish_tail_truncation(struct wal *wal, struct tail_truncation *t,
                                            replog_error *err) {
    replog_status status = REPLOG_OK;
    for (size_t i = t->n_numbers; i-- > 0 && !status;)
        status = wal_drop_file(wal, t->numbers[i], false, err);
    if (!status && t->n_numbers) status = wal->disk->sync_dir(wal->disk->ctx, wal->dir, err);
    if (!status) status = wal_write_seal(wal, wal->segments[t->at], t->file, &t->index, err);
    if (!status) status = wal->disk->sync(t->file, err);
    return status ? wal_break(wal, err) : REPLOG_OK;
}

/* Syncs the log and raises the epoch. Used by wal_truncate_tail if there are no blocks to drop. */
static replog_status raise_epoch(struct wal *wal, replog_error *err) {
    replog_status status = wal_sync(wal, err);
    if (status) return status;
    struct manifest manifest = wal->manifest;
    manifest.epoch++;
    return wal_store_manifest(wal, &manifest, err);
}

replog_status wal_truncate_tail(struct wal *wal, uint64_t keep_seq, replog_error *err) {
    replog_error local;
    if (!err) err = &local;
    replog_status status = wal_check_writable(wal, err);
    if (status) return status;
    if (keep_seq < wal->manifest.base.seq || keep_seq > wal->tail.seq)
        return error_set(err, REPLOG_OUT_OF_RANGE,
                         "cannot truncate after seq %" PRIu64 ": the log holds %" PRIu64 " to "
                         "%" PRIu64,
                         keep_seq, wal->manifest.base.seq + 1, wal->tail.seq);
    if (keep_seq == wal->tail.seq) return raise_epoch(wal, err);
    struct tail_truncation *t = calloc(1, sizeof *t);
    if (!t) return error_no_memory(err, "truncating the tail");
    replog_error why;
    status = prepare_tail_truncation(wal, keep_seq, t, &why);
    if (status == REPLOG_DATA_LOSS) wal_set_beyond_repair(wal, &why);
    if (status) (void)error_copy(err, &why);
    if (!status && wal->durable.seq < keep_seq) status = wal_sync(wal, err);
    if (!status) {
        struct manifest manifest = wal->manifest;
        manifest.epoch++;
        manifest.last_segment = t->copy.header.number;
        manifest.truncation = (struct manifest_truncation){t->copy.header.number, manifest.epoch,
                                                           t->copy.data_end, t->keep};
        status = wal_store_manifest(wal, &manifest, err);
    }
    if (!status) {
        apply_tail_truncation(wal, t);
        status = finish_tail_truncation(wal, t, err);
    }
    if (t->file) wal->disk->close(t->file);
    free(t->numbers);
    free(t);
    return status;
}
