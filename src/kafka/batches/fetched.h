/* fetched.h: reads the batches of a fetch, for replog's own commands. Safe for any bytes. */
#ifndef KAFKA_BATCHES_FETCHED_H
#define KAFKA_BATCHES_FETCHED_H

#include "kafka/batches/records.h"

/* Receives a record with its time, also if that is its append time. Returns false to stop. */
typedef bool kafka_fetched_fn(void *user, uint64_t offset, const struct kafka_record *record);

/* Visits the records from *offset up to end_offset, which is excluded. Moves *offset past them, and
 * past the gaps and control records of their batches. */
enum kafka_error kafka_fetched_visit(struct slice batches, uint64_t *offset, uint64_t end_offset,
                                     kafka_fetched_fn *visit, void *user);

#endif
