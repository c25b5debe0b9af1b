/* Readers of the log. A reader keeps the file of one segment open and reads its groups through a
 * window, which is filled from memory if the reader is close to the tail (write_cache.h). The
 * reader stops at the end of the written groups. It gets that offset from the log's state, with the
 * mutex held.
 *
 * Trimming and truncation raise the counter wal->changes. Each call of a reader compares it with
 * the value of the last call. The file of a segment stays open until its last reader leaves. If
 * trimming drops a segment that has a reader, the file is deleted instead of being reused. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/error.h"
#include "wal/wal_impl.h"

struct wal_reader {
    struct wal *wal;
    struct wal_segment *segment; /* NULL: the next read looks it up by `pos` */
    struct scan scan;
    struct wal_pos pos;                 /* end of the last block that was returned */
    bool chain_known;                   /* false until the first block was read */
    struct wal_pos segment_last;        /* end of the segment at the last call of
                                      read_limits_locked */
    uint64_t changes, tail_truncations; /* counters of the log, when last compared */
    bool held;                          /* `block` and `bytes` were read, but not returned yet */
    bool reads_disk;                    /* see wal_reader_skip_caches */
    uint64_t reloaded_seq;              /* the log was reloaded after a failure at this seq */
    struct block_header block;
    const uint8_t *bytes;
};

/* ---- Users of a segment */
struct wal_segment *wal_find_segment_locked(const struct wal *wal, uint64_t seq) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, wal->n_segments, wal->segments[i]->header.first_seq <= seq);
    return i ? wal->segments[i - 1] : NULL;
}

struct disk_file *wal_release_locked(struct wal_segment *segment) {
    if (--segment->users) return NULL;
    struct disk_file *file = segment->file;
    segment->file = NULL;
    if (segment->removed) free(segment);
    return file;
}

/* Opens the file of a segment, unless another reader has opened it concurrently. The caller must be
 * counted in `users`. */
static replog_status open_file(struct wal *wal, struct wal_segment *segment,
                               struct disk_file **file, replog_error *err) {
    struct wal_path path;
    struct disk_file *opened = NULL, *unused = NULL;
    wal_segment_path(wal, segment->header.number, &path);
    replog_status status = wal->disk->open(wal->disk->ctx, path.text, DISK_READ, &opened, err);
    mutex_lock(&wal->mutex);
    bool removed = segment->removed;
    if (!status && segment->file) unused = opened;
    if (!status && !segment->file) segment->file = opened;
    if (!status) *file = segment->file;
    mutex_unlock(&wal->mutex);
    if (unused) wal->disk->close(unused);
    if (status != REPLOG_NOT_FOUND) return status;
    if (removed)
        return error_set(err, REPLOG_ABORTED, "seq %" PRIu64 " was dropped while it was being read",
                         segment->header.first_seq);
    return error_set(err, REPLOG_DATA_LOSS, "%s: offset 0, seq %" PRIu64 ": the file is missing",
                     path.text, segment->header.first_seq);
}

static void leave_segment(struct wal_reader *reader) {
    if (!reader->segment) return;
    mutex_lock(&reader->wal->mutex);
    struct disk_file *unused = wal_release_locked(reader->segment);
    mutex_unlock(&reader->wal->mutex);
    if (unused) reader->wal->disk->close(unused);
    reader->segment = NULL;
}

/* ---- Positioning */
static void read_limits_locked(struct wal_reader *reader) {
    reader->segment_last = reader->segment->last;
    reader->scan.limit = reader->segment->write_end;
}

/* Returns the offset at which a search for seq begins, from the index in the seal. If the seal
 * cannot be read, returns the offset of the first group, from which the search only takes
 * longer. */
