#include "wal/offline/salvage.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "record/levels.h"
#include "wal/offline/hidden_log.h"
#include "wal/salvage_reader.h"
#include "wal/wal_impl.h"

enum { TERM = 1, PIECE_BYTES = 1 << 20 };

struct copy {
    struct wal_salvage *s;
    struct salvage_reader *source;
    struct wal *wal;       /* the new log */
    struct buffer blocks;  /* to be appended */
    struct wal_pos pos;    /* end of the last one */
    uint64_t checkpoint;   /* acked_below of the last copied block (see standalone.c) */
    uint64_t timestamp_us; /* of that block */
    bool has_named_block;  /* one with BLOCK_LOG was copied */
};

/* ---- Blocks */
static replog_status flush(struct copy *c, replog_error *err) {
    if (c->blocks.failed) return error_no_memory(err, "copying a log");
    if (!c->blocks.size_bytes) return REPLOG_OK;
    struct slice piece = {c->blocks.data, c->blocks.size_bytes};
    replog_status status = wal_append(c->wal, &piece, 1, NULL, err);
    buffer_clear(&c->blocks);
    return status;
}

/* Adds a block after the last one. Sets the fields of the header that depend on the log. */
static replog_status add_block(struct copy *c, struct block_header *header, const uint8_t *bytes,
                               replog_error *err) {
    uint8_t *copy = buffer_extend(&c->blocks, header->length);
    if (!copy) return error_no_memory(err, "a block of %" PRIu32 " bytes", header->length);
    memcpy(copy, bytes, header->length);
    header->first_seq = c->pos.seq + 1;
    header->prev_chain = c->pos.chain;
    header->term = TERM;
    header->session = header->session_seq = 0;
    header->acked_below = c->checkpoint;
    block_seal(copy, header);
    c->pos = (struct wal_pos){block_last_seq(header), TERM, header->hash};
    return c->blocks.size_bytes < PIECE_BYTES ? REPLOG_OK : flush(c, err);
}

/* Adds one block of control records for up to `n` lost seqs. */
static replog_status add_filler(struct copy *c, uint64_t n, replog_error *err) {
    struct block_builder b;
    struct block_header header = {.timestamp_us = c->timestamp_us};
    if (n > REPLOG_MAX_BATCH_RECORDS) n = REPLOG_MAX_BATCH_RECORDS;
    block_begin(&b);
    for (uint64_t i = 1; i < n; i++) block_add_control(&b, REPLOG_OP_TERM, (struct slice){0});
    block_add_control(&b, n > 1 ? REPLOG_OP_COMMIT : REPLOG_OP_TERM, (struct slice){0});
    struct blob *blob = block_finish(&b, &header.n_records, &header.flags);
    if (!blob) return error_no_memory(err, "a block");
    header.length = (uint32_t)blob->size_bytes;
    replog_status status = add_block(c, &header, blob->data, err);
    blob_unref(blob);
    return status;
}

/* Adds the seqs between the last block and `to` (included) to the list of lost records, and fills
 * them with control records. */
static replog_status add_lost(struct copy *c, uint64_t to, replog_error *err) {
    struct wal_salvage *s = c->s;
    if (c->pos.seq >= to) return REPLOG_OK;
    if (!ARRAY_GROW(s->lost, s->n_lost, s->lost_capacity))
        return error_no_memory(err, "the list of lost records");
    s->lost[s->n_lost++] = (struct seq_range){c->pos.seq + 1, to};
    replog_status status = REPLOG_OK;
    while (c->pos.seq < to && !status) status = add_filler(c, to - c->pos.seq, err);
    return status;
}

