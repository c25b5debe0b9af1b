/* Opening a log.
 *
 * First, everything is read and checked, without changing anything. If the log is rejected, the
 * directory stays as it was. Then, unless read_only:
 *   1. Sync the directory. A process may have crashed before the name of a new segment was durable,
 *      and the next manifest will refer to the last segment.
 *   2. Write the manifest with the next epoch.
 *   3. Save the vote again (vote.h explains why).
 *   4. Delete the files of segments that trimming or truncation has dropped, the highest number
 *      first.
 *   5. Rebuild damaged seals.
 *   6. Read the groups that no durable mark covers, write the same bytes again, and sync them.
 *      After a failed fdatasync, the page cache may hold data that the disk does not have. Then
 *      write a new mark if blocks follow the last mark, and void the headers of torn groups.
 *
 * Not every segment file belongs to the log. The last truncation of the tail has dropped those with
 * a higher number than the shortened segment and an older epoch than the truncation. If it has
 * dropped the whole log, all segments up to that number are dropped, too. The log begins in the
 * last remaining segment whose first seq is not above the log's first seq. Each segment must begin
 * where the previous one ends. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "wal/listing.h"
#include "wal/wal_impl.h"

/* ---- Creating a directory */
static replog_status make_dir(const struct wal *wal, const struct wal_options *options,
                              replog_error *err) {
    if (!options->create || options->read_only)
        return error_set(err, REPLOG_NOT_FOUND, "%s: no such directory", wal->dir);
    return wal->disk->make_dir(wal->disk->ctx, wal->dir, err);
}

/* For a member, a missing file is damage like any other. A program has to restore it. */
static replog_status status_of_missing(const struct wal_options *options) {
    return options->member_id ? REPLOG_DATA_LOSS : REPLOG_FAILED_PRECONDITION;
}

/* Checks a vote file in a directory without a manifest. An interrupted creation of the log may have
 * left the file, but then it contains no vote. */
static replog_status check_stray_vote(const struct wal *wal, const struct wal_options *options,
                                      replog_error *err) {
    struct wal_path path;
    struct vote_file vote = {0};
    wal_file_path(wal, "VOTE", &path);
    replog_status status = vote_load(wal->disk, path.text, true, &vote, err);
    if (status == REPLOG_DATA_LOSS) return REPLOG_OK;
    if (!status && vote.vote.term)
        status = error_set(err, status_of_missing(options),
                           "%s holds a vote of term %" PRIu64 ", but MANIFEST is missing: the "
                           "directory is neither new nor complete",
                           path.text, vote.vote.term);
    return status;
}

static replog_status make_log(struct wal *wal, const struct wal_options *options,
                              const struct wal_listing *found, replog_error *err) {
    if (found->segments.n)
        return error_set(err, status_of_missing(options),
                         "%s holds %zu segment files, but MANIFEST is missing%s", wal->dir,
                         found->segments.n, options->member_id ? "" : ": restore that file");
    if (!options->create || options->read_only)
        return error_set(err, REPLOG_NOT_FOUND, "%s contains no log (MANIFEST is missing)",
                         wal->dir);
    if (!options->new_incarnation)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "a new log needs an incarnation");
    replog_status status = found->vote ? check_stray_vote(wal, options, err) : REPLOG_OK;
    struct wal_path path;
    wal_file_path(wal, "VOTE", &path);
    if (!status) status = disk_sync_name(wal->disk, wal->dir, err);
    if (!status) status = vote_create(wal->disk, path.text, options->new_incarnation, err);
    /* The name of VOTE must be durable before that of MANIFEST: a directory with MANIFEST alone is
     * rejected. */
    if (!status) status = wal->disk->sync_dir(wal->disk->ctx, wal->dir, err);
    if (status) return status;
    struct manifest manifest = {
        .identity = {.member_id = options->member_id,
                     .incarnation = options->new_incarnation,
                     .bootstrap = options->member_id ? WAL_EMPTY : WAL_STANDALONE}};
    bool renamed;
    return manifest_store(wal->disk, wal->dir, &manifest, &renamed, err);
}

/* ---- Identity */