static uint64_t sealed_offset(struct wal_reader *reader, uint64_t seq) {
    struct wal *wal = reader->wal;
    uint64_t offset = SEGMENT_DATA_OFFSET;
    uint8_t *slot = malloc(SEGMENT_SEAL_BYTES);
    struct segment_index *index = malloc(sizeof *index);
    struct segment_seal seal;
    size_t got = 0;
    replog_error ignored;
    if (slot && index &&
        !wal->disk->read(reader->scan.file, slot, SEGMENT_SEAL_BYTES, SEGMENT_SEAL_OFFSET, &got,
                         &ignored) &&
        got == SEGMENT_SEAL_BYTES &&
        segment_seal_decode(slot, &reader->segment->header, &seal, index, NULL))
        offset = index_find(index, seq - reader->segment->header.first_seq);
    free(slot);
    free(index);
    return offset;
}

/* Finds seq in the reader's segment. The search begins at `offset`. Does not read blocks that were
 * trimmed, because they may be damaged. */
static replog_status find_seq(struct wal_reader *reader, uint64_t seq, uint64_t offset,
                              const struct wal_pos *base, replog_error *err) {
    struct scan *scan = &reader->scan;
    const struct segment_header *header = &reader->segment->header;
    scan->segment = header->number;
    scan->incarnation = header->incarnation;
    scan->epoch = header->epoch;
    scan->pos = header->prev;
    scan->chain_known = true;
    wal_segment_path(reader->wal, scan->segment, &scan->path);
    scan_seek(scan, offset);
    if (seq == header->first_seq) return REPLOG_OK;
    if (reader->chain_known) return scan_continue(scan, &reader->pos, err);
    replog_status status = scan_find_group(scan, seq, err);
    bool has_trimmed = base->seq >= header->first_seq && scan->group.first_seq <= base->seq;
    return status || !has_trimmed ? status : scan_continue(scan, base, err);
}

/* Enters the segment that contains seq, at a group that begins at or below seq. */
static replog_status enter_segment(struct wal_reader *reader, uint64_t seq, replog_error *err) {
    struct wal *wal = reader->wal;
    uint64_t offset = SEGMENT_DATA_OFFSET;
    struct disk_file *file = NULL;
    bool sealed = false;
    mutex_lock(&wal->mutex);
    struct wal_pos base = wal->manifest.base;
    struct wal_segment *segment = wal_find_segment_locked(wal, seq);
    if (segment) {
        segment->users++;
        file = segment->file;
        sealed = segment->sealed;
        reader->segment = segment;
        read_limits_locked(reader);
        if (!sealed) offset = index_find(&wal->index, seq - segment->header.first_seq);
    }
    mutex_unlock(&wal->mutex);
    if (!segment)
        return error_set(err, REPLOG_ABORTED, "seq %" PRIu64 " was trimmed while it was being read",
                         seq);
    replog_status status = file ? REPLOG_OK : open_file(wal, segment, &file, err);
    if (status) {
        leave_segment(reader);
        return status;
    }
    reader->scan.file = file;
    if (reader->reads_disk && wal->disk->uncache) wal->disk->uncache(file);
    if (sealed && seq > segment->header.first_seq) offset = sealed_offset(reader, seq);
    status = find_seq(reader, seq, offset, &base, err);
    if (status) leave_segment(reader);
    return status;
}

/* Returns ABORTED if the reader's position was trimmed or truncated. Otherwise the reader continues
 * there. */
static replog_status check_changes(struct wal_reader *reader, replog_error *err) {
    struct wal *wal = reader->wal;
    mutex_lock(&wal->mutex);
    uint64_t n = wal->tail_truncations - reader->tail_truncations;
    bool truncated = n > 1 || (n == 1 && reader->pos.seq > wal->last_kept_seq);
    bool trimmed = reader->pos.seq < wal->manifest.base.seq;
    reader->tail_truncations = wal->tail_truncations;
    reader->changes = atomic_load(&wal->changes);
    mutex_unlock(&wal->mutex);
    if (truncated || trimmed)
        return error_set(err, REPLOG_ABORTED, "the log was %s while a reader was at seq %" PRIu64,
                         truncated ? "truncated" : "trimmed", reader->pos.seq + 1);
    leave_segment(reader);
    reader->held = false;
    return REPLOG_OK;
}

/* Reads the end of the segment again, once the reader has reached the last known one. Leaves the
 * segment if it has no more blocks. */
