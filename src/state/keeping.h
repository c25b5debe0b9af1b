/* keeping.h: the reads that a leader needs to keep its logs small: where a log may be cut, and
 * which blocks of the default log have to be carried. The core asks (core/retention/keeper.c,
 * carry.c), and a worker calls these functions, which wait for the disk. Thread-safe. */
#ifndef STATE_KEEPING_H
#define STATE_KEEPING_H

#include "state/history.h"
#include "wal/wal.h"

struct log_cut {
    struct log_state log; /* as of the commit seq. The store may have less of it */
    uint64_t upto_seq;    /* the records up to here should go */
    uint64_t upto_bytes;  /* so should the blocks within these first bytes that the log ever had */
    uint64_t hold_seq;    /* consumers need the records after this one */
    uint64_t limit_seq;   /* members and scans need those after this one */
    /* Results */
    replog_error error;  /* status OK: the next ones are set */
    uint64_t size_seq;   /* the last seq that goes for upto_bytes; 0: none */
    uint64_t wanted_seq; /* the same for both reasons; in the default log, only for upto_seq */
    uint64_t held_bytes; /* of the blocks between hold_seq and wanted_seq */
    struct history_place place; /* where the log may begin now */
};
/* Sets the results. */
void keeping_find_cut(struct store *store, struct log_cut *cut);

struct carry_job {
    /* The blocks after after_seq are wanted, up to at most upto_seq, and of about max_bytes. If
     * after_seq lies inside of a block, that one is included. */
    uint64_t after_seq, upto_seq;
    size_t max_bytes;
    /* Results */
    replog_error error;  /* status OK: the next ones are set. NOT_FOUND: no block is in the range */
    struct buffer value; /* of the CARRY record; the owner of the job frees it */
    uint64_t passed_bytes; /* of all blocks that it covers, also those of other logs */
};
/* Sets the results. Reads a limited amount of the log. */
void keeping_gather(struct wal *wal, struct carry_job *job);

#endif
