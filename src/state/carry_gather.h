/* carry_gather.h: reads old blocks of the default log from the WAL, as the value of a CARRY record.
 * core/retention/carry.c chooses the range, and a read worker calls the function, which waits for
 * the disk. Thread-safe. */
#ifndef STATE_CARRY_GATHER_H
#define STATE_CARRY_GATHER_H

#include "record/log_record.h"
#include "wal/wal.h"

struct carry_gather {
    /* The blocks after after_seq are wanted, up to at most upto_seq, and of about max_bytes. If
     * after_seq lies inside of a block, that one is included. */
    uint64_t after_seq, upto_seq;
    size_t max_bytes;
    /* Results */
    replog_error error;  /* status OK: the next ones are set. NOT_FOUND: no block is in the range */
    struct buffer value; /* of the CARRY record; the owner of the job frees it */
    uint64_t passed_bytes; /* about the size of all blocks that it covers, of any log */
};
/* Sets the results. Reads a limited amount of the log. */
void carry_gather_blocks(struct wal *wal, struct carry_gather *gather);

#endif
