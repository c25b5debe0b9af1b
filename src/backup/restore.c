#include "backup/restore.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/parsers/time_text.h"
#include "wal/offline/hidden_log.h"
#include "record/levels.h"
#include "runs/files.h"
#include "runs/runs.h"
#include "state/tables/ages.h"
#include "state/entries/archived.h"
#include "state/entries/history.h"
#include "state/entries/rights_store.h"

enum { PIECE_BYTES = 1 << 20, PATH_BYTES = 4096, RUN_BUFFER_BYTES = 8 << 20 };

struct restorer {
    struct restore *r;
    struct backup_reader *reader;
    struct wal *wal;
    struct store *index, *store; /* NULL before the first entry */
    bool is_store_whole;
    struct buffer blocks; /* to be appended */
    struct store_op *ops;
    size_t n_ops, capacity;
    struct ages ages;
    uint64_t wal_us, carried_us; /* the highest timestamps so far; those of 0.1 may fall */
    char log_dir[PATH_BYTES], store_dir[PATH_BYTES], marker[PATH_BYTES];
};

/* ---- Ages. A backup has only timestamps. The time since its last block does not count. */

static void note_stored(struct restorer *x, uint64_t log_id, uint64_t seq, uint64_t us) {
    if (log_id == 0) us = x->carried_us = max_u64(x->carried_us, us);
    ages_note_stamp(&x->ages, seq, us);
}

static void note_entry(struct restorer *x, const struct store_op *entry) {
    struct history_block b;
    struct archived_piece p;
    replog_error ignored;
    int kind = entry->type == STORE_LOG_PUT && entry->key.size_bytes ? entry->key.data[0] : 0;
    if (kind == HISTORY_BLOCKS && history_decode_block(entry, &b, &ignored) == REPLOG_OK)
        note_stored(x, b.log_id, block_last_seq(&b.header), b.header.timestamp_us);
    if (kind == ARCHIVED_PIECES && archived_decode_piece(entry, &p, &ignored) == REPLOG_OK)
        note_stored(x, p.log_id, p.piece.last_seq, p.piece.last_us);
}

static replog_status remove_ages(const struct restore *r, replog_error *err) {
    char path[PATH_BYTES];
    (void)snprintf(path, sizeof path, "%s/" AGES_FILE, r->dir);
    replog_status status = r->disk->unlink(r->disk->ctx, path, err);
    if (status == REPLOG_OK) status = r->disk->sync_dir(r->disk->ctx, r->dir, err);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Replaces the ages of an earlier cluster. At the first level, a missing file selects the retention
 * rule of version 0.1 (server/retention.c), and the member derives the ages from its WAL. */
static replog_status save_ages(struct restorer *x, replog_error *err) {
    const struct restore *r = x->r;
    struct buffer content = {0};
    bool renamed;
    if (backup_reader_summary(x->reader)->level < LEVEL_NAMES) return remove_ages(r, err);
    x->ages.incarnation = r->incarnation;
    ages_limit(&x->ages, r->last.seq);
    ages_encode(&x->ages, min_u64(r->last_us, clock_wall_us()) / 1000, &content);
    replog_status status = content.failed
                               ? error_no_memory(err, "the ages of the records")
                               : disk_replace(r->disk, r->dir, AGES_FILE, &content, &renamed, err);
    buffer_free(&content);
    return status;
}

/* ---- Log */

static replog_status flush_blocks(struct restorer *x, replog_error *err) {
    if (x->blocks.failed) return error_no_memory(err, "the log");
    if (!x->blocks.size_bytes) return REPLOG_OK;
    struct slice piece = {x->blocks.data, x->blocks.size_bytes};
    replog_status status = wal_append(x->wal, &piece, 1, NULL, err);
    buffer_clear(&x->blocks);
    return status;
}

static replog_status begin_log(struct restorer *x, replog_error *err) {
    const struct restore *r = x->r;
    uint32_t level = backup_reader_summary(x->reader)->level;
    if (level > level_newest())
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "the backup has feature level %" PRIu32 ", and this program supports "
                         "levels up to %" PRIu32 ": restore it with a later version of replog",
                         level, level_newest());
    struct wal_options options = {.disk = r->disk,
                                  .dir = x->log_dir,
                                  .member_id = r->member_id,
                                  .new_incarnation = r->incarnation,
                                  .create = true};
    return hidden_log_create(&options, backup_reader_summary(x->reader)->base, &x->wal, err);
}

