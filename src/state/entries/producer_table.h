/* producer_table.h: the idempotent producers of all logs (record/producer.h). Every store has them,
 * and a leader also keeps them in memory.
 *
 *   'p' SLOT (4, big-endian)   the last producer in that slot, with the last seq of its block
 *
 * A leader fills the slots in their order, and then reuses the slot of the longest unused producer.
 * So the entries are bounded, and an eviction needs no record.
 *
 * Not thread-safe. */
#ifndef STATE_ENTRIES_PRODUCER_TABLE_H
#define STATE_ENTRIES_PRODUCER_TABLE_H

#include "record/producer.h"
#include "state/entries/store_batch.h"

/* Adds the entry for the producer of a part whose block ends at `seq`. For the applier. */
void producer_table_store(struct store_batch *b, const uint8_t producer[PRODUCER_BYTES],
                          uint64_t seq);

struct producer_table;

/* The input and the results of a load, which a new leader asks of a read worker. */
struct producer_load {
    uint64_t seed;                /* for the table's hash */
    replog_error error;           /* DATA_LOSS: an entry is malformed or missing */
    struct producer_table *table; /* NULL after an error; the owner of the struct frees it */
};
/* Sets the results. Waits for the disk. */
void producer_table_load(struct store *store, struct producer_load *load);
void producer_table_free(struct producer_table *t); /* ignores NULL */

/* A result is valid until the table changes. */
struct known_producer {
    struct producer state;
    uint64_t seq; /* the end of its newest batch */
};
size_t producer_table_count(const struct producer_table *t);
/* Returns the producer in a slot below producer_table_count. */
const struct known_producer *producer_table_at(const struct producer_table *t, size_t slot);
/* Returns NULL if the producer has no slot for that log. */
const struct known_producer *producer_table_find(const struct producer_table *t, uint64_t id,
                                                 uint64_t log_id);
/* Returns the longest unused producer of a table that is not empty. */
const struct known_producer *producer_table_oldest(const struct producer_table *t);
/* Stores a producer in its slot, whose number must be at most producer_table_count. Returns false
 * if out of memory. */
bool producer_table_put(struct producer_table *t, const struct known_producer *producer);

#endif
