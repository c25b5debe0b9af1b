/* tail.h: the newest blocks of the log, in memory: all blocks that are not durable yet, and some
 * older blocks, so that followers that keep up are served without reading files. Small blocks are
 * copied into shared blobs, one after the other: the disk and all followers are then served from
 * the same bytes, many blocks at a time. Not thread-safe. */
#ifndef CORE_LOG_TAIL_H
#define CORE_LOG_TAIL_H

#include "wire/peers/peer.h"
#include "wal/wal.h"

struct tail_block {
    uint64_t first_seq, last_seq, term, hash;
    struct blob *blob; /* referenced */
    uint32_t offset, length;
};

struct tail {
    struct tail_block *ring;
    size_t head, n, capacity; /* capacity is a power of two */
    struct wal_pos base;      /* the position before the oldest block */
    uint64_t size_bytes;      /* total size of the blocks */
    struct blob *open;        /* tail_add_new copies small blocks into it */
    size_t open_used;
};

/* Makes an empty tail after position `end`. */
void tail_init(struct tail *t, struct wal_pos end);
void tail_free(struct tail *t);

/* Returns the end of the log. */
struct wal_pos tail_end(const struct tail *t);

/* Adds a block of this leader whose header is not written yet. Sets *bytes to its address in
 * memory. The caller must then call block_seal and tail_set_hash. Returns false, with nothing
 * changed, if out of memory. */
bool tail_add_new(struct tail *t, struct blob *block, uint64_t first_seq, uint64_t last_seq,
                  uint64_t term, uint8_t **bytes);
/* Sets the hash of the newest block. */
void tail_set_hash(struct tail *t, uint64_t hash);
/* Adds a complete block that is stored in `blob`, and adds a reference to the blob. Returns false
 * if out of memory. */
bool tail_add_ref(struct tail *t, const struct block_header *h, struct blob *blob, size_t offset);

/* Drops all blocks above keep_seq, which is the end of a block or the base. */
void tail_truncate(struct tail *t, uint64_t keep_seq);
/* Drops the oldest blocks until limit_bytes are left, but no block above durable_seq. */
void tail_evict(struct tail *t, uint64_t limit_bytes, uint64_t durable_seq);

/* Finds consecutive blocks in one blob, from the block that begins at `seq` up to upto_seq. The
 * slice has at most max_bytes, unless a single block is larger. Stores it in *out, with a
 * reference. Returns false if no block in memory begins at `seq`. */
bool tail_slice(const struct tail *t, uint64_t seq, uint64_t upto_seq, size_t max_bytes,
                struct blob_slice *out, uint64_t *last_seq);
/* Finds the position at `seq`. Returns false if it is neither the base nor the end of a block in
 * memory. */
bool tail_pos(const struct tail *t, uint64_t seq, struct wal_pos *pos);
/* Returns the bytes of the blocks above `seq` that are in memory. */
uint64_t tail_bytes_above(const struct tail *t, uint64_t seq);
/* Returns the seq of the default log's last PUT or DELETE in the blocks in memory; 0: they have no
 * such record. */
uint64_t tail_last_data_seq(const struct tail *t);
/* Returns true if tail_bytes_above(t, seq) is at least `bytes`. Faster, because it checks only a
 * few blocks. */
bool tail_has_bytes_above(const struct tail *t, uint64_t seq, uint64_t bytes);

#endif
