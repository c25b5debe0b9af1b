/* Finds the end of a segment, and decides whether data after it are a torn write or damage.
 *
 * A group is used as a whole or not at all. The only exception is the group that contains the log's
 * first seq: the blocks before it were trimmed, are not read, and may be damaged.
 *
 * Data after the last valid group are normally a write that was never acknowledged. But if a later
 * group has a durable mark above the end, blocks were durable that are now missing: this is damage,
 * and the log must not be opened. So is a place that cannot be read: it may hold anything.
 *
 * A later group is accepted as evidence if its header is valid, names this segment, offset and
 * incarnation, and has an epoch that is not below that of the last valid group. A lower epoch means
 * that the group is older than an earlier recovery, or than the last use of the file. Groups begin
 * at page boundaries, so a check of every page finds all of them. */
#include <inttypes.h>

#include "base/error.h"
#include "wal/wal_impl.h"

static replog_status note_block(struct rescan *rescan, const struct block_header *header,
                                replog_error *err) {
    if (!rescan->runs) return REPLOG_OK;
    if (!term_runs_reserve(rescan->runs, 1)) return error_no_memory(err, "the table of term runs");
    term_runs_add(rescan->runs, header->term, header->first_seq);
    return REPLOG_OK;
}

static void note_group(struct rescan *rescan, const struct scan *scan, const struct wal_pos *before,
                       uint64_t block_end, uint64_t last_us) {
    struct wal_segment *segment = rescan->segment;
    const struct group_header *group = &scan->group;
    if (group->mark.seq > rescan->marked.seq) rescan->marked = group->mark;
    /* A mark names the last durable block. It does not cover empty groups after that block. */
    if (group->mark.seq >= before->seq) rescan->rewrite_from = page_align(segment->data_end);
    if (group->n_blocks) {
        index_add(rescan->index, before->seq + 1 - segment->header.first_seq, scan->group_offset);
        segment->last = scan->pos;
        segment->data_end = block_end;
        segment->last_us = last_us;
    }
    segment->write_end = page_align(block_end);
    if (!group->n_blocks) segment->write_end = scan->group_offset + WAL_PAGE_BYTES;
    rescan->group = *group;
}

/* Reads the blocks of the current group. Sets *reached and stops if one of them is the target. */
static replog_status read_group(struct rescan *rescan, struct scan *scan, bool *reached,
                                replog_error *err) {
    struct wal_pos before = scan->pos;
    uint64_t block_end = scan->group_offset, last_us = 0;
    struct segment_mix mix = rescan->segment->mix;
    for (;;) {
        struct block_header header;
        const uint8_t *bytes;
        uint64_t at = scan->offset;
        replog_status status = scan_block(scan, &header, &bytes, err);
        if (status == REPLOG_NOT_FOUND) break;
        if (!status) status = note_block(rescan, &header, err);
        if (status) return status;
        block_end = at + header.length;
        last_us = header.timestamp_us;
        segment_mix_add(&mix, &header, bytes);
        if (rescan->target && scan->pos.seq >= rescan->target->seq) {
            *reached = true;
            break;
        }
    }
    rescan->segment->mix = mix;
    note_group(rescan, scan, &before, block_end, last_us);
    return REPLOG_OK;
}

static replog_status check_target(const struct rescan *rescan, const struct scan *scan,
                                  replog_error *err) {
    const struct wal_pos *want = rescan->target, *have = &rescan->segment->last;
    if (wal_same_pos(have, want)) return REPLOG_OK;
    return error_set(err, REPLOG_DATA_LOSS,
                     "%s: offset %" PRIu64 ", seq %" PRIu64 ": expected the segment to end with "
                     "seq %" PRIu64 ", term %" PRIu64 ", chain %016" PRIx64 ", found seq "
                     "%" PRIu64 ", term %" PRIu64 ", chain %016" PRIx64,
                     scan->path.text, rescan->segment->data_end, have->seq, want->seq, want->term,
                     want->chain, have->seq, have->term, have->chain);
}

static replog_status old_manifest_error(const struct wal *wal, const struct scan *scan,
                                        uint64_t epoch, replog_error *err) {
    return error_set(err, REPLOG_DATA_LOSS,
                     "%s: offset %" PRIu64 ", seq %" PRIu64 ": group of epoch %" PRIu64 ", but "
                     "the manifest has epoch %" PRIu64 ": the manifest is an old copy",
                     scan->path.text, scan->group_offset, scan->pos.seq, epoch,
                     wal->manifest.epoch);
}

/* Looks for durable marks on each page after the last valid group. Returns DATA_LOSS if a mark
 * names a block after the end of the segment's data. */
static replog_status check_marks_after_end(struct wal *wal, struct rescan *rescan,
                                           struct scan *scan, uint64_t epoch,
                                           const replog_error *fault, replog_error *err) {
    struct wal_segment *segment = rescan->segment;
    uint64_t torn_end = segment->write_end;
    for (uint64_t at = segment->write_end;; at += WAL_PAGE_BYTES) {
        const uint8_t *bytes;
        replog_status status = scan_bytes(scan, at, WAL_PAGE_BYTES, &bytes, err);
        if (status == REPLOG_NOT_FOUND) break;
        if (status) return status;
        struct group_header group;
        if (!group_decode(bytes, &group)) {
            bool header_torn = at == segment->write_end && memcmp(bytes + 8, "RLG1", 4) == 0;
            if (header_torn && at + WAL_PAGE_BYTES > torn_end) torn_end = at + WAL_PAGE_BYTES;
            continue;
        }
        if (group.segment != scan->segment || group.offset != at ||
            group.incarnation != scan->incarnation || group.epoch < epoch)
            continue;
        if (group.epoch > wal->manifest.epoch)
            return old_manifest_error(wal, scan, group.epoch, err);
        if (group.mark.seq > segment->last.seq)
            return error_set(err, REPLOG_DATA_LOSS,
                             "%s; the group at offset %" PRIu64 " proves that seq %" PRIu64 " was "
                             "durable: this is damage, not a torn write",
                             fault->text, at, group.mark.seq);
        uint64_t end = at + group_padded_bytes(group.length);
        if (end > torn_end) torn_end = end;
    }
    rescan->torn_bytes = torn_end - segment->write_end;
    return REPLOG_OK;
}

