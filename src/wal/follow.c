/* Follows a log that another process writes. wal_refresh reads the changes from the disk and
 * updates the state of a read-only log, with the mutex held. Readers see no difference to a writing
 * thread in their own process.
 *
 * Usually only the last segment has grown, and its new groups are read. In all other cases, such as
 * a new segment, a truncation or a restart of the writer, the log is opened again, and its state
 * replaces the old one. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "wal/listing.h"
#include "wal/wal_impl.h"

/* A refresh searches this number of bytes after the end of the log for durable marks. A mark there
 * proves that durable blocks before it are damaged. Opening a log searches the whole file. */
enum { MARKS_BYTES = 256 << 10 };

bool wal_error_repeats(replog_error *last, const replog_error *now) {
    bool repeats = last->status == now->status && strcmp(last->text, now->text) == 0;
    *last = *now;
    return repeats;
}

/* ---- New groups in the last segment */

/* The state of the last segment with its new groups. These are copies, because readers use the
 * originals during the scan. */
struct extension {
    struct wal_segment segment;
    struct segment_index index;
    struct term_runs runs; /* new ones only */
    struct rescan rescan;
};

static replog_status apply_extension(struct wal *wal, struct extension *e, replog_error *err) {
    struct wal_segment *segment = wal->segments[wal->n_segments - 1];
    mutex_lock(&wal->mutex);
    if (!term_runs_reserve(&wal->runs, e->runs.n)) {
        mutex_unlock(&wal->mutex);
        return error_no_memory(err, "the table of term runs");
    }
    for (size_t i = 0; i < e->runs.n; i++)
        term_runs_add(&wal->runs, e->runs.items[i].term, e->runs.items[i].first_seq);
    segment->last = wal->tail = e->segment.last;
    segment->data_end = e->segment.data_end;
    segment->write_end = e->segment.write_end;
    segment->last_us = e->segment.last_us;
    segment->mix = e->segment.mix;
    segment->file_bytes = e->segment.file_bytes;
    wal->index = e->index;
    wal->torn_bytes = e->rescan.torn_bytes;
    if (e->rescan.marked.seq > wal->durable.seq) wal->durable = e->rescan.marked;
    atomic_store(&wal->tail_seq, wal->tail.seq);
    mutex_unlock(&wal->mutex);
    wal->growing = e->rescan.group;
    return REPLOG_OK;
}

static replog_status read_extension(struct wal *wal, struct extension *e, replog_error *err) {
    struct disk_file *file = NULL;
    struct wal_path path;
    e->segment = *wal->segments[wal->n_segments - 1];
    e->index = wal->index;
    e->rescan = (struct rescan){.segment = &e->segment,
                                .index = &e->index,
                                .runs = &e->runs,
                                .resume = true,
                                .marks_bytes = MARKS_BYTES,
                                .marked = wal->durable,
                                .group = wal->growing};
    wal_segment_path(wal, e->segment.header.number, &path);
    replog_status status = wal->disk->open(wal->disk->ctx, path.text, DISK_READ, &file, err);
    if (status) return status;
    e->rescan.file = file;
    status = wal->disk->size(file, &e->segment.file_bytes, err);
    if (!status) status = wal_rescan(wal, &e->rescan, err);
    wal->disk->close(file);
    return status;
}

static replog_status extend(struct wal *wal, replog_error *err) {
    struct extension *e = calloc(1, sizeof *e);
    if (!e) return error_no_memory(err, "reading %s", wal->dir);
    replog_status status = read_extension(wal, e, err);
    if (!status) status = apply_extension(wal, e, err);
    term_runs_free(&e->runs);
    free(e);
    return status;
}

/* ---- Other changes */

/* Moves the state of `fresh` to `wal`. */
static void adopt(struct wal *wal, struct wal *fresh) {
    mutex_lock(&wal->mutex);
    if (fresh->manifest.truncation.epoch != wal->manifest.truncation.epoch ||
        fresh->tail.seq < wal->tail.seq) {
        /* Readers below the last truncation survive one, but not two (check_changes in reader.c).
         * Several may have happened here, so all readers must end. */
        wal->tail_truncations += 2;
        wal->last_kept_seq = 0;
    }
    wal_remove_segments_locked(wal, 0, wal->n_segments);
    free(wal->segments);
    wal->segments = fresh->segments;
    wal->n_segments = fresh->n_segments;
    wal->segments_capacity = fresh->segments_capacity;
    fresh->segments = NULL;
    fresh->n_segments = 0;
    struct term_runs runs = wal->runs;
    wal->runs = fresh->runs;
    fresh->runs = runs;
    wal->manifest = fresh->manifest;
    wal->index = fresh->index;
    wal->tail = fresh->tail;
    wal->durable = fresh->durable;
    wal->torn_bytes = fresh->torn_bytes;
    wal->growing = fresh->growing;
    atomic_store(&wal->tail_seq, wal->tail.seq);
    atomic_fetch_add(&wal->changes, 1);
    mutex_unlock(&wal->mutex);
}

static replog_status reload(struct wal *wal, replog_error *err) {
    const struct wal_options options = {
        .disk = wal->disk, .dir = wal->dir, .segment_bytes = wal->segment_bytes, .read_only = true};
    struct wal *fresh = NULL;
    replog_status status = wal_open(&options, &fresh, err);
    if (!status) adopt(wal, fresh);
    wal_close(fresh);
    return status;
}

static replog_status find_newest_segment(const struct wal *wal, uint64_t *number,
                                         replog_error *err) {
    struct wal_listing listing;
    replog_status status = wal_list(wal->disk, wal->dir, &listing, err);
    *number = listing.segments.n ? listing.segments.items[listing.segments.n - 1] : 0;
    wal_listing_free(&listing);
    return status;
}

static replog_status refresh_once(struct wal *wal, replog_error *err) {
    struct manifest manifest;
    const struct manifest *old = &wal->manifest;
    uint64_t newest, known = 0;
    if (wal->n_segments) known = wal->segments[wal->n_segments - 1]->header.number;
    replog_status status = manifest_load(wal->disk, wal->dir, &manifest, err);
    if (!status) status = find_newest_segment(wal, &newest, err);
    if (status) return status;
    if (manifest.identity.incarnation != old->identity.incarnation)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%s contains another log than before: open it again", wal->dir);
    if (manifest.epoch != old->epoch || manifest.base.seq != old->base.seq || newest != known)
        return reload(wal, err);
    if (!known || wal->segments[wal->n_segments - 1]->sealed) return REPLOG_OK;
    return extend(wal, err);
}

void wal_reload(struct wal *wal) {
    mutex_lock(&wal->refresh);
    (void)reload(wal, &(replog_error){0});
    mutex_unlock(&wal->refresh);
}

replog_status wal_refresh(struct wal *wal, replog_error *err) {
    replog_error now, last = {.status = REPLOG_OK};
    mutex_lock(&wal->refresh);
    replog_status status = refresh_once(wal, &now);
    for (int i = 0; status && i < WAL_MAX_READS && !wal_error_repeats(&last, &now); i++)
        status = refresh_once(wal, &now);
    mutex_unlock(&wal->refresh);
    return status ? error_set(err, status, "%s", now.text) : REPLOG_OK;
}
