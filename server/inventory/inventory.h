/* inventory.h: all topics, groups and queues of this member's store at one time, with their lags.
 * A named log that is no partition counts as a topic of its own. Not thread-safe. */
#ifndef SERVER_INVENTORY_INVENTORY_H
#define SERVER_INVENTORY_INVENTORY_H

#include "kafka/codec.h"
#include "replica/replica.h"
#include "server/status/group_figures.h"

struct server;

/* Further positions or readings count for all lags, but are not listed. */
enum { INVENTORY_MAX_POSITIONS = 1 << 19 };

/* The first field of each row of a list. */
struct inventory_row {
    uint64_t id;
    const char *name; /* NULL: it is hidden, as are all other texts of users then */
    uint64_t lag;
    unsigned urgency; /* in the order by lag, a higher urgency comes first */
};

struct inventory_amounts {
    uint64_t records, bytes, key_bytes;  /* `bytes` includes key_bytes, as in 'replog topic' */
    uint64_t records_per_s, bytes_per_s; /* in thousandths, so that their sums are exact */
    uint64_t timers, timer_bytes, timer_late_ms;
};

/* Its lag is that of its slowest group or consumer. */
struct inventory_log {
    struct inventory_row row;
    const char *key; /* its name, also if that is hidden */
    size_t topic;    /* an index of `topics` */
    uint64_t partition, start_offset, end_offset, end_bytes;
    struct inventory_amounts amounts;
    bool may_have_keys;
    /* Of its slowest consumer with records to process; consumer_seq 0: none. */
    const char *consumer;
    uint64_t consumer_seq, consumer_lag;
};

/* Its lag is that of its slowest group, or consumer_lag if that is higher. */
struct inventory_topic {
    struct inventory_row row; /* with the id of partition 0 */
    struct inventory_amounts amounts;
    uint64_t partitions, missing, groups, consumers;
    uint64_t consumer_lag;            /* the sum of its logs */
    uint64_t retain_ms, retain_bytes; /* the lowest limits of its logs; 0: none */
    const char *policy;
    size_t last_group; /* the number of the last group that reads it, from 1 on */
    uint64_t last_group_lag;
    size_t last_reading; /* that group's index of `readings`, which may be beyond the end */
};

/* The place of a group in a partition. */
struct inventory_position {
    uint32_t log;    /* an index of `logs` */
    uint32_t member; /* this field and the rest: as in struct partition_lag */
    int64_t offset;
    uint64_t lag;
    const char *client;
    uint32_t n_open, n_failing;
};

/* The sums of a group's positions in one topic. */
struct inventory_reading {
    size_t topic; /* an index of `topics` */
    uint64_t lag, position;
};

struct inventory_group {
    struct inventory_row row;
    const char *state, *protocol;
    uint64_t members, partitions, topics;
    uint64_t open, failing;              /* records of a share group; UINT64_MAX in others */
    uint64_t position;                   /* as in struct group_lag */
    size_t first_position, end_position; /* indexes of `positions` */
    size_t first_reading;                /* an index of `readings`, with one for each topic */
    bool has_all_readings;
};

/* A shared consumer. Its `lag` is its backlog: the waiting and the open jobs. */
struct inventory_queue {
    struct inventory_row row;
    const char *log;
    uint64_t log_id, topic_id; /* 0: the default log */
    replog_job_counts jobs;
    uint64_t failing, unchecked; /* as in struct consumer_figures */
    uint64_t dead_letters, lease_ms, attempts;
    bool at_limit, paused, ordered;
};

/* One of the oldest open transactions. Its lag counts the records that it holds back. */
struct inventory_txn {
    struct inventory_row row;
    const char *topic; /* of the partition with most of those records */
    uint64_t topic_id, partitions, age_ms;
};

/* What a caller produces, or what it consumes. */
struct inventory_flow {
    uint64_t bytes_per_s; /* in thousandths */
    uint64_t quota;       /* in bytes a second; 0: none */
    const char *scope;    /* of that quota */
};

/* Its name is that of its user. Its `lag`, by which lists are sorted, is its bytes a second. */
struct inventory_caller {
    struct inventory_row row;
    const char *client;
    struct inventory_flow produce, consume;
    uint64_t requests_per_s; /* in thousandths */
    uint64_t throttled_percent;
};

#define INVENTORY_ARRAY(type)                                                                      \
    struct {                                                                                       \
        struct type *items;                                                                        \
        size_t n, capacity;                                                                        \
    }

struct inventory {
    uint64_t measured_ms; /* of clock_mono_ms */
    bool with_names;
    bool is_current; /* the member has caught up. Rates need that twice in a row */
    uint64_t cost;   /* of measuring it, in scanned entries of the store */
    INVENTORY_ARRAY(inventory_log) logs; /* sorted by their keys */
    INVENTORY_ARRAY(inventory_topic) topics;
    INVENTORY_ARRAY(inventory_group) groups;
    INVENTORY_ARRAY(inventory_position) positions;
    INVENTORY_ARRAY(inventory_reading) readings;
    INVENTORY_ARRAY(inventory_queue) queues;
    INVENTORY_ARRAY(inventory_txn) txns;
    INVENTORY_ARRAY(inventory_caller) callers;
    struct group_figures group_figures;
    struct kafka_arena texts;
};

/* Returns NULL if out of memory. */
struct inventory *inventory_new(bool with_names);
void inventory_free(struct inventory *v); /* ignores NULL */
/* Returns a copy that `v` owns, or NULL if names are hidden. */
const char *inventory_copy_name(struct inventory *v, struct slice name);

/* These four steps fill a new inventory. The first two wait for the disk. */

/* Reads the logs and the groups. */
replog_status inventory_scan(struct inventory *v, struct store *store, replog_error *err);
/* Completes one of those logs. `before` is the previous inventory, or NULL. */
replog_status inventory_probe(struct inventory *v, struct inventory_log *log,
                              const struct inventory *before, struct replica *replica,
                              replog_error *err);
replog_status inventory_add_callers(struct inventory *v, struct server *s, replog_error *err);
/* Adds the queues, the transactions and the sums. */
replog_status inventory_finish(struct inventory *v, struct replica *replica, replog_error *err);

#endif