static void refresh_limits(struct wal_reader *reader) {
    struct wal *wal = reader->wal;
    mutex_lock(&wal->mutex);
    read_limits_locked(reader);
    bool ended = reader->pos.seq >= reader->segment_last.seq;
    mutex_unlock(&wal->mutex);
    if (ended) leave_segment(reader);
}

static replog_status damage_error(const struct wal_reader *reader, const char *what,
                                  replog_error *err) {
    return error_set(err, REPLOG_DATA_LOSS, "%s: offset %" PRIu64 ", seq %" PRIu64 ": %s",
                     reader->scan.path.text, reader->scan.offset, reader->pos.seq + 1, what);
}

/* Returns true if the log was trimmed or truncated after the reader had last compared its state, so
 * that apparent damage may be a file that was reused. Another process may also have rebuilt the
 * segment, which only its seal shows. */
static bool has_changed(struct wal_reader *reader) {
    if (reader->wal->read_only) wal_refresh(reader->wal, NULL);
    if (reader->wal->read_only && reader->reloaded_seq <= reader->pos.seq) wal_reload(reader->wal);
    reader->reloaded_seq = reader->pos.seq + 1;
    return atomic_load(&reader->wal->changes) != reader->changes;
}

/* Returns true if the block reaches the end of the segment, but is not its last block. An open
 * takes that end from the seal, and no later block may exist whose chain shows the difference. */
static bool is_wrong_end(const struct wal_reader *reader, const struct block_header *h) {
    struct wal_pos end = {block_last_seq(h), h->term, h->hash};
    return end.seq >= reader->segment_last.seq && !wal_same_pos(&end, &reader->segment_last);
}

/* Reads the next block and stores it in the reader. Returns NOT_FOUND at the tail. */
static replog_status load_next(struct wal_reader *reader, replog_error *err) {
    uint64_t want = reader->pos.seq + 1;
    while (!reader->held) {
        if (reader->pos.seq >= atomic_load(&reader->wal->tail_seq)) return REPLOG_NOT_FOUND;
        if (reader->segment && reader->pos.seq >= reader->segment_last.seq) refresh_limits(reader);
        struct block_header h = {0};
        const uint8_t *bytes = NULL;
        replog_status status = REPLOG_OK;
        if (!reader->segment) status = enter_segment(reader, want, err);
        if (!status) status = scan_next(&reader->scan, &h, &bytes, err);
        if (!status && block_last_seq(&h) < want) continue;
        if (status == REPLOG_NOT_FOUND)
            status = damage_error(reader, "the segment ends too early", err);
        else if (!status && reader->chain_known &&
                 (h.first_seq != want || h.prev_chain != reader->pos.chain))
            status = damage_error(reader, "the block does not continue the chain", err);
        else if (!status && is_wrong_end(reader, &h))
            status = damage_error(reader, "the segment must end with another block", err);
        /* The file of a segment is replaced before the log's state shows that. */
        if (status == REPLOG_DATA_LOSS && atomic_load(&reader->wal->is_replacing))
            status = error_set(err, REPLOG_ABORTED, "seq %" PRIu64 " is being repaired", want);
        if (status == REPLOG_DATA_LOSS && has_changed(reader)) {
            status = check_changes(reader, err);
            if (!status) continue;
        }
        if (status == REPLOG_DATA_LOSS) atomic_store(&reader->wal->damaged_seq, want);
        if (status) return status;
        reader->block = h;
        reader->bytes = bytes;
        reader->held = true;
    }
    return REPLOG_OK;
}

