/* work_record.h: encodes and decodes the value of a WORK record. It has the result of the leader's
 * decisions about one shared consumer, so members apply it without any rule of their own. Its block
 * has BLOCK_LOG, with the name of the consumer's log. An empty name means the default log.
 *
 *   position (8), struct job_tally, length of the consumer's name (1), name, changed jobs
 *
 *   tally  next_seq, oldest_us, passed, counted_seq (8 each), n_open, n_parked (4 each)
 *   job    stage (1), seq (8), and unless it has ended: attempts (4), key_hash, time_us, token
 *          (8 each)
 *
 * The highest bit of a field announces more:
 *
 *   n_parked  n_skipped (4) follows
 *   stage     details follow the job: doubts (1), is_excused + 2 * is_overdue + 4 * interruptions
 *             (1), lease_ms (4), at_us (8), length of the worker (1), worker, length of the reason
 *             (4), reason
 *
 * The highest bit of the position announces three fields before the tally:
 * struct job_letters, the size of the pieces of letters (4), and these pieces (job_letters.h).
 *
 * All integers are little-endian. */
#ifndef RECORD_WORK_RECORD_H
#define RECORD_WORK_RECORD_H

#include "record/control_record.h"

enum job_stage {
    JOB_ENDED = 0,   /* it was finished or skipped */
    JOB_PENDING = 1, /* it waits for a worker, for its delay, or for an earlier job of its key */
    JOB_LEASED = 2,
    JOB_PARKED = 3,
    JOB_SKIPPED = 4, /* a record that is not opened yet, and will end then */
    JOB_NEW = 5      /* only in a leader's memory: the record was read, and is not opened yet */
};

enum { JOB_MAX_DOUBTS = 3, JOB_MAX_INTERRUPTIONS = 20 };

/* A record of the log, as a job. Pending and leased jobs are called open. */
struct job_state {
    uint64_t seq, time_us;
    uint64_t key_hash; /* 0: it has no order */
    /* The seq of the WORK record with its lease. A pending or parked job keeps it if that lease has
     * passed, because its worker may still finish it. Otherwise 0. */
    uint64_t token;
    uint32_t attempts; /* its failures, and a running lease */
    enum job_stage stage;
    /* Details. In the default log, they end with their leader. */
    uint64_t at_us;    /* leased: since then. Pending: the end of its delay; 0: it has none */
    uint32_t lease_ms; /* the longest lease that its worker may assume */
    uint8_t doubts;    /* leases that have passed without costing an attempt, since its release */
    bool is_excused;   /* the passed lease of `token` is one of them */
    bool is_overdue;   /* that lease has reached the time limit */
    uint8_t interruptions; /* releases without a delay that have cost no attempt */
};
/* Further details: a valid name and UTF-8, within the limits of replog/limits.h. May be empty. */
struct job_texts {
    struct slice worker, reason;
};
/* Appends a job. With `texts` NULL, leaves out all details. */
void job_state_encode(const struct job_state *job, const struct job_texts *texts,
                      struct buffer *out);
/* Decodes the next job. Returns false at the end, or if it is malformed, which sets c->failed.
 * `texts` may be NULL. */
bool job_state_next(struct cursor *c, struct job_state *job, struct job_texts *texts);

/* The state of a shared consumer, apart from its jobs. */
struct job_tally {
    uint64_t next_seq;  /* no record from here on was opened */
    uint64_t oldest_us; /* time of the oldest job that is open or not opened; 0: there is none */
    /* In the default log, the records that wait are the store's count of records (job_store.h)
     * minus `passed`. Those before the consumer's placed_seq are only counted up to counted_seq.
     * From there on, each seq is taken for a record. */
    uint64_t passed, counted_seq;
    uint32_t n_open, n_parked, n_skipped;
};
void job_tally_encode(const struct job_tally *tally, struct buffer *out);
/* Sets c->failed if the bytes end too early. */
struct job_tally job_tally_decode(struct cursor *c);

struct work_record {
    struct consumer_record move; /* to the first record that is not finished */
    struct job_tally tally;
    struct slice jobs;   /* for job_state_next; points into the decoded value */
    struct slice pieces; /* likewise, for letter_piece_next */
};
void work_record_encode(const struct work_record *record, struct buffer *out);
/* Returns DATA_LOSS if the value is malformed. */
replog_status work_record_decode(struct slice value, struct work_record *record, replog_error *err);

#endif
