/* sim_oracle_jobs_impl.h: the models of the shared consumers. Included only by
 * sim_oracle_jobs*.c. */
#ifndef SIM_ORACLE_JOBS_IMPL_H
#define SIM_ORACLE_JOBS_IMPL_H

#include "sim_oracle_impl.h"
#include "sim_oracle_jobs.h"

/* The first five have the numbers of the format. */
enum oracle_stage {
    STAGE_ENDED,
    STAGE_PENDING,
    STAGE_LEASED,
    STAGE_PARKED,
    STAGE_SKIPPED,
    STAGE_WAITING
};
enum { SUSPECT_DOUBTS = 2, LONE_DOUBTS = 3 };

/* All names and reasons come from oracle_text. */
struct oracle_job {
    uint64_t seq, time_us, token, key_hash;
    uint64_t timed_seq, due_us; /* the record that began its delay, and its earliest end */
    uint64_t changed_seq;
    uint64_t content;               /* the hash of its entry in the store */
    uint64_t pieces[LETTER_PIECES]; /* likewise, of its letter */
    uint64_t returned_seq;          /* of the record with its last return; 0: none */
    uint32_t attempts;
    unsigned key; /* once it is open; ORACLE_MAX_KEYS: it has no order */
    enum oracle_stage stage;
    bool is_excused, has_details;
    /* As stored; zeros without details */
    bool is_overdue;
    uint8_t doubts, interruptions;
    uint32_t lease_ms;
    uint64_t at_us;
    const char *worker, *reason;
};

static inline bool oracle_is_finished(const struct oracle_job *job) {
    return job->stage == STAGE_ENDED || job->stage == STAGE_SKIPPED;
}

struct oracle_tally {
    uint64_t next_seq, oldest_us, passed, counted_seq;
    uint32_t n_open, n_parked, n_skipped;
};

struct oracle_queue {
    struct oracle_queue *earlier; /* the one that was placed before it, in any log */
    unsigned log;
    uint64_t id, ended_seq; /* ended_seq UINT64_MAX: it exists */
    uint64_t changed_seq;
    uint64_t first_seq;   /* its first position */
    uint64_t managed_seq; /* of its last SET, or seek without effect */
    replog_sharing sharing;
    struct job_policy policy;
    struct oracle_job *jobs; /* each PUT or DELETE from its first position on */
    size_t n, capacity, n_opened, first_unfinished;
    uint32_t n_open, n_parked, n_skipped, n_leased, n_lone;
    struct oracle_tally tally; /* as in the store */
    uint64_t tally_content, content;
    struct job_letters letters; /* as in the store */
    uint64_t n_uncounted;       /* letters since its last WORK record */
    uint64_t returned_seq;      /* of the last return of any job; 0: none */
};

enum oracle_end {
    END_NONE,
    END_PASSED, /* it can still be used, until it has an ended_seq */
    END_DONE,
    END_RESULTS,
    END_RETURNED, /* it was released, or not used */
    END_REVOKED   /* by a retry, a dead letter, or the refused renewal of an unnamed worker */
};

struct oracle_release {
    const char *reason;
    uint32_t delay_ms;
    bool is_interrupted, no_retry;
};
enum { MOST_RELEASES = 4 };

struct oracle_lease {
    const struct oracle_queue *queue;
    uint64_t seq, token, since_us;
    /* The records with which it last stopped running, became overdue, and became useless. */
    uint64_t stopped_seq, overdue_seq, ended_seq;
    uint32_t attempt, max_attempts, lease_ms;
    uint32_t n_batch; /* the jobs of its reply, once that is received */
    enum oracle_end end;
    const char *worker;
    bool is_worker_known, is_received, is_renewed, is_revived, was_excused;
    bool has_letter;                                /* its job has returned */
    bool follows_doubt;                             /* the previous lease has passed, too */
    bool has_results;                               /* they were sent */
    bool fits_release, fits_unused, may_be_skipped; /* such a request would explain its end */
    unsigned n_asked[LEASE_UNUSED + 1]; /* requests that may have taken effect, by their use */
    unsigned n_releases;
    struct oracle_release releases[MOST_RELEASES]; /* the different ones that were sent */
    struct sim_moment begun, stopped; /* not after its last renewal; not before stopped_seq */
    struct sim_moment received;
    uint64_t transit_ms; /* its time limit begins at most this long after that */
};

