/* options.h: the options of the protocol core. */
#ifndef CORE_COMMON_OPTIONS_H
#define CORE_COMMON_OPTIONS_H

#include "base/logger.h"
#include "record/config.h"
#include "record/listeners.h"
#include "record/site.h"
#include "state/tables/ages.h"
#include "wal/lineage.h"

/* What a member keeps of the cluster's time while its process is down. */
struct saved_time {
    int64_t distance_us; /* the cluster's time minus this member's wall clock */
    uint64_t time_us;    /* the cluster's time then; 0: unknown */
};

/* For numbers with a default, 0 means that default. */
struct core_options {
    uint64_t self; /* number of this member */
    /* The members that --cluster names. Their incarnations are 0. The bootstrap unites them; later
     * this is only a list of addresses to try. */
    struct config cluster;
    struct config join;                   /* further addresses to try; only the addresses are set */
    char address[CONFIG_MAX_ADDRESS + 1]; /* of this member, for the others */
    char client_address[CONFIG_MAX_ADDRESS + 1]; /* for clients; empty: the same as `address` */
    char kafka_address[CONFIG_MAX_ADDRESS + 1];  /* for Kafka's clients; empty: no such port */
    char kafka_listeners[LISTENERS_TEXT_BYTES];  /* see listeners_print_named */
    struct site site;
    /* Interval between two heartbeats. Default: 100. */
    uint32_t heartbeat_ms;
    /* The shortest election timeout; the longest is twice this. Default: 500. */
    uint32_t election_ms;
    /* Work of the disk that takes longer is a stall (log/vitals.h). Default: 2000. */
    uint32_t stall_ms;
    /* A session is in use for this time after its opening and each append. Default: 10000. */
    uint32_t session_use_ms;
    /* Default: REPLOG_MAX_OPEN_JOBS. The other limits of jobs keep their ratios to it. */
    uint32_t max_open_jobs;
    /* Limit of the timers of a log. Default: REPLOG_MAX_TIMERS. */
    uint32_t max_timers;
    /* Limit of the producers, and the time after a batch in which a producer is not evicted.
     * Defaults: PRODUCER_SLOTS and 300000. */
    uint32_t max_producers, producer_use_ms;
    /* The cluster's time steps to clocks that have been ahead this long, if that shortens nothing.
     * Default: 600000. */
    uint32_t time_step_ms;
    /* A round of erasure follows a record within this time. Default: 6 hours, which leaves the
     * store its own delay within a day. */
    uint32_t erase_ms;
    uint64_t seed;
    /* Limit of unacknowledged blocks sent to a follower. Default: 8 MiB. */
    uint64_t peer_window_bytes;
    /* Limit of blocks kept in memory for followers. Only blocks that are committed and durable are
     * dropped. Default: 8 MiB. */
    uint64_t tail_bytes;
    /* Limit of blocks that are passed to the store in memory. The store reads further blocks from
     * the log. Default: 8 MiB. */
    uint64_t apply_given_bytes;
    /* Limit of uncommitted appends; more fail with RESOURCE_EXHAUSTED. Default: 16 MiB. */
    uint64_t pending_bytes;
    /* Limit of the tables of keys for compacted logs without a view. Default: 256 MiB. */
    uint64_t compaction_bytes;
    /* The store is flushed after this size of log. Default: 64 MiB. */
    uint64_t checkpoint_bytes;
    /* The store is flushed after this time, if it has changed. Default: 60000. */
    uint64_t checkpoint_ms;
    /* The retention of the default log, by size and by age; 0: no limit. Named logs have their own
     * (struct log_state). */
    uint64_t retain_bytes, retain_ms;
    bool retention_needs_both; /* if both are set, a record must exceed both, not only one */
    /* An absent member that holds back more log than this is released. 0: never. */
    uint64_t absent_limit_bytes;
    /* While all logs together exceed this size, old blocks move to the archive. Default: 16 GiB. */
    uint64_t local_bytes;
    uint64_t disk_bytes;      /* the size of this member's disk; 0: replica_load finds it out */
    bool was_store_discarded; /* set by replica_load: a store built from the log would not fit */
    const struct ages *ages;  /* of the records, from the last process; NULL: unknown. Only used by
                                core_open */
    /* The wall clock at core_open, in microseconds since 1970. Without `ages`, the ages of the
     * records follow from this clock and the timestamps in the log, of which the last may be in the
     * future. 0: unknown. */
    uint64_t wall_us;
    struct saved_time saved_time; /* from the last process; zeros: none */
    struct lineage lineage; /* of the cluster, when the process starts; replica_load sets it */
    bool acks_are_durable;  /* false with --sync none: replies have no durable_on */
    /* The highest feature level that this member supports (record/levels.h). It takes part in a
     * cluster like a program that knows no higher level. Default: all levels of this program;
     * replica_open sets it. */
    uint32_t max_level;
    /* For tests: a new cluster begins with at most this level, like an upgraded one. 0: any. */
    uint32_t first_level;
    struct logger *log; /* for log lines, whose term the core sets; borrowed; may be NULL */
    uint32_t priority;  /* as in struct core_limits */
};

/* Options that can change while the member runs (CORE_EV_LIMITS), with the meaning and the defaults
 * that they have in core_options. */
struct core_limits {
    uint32_t stall_ms, checkpoint_ms;
    uint32_t priority; /* leader_priority plus 1; 0: the default */
    uint64_t tail_bytes, pending_bytes, checkpoint_bytes, compaction_bytes;
    uint64_t retain_bytes, retain_ms, absent_limit_bytes, local_bytes;
    bool retention_needs_both;
};
/* Copies the limits to the options. */
void core_set_limits(struct core_options *options, const struct core_limits *limits);

#endif