/* Returns true if the block comes after the requested seq or time. */
static bool is_too_late(const struct restore *r, const struct block_header *h) {
    return block_last_seq(h) > r->to_seq || h->timestamp_us > r->to_us;
}

/* The feature level may rise after BEGIN, without a block that the reader would refuse. */
static replog_status check_config(const struct backup_item *item, replog_error *err) {
    struct block_walk walk = {0};
    struct config config;
    replog_record r;
    replog_error why;
    while ((item->header.flags & BLOCK_CONTROL) &&
           block_next(item->bytes.data, &item->header, &walk, &r))
        if (r.op == REPLOG_OP_CONFIG &&
            config_decode((struct slice){r.value, r.value_bytes}, &config, &why))
            return error_set(err, REPLOG_FAILED_PRECONDITION,
                             "at seq %" PRIu64 ", %.300s: restore with a later version of replog",
                             r.seq, why.text);
    return REPLOG_OK;
}

static bool changes_rights(const struct backup_item *item) {
    struct log_record change;
    replog_record r;
    return block_first_op(item->bytes.data) == REPLOG_OP_LOG &&
           block_next(item->bytes.data, &item->header, &(struct block_walk){0}, &r) &&
           !log_record_decode((struct slice){r.value, r.value_bytes}, &change, NULL) &&
           change.change == LOG_ACCESS;
}

static replog_status add_block(struct restorer *x, const struct backup_item *item,
                               replog_error *err) {
    x->r->has_rights |= changes_rights(item);
    x->r->last =
        (struct wal_pos){block_last_seq(&item->header), item->header.term, item->header.hash};
    x->r->last_us = item->header.timestamp_us;
    x->wal_us = max_u64(x->wal_us, x->r->last_us);
    ages_note_stamp(&x->ages, x->r->last.seq, x->wal_us);
    buffer_append(&x->blocks, item->bytes.data, item->bytes.size_bytes);
    return x->blocks.size_bytes < PIECE_BYTES ? REPLOG_OK : flush_blocks(x, err);
}

/* ---- Store */

static void ignore(void *user) {
    (void)user;
}

/* Nobody calls runs_seal, so each write that finds both buffers full seals one. */
static replog_status open_store(struct restorer *x, replog_error *err) {
    const struct restore *r = x->r;
    replog_status status = r->disk->make_dir(r->disk->ctx, x->store_dir, err);
    if (status == REPLOG_OK) status = r->open_store(r->ctx, x->store_dir, &x->index, err);
    const struct runs_options options = {.index = x->index,
                                         .wal = x->wal,
                                         .level = backup_reader_summary(x->reader)->level,
                                         .disk = r->disk,
                                         .dir = x->store_dir,
                                         .buffer_bytes = RUN_BUFFER_BYTES,
                                         .wake = ignore};
    return status ? status : runs_open(&options, &x->store, err);
}

static replog_status add_entries(struct restorer *x, struct slice bytes, replog_error *err) {
    struct store_op op;
    struct seed_sum ignored = {0};
    replog_status status = x->store ? REPLOG_OK : open_store(x, err);
    if (status != REPLOG_OK) return status;
    x->n_ops = 0;
    while (seed_next_entry(&bytes, &op, &ignored)) {
        if (!ARRAY_GROW(x->ops, x->n_ops, x->capacity)) return error_no_memory(err, "the store");
        x->ops[x->n_ops++] = op;
        note_entry(x, &op);
        x->r->has_rights |= op.type == STORE_LOG_PUT && op.key.size_bytes > 1 &&
                            op.key.data[0] == RIGHTS_STORE_KIND;
    }
    return x->store->ops->write(x->store, x->ops, x->n_ops, 0, err);
}

/* Sets the applied seq. An incomplete store is emptied: the member replays its whole log. */
static replog_status end_store(struct restorer *x, replog_error *err) {
    uint64_t seq = x->is_store_whole ? backup_reader_summary(x->reader)->store.seq : 0, durable_seq;
    struct store_op clear = {.type = STORE_CLEAR};
    if (!x->store) return REPLOG_OK;
    replog_status status =
        x->store->ops->write(x->store, &clear, x->is_store_whole ? 0 : 1, seq, err);
    return status ? status : x->store->ops->flush(x->store, &durable_seq, err);
}

