#include "server/store_link.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "disk/disk.h"

static bool is_same_file(const char *a, const char *b) {
    struct stat x, y;
    return !stat(a, &x) && !stat(b, &y) && x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

/* Sets *has_files, unless the directory has only those of a new file system. */
static replog_status look_into(const char *dir, bool *has_files, replog_error *err) {
    DIR *entries = opendir(dir);
    if (!entries) return error_errno(err, errno, "open store_dir %s", dir);
    for (const struct dirent *e; (e = readdir(entries));)
        *has_files |= e->d_name[0] != '.' && strcmp(e->d_name, "lost+found") != 0;
    (void)closedir(entries);
    return REPLOG_OK;
}

replog_status store_link_make(const char *dir, const char *store_dir, replog_error *err) {
    const struct disk *disk = disk_posix();
    const struct wal_path link = disk_path(dir, "store");
    struct wal_path whole;
    bool has_files = false;
    if (!store_dir[0]) return REPLOG_OK;
    replog_status status = disk->make_dir(disk->ctx, dir, err);
    if (!status) status = disk->make_dir(disk->ctx, store_dir, err);
    if (!status) status = disk_sync_name(disk, store_dir, err);
    if (status || is_same_file(link.text, store_dir)) return status;
    if (!lstat(link.text, &(struct stat){0}))
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "the store lies in %s, but store_dir is %s: move its files there, and "
                         "delete %s",
                         link.text, store_dir, link.text);
    if ((status = look_into(store_dir, &has_files, err))) return status;
    if (has_files && access(disk_path(dir, "wal").text, F_OK))
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "store_dir %s has files, but %s has no WAL: check both settings and their "
                         "volumes. For a new member, empty store_dir",
                         store_dir, dir);
    if (!realpath(store_dir, whole.text) || symlink(whole.text, link.text))
        return error_errno(err, errno, "link %s to store_dir %s", link.text, store_dir);
    return disk->sync_dir(disk->ctx, dir, err);
}