static replog_status load_identity(struct wal *wal, const struct wal_options *options,
                                   const struct wal_listing *found, replog_error *err) {
    replog_status status = manifest_load(wal->disk, wal->dir, &wal->manifest, err);
    if (status) return status;
    const struct wal_identity *identity = &wal->manifest.identity;
    if (options->max_level && wal->manifest.level > options->max_level)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%s has feature level %" PRIu32 ", and this member supports %" PRIu32,
                         wal->dir, wal->manifest.level, options->max_level);
    bool offline = options->read_only && !options->member_id;
    if (identity->member_id != options->member_id && options->member_id &&
        identity->bootstrap == WAL_EMPTY && wal->manifest.config.n_members == 0)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%s belongs to member %" PRIu64 ", not to member %" PRIu64 ". It is in no "
                         "cluster yet, and has no records: to change the number, run 'rm -r %s'",
                         wal->dir, identity->member_id, options->member_id, wal->dir);
    if (identity->member_id != options->member_id && !offline)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%s belongs to member %" PRIu64 ", not to member %" PRIu64 " (0: a log "
                         "without a cluster): check the number and the directory",
                         wal->dir, identity->member_id, options->member_id);
    if (!found->vote)
        return error_set(err, status_of_missing(options),
                         "%s/VOTE is missing: without it this member could vote twice in a term",
                         wal->dir);
    struct wal_path path;
    wal_file_path(wal, "VOTE", &path);
    status = vote_load(wal->disk, path.text, options->read_only, &wal->vote, err);
    if (wal->manifest.adopted_seq)
        wal->vote.is_copy = !vote_is_file(&wal->manifest.vote_id, &wal->vote.id);
    if (!status && wal->vote.is_copy && options->member_id && !options->is_moved &&
        !options->read_only)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%s is a copy. An old copy lacks records that this member has "
                         "acknowledged, and must not be used: empty the directory, and replace the "
                         "member. Only if you have moved the newest state here, run 'replog moved "
                         "DIR' once",
                         wal->dir);
    if (!status && wal->vote.incarnation != identity->incarnation)
        status = error_set(err, REPLOG_FAILED_PRECONDITION,
                           "%s/VOTE has incarnation %016" PRIx64 ", the manifest has %016" PRIx64
                           ": files of two directories are mixed",
                           wal->dir, wal->vote.incarnation, identity->incarnation);
    return status;
}

/* ---- Checking the segments */
struct candidate {
    uint64_t number;
    bool valid;   /* the header page is valid */
    bool dropped; /* trimming or truncation has dropped it; the file will be deleted */
    struct segment_header header;
    uint64_t file_bytes;
};

struct opening {
    struct wal *wal;
    struct wal_listing found;
    struct candidate *candidates;
    size_t n;
    size_t first;   /* index of the first candidate that belongs to the log; n: none */
    size_t *reseal; /* indexes in wal->segments of the segments whose seal must be rebuilt */
    size_t n_reseal;
    struct disk_file *last_file; /* file of the last segment, until `wal` takes it over or the
                                    opening ends */
    struct rescan last;
    struct segment_index scratch; /* for segments other than the last one */
    uint8_t slot[SEGMENT_SEAL_BYTES];
    struct term_run slot_runs[SEGMENT_MAX_RUNS];
};

static replog_status load_header(struct opening *o, struct candidate *c, replog_error *err) {
    struct wal_path path;
    uint8_t page[WAL_PAGE_BYTES];
    const struct disk *disk = o->wal->disk;
    struct disk_file *file = NULL;
    size_t got = 0;
    wal_segment_path(o->wal, c->number, &path);
    replog_status status = disk->open(disk->ctx, path.text, DISK_READ, &file, err);
    if (status) return status;
    status = disk->size(file, &c->file_bytes, err);
    if (!status) status = disk->read(file, page, sizeof page, 0, &got, err);
    disk->close(file);
    if (status) return status;
    c->valid = got == sizeof page && segment_header_decode(page, &c->header);
    return REPLOG_OK;
}

