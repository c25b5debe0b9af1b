/* disk_posix.h: shared by the files that implement disk_posix() of disk.h. */
#ifndef DISK_DISK_POSIX_H
#define DISK_DISK_POSIX_H

#include "disk/disk.h"

/* ---- disk_posix.c */
/* Does the same as error_errno for "OPERATION PATH", but returns only the statuses that disk.h
 * lists. */
replog_status disk_errno(replog_error *err, int errnum, const char *operation, const char *path);

/* ---- disk_lock.c */
/* Implements `lock` of disk.h for the file `name` below the directory that is open as dir_fd. */
replog_status disk_lock_take(int dir_fd, const char *name, const char *path,
                             struct disk_lock **lock, replog_error *err);
/* Implements `unlock`. */
void disk_lock_release(struct disk_lock *lock);

#endif
