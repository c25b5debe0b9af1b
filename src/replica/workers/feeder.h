/* feeder.h: reads blocks for a follower from the files of the log. Its reader stays open between
 * calls, because a follower that catches up continues where it was.
 *
 * Used by one thread at a time. */
#ifndef REPLICA_WORKERS_FEEDER_H
#define REPLICA_WORKERS_FEEDER_H

#include "core/core.h"

/* A zero-initialised feeder is closed. */
struct feeder {
    struct wal_reader *reader;
    uint64_t next_seq;
    /* a block that did not fit into the last result; valid until the reader is used again */
    bool has_block;
    struct block_header header;
    const uint8_t *bytes;
};

/* Reads whole blocks from `seq`, which must be the first seq of a block, up to limit_seq. Returns
 * about `bytes` of them, but at least one block. After an error, *out is unchanged and the feeder
 * is closed. Returns NOT_FOUND if there are no such blocks yet. */
replog_status feeder_read(struct feeder *f, struct wal *wal, uint64_t seq, uint64_t limit_seq,
                          uint64_t bytes, struct blob_slice *out, replog_error *err);
void feeder_close(struct feeder *f);

#endif
