/* The log library, replog/wal.h, on top of wal.h. Calls that write go through the group commit of
 * committer.h.
 *
 * Records of a log without a cluster have term 1. Their blocks belong to no session, so the field
 * acked_below of the block header is free. Here it holds the first seq that the last checkpoint up
 * to and including this block does not cover, 0: none. To find the last checkpoint, opening a log
 * therefore reads only the last block. If truncation has dropped all blocks, no checkpoint is known
 * after a restart. None is needed, because the records that it covered are gone. */
#include "wal/library/standalone_impl.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "record/control_record.h"
#include "disk/disk_posix.h"
#include "wal/wal.h"

enum { STANDALONE_TERM = 1, DEFAULT_TIMEOUT_MS = 10000 };

/* ---- Processes */
replog_status standalone_check_process(const struct replog_wal *wal, replog_error *err) {
    if (wal->generation == thread_generation()) return REPLOG_OK;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "this log was opened by process %d: open it again in this process",
                     (int)wal->pid);
}

/* Closes a handle in a child of the process that opened the log. Frees nothing, because another
 * thread may have been changing the log at the moment of the fork(). Keeps the handle in a list, so
 * that leak checkers find it. */
static replog_status close_inherited(struct replog_wal *wal) {
    static struct replog_wal *_Atomic inherited;
    wal->next = atomic_exchange(&inherited, wal);
    return REPLOG_OK;
}

/* ---- Opening and closing */
static void free_handle(struct replog_wal *wal) {
    committer_free(wal->committer);
    wal_close(wal->log);
    reserve_destroy(&wal->reserve);
    disk_posix_unbind(wal->own_disk);
    free(wal);
}

replog_status wal_open_standalone(const struct disk *disk, const char *dir,
                                  const replog_wal_options *options, replog_wal **wal,
                                  replog_error *err) {
    static const replog_wal_options defaults = {.sync = REPLOG_SYNC_ALWAYS};
    if (!options) options = &defaults;
    if (!dir || !*dir)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the path of the log's directory is missing");
    if ((int)options->sync < REPLOG_SYNC_ALWAYS || options->sync > REPLOG_SYNC_NONE)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "unknown sync mode %d", (int)options->sync);
    struct replog_wal *made = calloc(1, sizeof *made);
    if (!made) return error_no_memory(err, "a log");
    made->pid = getpid();
    made->generation = thread_generation();
    made->sync = options->sync;
    made->relaxed_batches = options->relaxed_batches;
    reserve_init(&made->reserve, disk, dir, RESERVE_LOG_BYTES);
    struct wal_options log_options = {
        .disk = disk,
        .dir = dir,
        .new_incarnation = random_u64() | 1,
        .segment_bytes = options->segment_bytes,
        .create = !options->must_exist && !options->read_only,
        .read_only = options->read_only,
        .buffered = options->sync != REPLOG_SYNC_ALWAYS,
    };
    replog_status status = wal_open(&log_options, &made->log, err);
    if (status == REPLOG_RESOURCE_EXHAUSTED && !options->read_only && reserve_use(&made->reserve))
        status = wal_open(&log_options, &made->log, err);
    if (!status) status = standalone_load_checkpoint(made, err);
    made->sealed.checkpoint_seq = atomic_load(&made->checkpoint_seq);
    if (!status && !options->read_only) {
        struct committer_options commit = {.wal = made->log,
                                           .sync = options->sync,
                                           .batch_bytes = options->batch_bytes,
                                           .batch_ms = options->batch_ms};
        reserve_restore(&made->reserve, NULL); /* if this fails, the next append tries again */
        status = committer_new(&commit, &made->committer, err);
    }
    if (status)
        free_handle(made);
    else
        *wal = made;
    return status;
}

replog_status replog_wal_open(const char *dir, const replog_wal_options *options, replog_wal **wal,
                              replog_error *err) {
    const struct disk *disk = disk_posix_bind(dir ? dir : "");
    if (!disk) return error_no_memory(err, "a log");
    replog_status status = wal_open_standalone(disk, dir, options, wal, err);
    if (status)
        disk_posix_unbind(disk);
    else
        (*wal)->own_disk = disk;
    return status;
}