/* A request to skip or retry. It may arrive at any later time. */
struct oracle_change {
    unsigned log;
    uint64_t seq;
    bool is_skip;
};

/* The move of a job of `log` to a dead-letter log. */
struct oracle_death {
    uint64_t job_seq, letter_seq;
    unsigned log;
    const struct oracle_letter *letter;
    unsigned dead_log;
    bool is_marked; /* as retried, by any consumer of its name */
};

struct oracle_jobs {
    struct oracle_death *deaths;
    size_t n_deaths, deaths_capacity;
    unsigned asked[SIM_N_LOGS + 1]; /* enum sim_retry */
    uint32_t max_open;
    struct oracle_queue *newest, *present[SIM_N_LOGS + 1];
    struct oracle_lease *leases; /* ascending by token */
    size_t n_leases, leases_capacity;
    struct oracle_change *changes;
    size_t n_changes, changes_capacity;
    uint64_t worked_seq;
    char **texts;
    size_t n_texts, texts_capacity;
    unsigned n_exact; /* usual delays in a row without jitter */
};

/* ---- sim_oracle_jobs.c */

_Noreturn void oracle_fail_job(const struct oracle *o, const char *rule, uint64_t seq,
                               const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Returns the same pointer for equal texts, and NULL for an empty one. */
const char *oracle_text(struct oracle *o, struct slice text);
/* Returns NULL if there is none. */
struct oracle_job *oracle_find_job(const struct oracle_queue *q, uint64_t seq);
/* Returns a job with the same key that is earlier and not finished, or leased; or NULL. */
const struct oracle_job *oracle_blocker_of(const struct oracle_queue *q,
                                           const struct oracle_job *job);
/* Returns the block that has the record of a job. */
const struct oracle_block *oracle_job_block(const struct oracle *o, uint64_t seq);
/* Returns true if a request may skip or retry the job. */
bool oracle_was_asked(const struct oracle *o, const struct oracle_queue *q,
                      const struct oracle_job *job, bool is_skip);
/* Notes that a block with BLOCK_JOB ends a job. */
void oracle_end_job(struct oracle *o, struct oracle_queue *q, struct oracle_job *job,
                    enum oracle_end end);

/* ---- sim_oracle_jobs_letters.c. `next` has the letters of the present WORK record. */

/* Decodes the letters of a WORK record, and returns their pieces. */
struct cursor oracle_decode_letters(struct cursor *c, struct job_letters *next);
/* Checks that an ended job may return in this state. */
void oracle_check_return(const struct oracle *o, const struct oracle_queue *q,
                         const struct oracle_job *state, const struct job_letters *next);
/* Checks and takes the letters and their pieces, after the jobs of the record. */
void oracle_take_letters(const struct oracle *o, struct oracle_queue *q,
                         const struct job_letters *next, struct cursor pieces);
/* Returns true if a returned job arrives with the headers of one of its letters. */
bool oracle_has_letter(const struct oracle *o, uint64_t seq, const struct sim_details *got);

/* ---- sim_oracle_jobs_leases.c */

/* Returns NULL if there is none. */
struct oracle_lease *oracle_find_lease(const struct oracle *o, uint64_t seq, uint64_t token);
/* Returns the duration of a new lease. */
uint32_t oracle_lease_ms(const struct oracle_queue *q);
/* Returns true if a lease may have reached this time limit; 0: none. */
bool oracle_may_be_overdue(const struct oracle *o, const struct oracle_lease *l, uint64_t limit_ms);
/* Returns true if no leader has loaded or changed the queue of a named log since the lease. */
bool oracle_is_undisturbed(const struct oracle *o, const struct oracle_lease *l);
/* Checks the change of an opened job, and completes *next. */
void oracle_check_change(struct oracle *o, const struct oracle_queue *q,
                         const struct oracle_job *job, struct oracle_job *next);
/* Notes the end of a job's lease, if it has a token. */
void oracle_end_lease(struct oracle *o, const struct oracle_job *job, enum oracle_end end);
/* Checks that requests or the time explain the end of a lease. */
void oracle_check_end(const struct oracle *o, const struct oracle_lease *l);

#endif