/* ---- All of it */

static replog_status take_item(struct restorer *x, const struct backup_item *item,
                               replog_error *err) {
    const struct backup_summary *s = backup_reader_summary(x->reader);
    x->r->needs_archive = s->needs_archive;
    switch (item->type) {
    case BACKUP_BEGIN:
        return begin_log(x, err);
    case BACKUP_BLOCK:
        return check_config(item, err) ? REPLOG_FAILED_PRECONDITION : add_block(x, item, err);
    case BACKUP_ENTRIES:
        return add_entries(x, item->bytes, err);
    case BACKUP_STORE:
        /* A log from seq 1 on has what the store lacks. */
        x->is_store_whole = (!x->r->gap.status && !s->n_gaps) || s->base.seq > 0;
        return REPLOG_OK;
    default:
        return REPLOG_OK;
    }
}

/* Returns OUT_OF_RANGE if the items so far are not the state that was asked for. */
static replog_status check_range(const struct restorer *x, replog_error *err) {
    const struct restore *r = x->r;
    const struct backup_summary *s = backup_reader_summary(x->reader);
    bool is_sufficient = s->base.seq == 0 || x->is_store_whole;
    if (r->to_seq != UINT64_MAX && r->to_seq > s->last.seq)
        return error_set(err, REPLOG_OUT_OF_RANGE,
                         "the backup ends at seq %" PRIu64 ", before seq %" PRIu64, s->last.seq,
                         r->to_seq);
    if (r->last.seq > s->base.seq && is_sufficient) return REPLOG_OK;
    return error_set(err, REPLOG_OUT_OF_RANGE,
                     "the backup cannot be restored to such an early state, or was cut off too "
                     "early: 'replog backup verify' prints what it can restore");
}

/* Decides about a backup that has ended without a block after the target. */
static replog_status check_end(const struct restorer *x, replog_error *err) {
    struct restore *r = x->r;
    const struct backup_summary *s = backup_reader_summary(x->reader);
    /* A complete backup has all records that were acknowledged before it began. */
    uint64_t known_us = s->has_end ? max_u64(s->last_us, s->made_us) : s->last_us;
    if (r->to_seq <= s->last.seq || r->to_us <= known_us) return REPLOG_OK;
    r->is_cut_off = !s->has_end;
    if (r->is_cut_off ? r->accepts_cut_off : r->to_us == UINT64_MAX) return REPLOG_OK;
    if (r->to_us != UINT64_MAX)
        return error_set(err, REPLOG_OUT_OF_RANGE,
                         "the backup does not show whether records were appended between %s and "
                         "that time. For its last state, omit --to-time, or give --to-seq %" PRIu64
                         " instead",
                         time_format(known_us).text, s->last.seq);
    return error_set(
        err, REPLOG_ABORTED,
        "the backup was cut off after seq %" PRIu64 " of %s, or is still being written: "
        "use a complete copy of the file, or restore what it has with --accept-cut-off",
        s->last.seq, time_format(s->last_us).text);
}

static replog_status check_archive(const struct restore *r, replog_error *err) {
    if (!r->needs_archive || r->without_archived) return REPLOG_OK;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     BACKUP_NEEDS_ARCHIVE ": add --without-archived, and start replogd with the "
                                          "option archive of the old cluster");
}

static replog_status copy(struct restorer *x, replog_error *err) {
    struct backup_item item;
    replog_status status;
    if (x->r->accepts_gaps) backup_reader_accept_gaps(x->reader, &x->r->gap);
    for (;;) {
        status = backup_next(x->reader, &item, err);
        if (status != REPLOG_OK) break;
        if (item.type == BACKUP_BLOCK && is_too_late(x->r, &item.header)) break;
        status = take_item(x, &item, err);
        if (status != REPLOG_OK) break;
    }
    if (!x->is_store_whole) x->r->gap.status = REPLOG_OK;
    bool has_ended = status == REPLOG_NOT_FOUND;
    if (has_ended) status = REPLOG_OK;
    if (status == REPLOG_OK && !x->wal)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "the backup is empty");
    if (status == REPLOG_OK) status = check_range(x, err);
    if (status == REPLOG_OK && has_ended) status = check_end(x, err);
    if (status == REPLOG_OK) status = check_archive(x->r, err);
    if (status == REPLOG_OK) status = flush_blocks(x, err);
    return status == REPLOG_OK ? end_store(x, err) : status;
}

