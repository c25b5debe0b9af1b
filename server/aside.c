/* An ordinary directory is renamed. A symbolic link or a mount point must stay, because it decides
 * on which disk the data are. Its files move into a subdirectory, to which the usual name is a
 * link:
 *
 *     wal -> /fast/wal        wal.damaged -> wal/set-aside.1
 *
 * Files move one by one, into a subdirectory with the name UNFINISHED. While that exists, the
 * remaining files are no log or store. */
#include "server/aside.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "disk/disk_posix.h"
#include "replica/damage.h"

#define UNFINISHED "set-aside.tmp"
#define KEPT       "KEEP"

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *ftw) {
    (void)st;
    (void)type;
    (void)ftw;
    return remove(path);
}

/* The two names of the nth copy. */
struct names {
    struct wal_path outside, inside;
};

static struct names names_of(const char *path, unsigned n) {
    struct names names;
    damage_aside_path(names.outside.text, sizeof names.outside.text, path, n);
    (void)snprintf(names.inside.text, sizeof names.inside.text, "%s/set-aside.%u", path, n);
    return names;
}

static void drop(const struct names *names) {
    (void)nftw(names->inside.text, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
    (void)nftw(names->outside.text, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
}

replog_status aside_mark_kept(const char *path, replog_error *err) {
    return disk_replace(disk_posix(), path, KEPT, &(struct buffer){0}, &(bool){false}, err);
}

void aside_drop(const char *path) {
    for (unsigned n = 1; n <= DAMAGE_MAX_ASIDE; n++) {
        struct names names = names_of(path, n);
        char mark[sizeof names.outside.text + sizeof KEPT];
        (void)snprintf(mark, sizeof mark, "%s/" KEPT, names.outside.text);
        if (access(mark, F_OK) != 0) drop(&names);
    }
}

/* Returns names under which nothing exists any more. */
static struct names next_names(const char *path) {
    unsigned n = 1;
    struct names names = names_of(path, n);
    while (n < DAMAGE_MAX_ASIDE && access(names.outside.text, F_OK) == 0)
        names = names_of(path, ++n);
    drop(&names);
    return names;
}

replog_status aside_begin(const char *path, replog_error *err) {
    const struct disk *disk = disk_posix();
    struct wal_path unfinished;
    struct stat st;
    if (lstat(path, &st)) return errno == ENOENT ? REPLOG_OK : error_errno(err, errno, "%s", path);
    if (!S_ISLNK(st.st_mode)) {
        struct names names = next_names(path);
        if (rename(path, names.outside.text) == 0) return REPLOG_OK;
        if (errno != EBUSY) return error_errno(err, errno, "cannot set %s aside", path);
    }
    (void)snprintf(unfinished.text, sizeof unfinished.text, "%s/" UNFINISHED, path);
    replog_status status = disk->make_dir(disk->ctx, unfinished.text, err);
    return status ? status : disk->sync_dir(disk->ctx, path, err);
}

/* Moves all but the subdirectories, such as lost+found. Returns an errno, or 0. */
static int move_files(const char *path, int to_fd) {
    DIR *dir = opendir(path);
    if (!dir) return errno;
    int errnum = 0, fd = dirfd(dir);
    while (errnum == 0) {
        struct stat st;
        errno = 0;
        const struct dirent *entry = readdir(dir);
        errnum = errno;
        if (!entry) break;
        if (fstatat(fd, entry->d_name, &st, AT_SYMLINK_NOFOLLOW) ||
            (!S_ISDIR(st.st_mode) && renameat(fd, entry->d_name, to_fd, entry->d_name)))
            errnum = errno;
    }
    if (errnum == 0 && (fsync(to_fd) || fsync(fd))) errnum = errno;
    (void)closedir(dir);
    return errnum;
}

replog_status aside_finish(const char *path, replog_error *err) {
    const struct disk *disk = disk_posix();
    struct wal_path unfinished, parent;
    (void)snprintf(unfinished.text, sizeof unfinished.text, "%s/" UNFINISHED, path);
    int to_fd = open(unfinished.text, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (to_fd < 0) return REPLOG_OK;
    int errnum = move_files(path, to_fd);
    (void)close(to_fd);
    struct names names = next_names(path);
    size_t parent_bytes = (size_t)(strrchr(path, '/') - path) + 1;
    if (errnum == 0 && symlink(names.inside.text + parent_bytes, names.outside.text))
        errnum = errno;
    if (errnum) return error_errno(err, errnum, "cannot set the files of %s aside", path);
    (void)snprintf(parent.text, sizeof parent.text, "%.*s", (int)parent_bytes, path);
    replog_status status = disk->sync_dir(disk->ctx, parent.text, err);
    if (!status) status = disk->rename(disk->ctx, unfinished.text, names.inside.text, err);
    return status ? status : disk->sync_dir(disk->ctx, path, err);
}
