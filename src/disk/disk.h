/* disk.h: the interface to the file system. The log accesses files only through this table, so that
 * a simulator or a test can replace the disk.
 *
 * Paths are relative to the working directory or absolute ("DIR/NAME"). Each function returns a
 * status. After an error, it stores operation, path and reason in `err`, which may be NULL.
 * ENOSPC is RESOURCE_EXHAUSTED. For sync and sync_dir, ENOSPC is UNAVAILABLE, because the system
 * has lost bytes that it had already accepted. A missing file or directory is NOT_FOUND. All other
 * errors of the system are UNAVAILABLE.
 *
 * As thread-safe as the system calls: threads may use different files concurrently, and may read a
 * file while another thread writes it. */
#ifndef DISK_DISK_H
#define DISK_DISK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "base/bytes.h"
#include "replog/status.h"

enum { WAL_PATH_BYTES = 4096 };
struct wal_path {
    char text[WAL_PATH_BYTES];
};

struct disk_file; /* an open file, from open to close */
struct disk_lock;

enum disk_open {
    DISK_READ,  /* must exist, read only */
    DISK_WRITE, /* must exist, read and write */
    DISK_CREATE /* must not exist (ALREADY_EXISTS), read and write */
};

/* Identifies a file. It changes if the file is copied, but not if it is renamed or written. */
struct disk_file_id {
    uint64_t born_ns; /* time of creation; 0: unknown to the file system */
    uint64_t inode;
};

struct disk {
    void *ctx; /* first argument of all functions that take a path */

    replog_status (*open)(void *ctx, const char *path, enum disk_open how, struct disk_file **file,
                          replog_error *err);
    void (*close)(struct disk_file *file);
    /* Reads size_bytes at offset. *got is the number of bytes read, which is lower only at the end
     * of the file. DATA_LOSS with CAUSE_UNREADABLE: the disk has failed to deliver one place
     * several times. `open` returns that, too. */
    replog_status (*read)(struct disk_file *file, void *data, size_t size_bytes, uint64_t offset,
                          size_t *got, replog_error *err);
    /* Reads a whole range if the page cache has it. Otherwise, and after an error, returns false:
     * call `read` then. On some file systems it always does. May be NULL, and `prefetch` too. */
    bool (*read_cached)(struct disk_file *file, void *data, size_t size_bytes, uint64_t offset);
    /* Starts to read a range into the page cache, and does not wait for it. */
    void (*prefetch)(struct disk_file *file, uint64_t offset, uint64_t size_bytes);
    /* Drops the file from the page cache, so that reads go to the disk. May be NULL. */
    void (*uncache)(struct disk_file *file);
    /* Writes n pieces at offset, one after the other, and extends the file if necessary. n has no
     * limit. After an error, any part may have been written. */
    replog_status (*write)(struct disk_file *file, const struct iovec *pieces, size_t n,
                           uint64_t offset, replog_error *err);
    /* Does the same as `write` without the page cache, if the system supports it: allocating new
     * pages in the cache may cost more than the write. Offset, addresses and sizes must be
     * multiples of 4 KiB. No page of the range may have been written with `write` since the last
     * sync. */
    replog_status (*write_direct)(struct disk_file *file, const struct iovec *pieces, size_t n,
                                  uint64_t offset, replog_error *err);
    /* Writes zeros. Bypasses the page cache if the system supports it, so that the zeros do not
     * delay syncs of other files. Offset and size must be multiples of 4 KiB. The zeros are durable
     * after a sync. */
    replog_status (*write_zeros)(struct disk_file *file, uint64_t offset, uint64_t size_bytes,
                                 replog_error *err);
    /* Calls fdatasync: content and size are durable on return. Returns UNAVAILABLE for a file that
     * was deleted, because its content disappears when it is closed. */
    replog_status (*sync)(struct disk_file *file, replog_error *err);
    /* Reserves space for size_bytes. A shorter file grows to that size, with zeros. */
    replog_status (*allocate)(struct disk_file *file, uint64_t size_bytes, replog_error *err);
    /* Frees the space of a range, which then reads as zeros. That is durable after a sync.
     * UNIMPLEMENTED: the file system has no holes. */
    replog_status (*punch)(struct disk_file *file, uint64_t offset, uint64_t size_bytes,
                           replog_error *err);
    replog_status (*resize)(struct disk_file *file, uint64_t size_bytes, replog_error *err);
    replog_status (*size)(struct disk_file *file, uint64_t *size_bytes, replog_error *err);
    replog_status (*identify)(struct disk_file *file, struct disk_file_id *id, replog_error *err);

