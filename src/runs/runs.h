/* runs.h: a store that keeps the blocks of named logs in plain files, and all else in another
 * store, its index. Users of store.h see the same entries as without it. README.md has the design.
 *
 * This store relies on the way in which blocks are used (state/entries/history.h): they are put in
 * the order of their log, deleted only from the log's beginning, and scanned forward up to the
 * log's end. */
#ifndef RUNS_RUNS_H
#define RUNS_RUNS_H

#include "base/logger.h"
#include "disk/disk.h"
#include "store/store.h"
#include "wal/wal.h"

#define RUNS_DIR "runs"

struct runs_options {
    struct store *index; /* borrowed */
    struct wal *wal;     /* below LEVEL_RUNS, all blocks go to the index */
    uint32_t level;      /* counts instead, if the WAL has a lower one, as during a restore */
    const struct disk *disk;
    const char *dir; /* of the index; the files are in its subdirectory RUNS_DIR */
    struct logger *log;
    size_t buffer_bytes;      /* of each of the two buffers; 0 means 16 MiB */
    void (*wake)(void *user); /* called when runs_seal has work */
    void *user;
    /* Called when a read has failed on the blocks of a log at `seq` (mend.h). lost_file is not 0 if
     * that file is missing or cut off. Must not call the store. May be NULL. */
    void (*suspect)(void *suspect_user, uint64_t log_id, uint64_t seq, uint64_t lost_file);
    void *suspect_user;
    bool is_probe; /* the store is only opened, to find out whether it opens: no file changes */
};

/* Opens the store, and reads the blocks that a crash has lost from the buffers again from the WAL.
 * DATA_LOSS: the index is damaged, or the WAL lacks those blocks. Close it with store_close. */
replog_status runs_open(const struct runs_options *options, struct store **store,
                        replog_error *err);

/* Seals the frozen buffer: writes it to a file as runs. Also does the flush that poll_flush has
 * asked for. After an error, the next `write` or `flush` that needs this work repeats it, and
 * reports the cause. Returns 0, or the milliseconds of a pause, after which the caller must call
 * again. An earlier call is fine. */
uint64_t runs_seal(struct store *store);
/* Returns false if all blocks are entries of the index. Thread-safe. */
bool runs_are_in_use(struct store *store);
/* Frees a bounded number of runs whose blocks were trimmed or deleted. Call it about once a second,
 * and at once if it sets *has_more. It may be called again after an error. */
replog_status runs_clean(struct store *store, bool *has_more, replog_error *err);

#endif
