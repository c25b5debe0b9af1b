/* lookahead.h: the keys of the blocks that follow a trim, for compacted logs without a view.
 *
 * A trim keeps no record that such a block replaces. That only saves work, because a pass would
 * remove the record later. So a log's table ends where its share of the memory ends, or at a block
 * that cannot be read. It lasts from trim to trim, so that each block is read once.
 *
 * The leader's core owns the tables, and lends them to the worker for a round. */
#ifndef STATE_COMPACTION_LOOKAHEAD_H
#define STATE_COMPACTION_LOOKAHEAD_H

#include "state/compaction/newest_keys.h"
#include "state/entries/history.h"

/* Begins as zeros. */
struct lookaheads {
    struct lookahead *first;
    size_t n;
    uint64_t size_bytes, max_bytes; /* of all tables. One of them exists twice while it grows */
    uint64_t now_ms;
};

/* Begins a round. Frees the tables that are idle, or far above their share of max_bytes. */
void lookaheads_begin(struct lookaheads *all, uint64_t max_bytes, uint64_t now_ms);
void lookaheads_free(struct lookaheads *all);

/* Continues the table of a log, and returns it. Reads until `limit` is reached: its `stored_bytes`,
 * or its `plain_bytes` after decompression. Subtracts from both. Waits for the disk. */
struct lookahead_limit {
    uint64_t stored_bytes, plain_bytes;
};
const struct newest_keys *lookahead_advance(struct lookaheads *all, struct store *store,
                                            const struct log_state *log, uint64_t cleanable_seq,
                                            struct lookahead_limit *limit);

#endif
