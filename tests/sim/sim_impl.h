/* sim_impl.h: the state of a run, for sim_sched.c and the parts that touch members. Clients and the
 * oracle include only sim.h. */
#ifndef SIM_IMPL_H
#define SIM_IMPL_H

#include "sim.h"
#include "sim_oracle_logs.h"

struct sim_net;
struct sim_member;
struct sim_objects;
struct sim_watch;
struct sim_faults;
struct sim_witness;

struct sim_event {
    uint64_t at_us, order, tag;
    sim_event_fn *fn;
    void *arg;
};

struct sim {
    struct sim_options options;
    unsigned n_nodes;
    uint64_t now_us, rng, order;
    struct sim_event *heap;
    size_t n_heap, heap_capacity;
    uint64_t hash;
    struct sim_counters counters;
    uint64_t quiet_us, healed_us, last_call_us, end_us;
    bool quiet;                     /* all faults have ended */
    bool has_slow_disk;             /* for good */
    uint32_t sure_ms;               /* see sim_sure_ms; 0: the usual time */
    bool must_go_on;                /* a member is lost for good, which the others must survive */
    uint64_t kill_leaders_until_us; /* a new leader is killed soon, until this time */

    struct sim_member *members[SIM_MAX_NODES + 1]; /* by id */
    struct sim_net *net;
    struct sim_watch *watch;
    struct sim_faults *faults;
    struct sim_witness *witness;             /* may be NULL */
    const struct sim_logs_model *logs_model; /* likewise */

    struct sim_objects *objects; /* NULL: the members have no archive */

    bool has_compression;  /* most named logs are compressed */
    uint64_t peak_time_us; /* the highest time of the cluster that any member has had */
    uint64_t leader_time_us, n_rewinds; /* its last time at any leader, and how often that fell */
    /* The last time of the recent leaders, by their terms, and the true time then. */
    struct sim_leader_time {
        uint64_t term, time_us, true_us;
    } leader_times[64];
    /* Returns true if a committed timer up to `seq` waits; NULL: the run has no such oracle. */
    bool (*has_timer)(struct sim *sim, uint64_t seq);
    int64_t highest_epoch;         /* that a client of Kafka has seen */
    const uint8_t *secret_keys[2]; /* of the users, with SHA-256; NULL: there are none */
    uint32_t first_level;          /* as in struct core_options */
    bool no_init;                  /* nobody runs `replog init` when members start */
    bool unchecked;    /* the checkers are off: a test makes a member lie, which no member of a
                          cluster does */
    char refused[240]; /* the text of the last refused stream */
    void (*on_new_leader)(struct sim *sim, uint64_t id); /* may be NULL */
    /* Called for answers to sim_node_post that are not the watcher's; may be NULL. */
    void (*on_reply)(struct sim *sim, uint64_t id, const struct replica_reply *reply);

    /* random, but constant during the run */
    enum sim_sync sync;
    uint64_t gets_served[SIM_MAX_NODES + 1]; /* by id, from its own store */
    uint32_t priorities[SIM_MAX_NODES + 1];  /* by id, as in struct core_limits */
    struct core_options core_options;        /* without self and seed */
    uint32_t segment_bytes, pool_segments;
    uint64_t pace_floor_ns; /* a high one makes leaders park appends; 0: as in replogd */
    size_t slice_bytes;     /* of the store worker: small steps make stores lag; 0: as in replogd */
    size_t max_sessions;    /* few: sessions are evicted; 0: as in replogd */
    bool fills_ahead;  /* true: a worker fills spare segments, as in replogd; false: the writer */
    uint64_t scrub_ms; /* when the log is scrubbed first; 0: never */
    unsigned skip_percent;     /* of the scans with may_skip_damage that omit entries */
    bool has_versions;         /* members may have an older or a newer program */
    bool has_logs;             /* a client uses named logs */
    bool has_jobs;             /* another one uses shared consumers */
    bool has_bulk;             /* both also use bundles, a producer, batches of jobs, and GetMany */
    bool has_extras;           /* both also use extras, parts, timers and first offsets */
    bool has_kafka;            /* another client uses the same logs with Kafka's protocol */
    bool has_compaction;       /* only that client creates the last log, as a compacted topic */
    bool has_new_policy;       /* that topic first has the policy "delete" */
    bool has_no_view;          /* that compacted topic has no key-value view */
    bool has_large;            /* some named logs get a few values above 1 MiB */
    bool has_txns;             /* that client also uses transactions */
    bool has_users;            /* and passwords and ACLs */
    bool has_quotas;           /* and sets quotas, which bind all clients */
    bool has_shares;           /* and has a share group */
    bool has_store_rot;        /* runs and tables are damaged, also on all members at once */
    bool has_erasure;          /* rounds of erasure are frequent, and the operator requests some */
    struct sim_rot_state *rot; /* sim_store_rot.h; may be NULL */
    uint64_t keep_ms;          /* of the archive; 0: the members have none */
};

/* Returns true if members drop records without a request. */
static inline bool sim_drops_records(const struct sim *sim) {
    uint64_t retain_ms = sim->core_options.retain_ms;
    return sim->core_options.retain_bytes || (retain_ms && retain_ms < SIM_LONG_RETENTION_MS);
}

/* ---- sim_sched.c */
struct sim *sim_new(const struct sim_options *options);
void sim_free(struct sim *sim);
/* Runs all events before that time. */
void sim_run_until(struct sim *sim, uint64_t at_us);
uint64_t sim_hash(const struct sim *sim);
bool sim_chance(struct sim *sim, unsigned percent);
/* Sets whose log lines follow (base/logger.h). Returns the previous one. */
unsigned sim_set_speaker(unsigned who);
/* Sets a function that is called with the text of a failure before the process ends. */
void sim_on_fail(void (*fn)(const struct sim *sim, const char *text));

#endif
