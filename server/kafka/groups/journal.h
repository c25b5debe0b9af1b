/* journal.h: the changes of the coordinator's tables that are not committed yet, as records for
 * GROUP_LOG. They are appended in their order. Not thread-safe. */
#ifndef SERVER_KAFKA_GROUPS_JOURNAL_H
#define SERVER_KAFKA_GROUPS_JOURNAL_H

#include "record/block.h"

/* Begins as zeros. The owner frees `queue`. */
struct journal {
    struct buffer queue;      /* `failed`: a change is missing, so the tables must be dropped */
    uint64_t committed_bytes; /* of all records that have left the queue */
    size_t record_at;         /* of the record that is being written */
    uint64_t ends_bytes;      /* the journal_mark after the last end of a transaction */
    bool lacks_space; /* set by the owner. Shortens the queue, which may need the disks' reserve */
};

/* Write one record with the next three functions, in this order. The first two return the buffer to
 * which the caller appends. An empty value deletes the key. journal_end returns journal_mark. */
struct buffer *journal_key(struct journal *j);
struct buffer *journal_value(struct journal *j);
uint64_t journal_end(struct journal *j);

/* Makes the records up to journal_close_part one part of a block, which begins or ends a
 * transaction. The part needs at least one record, and has at most 2 MiB. Returns `at` for
 * journal_close_part. */
size_t journal_open_part(struct journal *j, enum part_kind kind, uint64_t txn);
void journal_close_part(struct journal *j, size_t at);

/* Returns the value of committed_bytes from which all present records are committed. */
static inline uint64_t journal_mark(const struct journal *j) {
    return j->committed_bytes + j->queue.size_bytes;
}
/* Returns true if the queue is full, so that changes have to wait. */
bool journal_is_behind(const struct journal *j);
/* Builds a block from the first records, like block_finish, and sets their size in the queue. */
struct blob *journal_fill(const struct journal *j, size_t *size_bytes, uint32_t *n_records,
                          uint16_t *flags);
/* Removes the records of journal_fill after their commit. */
void journal_committed(struct journal *j, size_t size_bytes);

#endif
