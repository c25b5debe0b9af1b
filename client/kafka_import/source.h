/* source.h: the topics, offsets and records in Kafka. Functions fail with im->k.err. */
#ifndef CLIENT_KAFKA_IMPORT_SOURCE_H
#define CLIENT_KAFKA_IMPORT_SOURCE_H

#include "client/kafka_import/import.h"

/* Creates the topics and partitions of an import that has none. */
replog_status source_list(struct import *im);
/* Sets *has_changed if Kafka now has other selected topics or partitions. */
replog_status source_check_list(struct import *im, bool *has_changed);
/* Sets `low` and `end` of all partitions, and `high` on request. */
replog_status source_survey(struct import *im, bool finds_high);
/* Returns true if the last fetch has shown offsets after the partition's `end`. */
bool source_has_grown(struct import *im, const struct import_partition *p);

/* A record of either side, in replog's form. */
struct import_record {
    uint64_t offset;
    replog_op op;
    struct slice key, value;
    const replog_extras *extras;
};
/* May end the partition's read by lowering its `to`, or by import_stop. */
typedef replog_status source_visit(void *user, struct import_partition *p,
                                   const struct import_record *record);
struct source_reading {
    struct import_partition *partitions;
    size_t n_partitions;
    source_visit *visit;
    void *user;
    uint64_t limit_ms; /* after which it leaves the rest; 0: none */
};
/* Visits the committed records of each partition between `from` and `to`, and raises `from` past
 * them and past the offsets without one. Stops a partition at a record that is unreadable. */
replog_status source_read(struct import *im, struct source_reading reading);

#endif
