/* settling.h: gathers the decided blocks of logs with transactions, for SETTLE records. These write
 * the keys of the blocks. So a transaction may have any size, while each write of the store stays
 * bounded. core/retention/settler.c chooses the logs. Thread-safe. */
#ifndef STATE_SEARCHES_SETTLING_H
#define STATE_SEARCHES_SETTLING_H

#include "state/entries/history.h"

enum { SETTLING_MAX_LOGS = 64 };

struct settling {
    size_t max_bytes; /* of the blocks of all logs; one block may exceed it */
    unsigned n;
    struct settling_log {
        struct log_state log; /* as of the commit seq; the store may lag behind this state */
        bool trusts_store;    /* as in struct visibility */
        /* Results */
        bool has_counted;     /* likewise */
        uint64_t upto_seq;    /* the new settled_seq, but only if it exceeds the one in `log` */
        struct buffer blocks; /* without aborted blocks; the owner of the struct frees it */
        bool is_partial;      /* max_bytes was too small */
    } logs[SETTLING_MAX_LOGS];
    replog_error error; /* of one log; the results of all logs are valid nevertheless */
};

/* Sets the results, which must be zero. Waits for the disk. */
void settling_gather(struct store *store, struct settling *settling);

#endif
