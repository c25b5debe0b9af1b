/* producer.h: the state of an idempotent producer in one log. The producer numbers its records, and
 * may send each of its last batches again. Every batch replaces the whole state.
 *
 *   slot (4), id (8), log_id (8), used_us (8), epoch (2), next_sequence (31 bits),
 *   ends_with_txn (1 bit)
 *   for each batch, the newest first: first offset (8), number of records (2; 0: no batch)
 *
 * The highest ten bits of log_id have two further bits of each number of records, for BLOCK_LARGE.
 * All integers are little-endian. */
#ifndef RECORD_PRODUCER_H
#define RECORD_PRODUCER_H

#include "base/bytes.h"

enum {
    PRODUCER_BATCHES = 5, /* Kafka's clients have at most this many in flight */
    PRODUCER_SLOTS = 1 << 18,
    PRODUCER_BYTES = 34 + 10 * PRODUCER_BATCHES
};

struct producer {
    uint64_t id, log_id;
    uint64_t used_us; /* the timestamp of its newest batch */
    uint64_t offsets[PRODUCER_BATCHES];
    uint32_t slot; /* its place in the store, which the leader chooses */
    uint32_t next_sequence;
    uint32_t counts[PRODUCER_BATCHES];
    uint16_t epoch;
    bool ends_with_txn; /* its epoch ends with the transaction of its newest batch (KIP-890) */
};

/* Identifies a batch of a producer. Sequences have 31 bits, and wrap around. */
struct producer_batch {
    uint64_t producer_id;
    uint32_t first_sequence;
    uint16_t epoch;
    uint32_t n_records;
};

/* Returns true if `sequence` is later than `other`. */
bool producer_is_after(uint32_t sequence, uint32_t other);

enum producer_verdict {
    PRODUCER_NEXT,   /* the batch continues the sequence */
    PRODUCER_REPEAT, /* it is in the log */
    PRODUCER_AHEAD,  /* batches before it are missing */
    PRODUCER_BEHIND, /* it is old, and none of the last batches */
    PRODUCER_FENCED  /* its epoch is over */
};
/* Decides about a batch. Sets *offset to the first one of a repeated batch. */
enum producer_verdict producer_check(const struct producer *p, const struct producer_batch *batch,
                                     uint64_t *offset);
/* Adds a batch that enters the log at `offset`. */
void producer_advance(struct producer *p, const struct producer_batch *batch, uint64_t offset);

void producer_encode(const struct producer *p, uint8_t out[PRODUCER_BYTES]);
struct producer producer_decode(const uint8_t bytes[PRODUCER_BYTES]);
static inline uint32_t producer_slot(const uint8_t bytes[PRODUCER_BYTES]) {
    return get_u32(bytes);
}

#endif
