/* store_batch.h: the next atomic write of the applier. Keys and values are copied into `bytes`.
 * That buffer may move while it grows, so operations have offsets until the batch is written. A
 * zero-initialised batch is empty. Not thread-safe. */
#ifndef STATE_ENTRIES_STORE_BATCH_H
#define STATE_ENTRIES_STORE_BATCH_H

#include "store/store.h"

enum { STORE_BATCH_TAILS = 16, STORE_TAIL_BYTES = 32 << 10 };

/* If out of memory, `bytes.failed` is set, and the batch cannot be written. */
struct store_batch {
    struct buffer bytes;
    struct store_draft {
        enum store_op_type type;
        uint64_t seq;
        size_t key_at, value_at; /* the value ends where the next key begins */
    } * drafts;
    struct store_op *ops;
    size_t n, drafts_capacity, ops_capacity;
    struct store_tail {
        size_t index; /* of its operation */
        struct slice bytes;
        struct blob *memory;
    } tails[STORE_BATCH_TAILS];
    size_t n_tails, tail_bytes;
};

/* Begins an operation. Returns the buffer to which the caller appends its key. */
struct buffer *store_batch_key(struct store_batch *b, enum store_op_type type, uint64_t seq);
/* Ends the key. Returns the buffer to which the caller appends the value. An operation without a
 * value needs no call. */
struct buffer *store_batch_value(struct store_batch *b);
/* Ends the value of a block's entry with these bytes. If they are large and lie in `memory`, which
 * may be NULL, the batch takes a reference instead of a copy. */
void store_batch_end_with(struct store_batch *b, struct slice bytes, struct blob *memory);
/* Adds a whole operation. */
void store_batch_add(struct store_batch *b, enum store_op_type type, uint64_t seq, struct slice key,
                     struct slice value);
/* Removes the last operation, which must not be that of a block. */
void store_batch_undo(struct store_batch *b);

/* Fills `ops` from the drafts. The operations are valid until the batch changes. */
replog_status store_batch_finish(struct store_batch *b, replog_error *err);
/* Writes the batch with the applied seq. Does not empty the batch. */
replog_status store_batch_write(struct store_batch *b, struct store *store, uint64_t applied_seq,
                                replog_error *err);
/* Empties the batch, and keeps its memory. */
void store_batch_clear(struct store_batch *b);
void store_batch_free(struct store_batch *b);

#endif
