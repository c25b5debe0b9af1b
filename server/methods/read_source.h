/* read_source.h: the blocks of one log, for a Read. A named log is in the store. The default log is
 * in the WAL, except for its carried part. Used by one thread at a time. The functions wait for the
 * disk, and report damage to the replica. */
#ifndef SERVER_METHODS_READ_SOURCE_H
#define SERVER_METHODS_READ_SOURCE_H

#include "replica/replica.h"

/* Set `replica` and the name in `log`, and leave the rest zero. */
struct read_source {
    struct replica *replica;
    struct log_state log;     /* its part in the store, at the last look */
    struct log_bounds bounds; /* at the last look */
    uint64_t stored_seq;      /* the store had applied this seq, or more, at the last look */
    struct wal_reader *wal;
    struct history_cursor stored;
    uint64_t stored_end_seq; /* of the part of the default log that `stored` certainly sees */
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

struct source_block {
    struct block_header header;
    const uint8_t
        *bytes;        /* valid until the next call. NULL: it belongs to another log, or is a gap */
    uint64_t last_seq; /* its end */
    bool is_end;       /* the source has no more for now, and is closed if it is a named log */
};
/* Returns the next block from `seq` on, which is the end of the last one plus 1. Reads the WAL only
 * up to readable_seq. If a gap ends below `seq`, there is nothing to pass. Errors:
 *   NOT_FOUND     the log was deleted
 *   OUT_OF_RANGE  `seq` was dropped; `bounds` is set
 *   ABORTED       call it again */
replog_status read_source_next(struct read_source *s, uint64_t seq, uint64_t readable_seq,
                               struct source_block *block, replog_error *err);
/* Releases the snapshot of the store, which would keep deleted records on the disk. */
void read_source_pause(struct read_source *s);
/* Releases the segment of the WAL, too. The source can be used again afterwards. */
void read_source_close(struct read_source *s);

#endif
