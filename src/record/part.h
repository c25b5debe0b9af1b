/* part.h: one row of the table in a block with BLOCK_PARTS. A part has successive records of the
 * block, which belong to one named log.
 *
 *   number of records (4), their size (4), their block flags (1), enum part_kind (1)
 *   if it sets or ends a timer: time_us (8)
 *   if it ends one: timer_seq (8), timer_bytes (4)
 *   if it cancels one: floor_us (8)
 *   if it has a producer: that (producer.h)
 *   if it belongs to a transaction: txn (8)
 *   length of the log's name (1), name
 *
 * All integers are little-endian. */
#ifndef RECORD_PART_H
#define RECORD_PART_H

#include "base/bytes.h"

enum part_kind {
    PART_PLAIN = 0,
    /* These set a timer, in which the records wait. */
    PART_AT = 1,    /* until time_us */
    PART_AFTER = 2, /* until time_us after the timestamp of the block */
    /* These end the timer that was due at time_us. Only a leader creates them. */
    PART_FIRED = 3,     /* has the records that have waited */
    PART_EXPIRED = 4,   /* has the DELETE at the end of a TTL */
    PART_CANCELLED = 5, /* has only a COMMIT */
    PART_OUTDATED = 6,  /* likewise: the key of a TTL was written again */
    PART_PRODUCED = 7,  /* enters its log at once, and replaces the state of its producer */
    /* These belong to a transaction (state/tables/transactions.h). */
    PART_TXN_PRODUCED = 8, /* like PART_PRODUCED, but its records count only after a commit */
    PART_VOID = 9, /* its empty records only take offsets, as aborted ones do. It has TXN_VOID */
    /* These have ordinary records of the coordinator. */
    PART_BEGIN = 10, /* its first key has the transaction's name, after TXN_NAME_AT bytes */
    PART_COMMIT = 11,
    PART_ABORT = 12
};

#define TXN_VOID UINT64_MAX /* a transaction that never begins, and counts as aborted */
enum { TXN_NAME_AT = 2 };

enum { PART_MAX_ROW_BYTES = 32 }; /* of a part with records, without the name and the producer */
/* From LEVEL_WIDE_BLOCKS on, a block without timers may have this many parts, so that a batch can
 * reach all partitions of a wide topic. Their table must have at most UINT16_MAX bytes. */
enum { PART_MAX_PLAIN = 1024, PART_PLAIN_ROW_BYTES = 11 /* without the name */ };

struct part {
    enum part_kind kind;
    uint16_t flags;     /* that its records imply (enum block_flag) */
    uint32_t n_records; /* with the COMMIT, which it needs for more than one */
    struct slice records, log;
    const uint8_t *producer; /* PRODUCER_BYTES; NULL: none */
    uint64_t txn;            /* the number of its transaction; 0: none */
    uint64_t time_us;
    uint64_t timer_seq; /* this and the next one: see state/tables/timer.h */
    uint32_t timer_bytes;
    uint64_t floor_us;  /* no timer of the log is due before this time */
    uint64_t first_seq; /* follows from its place, like records.data */
};

static inline bool part_sets_timer(const struct part *p) {
    return p->kind == PART_AT || p->kind == PART_AFTER;
}
static inline bool part_ends_timer(const struct part *p) {
    return p->kind >= PART_FIRED && p->kind <= PART_OUTDATED;
}
static inline bool part_has_timer(const struct part *p) {
    return part_sets_timer(p) || part_ends_timer(p);
}
static inline bool part_enters_log(const struct part *p) {
    return !part_has_timer(p) || p->kind == PART_FIRED || p->kind == PART_EXPIRED;
}

/* Returns the transaction on which the records of a part depend, or 0. */
static inline uint64_t part_data_txn(const struct part *p) {
    return p->kind < PART_BEGIN ? p->txn : 0;
}

void part_encode(const struct part *part, struct buffer *table);
/* Changes the size and the flags of the records in an encoded row. */
void part_set_records(uint8_t *row, uint32_t size_bytes, uint16_t flags);
/* Decodes the next row. Returns false at the end, or if it is malformed, which sets c->failed. */
bool part_decode(struct cursor *c, struct part *part);

#endif
