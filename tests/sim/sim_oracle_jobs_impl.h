/* sim_oracle_jobs_impl.h: the models of the shared consumers. Included only by
 * sim_oracle_jobs*.c. */
#ifndef SIM_ORACLE_JOBS_IMPL_H
#define SIM_ORACLE_JOBS_IMPL_H

#include "sim_oracle_impl.h"
#include "sim_oracle_jobs.h"

/* The first four have the numbers of the format. */
enum oracle_stage { STAGE_ENDED, STAGE_PENDING, STAGE_LEASED, STAGE_PARKED, STAGE_WAITING };

struct oracle_job {
    uint64_t seq, time_us, token, key_hash;
    uint64_t due_us; /* the end of the delay that a worker has chosen; 0: none */
    uint64_t changed_seq;
    uint64_t content; /* the hash of its entry in the store */
    uint32_t attempts;
    uint32_t delay_ms; /* it may be leased this long after changed_seq */
    unsigned key;      /* once it is open; ORACLE_MAX_KEYS: it has no order */
    enum oracle_stage stage;
};

struct oracle_tally {
    uint64_t next_seq, oldest_us, passed, counted_seq;
    uint32_t n_open, n_parked;
};

struct oracle_queue {
    struct oracle_queue *earlier; /* the one that was placed before it, in any log */
    unsigned log;
    uint64_t id, ended_seq; /* ended_seq UINT64_MAX: it exists */
    uint64_t changed_seq;
    replog_sharing sharing;
    struct oracle_job *jobs; /* each PUT or DELETE from its first position on */
    size_t n, capacity, n_opened, first_unfinished;
    uint32_t n_open, n_parked;
    struct oracle_tally tally; /* as in the store */
    uint64_t tally_content, content;
};

enum oracle_end { END_NONE, END_DONE, END_FAILED, END_RETURNED, END_RESULTS };

struct oracle_lease {
    const struct oracle_queue *queue;
    uint64_t seq, token, ended_seq;
    uint32_t attempt;
    enum oracle_end end;
    bool is_received;
    uint32_t delay_ms; /* of a release that was sent; 0: none had one */
    bool is_undelayed; /* its job has become pending without that delay */
    bool is_excused;   /* full disks may have refused its results, so a release may be a return */
    unsigned n_asked[LEASE_UNUSED + 1]; /* requests that may have taken effect, by their use */
    struct sim_moment begun, ended;     /* not after its last renewal; not before its end */
};

/* A request to skip or retry. It may arrive at any later time. */
struct oracle_change {
    unsigned log;
    uint64_t seq;
    bool is_skip;
};

struct oracle_jobs {
    uint32_t max_open;
    struct oracle_queue *newest, *present[SIM_N_LOGS + 1];
    struct oracle_lease *leases; /* ascending by token */
    size_t n_leases, leases_capacity;
    struct oracle_change *changes;
    size_t n_changes, changes_capacity;
    uint64_t worked_seq;
};

/* Both return NULL if there is none. */
struct oracle_job *oracle_find_job(const struct oracle_queue *q, uint64_t seq);
struct oracle_lease *oracle_find_lease(const struct oracle *o, uint64_t seq, uint64_t token);
/* Returns the block that has the record of a job. */
const struct oracle_block *oracle_job_block(const struct oracle *o, uint64_t seq);
/* Checks that requests or the time explain the end of a lease. */
void oracle_check_end(const struct oracle *o, const struct oracle_lease *lease);

#endif