/* ---- Interface */
replog_status wal_reader_open(struct wal *wal, uint64_t seq, struct wal_reader **reader,
                              replog_error *err) {
    replog_error local;
    if (!err) err = &local;
    struct wal_reader *made = calloc(1, sizeof *made);
    if (!made) return error_no_memory(err, "a reader");
    made->wal = wal;
    made->scan.disk = wal->disk;
    made->scan.may_end_early = true;
    if (!wal->buffered) made->scan.cache = &wal->cache;
    made->scan.grows = wal->buffered || wal->read_only;
    replog_status status = REPLOG_OK;
    mutex_lock(&wal->mutex);
    struct wal_pos base = wal->manifest.base, tail = wal->tail;
    made->changes = atomic_load(&wal->changes);
    made->tail_truncations = wal->tail_truncations;
    mutex_unlock(&wal->mutex);
    if (seq <= base.seq)
        status = error_set(err, REPLOG_OUT_OF_RANGE,
                           "seq %" PRIu64 " is below the first seq of the log, %" PRIu64, seq,
                           base.seq + 1);
    else if (seq > tail.seq + 1)
        status =
            error_set(err, REPLOG_OUT_OF_RANGE,
                      "seq %" PRIu64 " is above the last seq of the log, %" PRIu64, seq, tail.seq);
    if (!status) {
        bool at_tail = seq == tail.seq + 1, at_base = seq == base.seq + 1;
        made->pos = at_tail ? tail : base;
        made->chain_known = at_tail || at_base;
        if (!made->chain_known) {
            made->pos.seq = seq - 1;
            status = load_next(made, err);
            if (status == REPLOG_NOT_FOUND)
                status =
                    error_set(err, REPLOG_ABORTED, "the log was truncated below seq %" PRIu64, seq);
        }
        if (!status && !made->chain_known) {
            made->pos = (struct wal_pos){made->block.first_seq - 1, 0, made->block.prev_chain};
            made->chain_known = true;
        }
    }
    if (status) {
        wal_reader_close(made);
        return status;
    }
    *reader = made;
    return REPLOG_OK;
}

void wal_reader_skip_caches(struct wal_reader *reader) {
    leave_segment(reader);
    reader->held = false;
    reader->scan.cache = NULL;
    reader->reads_disk = true;
}

void wal_reader_close(struct wal_reader *reader) {
    if (!reader) return;
    leave_segment(reader);
    scan_free(&reader->scan);
    free(reader);
}

replog_status wal_reader_next(struct wal_reader *reader, uint64_t limit_seq,
                              struct block_header *header, const uint8_t **bytes,
                              replog_error *err) {
    CHECK(reader);
    replog_error local;
    if (!err) err = &local;
    replog_status status = REPLOG_OK;
    if (atomic_load(&reader->wal->changes) != reader->changes) status = check_changes(reader, err);
    if (!status && reader->pos.seq >= limit_seq) return REPLOG_NOT_FOUND;
    if (!status) status = load_next(reader, err);
    if (status) return status;
    if (block_last_seq(&reader->block) > limit_seq) return REPLOG_NOT_FOUND;
    reader->held = false;
    reader->pos =
        (struct wal_pos){block_last_seq(&reader->block), reader->block.term, reader->block.hash};
    *header = reader->block;
    *bytes = reader->bytes;
    return REPLOG_OK;
}

bool wal_reader_current(const struct wal_reader *reader) {
    return atomic_load(&reader->wal->changes) == reader->changes;
}

replog_status wal_pos_at(struct wal *wal, uint64_t seq, struct wal_pos *pos, replog_error *err) {
    struct wal_pos base = wal_base(wal), tail = wal_tail(wal);
    if (seq == base.seq || seq == tail.seq) {
        *pos = seq == base.seq ? base : tail;
        return REPLOG_OK;
    }
    replog_error local;
    if (!err) err = &local;
    if (seq > tail.seq)
        return error_set(err, REPLOG_OUT_OF_RANGE,
                         "seq %" PRIu64 " is above the last seq of the log, %" PRIu64, seq,
                         tail.seq);
    struct wal_reader *reader = NULL;
    struct block_header h;
    const uint8_t *bytes;
    replog_status status = wal_reader_open(wal, seq, &reader, err);
    if (!status) status = wal_reader_next(reader, UINT64_MAX, &h, &bytes, err);
    wal_reader_close(reader);
    if (!status) *pos = (struct wal_pos){block_last_seq(&h), h.term, h.hash};
    return status;
}
