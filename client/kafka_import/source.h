/* source.h: the topics, offsets and records in Kafka. The functions follow a partition to its next
 * leader. UNAVAILABLE: that has taken too long, or the import must list the topics again. */
#ifndef CLIENT_KAFKA_IMPORT_SOURCE_H
#define CLIENT_KAFKA_IMPORT_SOURCE_H

#include "client/kafka_import/import.h"
#include "kafka/batches/inflate.h"

/* The next step after a record that replog cannot take. */
#define SOURCE_LEAVE_OUT                                                                           \
    "Delete the records up to there in Kafka, or leave the topic out with --topics"

/* Creates the topics and partitions of an import that has none. */
replog_status source_list(struct import *im, replog_error *err);
/* Returns the selected topic with a name from a reply, or NULL. */
struct import_topic *source_find(const struct import *im, struct slice name);
/* Sets *has_changed if Kafka now has other selected topics or partitions. */
replog_status source_check_list(struct import *im, bool *has_changed, replog_error *err);
/* Sets `low` and `end` of all partitions, and `high` on request. */
replog_status source_survey(struct import *im, bool finds_high, replog_error *err);
/* Returns true if the last fetch has shown offsets after the partition's `end`. */
static inline bool source_has_grown(const struct import_partition *p) {
    return p->fetched_high > p->end;
}

/* A record of either side, in replog's form. */
struct import_record {
    uint64_t offset;
    replog_op op;
    struct slice key, value;
    const replog_extras *extras;
    enum kafka_codec codec; /* of its batch in Kafka */
};
/* May end the partition's read by lowering its `to`, or by import_stop. */
typedef replog_status source_visit(void *user, struct import_partition *p,
                                   const struct import_record *record, replog_error *err);
struct source_reading {
    struct import_partition *partitions;
    size_t n_partitions;
    source_visit *visit;
    void *user;
    uint64_t limit_ms; /* after which it leaves the rest; 0: none */
};
/* Visits the committed records of each partition between `from` and `to`, and raises `from` past
 * them and past the offsets without one (kafka/batches/committed.h). A fetch without a batch passes
 * no offset. Stops a partition at a record that is unreadable. */
replog_status source_read(struct import *im, struct source_reading reading, replog_error *err);

#endif
