/* walk.h: reads the committed records of a topic as Kafka's consumers see them. One Fetch at a time
 * serves all partitions, so memory and calls do not depend on their sizes. */
#ifndef CLIENT_CLI_TOPICS_WALK_H
#define CLIENT_CLI_TOPICS_WALK_H

#include "client/cli/topics/kafka_call.h"
#include "client/cli/topics/lookup.h"
#include "kafka/batches/fetched.h"

enum { WALK_EARLIEST = -2 };

/* The offsets of a partition that are left to read; `end` is excluded. */
struct span {
    uint64_t offset, end;
    int64_t since_ms; /* if positive, the first record must have this time, or a later one */
};

/* Set the first three fields, and leave the rest zero. Errors are in caller.err. */
struct walk {
    struct lookup topic;
    kafka_fetched_fn *visit; /* its `user` is the walk */
    bool follows;            /* the spans have no end, and new partitions join them */

    struct kafka_caller caller;
    struct blob *fetched; /* the last reply */
    struct span *spans;   /* for each partition. The owner may change them before walk_run */
    size_t n_spans;
    uint64_t index;     /* the partition of the visited record */
    uint64_t n_dropped; /* offsets that the topic has lost before they were read */
    struct progress progress;
    uint64_t renew_ms;
    bool is_stopped;
};

/* Connects, and finds the topic. Returns CLI_DONE, or the exit status after an error message. */
int walk_open(struct walk *w, struct cli *cli);
/* Gives each included partition the span from a time in ms, or WALK_EARLIEST, to its end. */
replog_status walk_locate(struct walk *w, int64_t from);
/* Visits the records of the spans. Only warns of dropped ones. CANCELLED: cli_interrupted.
 * Waits for an open transaction only if acknowledged records follow it. */
replog_status walk_run(struct walk *w);
void walk_close(struct walk *w);

#endif