/* Called if no valid group follows. Decides whether this is the end of the log, or damage
 * (DATA_LOSS). */
static replog_status end_of_log(struct wal *wal, struct rescan *rescan, struct scan *scan,
                                uint64_t epoch, replog_error *fault, replog_error *err) {
    if (fault->status == REPLOG_OK)
        error_set(fault, REPLOG_DATA_LOSS, "%s: offset %" PRIu64 ", seq %" PRIu64 ": the file ends",
                  scan->path.text, rescan->segment->write_end, rescan->segment->last.seq + 1);
    /* The group that contains the base was durable as a whole, so missing blocks are damage. */
    bool after_base = scan->group.first_seq <= wal->manifest.base.seq && scan->blocks_left;
    if (rescan->target || after_base) return error_set(err, REPLOG_DATA_LOSS, "%s", fault->text);
    uint64_t end = rescan->segment->write_end + rescan->marks_bytes;
    if (rescan->marks_bytes && scan->limit > end) scan->limit = end;
    return check_marks_after_end(wal, rescan, scan, epoch, fault, err);
}

static void rescan_begin(struct wal *wal, struct rescan *rescan, struct scan *scan) {
    struct wal_segment *segment = rescan->segment;
    if (!rescan->resume) {
        segment->last = segment->header.prev;
        segment->data_end = segment->write_end = SEGMENT_DATA_OFFSET;
        segment->last_us = segment->header.first_us;
        segment->mix = (struct segment_mix){0};
        rescan->marked = segment->header.prev;
        rescan->rewrite_from = SEGMENT_DATA_OFFSET;
        rescan->group = (struct group_header){0};
        index_reset(rescan->index);
    }
    rescan->torn_bytes = 0;
    *scan = (struct scan){.disk = wal->disk,
                          .file = rescan->file,
                          .segment = segment->header.number,
                          .incarnation = segment->header.incarnation,
                          .epoch = segment->header.epoch,
                          .limit = segment->file_bytes,
                          .pos = segment->last,
                          .chain_known = true,
                          .grows = wal->read_only};
    wal_segment_path(wal, segment->header.number, &scan->path);
    scan_seek(scan, segment->write_end);
    if (!rescan->group.epoch) return;
    scan->group = rescan->group;
    scan->group_offset = rescan->group.offset;
    scan->epoch = rescan->group.epoch;
}

/* Moves the scan past the blocks that were trimmed. */
static replog_status skip_trimmed(const struct wal *wal, struct rescan *rescan, struct scan *scan,
                                  replog_error *err) {
    const struct wal_pos *base = &wal->manifest.base;
    struct wal_segment *segment = rescan->segment;
    if (base->seq <= segment->header.prev.seq) return REPLOG_OK;
    if (rescan->target && rescan->target->seq < base->seq) return REPLOG_OK;
    replog_status status = scan_continue(scan, base, err);
    /* If the segment ends at the base, all its blocks were trimmed, and damage to them has no
     * effect. */
    if (status == REPLOG_DATA_LOSS && rescan->target && rescan->target->seq == base->seq) {
        scan_seek(scan, SEGMENT_DATA_OFFSET);
        status = REPLOG_OK;
    }
    if (status) return status;
    rescan->group = scan->group;
    segment->last = *base;
    segment->data_end = scan->offset;
    segment->write_end = page_align(scan->offset);
    rescan->rewrite_from = scan->blocks_left ? scan->group_offset : scan->offset;
    return REPLOG_OK;
}

replog_status wal_rescan(struct wal *wal, struct rescan *rescan, replog_error *err) {
    struct scan scan;
    rescan_begin(wal, rescan, &scan);
    replog_error fault = {.status = REPLOG_OK};
    replog_status status = rescan->resume ? REPLOG_OK : skip_trimmed(wal, rescan, &scan, err);
    bool reached = rescan->target && rescan->target->seq <= scan.pos.seq;
    uint64_t epoch = scan.epoch; /* of the last valid group */
    while (!status && !reached) {
        size_t n_runs = rescan->runs ? rescan->runs->n : 0;
        if (!scan.blocks_left) status = scan_group(&scan, &fault);
        if (status && scan_has_grown(&scan)) status = REPLOG_OK;
        if (!status) status = read_group(rescan, &scan, &reached, &fault);
        if (!status) {
            epoch = scan.epoch;
        } else if (status == REPLOG_NOT_FOUND ||
                   (status == REPLOG_DATA_LOSS && !scan.has_read_error)) {
            if (rescan->runs) rescan->runs->n = n_runs;
            status = end_of_log(wal, rescan, &scan, epoch, &fault, err);
            break;
        } else if (err) {
            *err = fault;
        }
    }
    if (!status && epoch > wal->manifest.epoch) status = old_manifest_error(wal, &scan, epoch, err);
    if (!status && rescan->target) status = check_target(rescan, &scan, err);
    scan_free(&scan);
    return status;
}
