/* An ordinary directory is renamed. A symbolic link or a mount point must stay, because it decides
 * on which disk the data are. Its files move into a subdirectory, to which the usual name is a
 * link:
 *
 *     wal -> /fast/wal        wal.damaged -> wal/set-aside.1
 *
 * Files move one by one. Meanwhile, the name of a subdirectory shows what remains to be done. */
#include "server/aside.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "disk/disk_posix.h"
#include "disk/store_link.h"
#include "replica/repair/aside.h"

#define LEAVES  "set-aside.tmp" /* the other files move into it */
#define ARRIVES "returns.tmp"   /* the other files are deleted */
#define UNPACKS "returned.tmp"  /* its files move out */

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *ftw) {
    (void)st;
    (void)type;
    (void)ftw;
    return remove(path);
}

static void remove_dir(void *ctx, const char *path) {
    (void)ctx;
    (void)nftw(path, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
}

static replog_status move_dir(void *ctx, const char *from, const char *to, replog_error *err) {
    const struct disk *disk = disk_posix();
    (void)ctx;
    replog_status status = disk->rename(disk->ctx, from, to, err);
    return status ? status : disk_sync_name(disk, to, err);
}

/* ---- The files of a WAL or a store */

/* Returns an errno, or 0. */
typedef int visitor(int dir_fd, const char *name, const struct stat *st, void *user);

/* Others, such as lost+found, do not belong to replog. */
static bool is_part_of_store(const char *dir_name) {
    return strcmp(dir_name, RUNS_DIR) == 0 || strcmp(dir_name, STORE_NEXT) == 0 ||
           strcmp(dir_name, STORE_INTACT_DIR) == 0;
}

/* Visits the files of a directory, and the subdirectories of a store. Its owner stays. Returns an
 * errno, or 0. */
static int visit(int parent_fd, const char *path, visitor *fn, void *user) {
    int errnum = 0, fd = openat(parent_fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) return errno;
    DIR *dir = fdopendir(fd);
    if (!dir) {
        (void)close(fd);
        return ENOMEM;
    }
    while (errnum == 0) {
        struct stat st;
        errno = 0;
        const struct dirent *entry = readdir(dir);
        errnum = errno;
        if (!entry) break;
        if (fstatat(fd, entry->d_name, &st, AT_SYMLINK_NOFOLLOW))
            errnum = errno == ENOENT ? 0 : errno;
        else if (S_ISDIR(st.st_mode) ? is_part_of_store(entry->d_name)
                                     : strcmp(entry->d_name, STORE_OWNER) != 0)
            errnum = fn(fd, entry->d_name, &st, user);
    }
    (void)closedir(dir);
    return errnum;
}

static int count_file(int dir_fd, const char *name, const struct stat *st, void *bytes) {
    if (S_ISDIR(st->st_mode)) return visit(dir_fd, name, count_file, bytes);
    *(uint64_t *)bytes += (uint64_t)st->st_blocks * 512;
    return 0;
}

static uint64_t used_bytes(void *ctx, const char *path) {
    uint64_t bytes = 0;
    (void)ctx;
    (void)visit(AT_FDCWD, path, count_file, &bytes);
    return bytes;
}

static int delete_file(int dir_fd, const char *name, const struct stat *st, void *user) {
    if (strcmp(name, STORE_DISCARDED) == 0) return 0;
    int errnum = S_ISDIR(st->st_mode) ? visit(dir_fd, name, delete_file, user) : 0;
    if (errnum) return errnum;
    return unlinkat(dir_fd, name, S_ISDIR(st->st_mode) ? AT_REMOVEDIR : 0) ? errno : 0;
}

static replog_status delete_files(const char *path, replog_error *err) {
    const struct disk *disk = disk_posix();
    int errnum = visit(AT_FDCWD, path, delete_file, NULL);
    if (errnum) return error_errno(err, errnum, "cannot delete the files of %s", path);
    return disk->sync_dir(disk->ctx, path, err);
}

static int move_file(int dir_fd, const char *name, const struct stat *st, void *to) {
    (void)st;
    return renameat(dir_fd, name, AT_FDCWD, disk_path(to, name).text) ? errno : 0;
}

static replog_status move_files(const char *from, struct wal_path to, replog_error *err) {
    const struct disk *disk = disk_posix();
    int errnum = visit(AT_FDCWD, from, move_file, to.text);
    if (errnum) return error_errno(err, errnum, "cannot move the files of %s", from);
    replog_status status = disk->sync_dir(disk->ctx, to.text, err);
    return status ? status : disk->sync_dir(disk->ctx, from, err);
}

/* ---- Setting aside, and bringing back */

/* The two names of the nth copy. */
struct names {
    struct wal_path outside, inside;
};

static struct names names_of(const char *path, unsigned n) {
    struct names names = {.outside = aside_path(path, n)};
    (void)snprintf(names.inside.text, sizeof names.inside.text, "%s/set-aside.%u", path, n);
    return names;
}

static void drop(const struct names *names) {
    remove_dir(NULL, names->inside.text);
    remove_dir(NULL, names->outside.text);
}

static void drop_aside(void *ctx, const char *path, bool all) {
    (void)ctx;
    for (unsigned n = 1; n <= ASIDE_MAX; n++) {
        struct names names = names_of(path, n);
        if (all || access(disk_path(names.outside.text, ASIDE_KEPT).text, F_OK)) drop(&names);
    }
}

/* Returns names under which nothing exists any more. */
static struct names next_names(const char *path) {
    unsigned n = 1;
    struct names names = names_of(path, n);
    while (n < ASIDE_MAX && access(names.outside.text, F_OK) == 0) names = names_of(path, ++n);
    drop(&names);
    return names;
}

static replog_status finish_leaving(const char *path, replog_error *err) {
    const struct wal_path leaves = disk_path(path, LEAVES);
    if (access(leaves.text, F_OK)) return REPLOG_OK;
    replog_status status = move_files(path, leaves, err);
    if (status != REPLOG_OK) return status;
    const struct names names = next_names(path);
    size_t parent_bytes = (size_t)(strrchr(path, '/') - path) + 1;
    if (symlink(names.inside.text + parent_bytes, names.outside.text))
        return error_errno(err, errno, "cannot set the files of %s aside", path);
    struct wal_path parent;
    (void)snprintf(parent.text, sizeof parent.text, "%.*s", (int)parent_bytes, path);
    status = disk_posix()->sync_dir(disk_posix()->ctx, parent.text, err);
    return status ? status : move_dir(NULL, leaves.text, names.inside.text, err);
}

static replog_status finish_returning(const char *path, replog_error *err) {
    const struct wal_path arrives = disk_path(path, ARRIVES), unpacks = disk_path(path, UNPACKS);
    replog_status status = REPLOG_OK;
    if (access(arrives.text, F_OK) == 0) {
        status = delete_files(path, err);
        if (status == REPLOG_OK) status = move_dir(NULL, arrives.text, unpacks.text, err);
    }
    if (status || access(unpacks.text, F_OK)) return status;
    status = move_files(unpacks.text, disk_path(path, "."), err);
    if (status == REPLOG_OK) remove_dir(NULL, unpacks.text);
    return status;
}

replog_status aside_finish(const char *path, replog_error *err) {
    replog_status status = finish_leaving(path, err);
    return status ? status : finish_returning(path, err);
}

static replog_status set_aside(void *ctx, const char *path, replog_error *err) {
    const struct disk *disk = disk_posix();
    struct stat st;
    (void)ctx;
    if (lstat(path, &st)) return errno == ENOENT ? REPLOG_OK : error_errno(err, errno, "%s", path);
    if (!S_ISLNK(st.st_mode)) {
        const struct names names = next_names(path);
        if (rename(path, names.outside.text) == 0)
            return disk_sync_name(disk, names.outside.text, err);
        if (errno != EBUSY) return error_errno(err, errno, "cannot set %s aside", path);
    }
    replog_status status = disk->make_dir(disk->ctx, disk_path(path, LEAVES).text, err);
    if (status == REPLOG_OK) status = disk->sync_dir(disk->ctx, path, err);
    return status ? status : finish_leaving(path, err);
}

static replog_status bring_back(void *ctx, const char *from, const char *path, replog_error *err) {
    const struct disk *disk = disk_posix();
    char real[PATH_MAX];
    if (!realpath(from, real)) return error_errno(err, errno, "%s", from);
    replog_status status = disk->make_dir(disk->ctx, path, err);
    if (status == REPLOG_OK) status = disk_sync_name(disk, path, err);
    if (status == REPLOG_OK) status = move_dir(ctx, real, disk_path(path, ARRIVES).text, err);
    if (status != REPLOG_OK) return status;
    (void)unlink(from); /* it may have been a link */
    return finish_returning(path, err);
}

/* ---- Discarding */

/* A full disk may have no room for a new file. RocksDB creates its empty LOCK at each start. */
static replog_status discard(void *ctx, const char *path, replog_error *err) {
    const struct disk *disk = disk_posix();
    (void)ctx;
    return disk->rename(disk->ctx, disk_path(path, "LOCK").text,
                        disk_path(path, STORE_DISCARDED).text, err);
}

/* The mark is durable before the first file goes, and goes last: no part of a store is opened. */
static replog_status finish_discard(void *ctx, const char *path, replog_error *err) {
    const struct disk *disk = disk_posix();
    (void)ctx;
    if (access(disk_path(path, STORE_DISCARDED).text, F_OK)) return REPLOG_NOT_FOUND;
    replog_status status = disk->sync_dir(disk->ctx, path, err);
    if (status == REPLOG_OK) status = delete_files(path, err);
    return status ? status : disk_remove_mark(disk, path, STORE_DISCARDED, err);
}

void aside_use_files(struct replica_io *io) {
    io->set_aside = set_aside;
    io->bring_back = bring_back;
    io->move_dir = move_dir;
    io->remove_dir = remove_dir;
    io->drop_aside = drop_aside;
    io->used_bytes = used_bytes;
    io->discard = discard;
    io->finish_discard = finish_discard;
}