/* Deletes the files of a restore that was interrupted or has failed. */
static void remove_remains(const struct restorer *x) {
    replog_error ignored;
    const struct disk *disk = x->r->disk;
    hidden_log_remove_files(disk, x->log_dir);
    const struct run_dir runs = run_dir_of(disk, x->store_dir);
    hidden_log_remove_files(disk, runs.path);
    hidden_log_remove_files(disk, x->store_dir);
    (void)disk->unlink(disk->ctx, x->marker, &ignored);
    (void)disk->sync_dir(disk->ctx, x->r->dir, &ignored);
}

static replog_status make_dirs(struct restorer *x, replog_error *err) {
    const struct disk *disk = x->r->disk;
    struct disk_file *file = NULL;
    replog_error ignored;
    (void)snprintf(x->marker, sizeof x->marker, "%s/" RESTORE_MARKER, x->r->dir);
    (void)snprintf(x->log_dir, sizeof x->log_dir, "%s/wal", x->r->dir);
    (void)snprintf(x->store_dir, sizeof x->store_dir, "%s/store", x->r->dir);
    replog_status status = disk->make_dir(disk->ctx, x->r->dir, err);
    if (status == REPLOG_OK) status = disk_sync_name(disk, x->r->dir, err);
    if (status == REPLOG_OK &&
        disk->open(disk->ctx, x->marker, DISK_READ, &file, &ignored) == REPLOG_OK) {
        disk->close(file);
        remove_remains(x);
    }
    if (status == REPLOG_OK) status = hidden_log_check_dir(disk, x->log_dir, "", err);
    /* A failed restore leaves its directories. */
    const struct run_dir runs = run_dir_of(disk, x->store_dir);
    if (status == REPLOG_OK) status = hidden_log_check_dir(disk, x->store_dir, RUNS_DIR, err);
    if (status == REPLOG_OK) status = hidden_log_check_dir(disk, runs.path, "", err);
    if (status == REPLOG_OK) status = disk->open(disk->ctx, x->marker, DISK_CREATE, &file, err);
    if (status != REPLOG_OK) return status;
    disk->close(file);
    return disk->sync_dir(disk->ctx, x->r->dir, err);
}

/* Makes the result valid. */
static replog_status finish(struct restorer *x, replog_error *err) {
    const struct restore *r = x->r;
    struct config config = {.n_members = 1,
                            .level = backup_reader_summary(x->reader)->level,
                            .members = {{.id = r->member_id, .incarnation = r->incarnation}}};
    replog_status status = hidden_log_reveal_adopted(x->wal, r->cluster_id, &config, err);
    if (status == REPLOG_OK) status = r->disk->unlink(r->disk->ctx, x->marker, err);
    return status == REPLOG_OK ? r->disk->sync_dir(r->disk->ctx, r->dir, err) : status;
}

static void close_store(struct restorer *x) {
    store_close(x->store);
    if (x->index) x->r->close_store(x->r->ctx, x->index);
    x->store = x->index = NULL;
}

replog_status restore_run(struct restore *r, replog_error *err) {
    struct restorer *x = calloc(1, sizeof *x);
    if (!x) return error_no_memory(err, "the restore");
    x->r = r;
    x->reader = backup_reader_new(r->read, r->user);
    replog_status status = x->reader ? make_dirs(x, err) : error_no_memory(err, "the restore");
    if (status == REPLOG_OK) {
        status = copy(x, err);
        close_store(x);
        const struct backup_summary *s = backup_reader_summary(x->reader);
        if (status == REPLOG_OK && x->is_store_whole && s->n_gaps && r->keep_gaps)
            status = r->keep_gaps(r->ctx, x->store_dir, s->gaps, s->n_gaps, err);
        if (status == REPLOG_OK) status = save_ages(x, err);
        if (status == REPLOG_OK) status = finish(x, err);
        wal_close(x->wal);
        if (status != REPLOG_OK) remove_remains(x);
    }
    backup_reader_free(x->reader);
    buffer_free(&x->blocks);
    free(x->ops);
    free(x);
    return status;
}
