/* salvage.h: copies the undamaged batches of a log into a new one. The new log has the same format
 * as any other, and each record keeps its seq, so that a store may continue after the last seq
 * that it has. Lost seqs are filled with control records, which a replay does not return: batches
 * of TERM records and a COMMIT, or one TERM record.
 *
 * Up to the first lost seq, the new log is equal to the old one, including its chain values. */
#ifndef WAL_OFFLINE_SALVAGE_H
#define WAL_OFFLINE_SALVAGE_H

#include "disk/disk.h"

struct seq_range {
    uint64_t from, to; /* both inclusive */
};

struct wal_salvage {
    /* Set by the caller */
    const struct disk *disk;
    const char *dir;                               /* the damaged log */
    const char *new_dir;                           /* must be empty or missing */
    uint64_t new_incarnation;                      /* random, not 0 */
    uint32_t segment_bytes;                        /* of the new log, see struct wal_options */
    void (*on_progress)(uint64_t seq, void *user); /* called after each block; may be NULL */
    void *user;

    /* Results */
    uint64_t first_seq, last_seq; /* of the new log; last_seq is first_seq - 1 if it is empty */
    uint64_t n_records;           /* number of copied records, including control records */
    struct seq_range *lost;       /* ascending; freed by wal_salvage_free */
    size_t n_lost, lost_capacity;
    bool end_is_missing;     /* records after last_seq may be lost, too */
    bool is_of_member;       /* the damaged log belongs to a member of a cluster */
    bool needs_store;        /* its logs may have records before first_seq, in its store */
    uint64_t checkpoint_seq; /* the store has all records before this one; 0: no checkpoint */
};

/* Copies every batch that is whole and provably belongs to the log (salvage_reader.h), and writes
 * the lost ranges and other results to *s. The log of a cluster member becomes a log without a
 * cluster: its records get term 1. Locks both directories, and changes nothing else in `dir`.
 *
 * The new log is durable on return. Until then it has no manifest, so that nobody can open it.
 * After an error, all files in new_dir are removed. Errors:
 *   FAILED_PRECONDITION  another process uses `dir` or new_dir, or new_dir is not empty
 *   RESOURCE_EXHAUSTED   the disk is full, or out of memory
 *   and those of salvage_reader_open */
replog_status wal_salvage(struct wal_salvage *s, replog_error *err);
/* Frees the results. */
void wal_salvage_free(struct wal_salvage *s);

#endif
