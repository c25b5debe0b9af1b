#include "wal/repair.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/cause.h"
#include "base/error.h"
#include "wal/wal_impl.h"

enum { GROUP_BYTES = 1 << 20 };

struct wal_repair {
    struct wal *wal;
    struct wal_segment segment; /* the new one; its file is open here */
    struct wal_pos from, to, pos;
    struct segment_index index;
    struct buffer blocks; /* of the next group */
    uint32_t n_blocks;
    uint64_t group_seq; /* its first seq */
    struct disk_file *file;
    bool is_installed;
};

static void file_path(const struct wal *wal, struct wal_path *path) {
    wal_file_path(wal, "repair.tmp", path); /* wal_open deletes it */
}

uint64_t wal_damaged_seq(const struct wal *wal) {
    return atomic_load(&wal->damaged_seq);
}

void wal_note_damage(struct wal *wal, uint64_t seq) {
    atomic_store(&wal->damaged_seq, seq);
}

void wal_forget_damage(struct wal *wal, uint64_t from_seq, uint64_t to_seq) {
    uint64_t seq = atomic_load(&wal->damaged_seq);
    if (seq < from_seq || seq > to_seq) return;
    atomic_store(&wal->has_lost_blocks, false);
    (void)atomic_compare_exchange_strong(&wal->damaged_seq, &seq, 0);
}

void wal_note_lost_blocks(struct wal *wal) {
    atomic_store(&wal->has_lost_blocks, true);
}

bool wal_has_lost_blocks(const struct wal *wal) {
    return atomic_load(&wal->has_lost_blocks) && wal_damaged_seq(wal);
}

void wal_set_beyond_repair(struct wal *wal, const replog_error *why) {
    atomic_store(&wal->may_recover, replog_error_cause(why) == CAUSE_UNREADABLE);
    atomic_store(&wal->is_beyond_repair, true);
}

bool wal_is_beyond_repair(const struct wal *wal, bool *may_recover) {
    bool is = atomic_load(&wal->is_beyond_repair);
    *may_recover = atomic_load(&wal->may_recover);
    return is;
}

replog_status wal_read_from(struct wal *wal, uint64_t seq, replog_error *err) {
    struct wal_reader *reader = NULL;
    struct block_header h;
    const uint8_t *bytes;
    replog_status status = wal_reader_open(wal, seq, &reader, err);
    while (status == REPLOG_OK) status = wal_reader_next(reader, UINT64_MAX, &h, &bytes, err);
    wal_reader_close(reader);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* ---- The new file */

static replog_status create_file(struct wal_repair *r, replog_error *err) {
    const struct disk *disk = r->wal->disk;
    struct wal_path path;
    replog_error gone;
    uint8_t page[WAL_PAGE_BYTES];
    struct iovec piece = {page, sizeof page};
    file_path(r->wal, &path);
    (void)disk->unlink(disk->ctx, path.text, &gone);
    replog_status status = disk->open(disk->ctx, path.text, DISK_CREATE, &r->file, err);
    segment_header_encode(&r->segment.header, page);
    return status ? status : disk->write(r->file, &piece, 1, 0, err);
}

replog_status wal_repair_begin(struct wal *wal, uint64_t seq, struct wal_repair **repair,
                               replog_error *err) {
    struct wal_repair *r = calloc(1, sizeof *r);
    if (!r) return error_no_memory(err, "a repair");
    r->wal = wal;
    mutex_lock(&wal->mutex);
    struct wal_pos base = wal->manifest.base;
    const struct wal_segment *damaged = wal_find_segment_locked(wal, seq);
    bool is_there = damaged && seq > base.seq && seq <= damaged->last.seq;
    bool is_sealed = is_there && damaged->sealed;
    if (is_sealed) {
        r->segment.header = damaged->header;
        r->segment.last_us = damaged->last_us;
        r->from = damaged->header.prev.seq < base.seq ? base : damaged->header.prev;
        r->to = damaged->last;
    }
    mutex_unlock(&wal->mutex);
    replog_status status = REPLOG_OK;
    if (!is_there)
        status = error_set(err, REPLOG_OUT_OF_RANGE, "seq %" PRIu64 " was dropped", seq);
    else if (!is_sealed)
        status =
            error_set(err, REPLOG_FAILED_PRECONDITION, "the segment of seq %" PRIu64 " grows", seq);
    r->pos = r->from;
    r->segment.last = r->to;
    r->segment.data_end = r->segment.write_end = SEGMENT_DATA_OFFSET;
    r->segment.sealed = true;
    index_reset(&r->index);
    if (!status) status = create_file(r, err);
    if (!status)
        *repair = r;
    else
        wal_repair_free(r);
    return status;
}

struct wal_pos wal_repair_from(const struct wal_repair *r) {
    return r->from;
}

struct wal_pos wal_repair_to(const struct wal_repair *r) {
    return r->to;
}

struct wal_pos wal_repair_pos(const struct wal_repair *r) {
    return r->pos;
}

static replog_status write_group(struct wal_repair *r, replog_error *err) {
    struct wal_segment *s = &r->segment;
    if (!r->n_blocks) return REPLOG_OK;
    struct group_header group = {.length = (uint32_t)r->blocks.size_bytes,
                                 .n_blocks = r->n_blocks,
                                 .segment = s->header.number,
                                 .offset = s->write_end,
                                 .epoch = s->header.epoch,
                                 .incarnation = s->header.incarnation,
                                 .mark = s->header.prev,
                                 .first_seq = r->group_seq};
    uint8_t header[GROUP_HEADER_BYTES];
    group_encode(&group, header);
    struct iovec pieces[2] = {{header, sizeof header}, {r->blocks.data, r->blocks.size_bytes}};
    index_add(&r->index, r->group_seq - s->header.first_seq, group.offset);
    s->data_end = group.offset + GROUP_HEADER_BYTES + group.length;
    s->write_end = group.offset + group_padded_bytes(group.length);
    buffer_clear(&r->blocks);
    r->n_blocks = 0;
    return r->wal->disk->write(r->file, pieces, 2, group.offset, err);
}

static replog_status add_block(struct wal_repair *r, const uint8_t *bytes,
                               const struct block_header *h, replog_error *err) {
    struct wal_pos end = {block_last_seq(h), h->term, h->hash};
    if (h->first_seq != r->pos.seq + 1 || h->prev_chain != r->pos.chain || end.seq > r->to.seq ||
        (end.seq == r->to.seq && !wal_same_pos(&end, &r->to)))
        return error_set(err, REPLOG_DATA_LOSS,
                         "the block of seq %" PRIu64 " does not lead from seq %" PRIu64
                         " to seq %" PRIu64,
                         h->first_seq, r->from.seq, r->to.seq);
    if (!r->n_blocks) r->group_seq = h->first_seq;
    buffer_append(&r->blocks, bytes, h->length);
    segment_mix_add(&r->segment.mix, h, bytes);
    r->n_blocks++;
    r->pos = end;
    if (r->blocks.failed) return error_no_memory(err, "a repair");
    return r->blocks.size_bytes < GROUP_BYTES ? REPLOG_OK : write_group(r, err);
}

replog_status wal_repair_add(struct wal_repair *r, struct slice blocks, replog_error *err) {
    replog_status status = REPLOG_OK;
    struct block_header h;
    for (size_t at = 0; at < blocks.size_bytes && !status; at += h.length) {
        status = block_check(blocks.data + at, blocks.size_bytes - at, &h, err);
        if (!status) status = add_block(r, blocks.data + at, &h, err);
        if (status) return status;
    }
    return status;
}

/* ---- Installing it */

/* Makes the new file complete and durable. */
static replog_status finish_file(struct wal_repair *r, replog_error *err) {
    const struct disk *disk = r->wal->disk;
    if (!wal_same_pos(&r->pos, &r->to))
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "blocks after seq %" PRIu64 " are missing", r->pos.seq);
    replog_status status = write_group(r, err);
    if (!status) status = disk->resize(r->file, r->segment.write_end, err);
    if (!status) status = wal_write_seal(r->wal, &r->segment, r->file, &r->index, err);
    r->segment.file_bytes = r->segment.write_end;
    return status ? status : disk->sync(r->file, err);
}

