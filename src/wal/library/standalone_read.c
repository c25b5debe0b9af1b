#include <inttypes.h>

#include "base/error.h"
#include "wal/library/standalone_impl.h"

/* ---- The state of the log */

static replog_status read_checkpoint(struct replog_wal *wal, replog_error *err) {
    struct wal_pos tail = wal_tail(wal->log);
    if (wal_identity(wal->log).bootstrap != WAL_STANDALONE || tail.seq < wal_first_seq(wal->log))
        return REPLOG_OK;
    struct wal_reader *reader = NULL;
    struct block_header header;
    const uint8_t *bytes;
    replog_status status = wal_reader_open(wal->log, tail.seq, &reader, err);
    if (!status) status = wal_reader_next(reader, tail.seq, &header, &bytes, err);
    wal_reader_close(reader);
    if (status == REPLOG_NOT_FOUND || (!status && header.acked_below > tail.seq))
        status = error_set(err, REPLOG_DATA_LOSS,
                           "the last block of the log (seq %" PRIu64 ") was not written by a log "
                           "without a cluster",
                           tail.seq);
    if (status) return status;
    atomic_store(&wal->checkpoint_seq, header.acked_below);
    return REPLOG_OK;
}

enum { MAX_READS = 100 };

replog_status standalone_load_checkpoint(struct replog_wal *wal, replog_error *err) {
    replog_status status = read_checkpoint(wal, err);
    /* Another process may have truncated the log, including the block that was to be read. */
    for (int i = 0; i < MAX_READS && (status == REPLOG_ABORTED || status == REPLOG_OUT_OF_RANGE);
         i++)
        status = read_checkpoint(wal, err);
    return status;
}

/* Reads what another process has changed in a log that was opened read-only. */
static replog_status refresh(struct replog_wal *wal, replog_error *err) {
    if (wal->committer) return REPLOG_OK;
    replog_status status = wal_refresh(wal->log, err);
    return status ? status : standalone_load_checkpoint(wal, err);
}

/* ---- Reading */

struct walk {
    uint64_t next_seq, limit_seq; /* range of records to return */
    bool markers;
    replog_record_fn fn;
    void *user;
};

static replog_status walk_block(struct walk *walk, const struct block_header *header,
                                const uint8_t *bytes, replog_error *err) {
    struct block_walk at = {0};
    replog_record record;
    if (header->flags & BLOCK_PACKED) /* the library's users do not link the codecs */
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "seq %" PRIu64 " to %" PRIu64
                         " are a packed block of a cluster: read them "
                         "with a client, or with 'replog wal dump'",
                         header->first_seq, block_last_seq(header));
    while (block_next(bytes, header, &at, &record)) {
        if (record.seq < walk->next_seq) continue;
        if (!walk->markers && record.op != REPLOG_OP_PUT && record.op != REPLOG_OP_DELETE) continue;
        replog_status status = walk->fn(&record, walk->user);
        if (status)
            return error_set(err, status, "the callback ended the walk at seq %" PRIu64,
                             record.seq);
    }
    walk->next_seq = block_last_seq(header) + 1;
    return REPLOG_OK;
}

/* Walks over blocks up to the limit. Stops and sets *disturbed if the log is truncated during the
 * walk. */
static replog_status walk_blocks(struct replog_wal *wal, struct walk *walk, bool *disturbed,
                                 replog_error *err) {
    struct wal_reader *reader = NULL;
    replog_status status = wal_reader_open(wal->log, walk->next_seq, &reader, err);
    *disturbed = status == REPLOG_ABORTED;
    while (!status && walk->next_seq <= walk->limit_seq) {
        struct block_header header;
        const uint8_t *bytes;
        status = wal_reader_next(reader, walk->limit_seq, &header, &bytes, err);
        *disturbed = status == REPLOG_ABORTED;
        if (status == REPLOG_NOT_FOUND)
            status = error_set(err, REPLOG_DATA_LOSS,
                               "the log ends before seq %" PRIu64 ", which it contained",
                               walk->next_seq);
        if (!status) status = walk_block(walk, &header, bytes, err);
    }
    wal_reader_close(reader);
    return status;
}

static replog_status walk_log(struct replog_wal *wal, struct walk *walk, replog_error *err) {
    walk->limit_seq = wal_tail(wal->log).seq;
    /* The loop repeats only if another truncation dropped blocks during the walk. Once the next
     * record is dropped, the reader cannot be opened, which ends the loop. */
    for (;;) {
        /* A store does not know the seqs of control records after its last record. */
        if (!walk->markers) walk->next_seq = log_bounds_skip(wal_bounds(wal->log), walk->next_seq);
        bool disturbed;
        replog_status status = walk_blocks(wal, walk, &disturbed, err);
        if (status == REPLOG_OUT_OF_RANGE && !walk->markers)
            disturbed = log_bounds_skip(wal_bounds(wal->log), walk->next_seq) != walk->next_seq;
        if (!disturbed) return status;
    }
}

replog_status replog_wal_replay(replog_wal *wal, uint64_t after, replog_record_fn fn, void *user,
                                replog_error *err) {
    replog_status status = standalone_check_process(wal, err);
    if (!status) status = refresh(wal, err);
    if (status) return status;
    if (after == UINT64_MAX)
        return error_set(err, REPLOG_OUT_OF_RANGE, "no record can follow seq %" PRIu64, after);
    struct walk walk = {.next_seq = after + 1, .fn = fn, .user = user};
    return walk_log(wal, &walk, err);
}

replog_status replog_wal_iterate(replog_wal *wal, uint64_t from, replog_record_fn fn, void *user,
                                 replog_error *err) {
    replog_status status = standalone_check_process(wal, err);
    if (!status) status = refresh(wal, err);
    if (status) return status;
    struct walk walk = {.next_seq = from, .markers = true, .fn = fn, .user = user};
    if (!from) walk.next_seq = wal_first_seq(wal->log);
    return walk_log(wal, &walk, err);
}

void replog_wal_stat(replog_wal *wal, replog_wal_info *info) {
    *info = (replog_wal_info){0};
    if (standalone_check_process(wal, NULL)) return;
    refresh(wal, NULL);
    struct wal_pos tail = wal_tail(wal->log);
    *info = (replog_wal_info){
        .first_seq = wal_first_seq(wal->log),
        .last_seq = tail.seq,
        .durable_seq = wal_durable(wal->log).seq,
        .checkpoint_seq = atomic_load(&wal->checkpoint_seq),
        .chain = tail.chain,
        .size_bytes = wal_size_bytes(wal->log),
        .torn_bytes = wal_torn_bytes(wal->log),
        .segments = wal_n_segments(wal->log),
    };
}
