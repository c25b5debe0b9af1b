/* carry_gather.h: reads old blocks of the default log from the WAL, as the value of a CARRY record.
 * core/checkpoint/carry.c chooses the range, and a read worker calls the function, which waits for
 * the disk. Thread-safe. */
#ifndef STATE_SEARCHES_CARRY_GATHER_H
#define STATE_SEARCHES_CARRY_GATHER_H

#include "record/log_record.h"
#include "wal/wal.h"

struct carry_gather {
    /* Asks for about max_bytes of the default log's blocks after after_seq, up to at most upto_seq.
     * A block that contains after_seq + 1 is included as a whole. */
    uint64_t after_seq, upto_seq;
    size_t max_bytes;
    /* Results */
    /* The other results are valid only with OK. NOT_FOUND: no block is in the range. */
    replog_error error;
    struct buffer value;   /* of the CARRY record; the owner of the struct frees it */
    uint64_t passed_bytes; /* about the size of the WAL that the record covers, with all logs */
};
/* Sets the results. Reads a limited amount of the log. */
void carry_gather_blocks(struct wal *wal, struct carry_gather *gather);

#endif