static replog_status load_headers(struct opening *o, replog_error *err) {
    o->n = o->first = o->found.segments.n;
    o->candidates = calloc(o->n + 1, sizeof *o->candidates);
    if (!o->candidates) return error_no_memory(err, "%zu segments", o->n);
    replog_status status = REPLOG_OK;
    for (size_t i = 0; i < o->n && !status; i++) {
        o->candidates[i].number = o->found.segments.items[i];
        status = load_header(o, &o->candidates[i], err);
    }
    return status;
}

/* Marks the candidates that were dropped, and finds the first one of the log. */
static void drop_candidates(struct opening *o) {
    const struct manifest *m = &o->wal->manifest;
    size_t first = SIZE_MAX;
    for (size_t i = 0; i < o->n; i++) {
        struct candidate *c = &o->candidates[i];
        /* The header of another segment does not show the age of this file. */
        bool is_own = c->valid && c->header.number == c->number &&
                      c->header.incarnation == m->identity.incarnation;
        if (manifest_has_dropped(m, c->number, is_own ? c->header.epoch : UINT64_MAX))
            c->dropped = true;
        else if (c->valid && c->header.first_seq <= m->base.seq + 1)
            first = i;
    }
    for (size_t i = 0; first != SIZE_MAX && i < first; i++) o->candidates[i].dropped = true;
    if (first != SIZE_MAX) o->first = first;
}

static replog_status check_candidate(const struct opening *o, const struct candidate *c,
                                     uint64_t expected_seq, replog_error *err) {
    struct wal_path path;
    const struct manifest *m = &o->wal->manifest;
    wal_segment_path(o->wal, c->number, &path);
    if (!c->valid || c->header.number != c->number)
        return error_set(err, REPLOG_DATA_LOSS,
                         "%s: offset 0, seq %" PRIu64 ": the segment header is damaged", path.text,
                         expected_seq);
    if (c->header.incarnation != m->identity.incarnation)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%s has incarnation %016" PRIx64 ", this directory has %016" PRIx64,
                         path.text, c->header.incarnation, m->identity.incarnation);
    /* The earlier cluster may have begun one more segment, which has no records. */
    bool is_adopted = c->number <= m->foreign_segment ||
                      (m->adopted_seq && c->header.first_seq <= m->adopted_seq + 1);
    if (c->header.cluster_id && c->header.cluster_id != m->identity.cluster_id && !is_adopted)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%s belongs to cluster %016" PRIx64 ", this directory to %016" PRIx64,
                         path.text, c->header.cluster_id, m->identity.cluster_id);
    if (c->header.epoch > m->epoch)
        return error_set(err, REPLOG_DATA_LOSS,
                         "%s: offset 0, seq %" PRIu64 ": segment of epoch %" PRIu64 ", but the "
                         "manifest has epoch %" PRIu64 ": the manifest is an old copy",
                         path.text, c->header.first_seq, c->header.epoch, m->epoch);
    return REPLOG_OK;
}

static replog_status check_candidates(const struct opening *o, replog_error *err) {
    const struct manifest *m = &o->wal->manifest;
    uint64_t expected_seq = m->base.seq + 1, highest = 0;
    for (size_t i = 0; i < o->n; i++) {
        const struct candidate *c = &o->candidates[i];
        if (c->dropped) continue;
        replog_status status = check_candidate(o, c, expected_seq, err);
        if (status) return status;
        if (i < o->first) /* no segment begins at or below the first seq */
            return error_set(err, REPLOG_DATA_LOSS,
                             "%s: offset 0, seq %" PRIu64 ": the segment that begins at or below "
                             "seq %" PRIu64 " is missing",
                             o->wal->dir, expected_seq, expected_seq);
        expected_seq = c->header.first_seq;
        highest = c->number;
    }
    if (highest < m->last_segment)
        return error_set(err, REPLOG_DATA_LOSS,
                         "%s/%016" PRIx64 ".seg: offset 0, seq %" PRIu64 ": the file is missing",
                         o->wal->dir, m->last_segment, expected_seq);
    return REPLOG_OK;
}

