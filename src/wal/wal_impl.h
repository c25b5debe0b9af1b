/* wal_impl.h: the state of an open log, for the files that implement wal.h:
 *   open.c, recovery.c  opening a log
 *   wal.c               queries, appends, syncs
 *   retention.c         the sizes and the last record of the default log
 *   truncate.c          trimming the head, truncating the tail
 *   spares.c            files of segments, the pool of spare files
 *   reader.c            readers
 *   follow.c            logs that another process writes
 *   evidence.c          the file END
 *
 * Locking: `mutex` protects all state that readers and queries use. Only the writing thread changes
 * that state, with the mutex held, and may therefore read it without the mutex. There are two
 * exceptions, for which the writing thread needs the mutex, too: readers change `users` and `file`
 * of a segment, and the threads that save the vote or the end change `broken`, `cause` and
 * `vote.vote`. No disk call is made with the mutex held: closing a deleted file can take a second,
 * and the replica's loop needs the mutex. */
#ifndef WAL_WAL_IMPL_H
#define WAL_WAL_IMPL_H

#include <stdatomic.h>

#include "base/thread.h"
#include "wal/end_file.h"
#include "wal/manifest.h"
#include "wal/wal.h"
#include "wal/write_cache.h"
#include "wal/segment.h"
#include "wal/vote.h"

enum {
    WAL_MIN_SEGMENT_BYTES = 64 << 10,
    WAL_MAX_SEGMENT_BYTES = 1 << 30,
    WAL_DEFAULT_SEGMENT_BYTES = 64 << 20,
    WAL_DEFAULT_POOL_SEGMENTS = 4,
    WAL_MAX_POOL_SEGMENTS = 64,
    WAL_GROW_BYTES = 1 << 20 /* step by which a file grows, or a spare is filled */
};

struct wal_segment {
    struct segment_header header;
    struct wal_pos last; /* end of the last block; header.prev if there is none */
    uint64_t data_end;   /* offset after the last block */
    uint64_t write_end;  /* offset of the next group. Readers stop here */
    uint64_t last_us;    /* timestamp of the last block */
    uint64_t file_bytes;
    struct segment_mix mix;
    bool sealed;
    bool removed;           /* no longer in `segments`: freed with its last user */
    unsigned users;         /* readers, and the writer if the segment is active */
    struct disk_file *file; /* opened by the first user, closed after the last one */
};

struct wal {
    const struct disk *disk;
    char *dir;
    uint32_t segment_bytes, pool_segments;
    bool read_only, buffered;
    bool is_trim_short;
    struct disk_lock *lock, *vote_lock; /* of the files LOCK and VOTE */

    struct mutex mutex;
    struct manifest manifest;      /* identity, epoch, base, last truncation, base CONFIG */
    struct wal_segment **segments; /* ascending by number */
    size_t n_segments, segments_capacity;
    struct wal_pos tail, durable;
    struct term_runs runs;
    struct segment_index index; /* of the active segment */
    struct vote_file vote;
    uint64_t torn_bytes;
    uint64_t tail_truncations;    /* number of truncations of the tail since the log was opened */
    uint64_t last_kept_seq;       /* last seq that the last truncation kept */
    atomic_bool must_reopen;      /* see wal_must_reopen */
    atomic_bool is_beyond_repair; /* see wal_is_beyond_repair */
    atomic_bool may_recover;
    bool is_truncating_tail; /* `durable` may be that before the manifest's last truncation */
    bool broken;
    replog_error cause;           /* the first error, if broken */
    _Atomic uint64_t changes;     /* number of truncations and trims */
    _Atomic uint64_t tail_seq;    /* equals tail.seq; read without the mutex */
    _Atomic uint64_t damaged_seq; /* see wal_damaged_seq */
    atomic_bool has_lost_blocks;  /* see wal_has_lost_blocks */
    atomic_bool is_replacing;     /* a segment's file is being replaced (repair.c) */

    struct end_file end;      /* used by the thread that calls wal_save_end only */
    atomic_bool has_diverged; /* for the next wal_save_end */

    /* Used by the writing thread only */
    struct wal_segment *active; /* the last segment; NULL if it is sealed or does not exist */
    struct wal_pos marked;      /* the last durable mark */
    bool unsynced;              /* the active segment has groups that were not synced */
    bool is_paged;              /* the last group of the write cache has passed the page cache */
    uint64_t next_number;       /* for the next segment or spare file */
    uint64_t *spares;           /* numbers of the files in the pool */
    size_t n_spares;            /* at most WAL_MAX_POOL_SEGMENTS */
    struct wal_spare preparing; /* the spare that wal_prepare fills */
    struct iovec *pieces;       /* parts of the current group; modified while it is written */
    size_t pieces_capacity;
    /* the next write also fills the active segment's file with zeros up to this offset; 0: none */
    uint64_t zero_to;
    /* The last group of a buffered log. Further blocks may join it until it is synced. length 0: no
     * such group. In a read-only log: the last group, to which another process may add blocks. */
    struct group_header growing;
    struct mutex refresh; /* held by the thread that changes a read-only log: wal_refresh */