static replog_status copy_blocks(struct copy *c, replog_error *err) {
    for (;;) {
        struct block_header h;
        const uint8_t *bytes;
        replog_status status = salvage_reader_next(c->source, &h, &bytes, err);
        if (status == REPLOG_NOT_FOUND) break;
        if (!status) status = add_lost(c, h.first_seq - 1, err);
        if (status) return status;
        if (salvage_reader_is_standalone(c->source)) c->checkpoint = h.acked_below;
        c->timestamp_us = h.timestamp_us;
        c->has_named_block |= (h.flags & BLOCK_LOG) != 0;
        status = add_block(c, &h, bytes, err);
        if (status) return status;
        c->s->n_records += h.n_records;
        if (c->s->on_progress) c->s->on_progress(c->pos.seq, c->s->user);
    }
    replog_status status = add_lost(c, salvage_reader_last_seq(c->source), err);
    return status ? status : flush(c, err);
}

/* ---- The new log */
/* Creates an empty log that begins after c->pos. */
static replog_status create_log(struct copy *c, replog_error *err) {
    struct wal_options options = {.disk = c->s->disk,
                                  .dir = c->s->new_dir,
                                  .new_incarnation = c->s->new_incarnation,
                                  .segment_bytes = c->s->segment_bytes,
                                  .create = true,
                                  .buffered = true};
    return hidden_log_create(&options, c->pos, &c->wal, err);
}

static replog_status write_log(struct copy *c, replog_error *err) {
    replog_status status = create_log(c, err);
    if (status == REPLOG_FAILED_PRECONDITION)
        return status; /* another process uses the directory */
    if (!status) status = copy_blocks(c, err);
    if (!status) status = hidden_log_reveal(c->wal, err);
    wal_close(c->wal);
    if (status) hidden_log_remove_files(c->s->disk, c->s->new_dir);
    return status;
}

/* ---- Interface */
/* Returns an error if a process uses the damaged log. A read-only file system permits no lock, but
 * no writing process either. */
static replog_status lock_source(const struct wal_salvage *s, struct disk_lock **lock,
                                 replog_error *err) {
    struct wal_path path;
    replog_error why;
    snprintf(path.text, sizeof path.text, "%s/LOCK", s->dir);
    replog_status status = s->disk->lock(s->disk->ctx, path.text, lock, &why);
    if (status == REPLOG_PERMISSION_DENIED)
        return error_set(err, status,
                         "%s: cannot check whether a process uses the log: run this as its owner, "
                         "or on a copy of your own",
                         why.text);
    return status == REPLOG_FAILED_PRECONDITION ? error_set(err, status, "%s", why.text)
                                                : REPLOG_OK;
}

/* Returns true if the cluster has used named logs. The manifest may be damaged. */
static bool has_named_logs(const struct copy *c) {
    struct manifest manifest;
    return c->has_named_block ||
           (manifest_load(c->s->disk, c->s->dir, &manifest, NULL) == REPLOG_OK &&
            manifest.level >= LEVEL_LOGS);
}

replog_status wal_salvage(struct wal_salvage *s, replog_error *err) {
    struct copy c = {.s = s};
    struct disk_lock *lock = NULL;
    replog_status status = hidden_log_check_dir(s->disk, s->new_dir, "", err);
    /* Locking creates a file, so this first checks that the directory has a log. The log is opened
     * again after locking, because it may have changed before. */
    if (!status) status = salvage_reader_open(s->disk, s->dir, &c.source, err);
    salvage_reader_close(c.source);
    c.source = NULL;
    if (!status) status = lock_source(s, &lock, err);
    if (!status) status = salvage_reader_open(s->disk, s->dir, &c.source, err);
    if (!status) {
        c.pos = salvage_reader_base(c.source);
        if (c.pos.seq) c.pos.term = TERM;
        s->first_seq = c.pos.seq + 1;
        status = write_log(&c, err);
        s->last_seq = c.pos.seq;
        s->checkpoint_seq = c.checkpoint;
        s->is_of_member = !salvage_reader_is_standalone(c.source);
        s->needs_store = s->first_seq > 1 && has_named_logs(&c);
        s->end_is_missing = salvage_reader_end_is_missing(c.source);
    }
    salvage_reader_close(c.source);
    if (lock) s->disk->unlock(lock);
    buffer_free(&c.blocks);
    return status;
}

void wal_salvage_free(struct wal_salvage *s) {
    free(s->lost);
    s->lost = NULL;
    s->n_lost = s->lost_capacity = 0;
}