static replog_status add_segment(struct wal *wal, const struct candidate *c, replog_error *err) {
    struct wal_segment *segment = calloc(1, sizeof *segment);
    if (!segment || !wal_reserve_segment(wal)) {
        free(segment);
        return error_no_memory(err, "a segment");
    }
    segment->header = c->header;
    segment->file_bytes = c->file_bytes;
    wal->segments[wal->n_segments++] = segment;
    return REPLOG_OK;
}

/* Sets the end of a segment and its term runs from its seal. Returns false if the seal is not valid
 * or contradicts `target`. */
static bool use_seal(struct opening *o, struct wal_segment *segment, const struct wal_pos *target) {
    struct wal *wal = o->wal;
    struct segment_seal seal;
    if (!segment_seal_decode(o->slot, &segment->header, &seal, NULL, o->slot_runs)) return false;
    if (target && !wal_same_pos(&seal.last, target)) return false;
    if (seal.runs_incomplete || seal.data_end > segment->file_bytes) return false;
    if (!term_runs_reserve(&wal->runs, seal.n_runs)) return false;
    for (uint32_t i = 0; i < seal.n_runs; i++)
        term_runs_add(&wal->runs, o->slot_runs[i].term, o->slot_runs[i].first_seq);
    segment->last = seal.last;
    segment->data_end = seal.data_end;
    segment->write_end = page_align(seal.data_end);
    segment->last_us = seal.last_us;
    segment->mix = seal.mix;
    segment->sealed = true;
    return true;
}

static replog_status open_segment(struct opening *o, const struct wal_segment *segment,
                                  bool for_writing, struct disk_file **file, replog_error *err) {
    struct wal_path path;
    size_t got = 0;
    const struct disk *disk = o->wal->disk;
    wal_segment_path(o->wal, segment->header.number, &path);
    replog_status status =
        disk->open(disk->ctx, path.text, for_writing ? DISK_WRITE : DISK_READ, file, err);
    if (status) return status;
    status = disk->read(*file, o->slot, sizeof o->slot, SEGMENT_SEAL_OFFSET, &got, err);
    if (got < sizeof o->slot) memset(o->slot + got, 0, sizeof o->slot - got);
    if (status) {
        disk->close(*file);
        *file = NULL;
    }
    return status;
}

/* Checks a segment that is not the last one. It must end where the next one begins. */
static replog_status check_inner_segment(struct opening *o, size_t index, replog_error *err) {
    struct wal_segment *segment = o->wal->segments[index];
    const struct wal_pos *target = &o->wal->segments[index + 1]->header.prev;
    struct disk_file *file = NULL;
    replog_status status = open_segment(o, segment, false, &file, err);
    if (status) return status;
    if (!use_seal(o, segment, target)) {
        struct rescan rescan = {.segment = segment,
                                .file = file,
                                .target = target,
                                .index = &o->scratch,
                                .runs = &o->wal->runs};
        status = wal_rescan(o->wal, &rescan, err);
        segment->sealed = true;
        if (!status) o->reseal[o->n_reseal++] = index;
    }
    o->wal->disk->close(file);
    return status;
}

/* Checks the last segment. Its end is known from the last truncation in the manifest, or else from
 * its seal. If neither exists, the end is that of the last valid group. All groups are read in each
 * case, which also fills wal->index. */
static replog_status check_last_segment(struct opening *o, struct wal_segment *segment,
                                        replog_error *err) {
    struct wal *wal = o->wal;
    const struct manifest_truncation *truncation = &wal->manifest.truncation;
    replog_status status = open_segment(o, segment, !wal->read_only, &o->last_file, err);
    if (status) return status;
    struct segment_seal seal;
    struct wal_pos target;
    bool has_target = true;
    if (segment->header.number == truncation->segment)
        target = truncation->last;
    else if (segment_seal_decode(o->slot, &segment->header, &seal, NULL, NULL))
        target = seal.last;
    else
        has_target = false;
    o->last = (struct rescan){.segment = segment,
                              .file = o->last_file,
                              .target = has_target ? &target : NULL,
                              .index = &wal->index,
                              .runs = &wal->runs};
    status = wal_rescan(wal, &o->last, err);
    o->last.target = NULL;
    segment->sealed = has_target;
    wal->torn_bytes = o->last.torn_bytes;
    return status;
}

