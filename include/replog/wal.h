/* replog/wal.h: a write-ahead log on disk for one process, without a cluster.
 *
 * A log is a directory. Its records have sequence numbers (seq) from 1 without gaps. Control
 * records, such as COMMIT, are written by replog itself and have numbers, too. Each append is
 * atomic: after a crash, the log contains all records of the call or none.
 *
 *     replog_wal *log;
 *     replog_error err;
 *     if (replog_wal_open("data/log", NULL, &log, &err))
 *         return fail(err.text);
 *     // after a start:
 *     replog_wal_replay(log, store_last_seq, apply, store, &err);
 *     // before each change of the store:
 *     replog_wal_append(log, &record, &seq, &err);
 *
 * Contract. If the log protects a store of your own, proceed in this order:
 *   0. In the modes BATCH and NONE, call replog_wal_wait_durable() with the last seq of your store.
 *      Otherwise a power cut can leave the store ahead of the log. A replay then returns
 *      OUT_OF_RANGE, and the store must be rebuilt from a copy.
 *   1. Make the store durable, with everything that it has from the log.
 *   2. Call replog_wal_checkpoint_at(), which records "my store has everything up to this seq".
 *      Other threads may append meanwhile.
 *   3. Call replog_wal_truncate() to drop the records that the checkpoint covers.
 * After a restart, call replog_wal_replay() with the last seq that your store has. A crash between
 * two steps costs repeated work, but never data. Replay may therefore return records that your
 * store already has: applying them again must have no effect. Truncated records never come back,
 * and neither does a batch without its COMMIT.
 *
 * Durability. An append that has returned survives the death of the process, in every sync mode.
 * The mode determines when it also survives a power cut:
 *
 *     ALWAYS   before the call returns
 *     BATCH    after batch_bytes or batch_ms, whichever comes first
 *     NONE     when the system writes it back
 *
 * Batches and checkpoints are durable before their call returns, in every mode, and so is
 * everything before them. With relaxed_batches, batches follow the mode like single appends.
 * replog_wal_wait_durable() and replog_wal_sync() work in every mode.
 *
 * Threads. Any number of threads may use a log. Appends that wait at the same time share one write
 * and one fdatasync, so the rate rises with the number of threads. Their calls may return in
 * another order than their seqs. If your store depends on the order, hold a lock while you append
 * and change the store. To share syncs nevertheless, use the mode NONE with relaxed_batches, and
 * call replog_wal_wait_durable() after you have released the lock. replay and iterate run
 * concurrently with writers and return the records that were appended before they began; their
 * callbacks may use the log. A log that is open for writing has one thread of its own, with all
 * signals blocked, for delayed syncs. Once the log has been idle for 100 ms and is durable, that
 * thread also writes a mark at the end. The next open uses it to distinguish damage from a torn
 * write. Twice a second, and when the log is closed, the last durable seq is saved in the file END.
 * A log that has lost records up to there does not open. Only the loss of newer records, or of END
 * itself, can go unnoticed.
 *
 * Processes. One process at a time can have a log open for writing. It locks a file of the log with
 * flock, which the file system must support. Any number of processes can open the log with
 * read_only at the same time. They take no lock and need no permission to write. Each call of
 * replay, iterate and stat also sees what another process has appended or truncated meanwhile. To
 * follow a log, call replog_wal_replay() again and again, with the last seq that you have.
 *
 * A handle belongs to the process that opened it. A child of fork() can neither use nor disturb its
 * parent's log, and does not keep it locked. In the child, replog_wal_close has no effect and
 * returns OK, so that destructors may call it. replog_wal_stat returns zeros, and all other
 * functions return FAILED_PRECONDITION. The child may open logs itself. A program that becomes a
 * daemon with fork() should open its log afterwards.
 *
 * Directory. An open log stays in the directory that it opened, also if the process changes its
 * working directory, or if the directory or one of its parents is renamed. If the directory is
 * deleted, the next call that makes records durable returns UNAVAILABLE.
 *
 * Space. The first write after a sync begins a new page of 4 KiB, so that a torn write cannot
 * damage older records. A single thread that waits for each record therefore uses 4 KiB for it, or
 * 8 KiB if the record has more than about 3.9 KiB. In all other cases, the overhead of a record is
 * about 88 bytes: in the modes BATCH and NONE if many records arrive between two syncs, in batches,
 * and in ALWAYS if about ten threads append at the same time. A pause of 100 ms costs 4 KiB more,
 * for the mark. Files grow in steps of 1 MiB. The file RESERVE keeps 256 KiB back for a full disk.
 *
 * Time. An append that waits for the disk takes one fdatasync, or two if it has just missed one.
 * Without a sync it takes some microseconds, but a full batch is synced by the append that fills
 * it. Opening a log reads the last segment (at most segment_bytes), and one page of each older one.
 * A truncation takes some milliseconds, and appends wait for it. Readers delay nobody.
 *
 * Errors. After a failed write or fsync the log is *broken*. Every later call that writes returns
 * UNAVAILABLE, and nothing more is acknowledged. To recover, close the log and open it again. A
 * later fsync that succeeds does not prove that earlier data are durable. A full disk does not
 * break the log. The append returns RESOURCE_EXHAUSTED and appends nothing, and later appends
 * succeed once there is space. Checkpoint, truncation and opening the log work on a full disk, too.
 * After DATA_LOSS, `replog wal salvage` copies all records that are whole to a new log. */