    /* Names that were created, changed or removed are durable after sync_dir of their directory.
     * sync_dir returns PERMISSION_DENIED if the process may not read the directory, and UNAVAILABLE
     * if the directory was deleted. */
    replog_status (*rename)(void *ctx, const char *from, const char *to, replog_error *err);
    replog_status (*unlink)(void *ctx, const char *path, replog_error *err);
    replog_status (*sync_dir)(void *ctx, const char *dir, replog_error *err);
    /* Creates one directory. Succeeds if it exists. To make its name durable, call sync_dir for its
     * parent directory (disk_sync_name). */
    replog_status (*make_dir)(void *ctx, const char *dir, replog_error *err);
    /* Calls fn with the name of each regular file in dir, in any order. */
    replog_status (*list)(void *ctx, const char *dir, void (*fn)(const char *name, void *user),
                          void *user, replog_error *err);
    /* Sets *bytes to the space that is available in dir, and *total_bytes, unless that is NULL, to
     * the size of its file system. */
    replog_status (*free_bytes)(void *ctx, const char *dir, uint64_t *bytes, uint64_t *total_bytes,
                                replog_error *err);
    /* Locks a file exclusively, and creates it if necessary. The lock is released by unlock or when
     * the process ends. Returns FAILED_PRECONDITION if the file is locked already. */
    replog_status (*lock)(void *ctx, const char *path, struct disk_lock **lock, replog_error *err);
    void (*unlock)(struct disk_lock *lock);
};

/* Makes the name of a directory durable, with sync_dir of "DIR/..". Necessary for an existing
 * directory too: its creator may have crashed before the name was durable. Succeeds if this process
 * may not read the parent, because another user must have created the directory in that case. */
replog_status disk_sync_name(const struct disk *disk, const char *dir, replog_error *err);

/* Replaces a small file, or creates it: writes NAME.tmp, and renames it. The new one is durable on
 * return. After an error, *renamed is false if the directory certainly still has the old file. */
replog_status disk_replace(const struct disk *disk, const char *dir, const char *name,
                           const struct buffer *content, bool *renamed, replog_error *err);

/* Appends a whole file to `content`. DATA_LOSS also if it has more than most_bytes. */
replog_status disk_load(const struct disk *disk, const char *dir, const char *name,
                        uint64_t most_bytes, struct buffer *content, replog_error *err);

/* Writes a mark: a small file with one number. An empty or unreadable one has the number 0. All
 * changes are durable on return. */
replog_status disk_put_mark(const struct disk *disk, const char *dir, const char *name,
                            uint64_t number, replog_error *err);
/* Returns true if the mark exists. `number` may be NULL. */
bool disk_has_mark(const struct disk *disk, const char *dir, const char *name, uint64_t *number);
replog_status disk_remove_mark(const struct disk *disk, const char *dir, const char *name,
                               replog_error *err);

/* Returns DIR/NAME. */
struct wal_path disk_path(const char *dir, const char *name);

/* Makes the next read of a file reach the device, as far as the disk can. */
void disk_uncache(const struct disk *disk, const char *path);

/* Allocates memory for write_direct: aligned to pages, and in huge pages if available. Returns NULL
 * if out of memory. */
uint8_t *disk_buffer_new(size_t size_bytes);
void disk_buffer_free(uint8_t *buffer);

/* Returns the table for the files of the operating system. Static storage. */
const struct disk *disk_posix(void);

/* Returns a table for the files of one directory, which stays open from the first call that finds
 * or makes it. Later calls use that directory, also if the process changes its working directory,
 * or if the directory or one of its parents is renamed. If the directory is deleted, these calls
 * fail. Accepts only `dir` and paths that begin with "DIR/"; errors show these paths. No other
 * thread may use the table during the first calls. The caller closes all files, and then frees the
 * table with disk_posix_unbind. Returns NULL if out of memory. */
const struct disk *disk_posix_bind(const char *dir);
void disk_posix_unbind(const struct disk *disk); /* NULL is ignored */

#endif