static replog_status check_segments(struct opening *o, replog_error *err) {
    struct wal *wal = o->wal;
    const struct wal_pos *base = &wal->manifest.base;
    o->reseal = calloc(o->n + 1, sizeof *o->reseal);
    if (!o->reseal) return error_no_memory(err, "%zu segments", o->n);
    replog_status status = REPLOG_OK;
    for (size_t i = o->first; i < o->n && !status; i++)
        if (!o->candidates[i].dropped) status = add_segment(wal, &o->candidates[i], err);
    for (size_t i = 0; i + 1 < wal->n_segments && !status; i++)
        status = check_inner_segment(o, i, err);
    if (!status && wal->n_segments)
        status = check_last_segment(o, wal->segments[wal->n_segments - 1], err);
    if (status) return status;
    wal->tail = wal->n_segments ? wal->segments[wal->n_segments - 1]->last : *base;
    struct wal_pos begin = wal->n_segments ? wal->segments[0]->header.prev : *base;
    bool wrong_base = (begin.seq == base->seq && !wal_same_pos(&begin, base)) ||
                      (wal->tail.seq == base->seq && !wal_same_pos(&wal->tail, base));
    if (wal->tail.seq < base->seq || wrong_base)
        return error_set(
            err, REPLOG_DATA_LOSS,
            "%s: offset 56, seq %" PRIu64 ": the manifest has base seq %" PRIu64 ", chain "
            "%016" PRIx64 ", which the segments do not contain (they end with seq %" PRIu64 ")",
            wal->dir, base->seq + 1, base->seq, base->chain, wal->tail.seq);
    term_runs_trim_head(&wal->runs, base->seq + 1, wal->tail.seq);
    return REPLOG_OK;
}

/* ---- Changes */
static replog_status remove_dropped(struct opening *o, replog_error *err) {
    struct wal *wal = o->wal;
    bool any = false;
    replog_status status = REPLOG_OK;
    for (size_t i = o->n; i-- > 0 && !status;) {
        if (!o->candidates[i].dropped) continue;
        status = wal_drop_file(wal, o->candidates[i].number, false, err);
        any = true;
    }
    if (!status && any) status = wal->disk->sync_dir(wal->disk->ctx, wal->dir, err);
    return status;
}

/* Adds spare files of full size to the pool, and deletes the others. */
static replog_status adopt_spares(struct opening *o, replog_error *err) {
    struct wal *wal = o->wal;
    const struct disk *disk = wal->disk;
    replog_status status = REPLOG_OK;
    for (size_t i = 0; i < o->found.spares.n && !status; i++) {
        uint64_t number = o->found.spares.items[i], size = 0;
        struct wal_path path;
        struct disk_file *file = NULL;
        wal_spare_path(wal, number, &path);
        status = disk->open(disk->ctx, path.text, DISK_READ, &file, err);
        if (!status) status = disk->size(file, &size, err);
        if (file) disk->close(file);
        if (status) break;
        if (number >= wal->next_number) wal->next_number = number + 1;
        if (size >= wal->segment_bytes && wal->n_spares < wal->pool_segments)
            wal->spares[wal->n_spares++] = number;
        else
            status = disk->unlink(disk->ctx, path.text, err);
    }
    return status;
}

static replog_status rewrite_tail(struct opening *o, replog_error *err) {
    const struct disk *disk = o->wal->disk;
    struct wal_segment *segment = o->last.segment;
    uint8_t *data = malloc(WAL_GROW_BYTES);
    if (!data) return error_no_memory(err, "rewriting the tail");
    replog_status status = REPLOG_OK;
    uint64_t end = segment->write_end;
    for (uint64_t at = o->last.rewrite_from; at < end && !status;) {
        size_t want = end - at < WAL_GROW_BYTES ? (size_t)(end - at) : WAL_GROW_BYTES, got = 0;
        status = disk->read(o->last_file, data, want, at, &got, err);
        /* The file may be too short after a crash, but only the padding of the last group can be
         * missing. */
        if (!status) memset(data + got, 0, want - got);
        struct iovec piece = {data, want};
        if (!status) status = disk->write(o->last_file, &piece, 1, at, err);
        at += want;
    }
    free(data);
    if (segment->file_bytes < end) segment->file_bytes = end;
    return status ? status : disk->sync(o->last_file, err);
}