/* Returns the index of the segment that is replaced, or SIZE_MAX if it was dropped or truncated. */
static size_t find_replaced(const struct wal_repair *r) {
    const struct wal *wal = r->wal;
    for (size_t i = 0; i < wal->n_segments; i++) {
        const struct wal_segment *s = wal->segments[i];
        if (s->header.hash == r->segment.header.hash && wal_same_pos(&s->last, &r->to)) return i;
    }
    return SIZE_MAX;
}

static void swap(struct wal_repair *r, size_t index, struct wal_segment *new) {
    struct wal *wal = r->wal;
    *new = r->segment;
    mutex_lock(&wal->mutex);
    struct wal_segment *old = wal->segments[index];
    wal->segments[index] = new;
    old->removed = true; /* readers of the old file leave it with their next call */
    if (!old->users) free(old);
    atomic_fetch_add(&wal->changes, 1);
    mutex_unlock(&wal->mutex);
}

/* The manifest has the end of the segment that was truncated last, for wal_salvage. */
static replog_status update_manifest(const struct wal_repair *r, replog_error *err) {
    struct manifest manifest = r->wal->manifest;
    if (manifest.truncation.segment != r->segment.header.number) return REPLOG_OK;
    manifest.truncation.end_offset = r->segment.data_end;
    return wal_store_manifest(r->wal, &manifest, err);
}

replog_status wal_repair_install(struct wal *wal, struct wal_repair *r, replog_error *err) {
    const struct disk *disk = wal->disk;
    struct wal_path from, to;
    replog_status status = wal_check_writable(wal, err);
    if (!status) status = finish_file(r, err);
    if (status) return status;
    size_t index = find_replaced(r);
    struct wal_segment *new = index == SIZE_MAX ? NULL : malloc(sizeof *new);
    if (!new)
        return error_set(err, REPLOG_ABORTED, "the damaged segment was dropped, or out of memory");
    file_path(wal, &from);
    wal_segment_path(wal, r->segment.header.number, &to);
    write_cache_forget(&wal->cache, r->segment.header.number); /* the groups have other offsets */
    atomic_store(&wal->is_replacing, true);
    status = disk->rename(disk->ctx, from.text, to.text, err);
    if (!status) swap(r, index, new);
    atomic_store(&wal->is_replacing, false);
    if (status) free(new);
    if (status == REPLOG_RESOURCE_EXHAUSTED) return status;
    r->is_installed = true;
    if (!status) status = disk->sync_dir(disk->ctx, wal->dir, err);
    return status ? wal_break(wal, err) : update_manifest(r, err);
}

void wal_repair_free(struct wal_repair *r) {
    if (!r) return;
    struct wal_path path;
    replog_error ignored;
    file_path(r->wal, &path);
    if (r->file) r->wal->disk->close(r->file);
    if (r->file && !r->is_installed)
        (void)r->wal->disk->unlink(r->wal->disk->ctx, path.text, &ignored);
    buffer_free(&r->blocks);
    free(r);
}

replog_status wal_seal(struct wal *wal, replog_error *err) {
    replog_status status = wal_check_writable(wal, err);
    bool is_empty = !wal->active || wal->active->last.seq < wal->active->header.first_seq;
    return status || is_empty ? status : wal_seal_active(wal, err);
}
