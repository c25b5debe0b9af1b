/* sim_oracle_kafka.h: the part of the oracle that checks the answers to Kafka's clients. `log` and
 * `floor` are as in sim_oracle_logs.h. These answers have no seqs. So the caller's thread may sleep
 * until the oracle knows all that an answer can depend on. */
#ifndef SIM_ORACLE_KAFKA_H
#define SIM_ORACLE_KAFKA_H

#include "kafka/errors.h"
#include "sim_oracle_logs.h"

/* Checks that an acknowledged batch is committed at that offset. */
void sim_oracle_batch_acked(struct sim *sim, uint32_t append, uint64_t offset);

/* Checks that a batch is not in the log, because all its attempts were refused. */
void sim_oracle_batch_refused(struct sim *sim, uint32_t append);

/* The answer for one partition. A field that it lacks is -1. */
struct sim_partition {
    unsigned log;
    uint64_t floor;
    enum kafka_error error;
    int64_t start_offset, end_offset;
    int64_t offset;       /* at which Fetch was to begin, or that ListOffsets has found */
    struct slice batches; /* of Fetch */
    int64_t time_ms;      /* for which ListOffsets has searched */
    int64_t stable_offset;
    bool reads_committed;
    uint64_t recent_floor; /* an older floor, for a fetch that does not reach the end */
};
/* Returns a seq that was committed before the proof of any leader has begun (reads.h). */
uint64_t sim_oracle_recent_floor(struct sim *sim);
void sim_oracle_partition(struct sim *sim, const struct sim_partition *answer);

/* ---- Groups (sim_oracle_groups.c) */

/* Checks that the result of a SyncGroup is committed. */
void sim_oracle_assigned(struct sim *sim, struct slice group, int64_t generation,
                         struct slice member, struct slice assignment);
/* Does the same in SIM_MIXED_GROUP, where either kind of record may have the partition. */
void sim_oracle_reads(struct sim *sim, struct slice group, int64_t generation, struct slice member,
                      struct slice assignment);
/* Checks that a committed record gives a member of KIP-848 the partition with that log. */
void sim_oracle_granted(struct sim *sim, struct slice group, int64_t epoch, struct slice member,
                        int64_t log_id);
/* Checks that an offset was the committed one at `floor`, or later. -1: there was none. */
void sim_oracle_offset(struct sim *sim, struct slice group, unsigned log, uint64_t floor,
                       int64_t offset);

#endif
