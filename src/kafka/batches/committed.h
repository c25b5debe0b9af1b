/* committed.h: reads the committed records in a fetch from a broker of Kafka, in all three formats
 * of its messages. Safe for any bytes.
 *
 * It passes an offset only if Kafka's own bytes explain that: the offset is in a control batch, in
 * a transaction that the broker lists as aborted, or in no record of the broker's. A batch must
 * have its CRC, and exactly the number of records in its header. So a decoder that returns too
 * little causes an error, and never a gap. */
#ifndef KAFKA_BATCHES_COMMITTED_H
#define KAFKA_BATCHES_COMMITTED_H

#include "kafka/batches/records.h"
#include "kafka/messages.h"

struct kafka_committed {
    uint64_t offset, end_offset; /* of the records that are left to visit; the end is excluded */
    /* Receives a record with its time, also if that is its append time, and the codec of its batch.
     * `offset` has already passed it. May end the visit by lowering end_offset. */
    void (*visit)(void *user, uint64_t offset, const struct kafka_record *record,
                  enum kafka_codec codec);
    void *user;
};

/* Visits the records, and raises c->offset. Ignores an incomplete last batch, and reorders the
 * aborted transactions. DATA_LOSS: the next batch is malformed. INVALID_ARGUMENT: the record at
 * c->offset exceeds a limit of replog, or its batch does. RESOURCE_EXHAUSTED: out of memory. */
replog_status kafka_committed_visit(struct kafka_committed *c,
                                    struct kafka_fetched_partition *fetched, replog_error *err);

#endif
