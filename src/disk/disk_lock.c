/* Locks on files of the operating system, with flock. Such a lock belongs to the open file
 * description. It therefore excludes a second open in the same process, and survives closing
 * another descriptor of the file. But a child of fork() shares the description: the lock would last
 * until the child ends, too. For this reason:
 *   - unlock releases the lock explicitly, even if a child still has the descriptor;
 *   - each child of fork() closes its copies of the descriptors, which are in the list `locks`.
 *
 * Some file systems turn these locks into locks of the process, which are not exclusive within the
 * process, and which end when any descriptor of the file is closed. The list also prevents both: a
 * file that this process has locked is not opened again. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "base/thread.h"
#include "disk/disk_posix.h"

enum { LOCK_FILE_MODE = 0640 };

struct disk_lock {
    struct disk_lock *next;
    int fd; /* -1 in a child of the process that has the lock */
    dev_t device;
    ino_t inode;
};

/* All locks of this process. `mutex` is held while a lock file is opened, and by fork(). A child
 * therefore has no descriptor of a lock file that is missing in the list. */
static struct mutex mutex = MUTEX_INITIALIZER;
static struct disk_lock *locks;
static bool forks_watched;

/* ---- fork() */
static void before_fork(void) {
    mutex_lock(&mutex);
}

static void after_fork_in_parent(void) {
    mutex_unlock(&mutex);
}

/* Closes the descriptors without unlocking them, because that would release the parent's locks.
 * Keeps the objects, because their owners still refer to them. */
static void after_fork_in_child(void) {
    for (struct disk_lock *lock = locks; lock; lock = lock->next) {
        close(lock->fd);
        lock->fd = -1;
    }
    locks = NULL;
    mutex_unlock(&mutex);
}

/* ---- The list */
static bool is_listed_locked(const struct stat *file) {
    for (const struct disk_lock *lock = locks; lock; lock = lock->next)
        if (lock->device == file->st_dev && lock->inode == file->st_ino) return true;
    return false;
}

/* Opens the file for reading and writing, because NFS grants an exclusive lock only for a file that
 * is open for writing. */
static replog_status open_locked(int dir_fd, const char *name, const char *path,
                                 struct disk_lock *lock, replog_error *err) {
    struct stat file;
    if (!forks_watched)
        forks_watched = thread_at_fork(before_fork, after_fork_in_parent, after_fork_in_child);
    if (!forks_watched) return error_no_memory(err, "locking %s", path);
    if (fstatat(dir_fd, name, &file, 0) == 0 && is_listed_locked(&file))
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "%s is locked by this process: close the open log first", path);
    do lock->fd = openat(dir_fd, name, O_RDWR | O_CREAT | O_CLOEXEC, LOCK_FILE_MODE);
    while (lock->fd < 0 && errno == EINTR);
    if (lock->fd < 0) return disk_errno(err, errno, "open", path);
    if (fstat(lock->fd, &file) == 0) {
        lock->device = file.st_dev;
        lock->inode = file.st_ino;
    }
    lock->next = locks;
    locks = lock;
    return REPLOG_OK;
}

/* Removes the lock from the list. In a child of the process that has the lock, it is in no list. */
static void unlist(const struct disk_lock *lock) {
    mutex_lock(&mutex);
    struct disk_lock **at = &locks;
    while (*at && *at != lock) at = &(*at)->next;
    if (*at) *at = lock->next;
    mutex_unlock(&mutex);
}

/* ---- Interface */
static replog_status lock_error(replog_error *err, int errnum, const char *path) {
    switch (errnum) {
    case EWOULDBLOCK:
        return error_set(err, REPLOG_FAILED_PRECONDITION, "%s is locked by another process", path);
    case EBADF:
    case EINVAL:
    case ENOLCK:
    case ENOSYS:
    case EOPNOTSUPP:
        error_errno(err, errnum, "lock %s", path);
        return error_set(err, REPLOG_UNAVAILABLE,
                         "%s: this file system does not lock files: enable locks where it is "
                         "mounted (NFSv3 needs rpc.statd, Lustre the option flock), or use another "
                         "file system",
                         err ? err->text : "");
    default:
        return disk_errno(err, errnum, "lock", path);
    }
}

replog_status disk_lock_take(int dir_fd, const char *name, const char *path,
                             struct disk_lock **lock, replog_error *err) {
    struct disk_lock *made = calloc(1, sizeof *made);
    if (!made) return error_no_memory(err, "locking %s", path);
    mutex_lock(&mutex);
    replog_status status = open_locked(dir_fd, name, path, made, err);
    mutex_unlock(&mutex);
    if (status) {
        free(made);
        return status;
    }
    int result;
    do result = flock(made->fd, LOCK_EX | LOCK_NB);
    while (result < 0 && errno == EINTR);
    if (result == 0) {
        *lock = made;
        return REPLOG_OK;
    }
    status = lock_error(err, errno, path);
    unlist(made);
    close(made->fd);
    free(made);
    return status;
}

void disk_lock_release(struct disk_lock *lock) {
    if (!lock) return;
    /* Unlocks before removing the lock from the list. If another thread calls fork() in between,
     * the child finds the lock in the list, and closes its copy of the descriptor. */
    if (lock->fd >= 0) (void)flock(lock->fd, LOCK_UN);
    unlist(lock);
    if (lock->fd >= 0) close(lock->fd);
    free(lock);
}
