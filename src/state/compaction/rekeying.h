/* rekeying.h: derives the keys of one stored block again.
 *
 * Version 0.7 has left invalid frames to each member's libzstd, so members may hold different keys
 * and values for such a block (KAFKA_AMBIGUOUS). A rekeying gives them the meaning that this
 * version finds: it deletes the keys that the block does not have, and writes the block's records
 * for all keys without a later record. It changes nothing in a store that is right. It cannot bring
 * back an older value that a misread key has replaced.
 *
 * For the thread that writes the store. That thread may apply blocks between two steps, and must
 * write the batch of a step before it applies the next block. */
#ifndef STATE_COMPACTION_REKEYING_H
#define STATE_COMPACTION_REKEYING_H

#include "state/entries/history.h"
#include "state/compaction/key_offsets.h"

/* Begins as zeros. */
struct rekeying {
    uint64_t log_id;
    struct block_header header;
    struct blob *plain;      /* its records; NULL: it cannot be decoded, and has no keys */
    struct key_offsets keys; /* of these, with their last seq there; 0: a later block has the key */
    struct buffer position;  /* the search for foreign keys continues at this key of the store */
    uint64_t next_seq;       /* of the search for later records; 0: it has not begun */
};

/* Begins with a block of `log`. NOT_FOUND: the keys of the log have no part of that block. Free *x
 * after any result. */
replog_status rekeying_begin(struct rekeying *x, struct store *store, const struct log_state *log,
                             const struct history_block *block, replog_error *err);
/* Reads about max_bytes, and adds changes to the batch. `log` is the present state. NOT_FOUND: the
 * work is complete with this batch. ABORTED: a trim has overtaken it. */
replog_status rekeying_step(struct rekeying *x, struct store *store, const struct log_state *log,
                            size_t max_bytes, struct store_batch *batch, replog_error *err);
/* Sets *x to zeros. */
void rekeying_free(struct rekeying *x);

#endif