/* Voids the headers of the torn groups up to `torn_end`. Later writes could supply the bytes that
 * one lacks, for example zeros that extend the file, and the next open would return records that
 * this one has dropped. So would salvage, if damage hides the newer groups. A void header
 * names offset 0. It stays valid, so that salvage distrusts the blocks after it. */
static replog_status void_torn_groups(struct wal *wal, uint64_t torn_end, replog_error *err) {
    const struct disk *disk = wal->disk;
    const struct wal_segment *segment = wal->active;
    bool any = false;
    for (uint64_t at = segment->write_end; at <= torn_end; at += WAL_PAGE_BYTES) {
        uint8_t bytes[GROUP_HEADER_BYTES];
        struct iovec piece = {bytes, sizeof bytes};
        struct group_header group;
        size_t got = 0;
        replog_status status = disk->read(segment->file, bytes, sizeof bytes, at, &got, err);
        if (status) return status;
        if (got < sizeof bytes) break;
        if (!group_decode(bytes, &group)) continue;
        if (group.segment != segment->header.number || group.offset != at) continue;
        group.offset = 0;
        group_encode(&group, bytes);
        status = disk->write(segment->file, &piece, 1, at, err);
        if (status == REPLOG_RESOURCE_EXHAUSTED) break; /* a full log must open, to be trimmed */
        if (status) return status;
        any = true;
    }
    return any ? disk->sync(segment->file, err) : REPLOG_OK;
}

/* Writes a durable mark for the last blocks. On a full disk, it can be written later. */
static replog_status mark_tail(struct opening *o, replog_error *err) {
    replog_error why;
    o->wal->marked = o->last.marked;
    replog_status status = wal_write_mark(o->wal, &why);
    if (status == REPLOG_RESOURCE_EXHAUSTED) return REPLOG_OK;
    return status ? error_set(err, status, "%s", why.text) : wal_sync(o->wal, err);
}

static replog_status finish_last_segment(struct opening *o, replog_error *err) {
    struct wal *wal = o->wal;
    struct wal_segment *segment = o->last.segment; /* NULL: the log is empty */
    if (!segment) return REPLOG_OK;
    replog_status status = REPLOG_OK;
    bool above_mark = o->last.marked.seq < segment->last.seq;
    if (o->last.rewrite_from < segment->write_end) status = rewrite_tail(o, err);
    if (!status && segment->sealed)
        status = wal_write_seal(wal, segment, o->last_file, &wal->index, err);
    if (!status && segment->sealed) status = wal->disk->sync(o->last_file, err);
    if (status) return status;
    wal->durable = wal->marked = wal->tail;
    if (segment->sealed) return REPLOG_OK;
    wal->active = segment;
    segment->file = o->last_file;
    segment->users = 1;
    o->last_file = NULL;
    uint64_t torn_end = segment->write_end + o->last.torn_bytes;
    /* A torn group may hold the only mark for the last blocks, so the new mark comes first. */
    if (above_mark) status = mark_tail(o, err);
    return status ? status : void_torn_groups(wal, torn_end, err);
}

static replog_status rebuild_seals(struct opening *o, replog_error *err) {
    const struct disk *disk = o->wal->disk;
    replog_status status = REPLOG_OK;
    for (size_t i = 0; i < o->n_reseal && !status; i++) {
        struct wal_segment *segment = o->wal->segments[o->reseal[i]];
        struct disk_file *file = NULL;
        struct rescan rescan = {.segment = segment, .index = &o->scratch};
        struct wal_pos target = segment->last;
        rescan.target = &target;
        status = open_segment(o, segment, true, &file, err);
        if (status) break;
        rescan.file = file;
        status = wal_rescan(o->wal, &rescan, err);
        if (!status) status = wal_write_seal(o->wal, segment, file, &o->scratch, err);
        if (!status) status = disk->sync(file, err);
        disk->close(file);
    }
    return status;
}

