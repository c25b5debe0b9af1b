/* files.h: writes, reads and frees the runs in the files NUMBER.run of one directory. */
#ifndef RUNS_FILES_H
#define RUNS_FILES_H

#include "disk/cache_demand.h"
#include "disk/disk.h"
#include "runs/format.h"

struct run_dir {
    const struct disk *disk;
    char path[WAL_PATH_BYTES - 32];
};

struct run_dir run_dir_of(const struct disk *disk, const char *store_dir);
/* Creates the directory. UNIMPLEMENTED: its file system cannot free a part of a file. */
replog_status run_dir_prepare(const struct run_dir *dir, replog_error *err);
/* Deletes the files after `last_file`. */
replog_status run_dir_delete_after(const struct run_dir *dir, uint64_t last_file,
                                   replog_error *err);
/* Appends the number of each file to `numbers`, in 8 bytes and in any order. */
replog_status run_dir_list(const struct run_dir *dir, struct buffer *numbers, replog_error *err);
replog_status run_file_open(const struct run_dir *dir, uint64_t number, enum disk_open how,
                            struct disk_file **file, replog_error *err);
/* Drops all files from the page cache. */
void run_dir_uncache(const struct run_dir *dir);

enum { RUN_WRITER_PIECES = 64 };
/* Writes the runs of one file. The caller sets `dir` and `number`. The file is created with its
 * first run. */
struct run_writer {
    const struct run_dir *dir;
    uint64_t number;
    struct cache_demand *demand; /* may be NULL */
    /* is_hurried: write in larger steps. skips_packing: do not compress. The caller may change both
     * between runs. */
    bool is_hurried, skips_packing;
    bool may_borrow; /* likewise: the bytes of the next run stay valid until the file is finished */
    struct disk_file *file;
    /* The next write. Its pieces are borrowed, or lie in `chunk`. */
    struct iovec pieces[RUN_WRITER_PIECES];
    uint8_t *chunk;
    size_t n_pieces, chunk_bytes, unwritten_bytes;
    struct buffer packed;
    uint64_t size_bytes, raw_bytes, n_runs;
    unsigned n_unpacked; /* the number of runs since the last run that was compressed */
};
/* Writes run->bytes, and sets the run's file, offset, sizes and hash. */
replog_status run_writer_add(struct run_writer *w, struct run *run, replog_error *err);
/* Makes the file and its name durable. */
replog_status run_writer_finish(struct run_writer *w, replog_error *err);
void run_writer_close(struct run_writer *w, bool keeps_file);

/* Reads a run from its file, and sets run->bytes. Does nothing for a run that is stored in the
 * index. The bytes lie in *memory, which is replaced if it is NULL, shared or of an unfit size.
 * DATA_LOSS: the run is damaged or missing. */
replog_status run_read(const struct run_dir *dir, struct run *run, struct blob **memory,
                       replog_error *err);

/* Writes a run to its old place again, durably, and creates a missing file. ABORTED: `raw` does not
 * give the stored bytes, and nothing was written. */
replog_status run_rewrite(const struct run_dir *dir, const struct run *run, struct slice raw,
                          replog_error *err);

/* Adjacent runs. */
struct run_span {
    uint64_t file, offset, size_bytes;
};
/* Calls `prefetch` of the disk, which must have it. Ignores errors, and the file 0. */
void run_prefetch(const struct run_dir *dir, struct run_span span);

/* Frees runs of one file durably: punches holes, or deletes the file if they are its last runs. The
 * runs must be in the order of their offsets, and may be free already. */
replog_status run_free(const struct run_dir *dir, const struct run *runs, size_t n,
                       bool are_the_last, replog_error *err);
/* Frees all of a file except these runs, which are in the same order. Deletes it if n is 0. */
replog_status run_free_others(const struct run_dir *dir, uint64_t number,
                              const struct run_span *runs, size_t n, replog_error *err);

#endif
