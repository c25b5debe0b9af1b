/* committer.h: group commit for threads that wait for their appends, as in replog/wal.h. One of the
 * waiting threads does the work for all: it runs the writer (writer.h), which turns the appends
 * that wait into one write and one sync. When its own append is done, it passes this role to the
 * next thread that still waits. An append on an idle log therefore needs no other thread.
 *
 * A background thread does the work for which nobody waits: the delayed sync of REPLOG_SYNC_BATCH,
 * and durable marks.
 *
 * After a failed write or sync, all calls return UNAVAILABLE. If the disk is full, the appends that
 * wait fail with RESOURCE_EXHAUSTED, and none of them is in the log. Thread-safe. */
#ifndef WAL_LIBRARY_COMMITTER_H
#define WAL_LIBRARY_COMMITTER_H

#include "replog/wal.h"
#include "wal/wal.h"

struct committer;

struct committer_options {
    struct wal *wal; /* borrowed. Only the committer writes to it */
    replog_sync_mode sync;
    uint32_t batch_bytes, batch_ms; /* for REPLOG_SYNC_BATCH. 0: the defaults of replog/wal.h */
};

/* Starts the background thread. Returns RESOURCE_EXHAUSTED or UNAVAILABLE. */
replog_status committer_new(const struct committer_options *options, struct committer **committer,
                            replog_error *err);
/* Makes all appends durable, writes a durable mark, and ends the thread. No call may be in progress
 * or follow. Returns UNAVAILABLE if appends may be lost. */
replog_status committer_stop(struct committer *c, replog_error *err);
void committer_free(struct committer *c); /* after committer_stop. NULL is ignored */

/* An append. The caller keeps it and the bytes of the block valid until the call returns. */
struct commit_append {
    struct slice block;
    /* Completes the block for its position in the log, after `tail`, and returns the position at
     * its end. Called once, in the order of the log, with a lock held. */
    struct wal_pos (*seal)(void *user, const struct wal_pos *tail);
    void *user;
    bool is_durable; /* true: wait until the block is durable, in every sync mode */
};
/* Appends a block. Returns when it survives the death of the process, and with REPLOG_SYNC_ALWAYS
 * when it is durable. */
replog_status committer_append(struct committer *c, const struct commit_append *append,
                               replog_error *err);

/* Waits until the log is durable up to `seq`, and starts a sync if necessary. Returns
 * DEADLINE_EXCEEDED after deadline_ms (clock_mono_ms). UINT64_MAX: no deadline. */
replog_status committer_sync(struct committer *c, uint64_t seq, uint64_t deadline_ms,
                             replog_error *err);

/* Calls `fn` as the only writing thread of the log (wal.h), once all earlier appends are written,
 * and returns its status. Returns UNAVAILABLE without a call if the log has failed. */
replog_status committer_run(struct committer *c, replog_status (*fn)(void *user, replog_error *err),
                            void *user, replog_error *err);

#endif
