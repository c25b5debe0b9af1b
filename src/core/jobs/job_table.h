/* job_table.h: a container for jobs. It finds them by seq, by set, by timer and by key, without
 * visiting the others. The process ends if it runs out of memory.
 *
 * A pointer to a job is valid until jobs are added or job_table_fit, also after its removal. */
#ifndef CORE_JOBS_JOB_TABLE_H
#define CORE_JOBS_JOB_TABLE_H

#include "state/searches/job_fetch.h"

/* The tiers in which jobs wait when nothing delays or blocks them. */
enum job_tier {
    TIER_FIRST,   /* the job has not failed yet */
    TIER_RETRY,   /* the job has failed before */
    TIER_SUSPECT, /* workers have died with it twice: a worker gets one such job at a time */
    /* Workers have died with it three times: its worker gets no other job for some minutes. */
    TIER_LONE,
    TIER_DEAD, /* it is parked, and would move to a dead-letter log */
    JOB_TIERS
};

enum job_set {
    SET_OPEN,
    SET_PARKED,
    SET_NEW,
    SET_LEASED,
    SET_RECORD,                          /* its record is in memory */
    SET_READY,                           /* plus a tier: it is in that tier, with its record */
    SET_LACKING = SET_READY + JOB_TIERS, /* plus a tier: it is in that tier, without its record */
    JOB_SETS = SET_LACKING + JOB_TIERS
};

struct job {
    struct job_state state;    /* must be the first member */
    struct job_record *record; /* NULL: it is not in memory. A new job always has it */
    struct job_worker *worker; /* of its present or last lease; NULL: it has no name */
    char *reason;              /* of its last failure; may be NULL */
    int64_t begun_ms;          /* beginning of that lease, for the time limit */
    uint64_t renewed_ms;
    /* Only the table changes the next fields. */
    uint64_t due_ms;         /* the end of its lease, or of its delay; 0: it has none */
    uint32_t earlier, later; /* the next opened jobs with its key, as index + 1; 0: none */
    uint16_t sets;           /* one bit for each enum job_set */

    uint16_t n_batch;    /* the jobs in the batch of its lease; each adds one time limit */
    bool lacks_space;    /* full disks have refused results with its present lease */
    bool is_unconfirmed; /* no program may have received that lease */
    bool is_unmovable;   /* it is parked, and its record has no room for further headers */
    /* It has returned as the first job of its key, while a later job of that key is leased. */
    bool is_overtaken;
};
static inline bool job_is_blocked(const struct job *job) {
    return job->earlier != 0 || job->is_overtaken;
}

/* Begins as zeros. */
struct job_table {
    struct job *jobs; /* ascending by seq. Removed jobs stay for a while, as JOB_ENDED */
    size_t n_used, capacity, n_removed;
    struct job_block *blocks;
    uint32_t *keys; /* a hash table with the last opened job of each key, as index + 1 */
    size_t counts[JOB_SETS];
    size_t first_indexes[JOB_SETS]; /* no job of the set has a lower index */
    uint64_t due_ms;                /* no timer ends before this time */
};

/* Frees the table, but nothing that its jobs point to. */
void job_table_free(struct job_table *t);
/* Adds a job with a higher seq than all other jobs. The new job is in no set. */
struct job *job_table_add(struct job_table *t, const struct job_state *state);
/* Adds opened jobs with ascending seqs that the table lacks. They are in no set. */
void job_table_insert(struct job_table *t, const struct job_state *states, size_t n);
/* Puts a job after the opened jobs with its key. Jobs are opened in the order of their seqs. */
void job_table_open(struct job_table *t, struct job *job);
/* Removes an opened job, or the last job of the table. Returns the next job with its key, or
 * NULL. */
struct job *job_table_remove(struct job_table *t, struct job *job);
/* Makes room for further jobs in one step, or frees memory if most jobs were removed. */
void job_table_fit(struct job_table *t, size_t n_more);
/* Frees such memory also in a small table, for an owner that has very many. */
void job_table_shrink(struct job_table *t);

/* Puts a job into exactly these sets. */
void job_table_place(struct job_table *t, struct job *job, unsigned sets);
void job_table_set_timer(struct job_table *t, struct job *job, uint64_t due_ms);

/* Each returns NULL if there is no such job. */
struct job *job_table_find(const struct job_table *t, uint64_t seq);
struct job *job_table_first(struct job_table *t, unsigned set);
struct job *job_table_after(const struct job_table *t, unsigned set, uint64_t seq);
static inline struct job *job_table_later(const struct job_table *t, const struct job *job) {
    return job->later ? &t->jobs[job->later - 1] : NULL;
}
/* Returns the next job whose timer has ended; *at is 0 first. Set its timer again, and go on until
 * the result is NULL. */
struct job *job_table_next_due(struct job_table *t, uint64_t now_ms, size_t *at);

#endif
