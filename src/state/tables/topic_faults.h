/* topic_faults.h: finds the topics whose logs do not match their number of partitions. A command
 * for one log can cause that, and so can an interrupted deletion of a topic. */
#ifndef STATE_TABLES_TOPIC_FAULTS_H
#define STATE_TABLES_TOPIC_FAULTS_H

#include "record/topic_names.h"
#include "state/tables/log_table.h"

struct topic_faults {
    uint64_t n_topics, n_copying; /* the second ones are among the first */
    struct log_name log;          /* of the first fault */
    /* false: that log is missing. true: it has records, but its topic has too few partitions. */
    bool is_stray;
    bool is_copying; /* instead, that log is a TOPICS_COPY_MARK */
};
/* Reads all names of the table. */
struct topic_faults topic_faults_find(const struct log_table *table);

#endif
