#include "disk/store_link.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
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

/* Identifies a link in the way that wal/vote.c identifies its file. Returns 0 for anything else. */
static uint64_t id_of(const char *link) {
    struct statx st;
    if (statx(AT_FDCWD, link, AT_SYMLINK_NOFOLLOW, STATX_TYPE | STATX_INO | STATX_BTIME, &st) ||
        !S_ISLNK(st.stx_mode))
        return 0;
    uint64_t born_ns = (uint64_t)st.stx_btime.tv_sec * 1000000000 + st.stx_btime.tv_nsec;
    return (st.stx_mask & STATX_BTIME) && born_ns ? born_ns : st.stx_ino;
}

/* Returns 0 if there is none, or if its file is damaged. */
static uint64_t owner_of(const char *store) {
    uint64_t id = 0;
    (void)disk_has_mark(disk_posix(), store, STORE_OWNER, &id);
    return id;
}

/* Returns the target of a link, or else the path itself. */
static struct wal_path target_of(struct wal_path path) {
    struct wal_path target = {0};
    return readlink(path.text, target.text, sizeof target.text - 1) > 0 ? target : path;
}

replog_status store_link_check(const char *dir, replog_error *err) {
    const struct wal_path link = disk_path(dir, "store"), store = target_of(link);
    uint64_t id = id_of(link.text);
    if (id && access(link.text, F_OK) && errno == ENOENT)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "the store of %s is missing: mount the volume with %s. If that is lost, "
                         "create this directory",
                         dir, store.text);
    uint64_t owner = id ? owner_of(link.text) : 0;
    if (!owner || owner == id) return REPLOG_OK;
    return error_set(
        err, REPLOG_FAILED_PRECONDITION, "%s is a link to %s, the store of another directory: %s",
        link.text, store.text,
        owner == owner_of(dir)
            ? "in a copy, replace the link with a copy of the store. After a move, or with a new link, run 'replog moved'"
            : "attach the right volume there");
}

static replog_status put_owner(const char *dir, uint64_t id, replog_error *err) {
    if (id == owner_of(dir)) return REPLOG_OK;
    return id ? disk_put_mark(disk_posix(), dir, STORE_OWNER, id, err)
              : disk_remove_mark(disk_posix(), dir, STORE_OWNER, err);
}

replog_status store_link_claim(const char *dir, replog_error *err) {
    const struct wal_path link = disk_path(dir, "store");
    uint64_t id = id_of(link.text);
    replog_status status = put_owner(link.text, id, err);
    return status ? status : put_owner(dir, id, err);
}

replog_status store_link_accept(const char *dir, replog_error *err) {
    uint64_t owner = owner_of(dir);
    bool was_own = owner && owner == owner_of(disk_path(dir, "store").text);
    replog_status status = was_own ? REPLOG_OK : store_link_check(dir, err);
    return status ? status : store_link_claim(dir, err);
}

/* Checks that a new link may lead to store_dir. */
static replog_status check_unlinked(const char *dir, const char *store_dir, replog_error *err) {
    const struct wal_path link = disk_path(dir, "store"), store = target_of(link);
    bool has_files = false, has_store = !lstat(link.text, &(struct stat){0});
    replog_status status = look_into(store_dir, &has_files, err);
    if (status != REPLOG_OK) return status;
    if (has_files && (has_store || owner_of(store_dir) || access(disk_path(dir, "wal").text, F_OK)))
        return error_set(
            err, REPLOG_FAILED_PRECONDITION,
            "store_dir %s has files that do not belong to %s: check both settings and "
            "their volumes. If the files are of an earlier member, rename that directory",
            store_dir, dir);
    if (!has_store) return REPLOG_OK;
    (void)store_link_claim(dir, NULL); /* a store that was copied into `dir` loses its owner */
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "the store lies in %s, but store_dir is %s: move it there with 'mv -T'",
                     store.text, store_dir);
}

replog_status store_link_make(const char *dir, const char *store_dir, replog_error *err) {
    const struct disk *disk = disk_posix();
    const struct wal_path link = disk_path(dir, "store");
    struct wal_path whole;
    if (!store_dir[0] || is_same_file(link.text, store_dir)) return REPLOG_OK;
    uint64_t id = id_of(link.text);
    replog_status status = REPLOG_OK;
    /* The store has moved to yet another volume. */
    if (id && id == owner_of(store_dir) && id != owner_of(link.text)) {
        status = disk_remove_mark(disk, store_dir, STORE_OWNER, err);
        if (!status) status = disk->unlink(disk->ctx, link.text, err);
    }
    if (!status) status = store_link_check(dir, err);
    if (!status) status = disk->make_dir(disk->ctx, dir, err);
    if (!status) status = disk->make_dir(disk->ctx, store_dir, err);
    if (!status) status = disk_sync_name(disk, store_dir, err);
    if (status || is_same_file(link.text, store_dir)) return status;
    if ((status = check_unlinked(dir, store_dir, err))) return status;
    if (!realpath(store_dir, whole.text) || symlink(whole.text, link.text))
        return error_errno(err, errno, "link %s to store_dir %s", link.text, store_dir);
    return disk->sync_dir(disk->ctx, dir, err);
}