/* Deletes the file of an interrupted repair. */
static void drop_repair(const struct wal *wal) {
    struct wal_path path;
    replog_error ignored;
    wal_file_path(wal, "repair.tmp", &path);
    (void)wal->disk->unlink(wal->disk->ctx, path.text, &ignored);
}

static replog_status make_changes(struct opening *o, replog_error *err) {
    struct wal *wal = o->wal;
    bool renamed;
    struct manifest manifest = wal->manifest;
    manifest.epoch++;
    manifest.vote_id = wal->vote.id;
    /* A power cut may have taken the end of the log after it was adopted. */
    if (manifest.adopted_seq > wal->tail.seq) manifest.adopted_seq = wal->tail.seq;
    manifest.last_segment = 0;
    if (wal->n_segments) manifest.last_segment = wal->segments[wal->n_segments - 1]->header.number;
    wal->next_number = o->n ? o->candidates[o->n - 1].number + 1 : 1;
    if (wal->next_number <= manifest.truncation.segment)
        wal->next_number = manifest.truncation.segment + 1;
    replog_status status = wal->disk->sync_dir(wal->disk->ctx, wal->dir, err);
    if (!status) status = manifest_store(wal->disk, wal->dir, &manifest, &renamed, err);
    if (status) return status;
    wal->manifest = manifest;
    status = vote_save(&wal->vote, wal->vote.vote, err);
    if (!status) status = remove_dropped(o, err);
    if (!status) drop_repair(wal);
    if (!status) status = adopt_spares(o, err);
    if (!status) status = rebuild_seals(o, err);
    wal->durable = wal->tail;
    if (!status) status = finish_last_segment(o, err);
    return status;
}

/* ---- Opening */
static replog_status check_options(const struct wal_options *options, replog_error *err) {
    uint32_t segment_bytes = options->segment_bytes;
    if (segment_bytes &&
        (segment_bytes < WAL_MIN_SEGMENT_BYTES || segment_bytes > WAL_MAX_SEGMENT_BYTES))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "segment size is %" PRIu32 " bytes, allowed are %d to %d", segment_bytes,
                         WAL_MIN_SEGMENT_BYTES, WAL_MAX_SEGMENT_BYTES);
    if (options->pool_segments > WAL_MAX_POOL_SEGMENTS)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "pool size is %" PRIu32 " segments, limit %d", options->pool_segments,
                         WAL_MAX_POOL_SEGMENTS);
    size_t length = strlen(options->dir);
    if (!length || length > WAL_PATH_BYTES - 64)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "directory path is %zu bytes, allowed are 1 to %d", length,
                         WAL_PATH_BYTES - 64);
    return REPLOG_OK;
}

static struct wal *new_wal(const struct wal_options *options) {
    struct wal *wal = calloc(1, sizeof *wal);
    if (!wal) return NULL;
    wal->disk = options->disk;
    wal->read_only = options->read_only;
    wal->buffered = options->buffered;
    wal->segment_bytes =
        options->segment_bytes ? options->segment_bytes : WAL_DEFAULT_SEGMENT_BYTES;
    wal->pool_segments =
        options->pool_segments ? options->pool_segments : WAL_DEFAULT_POOL_SEGMENTS;
    wal->dir = malloc(strlen(options->dir) + 1);
    wal->spares = calloc(WAL_MAX_POOL_SEGMENTS, sizeof *wal->spares);
    if (!wal->dir || !wal->spares) goto failed;
    write_cache_init(&wal->cache);
    bool from_memory = !wal->buffered && !wal->read_only;
    if (from_memory && !write_cache_reserve(&wal->cache)) {
        write_cache_free(&wal->cache);
        goto failed;
    }
    mutex_init(&wal->mutex);
    mutex_init(&wal->refresh);
    memcpy(wal->dir, options->dir, strlen(options->dir) + 1);
    index_reset(&wal->index);
    return wal;
failed:
    free(wal->dir);
    free(wal->spares);
    free(wal);
    return NULL;
}

/* Locks a file. For a member, a lock of another process is no permanent error: that process may be
 * about to end, for example after its disk has hung. */
