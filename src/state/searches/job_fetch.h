/* job_fetch.h: the reads that a leader needs for a shared consumer. The core asks
 * (core/jobs/job_queues.c), and a worker answers (replica/job_reader.h). */
#ifndef STATE_SEARCHES_JOB_FETCH_H
#define STATE_SEARCHES_JOB_FETCH_H

#include <stdlib.h>

#include "record/extras.h"
#include "record/work_record.h"

/* A copy of a PUT or DELETE record, from malloc. */
struct job_record {
    struct job_record *next;
    replog_record record; /* points to `bytes` */
    struct extras extras; /* points to `bytes`, too */
    uint64_t offset;      /* in a named log; UINT64_MAX: the job has returned, and has none */
    uint64_t time_us;
    uint64_t token; /* token and attempt are set when the job is leased */
    uint32_t attempt;
    bool is_letter; /* a leader of this cluster has written it as a dead letter */
    uint8_t bytes[];
};
static inline size_t job_record_bytes(const struct job_record *r) {
    return sizeof *r + r->record.key_bytes + r->record.value_bytes + r->extras.headers.size_bytes;
}
/* Frees a list. */
static inline void job_records_free(struct job_record *r) {
    for (struct job_record *next; r; r = next) {
        next = r->next;
        free(r);
    }
}

enum { JOB_FETCHES = 4 /* at a time */, JOB_FETCH_SEQS = 256 };

enum job_fetch_kind {
    FETCH_STATE, /* the tally, and the jobs from from_seq on */
    FETCH_COUNT, /* the number of records from from_seq on, up to at most upto_seq */
    FETCH_FIND, /* whether from_seq is a record: n_new is 1 or 0; next_seq stays if it is unknown */
    FETCH_RECORDS /* the records in `seqs`, then up to max_new from from_seq to upto_seq */
};

struct job_fetch {
    enum job_fetch_kind kind;
    char log[REPLOG_MAX_NAME_BYTES + 1]; /* empty: the default log */
    uint64_t log_id, consumer_id;
    uint64_t from_seq, upto_seq;
    uint64_t seqs[JOB_FETCH_SEQS]; /* ascending, and below from_seq */
    unsigned n_seqs;
    uint64_t returned_seq; /* `seqs` up to this one may have a letter, which replaces the record */
    size_t max_new;
    bool omits_deleted; /* passes the records before the start offset, which no job has held */
    /* Results. A fetch reads a limited amount, and may therefore have only the first records. The
     * owner of the struct frees `jobs` and `records`, also after an error. */
    bool has_aborted; /* the fetch has passed records of an aborted transaction */
    replog_error error;
    struct job_tally tally;
    struct buffer jobs;         /* for job_state_next */
    struct job_record *records; /* ascending */
    /* After an error about `seqs`, the last unreadable seq; unchanged while those records are
     * pending. */
    uint64_t unreadable_seq;
    uint64_t n_new, next_seq; /* there are n_new records from from_seq on, and before next_seq */
};

#endif