replog_status replog_wal_close(replog_wal *wal, replog_error *err) {
    if (!wal) return REPLOG_OK;
    if (standalone_check_process(wal, NULL)) return close_inherited(wal);
    replog_status status = wal->committer ? committer_stop(wal->committer, err) : REPLOG_OK;
    free_handle(wal);
    return status;
}

/* ---- Writing */
static replog_status check_writable(const struct replog_wal *wal, replog_error *err) {
    replog_status status = standalone_check_process(wal, err);
    if (status || wal->committer) return status;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "the log was opened read-only: open it without read_only to write");
}

static replog_status add_record(struct block_builder *b, const replog_write *record,
                                replog_error *err) {
    if (!record || (!record->key && record->key_bytes) || (!record->value && record->value_bytes))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "the record, its key or its value is NULL");
    struct slice key = {record->key, record->key_bytes};
    struct slice value = {record->value, record->value_bytes};
    return block_add(b, record->op, key, value, err);
}

/* A block that is being appended. */
struct draft {
    struct replog_wal *wal;
    struct blob *blob;
    struct block_header header;
    bool is_checkpoint;
    uint64_t covered_seq; /* of a checkpoint. UINT64_MAX: everything before it */
};

/* Returns the checkpoint that the draft's block will contain. */
static uint64_t seal_checkpoint(struct draft *d, uint64_t seq) {
    struct replog_wal *wal = d->wal;
    if (wal->sealed.at >= seq) { /* that CHECKPOINT was dropped */
        uint64_t previous = wal->sealed.previous;
        wal->sealed.checkpoint_seq = previous < seq ? previous : seq;
        wal->sealed.at = 0;
    }
    if (!d->is_checkpoint) return wal->sealed.checkpoint_seq;
    uint64_t covered_seq = d->covered_seq < seq ? d->covered_seq : seq - 1;
    if (wal->sealed.checkpoint_seq > covered_seq + 1) covered_seq = wal->sealed.checkpoint_seq - 1;
    wal->sealed.previous = wal->sealed.checkpoint_seq;
    wal->sealed.checkpoint_seq = covered_seq + 1;
    wal->sealed.at = seq;
    struct checkpoint_record record = {.safe_seq = covered_seq};
    checkpoint_encode(&record, d->blob->data + BLOCK_HEADER_BYTES + BLOCK_RECORD_HEADER_BYTES);
    return covered_seq + 1;
}

static struct wal_pos seal(void *user, const struct wal_pos *tail) {
    struct draft *d = user;
    struct block_header *h = &d->header;
    h->first_seq = tail->seq + 1;
    h->prev_chain = tail->chain;
    h->acked_below = seal_checkpoint(d, h->first_seq);
    block_seal(d->blob->data, h);
    return (struct wal_pos){block_last_seq(h), h->term, h->hash};
}

/* Appends the block of a builder, and frees the builder. */
static replog_status append_block(struct draft *d, struct block_builder *b, bool is_durable,
                                  replog_error *err) {
    d->header = (struct block_header){.term = STANDALONE_TERM, .timestamp_us = clock_wall_us()};
    d->blob = block_finish(b, &d->header.n_records, &d->header.flags);
    if (!d->blob) return error_no_memory(err, "a block");
    d->header.length = (uint32_t)d->blob->size_bytes;
    struct commit_append append = {.block = {d->blob->data, d->blob->size_bytes},
                                   .seal = seal,
                                   .user = d,
                                   .is_durable = is_durable};
    replog_status status = committer_append(d->wal->committer, &append, err);
    blob_unref(d->blob);
    return status;
}

/* Returns an error if the log may not grow. */
static replog_status check_space(replog_wal *wal, replog_error *err) {
    replog_error why;
    if (!atomic_load(&wal->reserve.is_used) || !reserve_restore(&wal->reserve, &why))
        return REPLOG_OK;
    return error_set(err, why.status,
                     "%s: write a checkpoint and truncate the log, or free some disk space",
                     why.text);
}