    struct write_cache cache; /* not used when buffered */
};

static inline bool wal_same_pos(const struct wal_pos *a, const struct wal_pos *b) {
    return a->seq == b->seq && a->term == b->term && a->chain == b->chain;
}

/* ---- wal.c */
void wal_file_path(const struct wal *wal, const char *name, struct wal_path *path);
void wal_segment_path(const struct wal *wal, uint64_t number, struct wal_path *path);
void wal_spare_path(const struct wal *wal, uint64_t number, struct wal_path *path);
/* Marks the log as broken, with `err` as the cause, unless it is already broken. Sets the status in
 * `err` to UNAVAILABLE and returns it. */
replog_status wal_break(struct wal *wal, replog_error *err);
/* Seals the active segment. The segment and its seal are durable on return. */
replog_status wal_seal_active(struct wal *wal, replog_error *err);
/* Writes the seal of a segment to its file, without a sync. */
replog_status wal_write_seal(struct wal *wal, const struct wal_segment *segment,
                             struct disk_file *file, const struct segment_index *index,
                             replog_error *err);
/* Makes space for one more segment in the table. Returns false if out of memory. */
bool wal_reserve_segment(struct wal *wal);
/* Writes a new manifest durably, and then copies it to wal->manifest. The log is unchanged after
 * RESOURCE_EXHAUSTED. Any other error breaks the log. */
replog_status wal_store_manifest(struct wal *wal, const struct manifest *manifest,
                                 replog_error *err);
/* Does the same, and then demands that the log be opened again. `change` is for that error. */
replog_status wal_store_last_manifest(struct wal *wal, const struct manifest *manifest,
                                      const char *change, replog_error *err);

/* ---- recovery.c */
struct rescan {
    struct wal_segment *segment;
    struct disk_file *file;
    const struct wal_pos *target; /* expected end of the segment; NULL: unknown */
    struct segment_index *index;  /* receives the index of the segment */
    struct term_runs *runs;       /* receives the term runs of the segment; NULL: not needed */
    /* Continue after the results of the last call, with groups that another process has added. */
    bool resume;
    /* Number of bytes after the end that are searched for durable marks. 0: the rest of the file */
    uint64_t marks_bytes;
    /* Results, besides segment->last, data_end, write_end and last_us */
    struct wal_pos marked;     /* the last durable mark; header.prev if there is none */
    uint64_t rewrite_from;     /* groups below this offset are durable, as a mark proves */
    uint64_t torn_bytes;       /* size of an incomplete write after the end */
    struct group_header group; /* the last valid group; epoch 0: none */
};
/* Reads and checks the groups of a segment, from its beginning unless `resume` is set. Returns
 * DATA_LOSS if the target is not reached, or if a mark proves that blocks are missing (names file,
 * offset and seq). Changes nothing on disk. */
replog_status wal_rescan(struct wal *wal, struct rescan *rescan, replog_error *err);

/* ---- evidence.c */
/* Returns DATA_LOSS if the log is shorter than the file END proves. Call it when the log is opened,
 * after end_file_load. */
replog_status wal_check_end(struct wal *wal, replog_error *err);

/* ---- follow.c */
enum { WAL_MAX_READS = 100 }; /* attempts to read a log that another process changes */
/* Returns true if an error is the same as the last one, and copies it to *last. While another
 * process changes the log, a reader may find states that do not fit together. Only an error that
 * repeats is real. */
bool wal_error_repeats(replog_error *last, const replog_error *now);
/* Reads the state of a read-only log again, also if nothing seems to have changed. */
void wal_reload(struct wal *wal);

/* ---- truncate.c */
/* Removes the segments with indexes `from` to `to` - 1 from the table, and frees those without a
 * reader. */
void wal_remove_segments_locked(struct wal *wal, size_t from, size_t to);

/* ---- spares.c */
/* Deletes the file of a segment, or moves it to the pool. The caller syncs the directory. */
replog_status wal_drop_file(struct wal *wal, uint64_t number, bool recycle, replog_error *err);
/* Creates the file of a segment, with its header page, and takes it from the pool if possible.
 * File, header and name are durable on return. The log is unchanged after RESOURCE_EXHAUSTED. Any
 * other error breaks it. */
replog_status wal_make_segment_file(struct wal *wal, const struct segment_header *header,
                                    const uint8_t page[WAL_PAGE_BYTES], struct disk_file **file,
                                    uint64_t *file_bytes, replog_error *err);

/* ---- reader.c */
/* Returns the last segment that begins at or below seq, or NULL. */
struct wal_segment *wal_find_segment_locked(const struct wal *wal, uint64_t seq);
/* Removes one user of a segment. If it was the last one, returns the segment's file, which the
 * caller closes without the mutex; otherwise NULL. */
struct disk_file *wal_release_locked(struct wal_segment *segment);

#endif