#ifndef REPLOG_WAL_H
#define REPLOG_WAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "replog/limits.h"
#include "replog/status.h"

#ifdef __cplusplus
extern "C" {
#endif

typedef struct replog_wal replog_wal;

/* Determines when a single append becomes durable. Batches and checkpoints are durable before their
 * call returns, in every mode. */
typedef enum replog_sync_mode {
    REPLOG_SYNC_ALWAYS = 0, /* "sync": before the call returns */
    REPLOG_SYNC_BATCH = 1,  /* "batch": after batch_bytes or batch_ms */
    REPLOG_SYNC_NONE = 2    /* "none": when the system writes it back, or with replog_wal_sync */
} replog_sync_mode;

typedef struct replog_wal_options {
    replog_sync_mode sync;
    uint32_t segment_bytes; /* size at which a new file starts; at least 64 KiB; 0 means 64 MiB */
    uint32_t batch_bytes;   /* REPLOG_SYNC_BATCH: unsynced bytes that start a sync; 0 means 1 MiB */
    uint32_t batch_ms;      /* REPLOG_SYNC_BATCH: maximum time without a sync; 0 means 10 ms */
    bool read_only;         /* change nothing, take no lock; writing calls fail */
    bool must_exist;        /* fail instead of creating a new log */
    bool relaxed_batches;   /* batches follow the sync mode, instead of waiting for the disk */
} replog_wal_options;

/* A record that was read. The pointers belong to the log and are valid during the callback only. */
typedef struct replog_record {
    uint64_t seq, term; /* term: 1 in a log without a cluster */
    replog_op op;
    const uint8_t *key;
    size_t key_bytes;
    const uint8_t *value; /* NULL for a DELETE */
    size_t value_bytes;
} replog_record;

/* A record to write: PUT or DELETE. The bytes are copied before the call returns. */
typedef struct replog_write {
    replog_op op;
    const void *key;
    size_t key_bytes;
    const void *value;
    size_t value_bytes;
} replog_write;

/* Opens and recovers the log in directory `dir`, and locks it unless read_only is set. Creates the
 * directory if it does not exist, unless must_exist or read_only is set. `options` may be NULL,
 * which means all zero. On success the caller owns *wal and releases it with replog_wal_close.
 * Errors:
 *   FAILED_PRECONDITION  the log is open for writing already, in this process or another, or it
 *                        belongs to a cluster member, and read_only is not set; or there are
 *                        segments, but no manifest or vote file
 *   DATA_LOSS            damage that is not a torn tail, or a lost end; names file, offset, seq;
 *                        changes nothing
 *   NOT_FOUND            with must_exist or read_only: there is no log
 *   INVALID_ARGUMENT, RESOURCE_EXHAUSTED, UNAVAILABLE (I/O) */
replog_status replog_wal_open(const char *dir, const replog_wal_options *options, replog_wal **wal,
                              replog_error *err);

/* Makes all records durable unless the log is broken, and releases the log and its lock. The handle
 * is invalid afterwards, even after an error. Returns UNAVAILABLE if the last sync failed or the
 * log was broken: records that were not durable may be lost. Returns OK if `wal` is NULL. */
replog_status replog_wal_close(replog_wal *wal, replog_error *err);

/* Appends one record and stores its seq in *seq, which may be NULL. The record is durable according
 * to the sync mode. Errors:
 *   INVALID_ARGUMENT     wrong op, or a limit is exceeded
 *   RESOURCE_EXHAUSTED   out of disk space or memory; nothing was appended
 *   UNAVAILABLE          the log is broken. Whether this record survives is unknown until the log
 *                        is opened again
 *   FAILED_PRECONDITION  the log was opened read-only */
replog_status replog_wal_append(replog_wal *wal, const replog_write *record, uint64_t *seq,
                                replog_error *err);

/* Appends `count` records and a COMMIT as one atomic batch, which is durable before the call
 * returns. Stores the seq of the first record in *first_seq and that of the COMMIT in *last_seq;
 * each may be NULL. Returns the errors of replog_wal_append, and INVALID_ARGUMENT if the batch is
 * empty or too large. */
replog_status replog_wal_append_batch(replog_wal *wal, const replog_write *records, size_t count,
                                      uint64_t *first_seq, uint64_t *last_seq, replog_error *err);

/* Appends a CHECKPOINT record, which states that the caller's store durably holds all records
 * before it. The record is durable before the call returns. Stores its seq in *seq, which may be
 * NULL. Returns the errors of replog_wal_append. */
replog_status replog_wal_checkpoint(replog_wal *wal, uint64_t *seq, replog_error *err);

/* Appends a CHECKPOINT record for a store that holds all records up to and including `covered_seq`.
 * Works like replog_wal_checkpoint, but others may go on appending. A checkpoint never covers less
 * than an earlier one. Returns OUT_OF_RANGE if covered_seq is above the last seq. */
replog_status replog_wal_checkpoint_at(replog_wal *wal, uint64_t covered_seq, uint64_t *seq,
                                       replog_error *err);

/* Drops records up to and including `upto`, rounded down to the end of a batch. Frees or reuses the
 * files of whole segments and rewrites none. Stores the first remaining seq in *first_seq, which
 * may be NULL. Does nothing if `upto` is below the first seq. Errors: FAILED_PRECONDITION if `upto`
 * is above the last checkpoint, unless `force` is set; OUT_OF_RANGE if it is above the last seq. */
replog_status replog_wal_truncate(replog_wal *wal, uint64_t upto, bool force, uint64_t *first_seq,
                                  replog_error *err);

/* Makes all records durable that were appended before the call, in any sync mode. Returns
 * UNAVAILABLE if the log is broken. */
replog_status replog_wal_sync(replog_wal *wal, replog_error *err);

/* Waits until all records up to and including `seq` are durable, in any sync mode. Starts a sync if
 * none is under way. Returns DEADLINE_EXCEEDED after timeout_ms (0 means 10000): the sync
 * continues, and you can wait again. Returns OUT_OF_RANGE if seq is above the last seq. */
replog_status replog_wal_wait_durable(replog_wal *wal, uint64_t seq, uint32_t timeout_ms,
                                      replog_error *err);

/* Receives each record. If it returns a status other than OK, the iteration ends and returns that
 * status. */
typedef replog_status (*replog_record_fn)(const replog_record *record, void *user);

/* Calls `fn` for each PUT and DELETE record with a seq above `after`, in order. Includes a batch
 * only if it is complete. Errors: OUT_OF_RANGE if a PUT or DELETE after `after` was truncated, even
 * during the iteration (the text contains the first seq), or if `after` is above the last seq;
 * DATA_LOSS if a record is damaged (names file and offset); FAILED_PRECONDITION at a packed block,
 * which only the log of a cluster member can have. */
replog_status replog_wal_replay(replog_wal *wal, uint64_t after, replog_record_fn fn, void *user,
                                replog_error *err);

/* Calls `fn` for each record from seq `from` on, control records included. 0: from the first
 * record. Returns the same errors as replog_wal_replay. */
replog_status replog_wal_iterate(replog_wal *wal, uint64_t from, replog_record_fn fn, void *user,
                                 replog_error *err);

typedef struct replog_wal_info {
    uint64_t first_seq;      /* last_seq + 1 if the log is empty */
    uint64_t last_seq;       /* 0 if nothing was ever written */
    uint64_t durable_seq;    /* records up to here are known to be durable. With read_only, this is
                                up to 100 ms old */
    uint64_t checkpoint_seq; /* the last checkpoint covers all records before this seq. 0: there is
                                none, or the log was empty when it was opened */
    uint64_t chain;          /* hash of the log up to last_seq: equal in equal logs */
    uint64_t size_bytes;     /* of all segments */
    uint64_t torn_bytes;     /* of an incomplete write, which was dropped at open. With read_only,
                                the write may still be in progress */
    uint32_t segments;
} replog_wal_info;
/* Returns the state of the log. All values are 0 in a child of the process that opened it. */
void replog_wal_stat(replog_wal *wal, replog_wal_info *info);

#ifdef __cplusplus
}
#endif
#endif