replog_status replog_wal_append(replog_wal *wal, const replog_write *record, uint64_t *seq,
                                replog_error *err) {
    replog_status status = check_writable(wal, err);
    if (!status) status = check_space(wal, err);
    if (status) return status;
    struct block_builder b;
    struct draft draft = {.wal = wal};
    block_begin(&b);
    status = add_record(&b, record, err);
    if (status) {
        block_builder_free(&b);
        return status;
    }
    status = append_block(&draft, &b, false, err);
    if (!status && seq) *seq = draft.header.first_seq;
    return status;
}

replog_status replog_wal_append_batch(replog_wal *wal, const replog_write *records, size_t count,
                                      uint64_t *first_seq, uint64_t *last_seq, replog_error *err) {
    replog_status status = check_writable(wal, err);
    if (!status) status = check_space(wal, err);
    if (status) return status;
    if (!records || !count)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "a batch needs at least one record");
    struct block_builder b;
    struct draft draft = {.wal = wal};
    block_begin(&b);
    for (size_t i = 0; i < count && !status; i++) status = add_record(&b, &records[i], err);
    if (status) {
        block_builder_free(&b);
        return status;
    }
    block_add_control(&b, REPLOG_OP_COMMIT, (struct slice){0});
    status = append_block(&draft, &b, !wal->relaxed_batches, err);
    if (status) return status;
    if (first_seq) *first_seq = draft.header.first_seq;
    if (last_seq) *last_seq = block_last_seq(&draft.header);
    return REPLOG_OK;
}

static replog_status append_checkpoint(replog_wal *wal, uint64_t covered_seq, uint64_t *seq,
                                       replog_error *err) {
    static const uint8_t room[16]; /* placeholder: the value is set when the block is sealed */
    struct block_builder b;
    struct draft draft = {.wal = wal, .is_checkpoint = true, .covered_seq = covered_seq};
    block_begin(&b);
    block_add_control(&b, REPLOG_OP_CHECKPOINT, (struct slice){room, sizeof room});
    replog_status status = append_block(&draft, &b, true, err);
    if (status) return status;
    uint64_t before = atomic_load(&wal->checkpoint_seq);
    while (before < draft.header.acked_below &&
           !atomic_compare_exchange_weak(&wal->checkpoint_seq, &before, draft.header.acked_below))
        continue;
    if (seq) *seq = draft.header.first_seq;
    return REPLOG_OK;
}

static replog_status write_checkpoint(replog_wal *wal, uint64_t covered_seq, uint64_t *seq,
                                      replog_error *err) {
    replog_status status = append_checkpoint(wal, covered_seq, seq, err);
    if (status == REPLOG_RESOURCE_EXHAUSTED && reserve_use(&wal->reserve))
        status = append_checkpoint(wal, covered_seq, seq, err);
    return status;
}

replog_status replog_wal_checkpoint(replog_wal *wal, uint64_t *seq, replog_error *err) {
    replog_status status = check_writable(wal, err);
    return status ? status : write_checkpoint(wal, UINT64_MAX, seq, err);
}

replog_status replog_wal_checkpoint_at(replog_wal *wal, uint64_t covered_seq, uint64_t *seq,
                                       replog_error *err) {
    replog_status status = check_writable(wal, err);
    if (status) return status;
    uint64_t last_seq = wal_tail(wal->log).seq;
    if (covered_seq > last_seq)
        return error_set(err, REPLOG_OUT_OF_RANGE,
                         "a checkpoint cannot cover seq %" PRIu64 ": the last seq is %" PRIu64,
                         covered_seq, last_seq);
    return write_checkpoint(wal, covered_seq, seq, err);
}

/* Sets *found if the record at seq is a CHECKPOINT, or a control record that a salvage has written
 * in place of a lost one. Returns RESOURCE_EXHAUSTED if out of memory. */
static replog_status find_checkpoint(const struct replog_wal *wal, uint64_t seq, bool *found,
                                     replog_error *err) {
    struct wal_reader *reader = NULL;
    struct block_header header = {0};
    const uint8_t *bytes;
    replog_error why;
    replog_status status = wal_reader_open(wal->log, seq, &reader, &why);
    if (!status) status = wal_reader_next(reader, UINT64_MAX, &header, &bytes, &why);
    wal_reader_close(reader);
    *found = !status && (header.flags & BLOCK_CONTROL);
    if (status != REPLOG_RESOURCE_EXHAUSTED) return REPLOG_OK;
    return error_set(err, status, "%s", why.text);
}

