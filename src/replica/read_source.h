/* read_source.h: the blocks of one log, for readers. A named log is in the store. The default log
 * is in the WAL, except for its carried part. The oldest blocks of each may be in the archive. Used
 * by one thread at a time. The functions wait for the disk, and report its damage to the replica.
 *
 * Readers, consumers and jobs get their blocks here, by the rule in state/entries/visibility.h.
 * Only returned dead letters are read elsewhere. */
#ifndef REPLICA_READ_SOURCE_H
#define REPLICA_READ_SOURCE_H

#include "kafka/batches/inflate.h"
#include "replica/cold/cold_cache.h"
#include "replica/replica.h"
#include "state/compaction/kept_slab.h"
#include "state/entries/visibility.h"

/* Set `replica`, the name in `log`, and optionally `waiter` and the `takes` flags, also that in
 * `visibility`. Leave the rest zero. */
struct read_source {
    struct replica *replica;
    struct log_state log;     /* its part in the store, at the last look */
    struct log_bounds bounds; /* at the last look */
    uint64_t stored_seq;      /* the store had applied this seq, or more, at the last look */
    struct wal_reader *wal;
    struct history_cursor stored;
    uint64_t stored_end_seq;    /* of the part of the default log that `stored` certainly sees */
    struct cold_waiter *waiter; /* is woken after is_pending. Its owner calls cold_cache_forget */
    struct cold_span *cold; /* has a piece from the archive: its remaining blocks, and its end */
    struct slice cold_blocks;
    uint64_t cold_end_seq;
    uint64_t cold_offset; /* of the first record in cold_blocks */
    bool takes_packed;    /* the caller gets packed blocks as they are stored */
    struct blob *unpacked;
    struct visibility visibility;
    bool takes_slabs; /* a slab of kept records is a block without bytes; see kept.entry */
    struct kept_source {
        struct store *store;
        struct store_scan *scan; /* NULL: it is closed */
        uint64_t end_offset;     /* at which the blocks continue. Earlier offsets may have gaps */
        struct kept_entry entry;
        struct kept_list records; /* of that entry */
        size_t n_returned;
        uint64_t seq; /* that the last returned record had; 0: it is unknown */
        struct buffer block;
        uint64_t read_bytes; /* of all slabs, as they are stored */
    } kept;
};

static inline bool read_source_is_named(const struct read_source *s) {
    return s->log.name[0] != '\0';
}

/* Returns true if a read from `seq` would miss records, as of the last look. */
static inline bool read_source_lacks(const struct read_source *s, uint64_t seq) {
    return s->log.id ? seq <= s->bounds.lost_seq : seq < s->bounds.first_seq;
}

/* Finds the log, and sets its bounds. The source stays with this log, even if another one gets its
 * name. NOT_FOUND: there is none, or a named one lacks the id. id 0: any. */
replog_status read_source_begin(struct read_source *s, uint64_t id, replog_error *err);
/* Finds a seq before which all blocks are older than since_us. It is bounds.first_seq if the first
 * block may be new enough. */
replog_status read_source_find_time(struct read_source *s, uint64_t since_us, uint64_t *seq,
                                    replog_error *err);
/* Finds a seq from which the next record of a named log has that offset, which may be its end.
 * Follows read_source_begin. Begin again after ABORTED, and when the waiter is woken after a *seq
 * of 0. Has the errors of read_source_next. OUT_OF_RANGE has the cause `truncated` below the log.
 * Above it, the error is only certain if the store has reached a read index. */
replog_status read_source_find_offset(struct read_source *s, uint64_t offset, uint64_t *seq,
                                      replog_error *err);
/* Does the same for the very seq of a record in the blocks, also of a deleted one. */
replog_status read_source_find_record(struct read_source *s, uint64_t offset, uint64_t *seq,
                                      replog_error *err);
/* Raises *seq to the block, or the piece in the archive, that has the last deleted record. */
replog_status read_source_near_start(struct read_source *s, uint64_t *seq, replog_error *err);
/* Finds the start of a named log in this member's store. id 0: any. Needs no source. Has the cause
 * CAUSE_START_UNKNOWN while a piece is on its way from the archive. */
replog_status read_source_find_start(struct replica *r, const char *name, uint64_t id,
                                     struct log_start *start, replog_error *err);

/* Returns the seq up to which this member can read the log now. Does not wait for the disk. */
uint64_t read_source_last_seq(const struct read_source *s);

struct source_block {
    struct block_header header;
    const uint8_t
        *bytes;        /* valid until the next call. NULL: it belongs to another log, or is a gap */
    uint64_t last_seq; /* its end */
    bool is_end;       /* no more for now, also at the stable place. A named log is closed then */
    bool is_aborted;   /* the gap is an aborted block, with its header and its offset */
    bool is_pending;   /* the block is on its way from the archive: call again later */
    uint64_t offset;   /* of its first record, in a named log */
    enum kafka_flaw flaw; /* of its batch, after read_source_unpack */
};
/* Returns the next block from `seq` on, which is the end of the last one plus 1. Reads the WAL only
 * up to readable_seq. If a gap ends below `seq`, there is nothing to pass. Errors:
 *   NOT_FOUND     the log was deleted
 *   OUT_OF_RANGE  `seq` was dropped; `bounds` is set
 *   UNAVAILABLE   also if the archive cannot be read
 *   DATA_LOSS     also if the block is missing there, is damaged, or cannot be decoded
 *   ABORTED       call it again */
replog_status read_source_next(struct read_source *s, uint64_t seq, uint64_t readable_seq,
                               struct source_block *block, replog_error *err);
/* Returns the seq after the records of that block which lie before the start offset; 0: none does.
 * The source returns such records, because a hold from before their deletion may need them. */
static inline uint64_t read_source_shown_seq(const struct read_source *s,
                                             const struct source_block *b) {
    uint64_t offset = s->log.topic[TOPIC_START_OFFSET];
    if (!b->bytes || b->offset >= offset) return 0;
    return b->header.first_seq + min_u64(offset - b->offset, block_data_count(&b->header));
}
/* Makes the records of that block readable, if it is packed. */
replog_status read_source_unpack(struct read_source *s, struct source_block *block,
                                 replog_error *err);

/* ---- The kept records of a compacted log (compaction.h), which precede its blocks */

/* Returns true if a record at that offset can only be a kept one, as of the last look. */
static inline bool read_source_is_kept(const struct read_source *s, uint64_t offset) {
    return topic_has_kept(s->log.topic) && offset < s->log.dropped.records;
}
/* Finds the offset at which a position before the first block continues, as kept_search does. */
replog_status read_source_find_kept(struct read_source *s, uint64_t seq, uint64_t *offset,
                                    replog_error *err);
/* Begins to read at such an offset, in a snapshot of the store. ABORTED: look again. */
replog_status read_source_open_kept(struct read_source *s, uint64_t offset, replog_error *err);
/* Returns the next kept record as a block without a seq. The first ones may precede the offset.
 * After is_end, continue at kept.end_offset, which a later trim may have passed, too. */
replog_status read_source_next_kept(struct read_source *s, struct source_block *block,
                                    replog_error *err);
/* Makes read_source_next_kept return the records of the slab that it has just returned. */
replog_status read_source_open_slab(struct read_source *s, replog_error *err);

/* ---- The end */

/* Releases the snapshots of the store, which would keep deleted records on the disk, and the
 * piece from the archive. */
void read_source_pause(struct read_source *s);
/* Releases the segment of the WAL, too. The source can be used again afterwards. */
void read_source_close(struct read_source *s);

#endif
