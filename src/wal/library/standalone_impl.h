/* standalone_impl.h: the handle of replog/wal.h, for the files that implement it:
 *   standalone.c       opening, closing, writing
 *   standalone_read.c  reading, and following a log that another process writes */
#ifndef WAL_LIBRARY_STANDALONE_IMPL_H
#define WAL_LIBRARY_STANDALONE_IMPL_H

#include <stdatomic.h>
#include <sys/types.h>

#include "wal/library/committer.h"
#include "disk/reserve.h"
#include "wal/library/standalone.h"

struct replog_wal {
    struct wal *log;
    struct committer *committer; /* NULL if read-only */
    const struct disk *own_disk; /* freed with the log; NULL: the disk is the caller's */
    pid_t pid;                   /* the process that opened the log, for messages */
    unsigned generation;         /* of that process (thread.h) */
    struct replog_wal *next;     /* in `inherited` */
    replog_sync_mode sync;
    bool relaxed_batches;            /* as in replog_wal_options */
    struct reserve reserve;          /* not used if read-only */
    _Atomic uint64_t checkpoint_seq; /* first seq that the last durable checkpoint does not cover,
                                        0: none (standalone.c) */

    /* The same for the next block that is sealed, so it includes appends that are not written yet.
     * Blocks are sealed by one thread at a time. If the disk is full, the CHECKPOINT at seq `at` is
     * dropped. The next block then gets its seq, and `previous` applies again. */
    struct {
        uint64_t checkpoint_seq, at;
        uint64_t previous; /* checkpoint_seq before that CHECKPOINT */
    } sealed;
};

/* Returns an error in a child of the process that opened the log. The child may not touch the log:
 * the parent goes on writing it, and the threads that would release its mutexes do not exist. */
replog_status standalone_check_process(const struct replog_wal *wal, replog_error *err);
/* Reads the last checkpoint from the last block. */
replog_status standalone_load_checkpoint(struct replog_wal *wal, replog_error *err);

#endif