static replog_status lock_file(struct wal *wal, const struct wal_options *options, const char *name,
                               struct disk_lock **lock, replog_error *err) {
    struct wal_path path;
    replog_error why;
    wal_file_path(wal, name, &path);
    replog_status status = wal->disk->lock(wal->disk->ctx, path.text, lock, &why);
    if (status == REPLOG_FAILED_PRECONDITION && options->member_id) status = REPLOG_UNAVAILABLE;
    return status ? error_set(err, status, "%s", why.text) : REPLOG_OK;
}

/* Lists the files. Unless read_only, also takes the lock, and creates the directory and the log if
 * necessary. */
static replog_status enter_dir(struct wal *wal, const struct wal_options *options,
                               struct wal_listing *found, replog_error *err) {
    replog_status status = wal_list(wal->disk, wal->dir, found, err);
    if (status == REPLOG_NOT_FOUND) {
        status = make_dir(wal, options, err);
    } else if (!status && !found->manifest && (!options->create || options->read_only)) {
        /* make_log only returns an error here, because it may not create a log. This happens before
         * the lock file is created, because a directory without a log must not change. */
        status = make_log(wal, options, found, err);
    }
    if (status || options->read_only) return status;
    status = lock_file(wal, options, "LOCK", &wal->lock, err);
    if (status) return status;
    wal_listing_free(found);
    status = wal_list(wal->disk, wal->dir, found, err);
    if (!status && !found->manifest) {
        status = make_log(wal, options, found, err);
        found->vote = true;
    }
    if (status || !found->vote) return status;
    /* People delete lock files that seem to be left over. A log cannot be opened without VOTE. */
    return lock_file(wal, options, "VOTE", &wal->vote_lock, err);
}

/* Sets the end of the durable part of a read-only log. */
static void find_durable(struct opening *o) {
    struct wal *wal = o->wal;
    wal->growing = o->last.group;
    wal->durable = wal->tail;
    if (!o->last.segment || o->last.segment->sealed) return;
    bool has_mark = o->last.marked.seq > wal->manifest.base.seq;
    wal->durable = has_mark ? o->last.marked : wal->manifest.base;
}

static replog_status open_once(const struct wal_options *options, struct wal **wal,
                               replog_error *err) {
    replog_status status = check_options(options, err);
    if (status) return status;
    struct opening *o = calloc(1, sizeof *o);
    struct wal *made = new_wal(options);
    if (!o || !made) {
        status = error_no_memory(err, "opening %s", options->dir);
        goto out;
    }
    o->wal = made;
    /* A process that writes the log saves END after the segments, so a reader begins with END. */
    if (made->read_only) status = end_file_load(made->disk, made->dir, DISK_READ, &made->end, err);
    if (!status) status = enter_dir(made, options, &o->found, err);
    if (!status && !made->read_only)
        status = end_file_load(made->disk, made->dir, DISK_WRITE, &made->end, err);
    if (!status) status = load_identity(made, options, &o->found, err);
    if (!status) status = load_headers(o, err);
    if (!status) drop_candidates(o);
    if (!status) status = check_candidates(o, err);
    if (!status) status = check_segments(o, err);
    if (!status) status = wal_check_end(made, err);
    if (!status && !made->read_only) status = make_changes(o, err);
    if (!status && made->read_only) find_durable(o);
    if (status) goto out;
    atomic_store(&made->tail_seq, made->tail.seq);
    *wal = made;
    made = NULL;
out:
    if (o) {
        if (o->last_file) options->disk->close(o->last_file);
        free(o->candidates);
        free(o->reseal);
        wal_listing_free(&o->found);
        free(o);
    }
    wal_close(made);
    return status;
}

replog_status wal_open(const struct wal_options *options, struct wal **wal, replog_error *err) {
    /* *err must not contain the texts of errors that were ignored, so it is set only at the end. */
    replog_error now, last = {.status = REPLOG_OK};
    int tries = options->read_only ? WAL_MAX_READS : 0;
    replog_status status = open_once(options, wal, &now);
    for (int i = 0; status && i < tries && !wal_error_repeats(&last, &now); i++)
        status = open_once(options, wal, &now);
    return status ? error_copy(err, &now) : REPLOG_OK;
}