/* Returns an error if `upto` may not be dropped. */
static replog_status check_truncation(const struct replog_wal *wal, uint64_t upto, bool force,
                                      replog_error *err) {
    uint64_t last_seq = wal_tail(wal->log).seq, checkpoint = atomic_load(&wal->checkpoint_seq);
    if (upto > last_seq)
        return error_set(err, REPLOG_OUT_OF_RANGE,
                         "cannot truncate up to seq %" PRIu64 ": the last seq is %" PRIu64, upto,
                         last_seq);
    bool is_covered = force || upto < checkpoint;
    replog_status status = REPLOG_OK;
    if (!is_covered && upto == checkpoint) status = find_checkpoint(wal, upto, &is_covered, err);
    if (status || is_covered) return status;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "cannot truncate up to seq %" PRIu64 ": the store is durable only before the "
                     "last checkpoint (%" PRIu64 "): make it durable and write a checkpoint first, "
                     "or force it",
                     upto, checkpoint);
}

struct truncation {
    replog_wal *wal;
    uint64_t upto;
    bool force;
};

/* Runs as the writing thread. Syncs first for two reasons. Only durable blocks can be dropped,
 * because the manifest refers to the last one. Appends that wait for the sync of REPLOG_SYNC_BATCH
 * must not also wait for the deletion of files. */
static replog_status truncate_log(void *user, replog_error *err) {
    const struct truncation *t = user;
    struct wal *log = t->wal->log;
    replog_status status = check_truncation(t->wal, t->upto, t->force, err);
    bool is_dropped = t->upto > wal_durable(log).seq;
    if (!status && (is_dropped || t->wal->sync == REPLOG_SYNC_BATCH)) status = wal_sync(log, err);
    if (!status) status = wal_trim_head(log, t->upto, NULL, err);
    if (status || !atomic_load(&t->wal->reserve.is_used)) return status;
    wal_drop_spares(log); /* the disk is full, and others may need the space */
    reserve_restore(&t->wal->reserve, NULL);
    return REPLOG_OK;
}

replog_status replog_wal_truncate(replog_wal *wal, uint64_t upto, bool force, uint64_t *first_seq,
                                  replog_error *err) {
    replog_status status = check_writable(wal, err);
    struct truncation truncation = {wal, upto, force};
    /* A truncation that has failed may have moved the first seq. Its repetition must fail, too. */
    if (!status) status = wal_check_writable(wal->log, err);
    if (!status && upto >= wal_first_seq(wal->log))
        status = committer_run(wal->committer, truncate_log, &truncation, err);
    if (status == REPLOG_RESOURCE_EXHAUSTED && reserve_use(&wal->reserve))
        status = committer_run(wal->committer, truncate_log, &truncation, err);
    if (!status && first_seq) *first_seq = wal_first_seq(wal->log);
    return status;
}

replog_status replog_wal_sync(replog_wal *wal, replog_error *err) {
    replog_status status = check_writable(wal, err);
    if (status) return status;
    return committer_sync(wal->committer, wal_tail(wal->log).seq, UINT64_MAX, err);
}

replog_status replog_wal_wait_durable(replog_wal *wal, uint64_t seq, uint32_t timeout_ms,
                                      replog_error *err) {
    replog_status status = check_writable(wal, err);
    if (status) return status;
    uint64_t last_seq = wal_tail(wal->log).seq;
    if (seq > last_seq)
        return error_set(err, REPLOG_OUT_OF_RANGE,
                         "cannot wait for seq %" PRIu64 ": the last seq is %" PRIu64, seq,
                         last_seq);
    uint64_t deadline_ms = clock_mono_ms() + (timeout_ms ? timeout_ms : DEFAULT_TIMEOUT_MS);
    return committer_sync(wal->committer, seq, deadline_ms, err);
}
